import { Election } from "../../../src/core/raft/election.ts";
import { Leadership } from "../../../src/core/raft/leadership.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import { hastyTransfer, raftOnly, withLongLog } from "../messages.ts";
import { patch } from "../patch.ts";
import type { Plants } from "../plant.ts";

/** Election faults (rules R1, R2; Raft §5.2, §5.4.1; thesis §3.10). */
export const electionPlants: Plants = {
  "grants-every-vote": {
    rules: ["R2"],
    breaks: "a replica grants every vote request (Raft §5.2)",
    check: "D1 a vote is durable before it is sent",
    message: raftOnly((message) => (message.type === "voteReply" ? { ...message, granted: true } : message)),
  },
  "votes-for-short-logs": {
    rules: ["R2"],
    breaks: "replicas vote for candidates with outdated logs (Raft §5.4.1)",
    check: "leader completeness",
    message: raftOnly((message) => {
      if (message.type !== "voteRequest" && message.type !== "preVoteRequest") return message;
      return withLongLog(message);
    }),
  },
  "favoured-transfer": {
    rules: ["R2"],
    breaks: "during a transfer, replicas vote for a candidate with an outdated log (Raft §5.4.1)",
    check: "leader completeness",
    message: raftOnly((message) => {
      const sent = hastyTransfer(message);
      return sent.type === "voteRequest" && sent.transfer === true ? withLongLog(sent) : sent;
    }),
  },
  "hasty-transfer": {
    rules: ["R1"],
    breaks: "leaders repeatedly transfer leadership without checking that the target has caught up (thesis §3.10)",
    message: raftOnly(hastyTransfer),
    harmless: true,
  },
  "vote-forgotten-on-step-down": {
    rules: ["R2", "D1"],
    breaks: "a candidate forgets its vote when it steps down within the term",
    check: "D1 term and vote are kept",
    classic: "vote forgotten on a step-down within the term",
    patches: [
      patch(Raft.prototype, Raft.prototype["becomeFollower"], (original) => {
        return function becomeFollower(term, leader) {
          const forgets = term === this.term && this.role !== "follower" && this.vote !== 0;
          original.call(this, term, leader);
          if (forgets) this["ballot"]["set"]({ term, vote: 0 });
        };
      }),
    ],
  },
  "stale-vote-replies": {
    rules: ["R2"],
    breaks: "a vote from an earlier term is counted",
    check: "R2 a leader has the votes of a majority",
    classic: "stale vote replies counted",
    patches: [
      patch(Raft.prototype, Raft.prototype.step, (original) => {
        return function step(message) {
          if (message.type === "voteReply" && message.term < this.term) {
            this["countVote"]("vote", message.from, this.term, message.granted);
          } else original.call(this, message);
        };
      }),
    ],
  },
  "one-vote-twice": {
    rules: ["R2"],
    breaks: "a duplicated vote counts twice",
    check: "R1 a candidate wins a pre-vote first",
    patches: [
      patch(Election.prototype, Election.prototype.count, (original) => {
        return function count(from, granted) {
          const again = granted && this["granted"].has(from);
          // Credit the duplicate to a voter that has not granted yet.
          const other = again ? this["voters"].find((voter) => !this["granted"].has(voter)) : undefined;
          original.call(this, other ?? from, granted);
        };
      }),
    ],
  },
  "pre-vote-enters-term": {
    rules: ["R1"],
    breaks: "a pre-vote request raises the recipient's term",
    check: "liveness",
    classic: "rejoin disrupts a healthy leader",
    patches: [
      patch(Raft.prototype, Raft.prototype["enterTerm"], (original) => {
        return function enterTerm(message) {
          if (message.type === "preVoteRequest") this["becomeFollower"](message.term, 0);
          return original.call(this, message);
        };
      }),
    ],
  },
  "no-pre-vote": {
    rules: ["R1"],
    breaks: "an isolated replica keeps raising its term and disrupts the leader when it returns",
    check: "R1 a candidate wins a pre-vote first",
    patches: [
      patch(Raft.prototype, Raft.prototype["campaign"], (original) => {
        return function campaign(_phase, transfer) {
          original.call(this, "vote", transfer);
        };
      }),
      patch(Raft.prototype, Raft.prototype["hearsLeader"], () => () => false),
    ],
  },
  "no-check-quorum": {
    rules: ["R1"],
    breaks: "a leader that hears no majority keeps leading and prevents an election",
    check: "R1 a leader that hears no majority steps down",
    patches: [
      patch(Leadership.prototype, Leadership.prototype.tick, (original) => {
        return function tick(nowMs, countedMs, joins) {
          original.call(this, nowMs, countedMs, joins);
          return true;
        };
      }),
    ],
  },
  "silent-to-lower-terms": {
    rules: ["R1"],
    breaks: "messages with lower terms get no reply, so a replica with a higher term is stuck",
    check: "liveness",
    patches: [
      patch(Raft.prototype, Raft.prototype.step, (original) => {
        return function step(message) {
          if (message.term >= this.term) original.call(this, message);
        };
      }),
    ],
  },
};
