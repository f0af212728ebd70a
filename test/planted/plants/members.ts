import { Membership } from "../../../src/node/engine/consensus/membership.ts";
import { Configurations, encodeConfiguration, isOneStep } from "../../../src/core/raft/configuration.ts";
import { Followers } from "../../../src/core/raft/followers.ts";
import { Leadership } from "../../../src/core/raft/leadership.ts";
import { type Patch, patch, patchGetter } from "../patch.ts";
import type { Plants } from "../plant.ts";

/** Faults in membership changes and quorums (rule R5; Raft §6; thesis §4). */
export const memberPlants: Plants = {
  "changes-before-its-noop": {
    rules: ["R5"],
    breaks: "a new leader changes membership before an entry of its term has committed",
    check: "R5 no change before an entry of the term has committed",
    classic: "single-server membership change, 2015",
    patches: [
      patchGetter(Membership.prototype, "isIdle", () => {
        return function isIdle() {
          const { transferee, log } = this["raft"];
          return transferee === 0 && log.configurations.current.index <= log.commitIndex;
        };
      }),
      unguarded((leadership) => {
        const { configurations, commitIndex } = leadership["log"];
        return configurations.current.index <= commitIndex;
      }),
    ],
  },
  "two-changes-at-once": {
    rules: ["R5"],
    breaks: "a leader begins a change before the previous one has committed",
    check: "R5 one change at a time",
    patches: [
      patchGetter(Membership.prototype, "isIdle", () => {
        return function isIdle() {
          return this["raft"].established && this["raft"].transferee === 0;
        };
      }),
      unguarded((leadership) => leadership.established),
    ],
  },
  "removed-leader-counts-itself": {
    rules: ["R5"],
    breaks: "a leader counts itself for commits although its newest configuration excludes it",
    check: "D2 commits are durable on a majority",
    classic: "removed leader counts itself",
    patches: [
      patch(Followers.prototype, Followers.prototype.reconfigure, (original) => {
        return function reconfigure(configuration, nextIndex) {
          original.call(this, configuration, nextIndex);
          this["selfVotes"] = true;
        };
      }),
    ],
  },
  "learners-count": {
    rules: ["R5"],
    breaks: "learners count toward the commit quorum",
    check: "D2 commits are durable on a majority",
    patches: [
      patch(Followers.prototype, Followers.prototype.reconfigure, (original) => {
        return function reconfigure(configuration, nextIndex) {
          original.call(this, configuration, nextIndex);
          this["voters"] = [...this["all"].values()];
        };
      }),
    ],
  },
  "counts-those-of-old": {
    rules: ["R5"],
    breaks: "a leader keeps counting the voters from the start of its term",
    check: "D2 commits are durable on a majority",
    patches: [
      patch(Followers.prototype, Followers.prototype.reconfigure, (original) => {
        return function reconfigure(configuration, nextIndex) {
          const { voters, selfVotes } = { voters: this["voters"], selfVotes: this["selfVotes"] };
          original.call(this, configuration, nextIndex);
          if (voters.length === 0) return;
          this["voters"] = voters;
          this["selfVotes"] = selfVotes;
        };
      }),
    ],
  },
  "members-survive-truncation": {
    rules: ["R5"],
    breaks: "a configuration stays active after its entry is truncated",
    check: "M1 only removed nodes are told to stop",
    patches: [
      patch(Configurations.prototype, Configurations.prototype.truncate, () => {
        return function truncate() {};
      }),
    ],
  },
};

/** Replaces the preconditions for proposing a configuration with `able`. */
function unguarded(able: (leadership: Leadership) => boolean): Patch {
  return patch(Leadership.prototype, Leadership.prototype.proposeConfiguration, () => {
    return function proposeConfiguration(configuration) {
      if (!able(this)) return "busy";
      if (!isOneStep(this["log"].configurations.current.configuration, configuration)) return "invalid";
      const payload = encodeConfiguration(configuration);
      if (!this["options"].room.take("configuration", payload.length)) return "noRoom";
      this["appendEntry"]("configuration", payload);
      this["followers"].reconfigure(configuration, this["log"].lastIndex);
      this["advanceCommit"]();
      return "accepted";
    };
  });
}
