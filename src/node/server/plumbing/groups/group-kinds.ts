import { join } from "node:path";
import type { StateMachine } from "../../../engine/consensus/state-machine.ts";
import { FilePages } from "../../../io/disk/file-pages.ts";
import { unreachable } from "../../../../core/kernel/assert.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import { ControlMachine } from "../../../../core/control/control-machine.ts";
import type { PageCache } from "../../../../core/rows/page-cache.ts";
import { ShardMachine } from "../../../../core/shard/shard-machine.ts";
import { CONTROL_GROUP, type GroupId } from "../../../../core/raft/types.ts";
import type { CheckpointDatabases } from "../../../../core/wal/checkpoint-rows.ts";
import { Checkpoints } from "../../../../core/wal/checkpoints.ts";
import { randomId } from "../base/random-id.ts";

/** The `control` group holds membership and locks. Each `queue` group is one shard of the queues. */
export type GroupKind = "control" | "queue";

export function kindOf(group: GroupId): GroupKind {
  return group === CONTROL_GROUP ? "control" : "queue";
}

/** Shards use checkpoints that share pages. The control group uses snapshot files. */
export function openCheckpoints(databases: CheckpointDatabases): Checkpoints {
  return new Checkpoints(databases, (group) => kindOf(group) === "queue");
}

/** Creates a group's empty state machine, or returns undefined if this release does not know the group. */
export type MachineFor = (group: GroupId) => StateMachine<unknown> | undefined;

/** The control group followed by the shards. */
export function groupsOf(shards: number): GroupId[] {
  return Array.from({ length: 1 + shards }, (_, i) => CONTROL_GROUP + i);
}

/**
 * Creates an empty state machine.
 *
 * @param directory where it may spill to private temporary files; without it, all state stays in memory
 */
export function machineOf(kind: GroupKind, directory?: string): StateMachine<unknown> {
  switch (kind) {
    case "control":
      return new ControlMachine();
    case "queue":
      return directory === undefined ? new ShardMachine() : newShardMachine(directory);
    default:
      return unreachable(kind);
  }
}

/** Creates a queue machine that pages long backlogs to disk. */
export function newShardMachine(directory: string, pageCache?: PageCache): ShardMachine {
  return new ShardMachine(limits, () => new FilePages(join(directory, `pages-${randomId()}.tmp`)), pageCache);
}

/** Creates a queue machine that verifies a snapshot and discards its pages, so it can deliver nothing afterwards. */
export function checkingMachine(): ShardMachine {
  const ignore = (): void => {};
  const get = (id: number): never => {
    throw new Error(`page ${id} was discarded`);
  };
  return new ShardMachine(limits, () => ({ put: ignore, get, placeOf: get, delete: ignore, close: ignore }));
}
