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
  /** Whether so little is free that all of it is needed to drain the queues, so that new locks are refused too. */
  readonly isSpent: boolean;
}

/**
 * Two checkpoints are kept while a third is written. They share their pages, but each has its own copy of the rest of
 * the state.
 */
const STATE_COPIES = 3;
/**
 * The largest fraction of a disk that is reserved for draining. Without a cap, a very small volume would never accept
 * any data.
 */
const MAX_DRAIN_FRACTION = 1 / 4;
/** New locks may use this fraction of the space that is reserved for the log entries of a drain. */
const LOCK_FRACTION = 3 / 4;
const LARGE_BACKLOG_FRACTION = 1 / 4;
/** Hysteresis: new data is accepted again only at this multiple of the reserve, so that the state does not flap. */
const RESUME_FACTOR = 1.125;
/**
 * The node starts to give unused space back when the free space falls below the first multiple of the reserve, and aims
 * for the second. It starts early, so that space which it could free rarely causes a refusal.
 */
const RECLAIM_FROM_FACTOR = 2;
const RECLAIM_TO_FACTOR = 3;
/**
 * The fraction of the free space that a shard's log may take on a nearly full disk. It is small because a job's result
 * is stored several times before it is freed: in the log, the working pages, a replay and the checkpoints.
 */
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
 * Whether the disk has room to build a checkpoint. The new pages are written twice: to the checkpoint, and to the
 * replay's temporary file. A build that ran out of space would block the writes to the log too.
 *
 * The rest of the state is not counted, because it reuses the space of the old checkpoint that the build deletes first.
 * Counting it could block the only build that would free the disk.
 */
export function fitsCheckpoint({ freeBytes }: DiskSpace, { newPageBytes }: CheckpointSize): boolean {
  return 2 * newPageBytes <= freeBytes;
}

/** How much a shard may write beyond its newest snapshot, on a disk that has only its reserve left. */
export function logAllowance({ freeBytes }: DiskSpace): number {
  return Math.max(MIN_LOG_BYTES, LOG_FRACTION * freeBytes);
}
