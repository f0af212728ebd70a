import type { CheckpointSize } from "../../../engine/snapshots/reclaiming.ts";
import type { DiskSpace } from "../../../io/disk/disk-space.ts";
import { nodeLimits } from "../../../limits.ts";

export interface Reserve {
  readonly bytes: number;
  /** The bytes that must be freed before the node accepts new data again, or 0 while it accepts data. */
  readonly missingBytes: number;
  /** How much unused space the node should give back to the file system, or 0 while it has plenty. */
  readonly wantedBytes: number;
  /** Whether the queues take so much of the disk that consuming their messages would free a large part of it. */
  readonly isBacklogLarge: boolean;
  /** Whether all the remaining space is needed to drain the queues. New locks are then refused too. */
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
/**
 * New locks may use this fraction of the space that is reserved for the log entries that draining the queues writes.
 */
const LOCK_FRACTION = 3 / 4;
const LARGE_BACKLOG_FRACTION = 1 / 4;
/** Hysteresis: new data is accepted again only at this multiple of the reserve, so that the state does not flap. */
const RESUME_FACTOR = 1.125;
/**
 * The node starts to return unused space to the file system when less than `RECLAIM_FROM_FACTOR` times the reserve is
 * free, and aims for `RECLAIM_TO_FACTOR` times. Starting early means that it rarely refuses data while it still has
 * space that it could free.
 */
const RECLAIM_FROM_FACTOR = 2;
const RECLAIM_TO_FACTOR = 3;
/**
 * The fraction of the free space that a shard's log may take on a nearly full disk. It is small because a job's result
 * is stored several times before it is freed: in the log, the working pages, a replay and the checkpoints.
 */
const LOG_FRACTION = 1 / 8;
/**
 * A shard's log is always allowed to grow by this much beyond its newest snapshot. Without this floor, an ordinary
 * drain of a queue would pause on a disk's last megabytes.
 */
const MIN_LOG_BYTES = 4 * 1024 * 1024;

/** Decides how much of a disk is kept free for draining the queues and for the next checkpoints (rule D12). */
export function reserveOf(
  { freeBytes, totalBytes }: DiskSpace,
  groups: readonly CheckpointSize[],
  wasMissing: boolean,
): Reserve {
  const drainBytes = Math.min(nodeLimits.drainReserveBytes, MAX_DRAIN_FRACTION * totalBytes);
  const checkpointBytes = groups.reduce((sum, size) => sum + STATE_COPIES * size.stateBytes + size.newPageBytes, 0);
  // Checkpoints are built for one group at a time. A build replays the log, and keeps the new pages in a temporary
  // file.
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
