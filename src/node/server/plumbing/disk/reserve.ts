import type { CheckpointSize } from "../../../engine/snapshots/reclaiming.ts";
import type { DiskSpace } from "../../../io/disk/disk-space.ts";
import { nodeLimits } from "../../../limits.ts";

export interface Reserve {
  readonly bytes: number;
  /** How much must become free before the node takes new data again, or 0 while it does. */
  readonly missingBytes: number;
  /** How much unused space the node should give back to the file system, or 0 while it has plenty. */
  readonly wantedBytes: number;
  /** Whether the queues take so much of the disk that a drain would free it. */
  readonly isBacklogLarge: boolean;
  /** Whether what is left must be kept for the drain, so that locks get none of it. */
  readonly isSpent: boolean;
}

/** Two checkpoints are kept while the next is written. They share their pages, but each has its own copy of the rest. */
const STATE_COPIES = 3;
/** Without this cap, a very small volume would never take any data. */
const MAX_DRAIN_FRACTION = 1 / 4;
/** Locks may use this much of the space for the log of a drain. */
const LOCK_FRACTION = 3 / 4;
const LARGE_BACKLOG_FRACTION = 1 / 4;
/** A refusal ends only this far above the reserve, so that it does not begin and end with every check. */
const RESUME_FACTOR = 1.125;
/** Reclaiming begins early, so that unused space rarely causes a refusal, and aims beyond the point at which it began. */
const RECLAIM_FROM_FACTOR = 2;
const RECLAIM_TO_FACTOR = 3;
/** A job's result is on disk several times before it is freed: in the log, the working pages, a replay and the checkpoints. */
const LOG_FRACTION = 1 / 8;
/** Without this floor, an ordinary drain would pause on the last megabytes of a disk. */
const MIN_LOG_BYTES = 4 * 1024 * 1024;

/** Decides how much of a disk is kept for draining and for the next checkpoints (rule D12). */
export function reserveOf(
  { freeBytes, totalBytes }: DiskSpace,
  groups: readonly CheckpointSize[],
  wasMissing: boolean,
): Reserve {
  const drainBytes = Math.min(nodeLimits.drainReserveBytes, MAX_DRAIN_FRACTION * totalBytes);
  const checkpointBytes = groups.reduce((sum, size) => sum + STATE_COPIES * size.stateBytes + size.newPageBytes, 0);
  // One group is built at a time, and its replay keeps the new pages in a temporary file.
  const buildBytes = Math.max(0, ...groups.map((size) => size.newPageBytes));
  const bytes = Math.ceil(drainBytes + checkpointBytes + buildBytes);
  const missingBytes = wasMissing || freeBytes < bytes ? Math.max(0, Math.ceil(RESUME_FACTOR * bytes) - freeBytes) : 0;
  const wantedBytes = freeBytes < RECLAIM_FROM_FACTOR * bytes ? RECLAIM_TO_FACTOR * bytes - freeBytes : 0;
  const backlogBytes = groups.reduce((sum, size) => sum + size.backlogBytes, 0);
  const isBacklogLarge = backlogBytes >= LARGE_BACKLOG_FRACTION * totalBytes;
  return { bytes, missingBytes, wantedBytes, isBacklogLarge, isSpent: freeBytes < (1 - LOCK_FRACTION) * drainBytes };
}

/**
 * Whether the new pages fit into the checkpoint and a replay's temporary file. A build that does not would stop the log.
 * The state in memory is left out: it reuses the space of the checkpoint that the build deletes first. Counting it could
 * block the only build that frees the disk.
 */
export function fitsCheckpoint({ freeBytes }: DiskSpace, { newPageBytes }: CheckpointSize): boolean {
  return 2 * newPageBytes <= freeBytes;
}

/** How much a shard may write beyond its newest snapshot, on a disk that has only its reserve left. */
export function logAllowance({ freeBytes }: DiskSpace): number {
  return Math.max(MIN_LOG_BYTES, LOG_FRACTION * freeBytes);
}
