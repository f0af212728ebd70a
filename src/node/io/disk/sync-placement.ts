import { lowerMedian } from "../../engine/sync-times.ts";

/**
 * Syncs move to the thread pool if their median duration exceeds the first value, and return to the event loop if it
 * falls below the second. For faster syncs, the round trip through the pool costs more time than it frees.
 */
const LEAVE_LOOP_MS = 1.2;
const RETURN_TO_LOOP_MS = 0.8;
const SAMPLES = 15;
/** While syncs run in the thread pool, one in this many runs on the event loop, to measure the disk. */
const PROBE_EVERY = 32;

/**
 * Chooses where the log's next fdatasync runs: on the event loop if the disk is fast, and in the thread pool if it is
 * slow.
 *
 * Only a sync on the loop can be timed, because the callback of a sync in the pool also waits for the loop's other
 * work. A busy leader would take that delay for a slow disk, never return to the loop, and hand its leadership to an
 * idle follower.
 */
export class SyncPlacement {
  private isSlow = false;
  private samplesMs: number[] = [];
  private lastMs = 0;
  private sinceProbe = 0;

  get isOffLoop(): boolean {
    return this.isSlow && this.sinceProbe < PROBE_EVERY - 1;
  }

  /**
   * Records a sync that ran where {@link isOffLoop} said. @returns the estimated part of the duration that the disk
   * took
   */
  record(durationMs: number): number {
    if (this.isOffLoop) {
      this.sinceProbe++;
      return Math.min(durationMs, this.lastMs);
    }
    this.sinceProbe = 0;
    this.lastMs = durationMs;
    if (this.samplesMs.push(durationMs) === SAMPLES) {
      this.isSlow = lowerMedian(this.samplesMs) > (this.isSlow ? RETURN_TO_LOOP_MS : LEAVE_LOOP_MS);
      this.samplesMs = [];
    }
    return durationMs;
  }
}
