import { Followers } from "../../../src/core/raft/followers.ts";
import { Leadership } from "../../../src/core/raft/leadership.ts";
import { RaftLog } from "../../../src/core/raft/log.ts";
import { Progress } from "../../../src/core/raft/progress.ts";
import { Raft } from "../../../src/core/raft/raft.ts";
import type { AppendRequest } from "../../../src/core/raft/types.ts";
import { raftOnly } from "../messages.ts";
import { patch } from "../patch.ts";
import type { Plants } from "../plant.ts";

/** Faults in commit and truncation (rule R2; Raft §5.3, §5.4.2). */
export const replicationPlants: Plants = {
  "commit-old-term": {
    rules: ["R2"],
    breaks: "a leader commits an entry of an earlier term because a majority holds it (Raft §5.4.2)",
    check: "R2 a leader counts replicas only for entries of its term",
    classic: "commit of an old term's entry by counting",
    patches: [
      patch(Leadership.prototype, Leadership.prototype.advanceCommit, (original) => {
        return function advanceCommit() {
          const { log } = this as unknown as { readonly log: RaftLog };
          const reached = this["followers"].reached(log.durableIndex, ({ matchIndex }) => matchIndex);
          if (reached < this["noopIndex"]) log.commitTo(reached);
          original.call(this);
        };
      }),
    ],
  },
  "commits-unmatched": {
    rules: ["R2"],
    breaks: "a heartbeat commits follower entries that may come from another leader",
    check: "D2 commits are durable on a majority",
    message: raftOnly((message) => {
      return message.type === "heartbeat" ? { ...message, commitIndex: message.commitIndex + 3 } : message;
    }),
  },
  "commits-with-one-fewer": {
    rules: ["R2"],
    breaks: "an entry is committed with one copy fewer than a majority",
    check: "D2 commits are durable on a majority",
    patches: [
      patch(Followers.prototype, Followers.prototype.reached, (original) => {
        return function reached(own, valueOf) {
          const most = Math.max(0, ...this["voters"].map(valueOf));
          return Math.max(original.call(this, own, valueOf), this["voters"].length <= 2 ? own : most);
        };
      }),
    ],
  },
  "forgets-commit": {
    rules: ["R2"],
    breaks: "a delayed message lowers the commit index",
    check: "the commit index never falls",
    patches: [
      patch(RaftLog.prototype, RaftLog.prototype.commitTo, () => {
        return function commitTo(index) {
          this.commitIndex = Math.max(index, this.appliedIndex);
        };
      }),
    ],
  },
  "truncates-matching": {
    rules: ["R2"],
    breaks: "an append truncates the log although the entries match",
    check: "D2 commits are durable on a majority",
    classic: "matching or committed suffix truncated",
    patches: [truncating((log, { prevIndex }) => Math.max(prevIndex, log.commitIndex) + 1)],
  },
  "truncates-committed": {
    rules: ["R2"],
    breaks: "an append truncates committed entries",
    check: "a node stops: InvariantError",
    classic: "matching or committed suffix truncated",
    patches: [truncating((_log, { prevIndex }) => prevIndex + 1)],
  },
  "believes-any-previous": {
    rules: ["R2"],
    breaks: "a follower appends without checking the previous entry (Raft §5.3)",
    check: "log matching",
    patches: [
      patch(Raft.prototype, Raft.prototype["append"], (original) => {
        return function append(message) {
          const { prevIndex, prevTerm } = message;
          const fits = prevIndex <= this.log.lastIndex && prevIndex > this.log.compacted.index;
          original.call(this, fits ? { ...message, prevTerm: this.log.term(prevIndex) ?? prevTerm } : message);
        };
      }),
    ],
  },
  "match-from-sending": {
    rules: ["R2", "D2"],
    breaks: "a leader counts sent entries as replicated",
    check: "D2 commits are durable on a majority",
    patches: [
      patch(Progress.prototype, Progress.prototype.sent, (original) => {
        return function sent(lastIndex, bytes, nowMs) {
          original.call(this, lastIndex, bytes, nowMs);
          if (this.state === "replicate") this.matchIndex = Math.max(this.matchIndex, lastIndex);
        };
      }),
    ],
  },
};

function truncating(from: (log: RaftLog, message: AppendRequest) => number) {
  return patch(Raft.prototype, Raft.prototype["appendEntries"], (original) => {
    return function appendEntries(message) {
      const first = from(this.log, message);
      if (message.entries.length > 0 && first > this.log.compacted.index && first <= this.log.lastIndex) {
        this.log.truncate(first);
        this["outbox"].truncate(first);
      }
      return original.call(this, message);
    };
  });
}
