import { Ballot } from "../../../src/core/raft/election.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import { HardStateCopy } from "../../../src/core/wal/hard-state-copy.ts";
import { raftOnly } from "../messages.ts";
import { patch, patchGetter } from "../patch.ts";
import type { Plants } from "../plant.ts";

/** Faults in the repair of damaged disks (rule D7). */
export const repairPlants: Plants = {
  "stale-copy": {
    rules: ["D7"],
    breaks: "the second copy of terms and votes is never updated",
    check: "D7 a damaged log forgets no vote",
    patches: [
      patch(HardStateCopy.prototype, HardStateCopy.prototype.write, (original) => {
        return function write(this: HardStateCopy, states, flush, done): void {
          if (this.found === undefined && this["sequence"] === 0) original.call(this, states, flush, done);
          else done();
        };
      }),
    ],
  },
  "votes-by-what-is-left": {
    rules: ["D7"],
    breaks: "a replica that lost entries votes by its remaining log instead of its floor",
    check: "leader completeness",
    patches: [
      patch(Ballot.prototype, Ballot.prototype.favours, () => {
        return function favours(this: Ballot, lastIndex: number, lastTerm: number): boolean {
          return this["log"].isUpToDate(lastIndex, lastTerm);
        };
      }),
    ],
  },
  "stands-under-repair": {
    rules: ["D7"],
    breaks: "a replica campaigns before it has recovered its lost entries",
    check: "D7 a node under repair does not campaign",
    patches: [patchGetter(Raft.prototype, "mayStand", () => () => true)],
  },
  "silent-about-repair": {
    rules: ["D7"],
    breaks: "a replica does not report that it is under repair",
    check: "D7 a node reports that it is under repair",
    message: raftOnly((message) => {
      if (message.type !== "appendReply") return message;
      const { repairing: _, ...reply } = message;
      return reply;
    }),
  },
  "forgets-that-it-voted": {
    rules: ["D7", "M1"],
    breaks: "a node that lost its log and votes restarts empty under an identity that its peers know",
    check: "D7 a damaged log forgets no vote",
    forgetsMeeting: true,
  },
  "hasty-repair": {
    rules: ["D7"],
    breaks: "a replica ends its repair before it has recovered its lost entries",
    check: "D7 a floor stays until it is reached",
    patches: [
      patch(Ballot.prototype, Ballot.prototype.settle, () => {
        return function settle(this: Ballot): void {
          const { term, vote, floor } = this["hard"];
          if (floor === undefined || this["log"].lastIndex === 0) return;
          this["hard"] = { term, vote };
          this["outbox"].setHardState(this["hard"]);
        };
      }),
    ],
  },
};
