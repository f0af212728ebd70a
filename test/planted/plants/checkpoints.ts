import { snapshotBytes, type SnapshotPiece } from "../../../src/core/kernel/snapshot-pages.ts";
import type { ShardResult } from "../../../src/core/shard/results.ts";
import { PagedList } from "../../../src/core/queue/paged-list.ts";
import { ShardMachine } from "../../../src/core/shard/shard-machine.ts";
import { CheckpointWriter } from "../../../src/core/wal/checkpoint-writer.ts";
import { withApply } from "../machines.ts";
import { patch, withPatches } from "../patch.ts";
import type { Plants } from "../plant.ts";

/** Faults in shard checkpoints, which share pages (rule D8). */
export const checkpointPlants: Plants = {
  "checkpoint-ahead-of-the-log": {
    queues: true,
    rules: ["D8"],
    breaks: "a checkpoint holds the state one entry after its index",
    check: "D8 a snapshot's state matches its index",
    patches: [misnamed(-1)],
  },
  "checkpoint-behind-its-entry": {
    queues: true,
    rules: ["D8"],
    breaks: "a checkpoint holds the state one entry before its index",
    check: "D8 a snapshot's state matches its index",
    patches: [misnamed(1)],
  },
  "log-cut-before-the-checkpoint": {
    queues: true,
    rules: ["D8"],
    breaks: "the log is compacted before the checkpoint is durable",
    check: "D8 durable snapshots cover compacted entries",
    patches: [
      patch(CheckpointWriter.prototype, CheckpointWriter.prototype["commit"], () => {
        return function commit() {
          this["rows"].commit(() => {});
        };
      }),
    ],
  },
  "memory-left-out-of-the-checkpoint": {
    queues: true,
    rules: ["D8", "U1"],
    breaks: "a checkpoint omits the in-memory tail of a paged queue",
    check: "U1 confirmed messages are never lost",
    comparesNothing: true,
    queueMachine: (machine) =>
      Object.assign(
        withApply<ShardResult>(machine, (entry, emit) => machine.apply(entry, emit)),
        { snapshot: () => withoutTails(machine) },
      ),
  },
  "needed-page-deleted": {
    queues: true,
    rules: ["D8"],
    breaks: "a page is deleted while the previous checkpoint still needs it",
    check: "D8 durable snapshots cover compacted entries",
    patches: [
      patch(CheckpointWriter.prototype, CheckpointWriter.prototype.finish, (original) => {
        return function finish(done) {
          const needed = new Set(this["pieces"].map(({ id }) => id));
          for (const id of this["stored"].keys()) if (!needed.has(id)) this["remove"](id);
          original.call(this, done);
        };
      }),
    ],
  },
};

/** Shifts a checkpoint's index by `by` without changing its state. */
function misnamed(by: number) {
  return patch(CheckpointWriter.prototype, CheckpointWriter.prototype.finish, (original) => {
    return function finish(done) {
      const { point } = this as unknown as { point: { readonly index: number } };
      Object.assign(this, { point: { ...point, index: point.index + by } });
      original.call(this, done);
    };
  });
}

/** A snapshot that lacks the tail of each paged list. */
function withoutTails(machine: ShardMachine): Iterable<SnapshotPiece> {
  const copy = new ShardMachine(machine["bounds"]);
  const lossy = patch(PagedList.prototype, PagedList.prototype.restore, (original) => {
    return function restore(part, message) {
      if (part === "head") original.call(this, part, message);
    };
  });
  withPatches([lossy], () => {
    const restoration = copy.restore();
    for (const bytes of snapshotBytes(machine.snapshot())) restoration.take(bytes);
    restoration.finish();
  });
  return copy.snapshot();
}
