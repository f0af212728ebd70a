import { RaftLog } from "../../../src/core/raft/log.ts";
import { Snapshots } from "../../../src/core/raft/snapshots.ts";
import type { Snapshot } from "../../../src/core/raft/types.ts";
import { forgettingFences } from "../machines.ts";
import { patch } from "../patch.ts";
import type { Plants } from "../plant.ts";

/** Faults in snapshots and compaction (rule D8; Raft §7). */
export const snapshotPlants: Plants = {
  "one-snapshot-is-enough": {
    rules: ["D8"],
    breaks: "the log compacts entries that only one snapshot covers",
    check: "D8 durable snapshots cover compacted entries",
    patches: [
      patch(Snapshots.prototype, Snapshots.prototype.taken, (original) => {
        return function taken(snapshot) {
          return original.call(this, snapshot, Number.POSITIVE_INFINITY);
        };
      }),
    ],
  },
  "snapshot-without-fences": {
    rules: ["D8"],
    breaks: "restoring a snapshot drops the fences",
    check: "state equality",
    machine: forgettingFences,
  },
  "mixed-snapshots": {
    rules: ["D8"],
    breaks: "chunks of two snapshots are mixed",
    check: "liveness",
    classic: "snapshot races snapshot",
    patches: [
      patch(Snapshots.prototype, Snapshots.prototype.receive, (original) => {
        return function receive(chunk) {
          const { incoming } = this as unknown as { readonly incoming: { readonly snapshot: Snapshot } | undefined };
          original.call(this, incoming === undefined ? chunk : { ...chunk, snapshot: incoming.snapshot });
        };
      }),
    ],
  },
  "gap-after-install": {
    rules: ["D8"],
    breaks: "the log skips one entry after an installed snapshot",
    check: "D3 applied entries are durable locally",
    classic: "gap after install",
    patches: [
      patch(RaftLog.prototype, RaftLog.prototype.install, (original) => {
        return function install(snapshot) {
          const kept = original.call(this, snapshot);
          if (!kept) this["restart"]({ ...snapshot, index: snapshot.index + 1 });
          this.commitIndex = this.appliedIndex = Math.min(this.lastIndex, snapshot.index + 1);
          return kept;
        };
      }),
    ],
  },
};
