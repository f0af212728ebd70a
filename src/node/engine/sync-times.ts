import { nodeLimits } from "../limits.ts";

/** A median of fewer samples is not meaningful. */
const LEAST_SAMPLES = 16;

/** The durations of the log's most recent fdatasyncs, as measured by the I/O layer. */
export class SyncTimes {
  private readonly samplesUs: number[] = [];
  private next = 0;
  private median = 0;
  /** The number of samples since the median was last computed. */
  private fresh = 0;

  observe(durationMs: number): void {
    this.samplesUs[this.next] = Math.round(durationMs * 1000);
    this.next = (this.next + 1) % nodeLimits.maxSyncSamples;
    this.fresh++;
  }

  /** Until the window is full, the median is unreliable: it comes from syncs that competed with the work of startup. */
  get isWindowFull(): boolean {
    return this.samplesUs.length === nodeLimits.maxSyncSamples;
  }

  /** The median of the last {@link nodeLimits.maxSyncSamples} samples, or 0 if there are too few. */
  get medianUs(): number {
    if (this.fresh > 0 && this.samplesUs.length >= LEAST_SAMPLES) {
      this.fresh = 0;
      this.median = lowerMedian(this.samplesUs);
    }
    return this.median;
  }
}

/** For an even count, returns the lower middle value, so that the result is an integer that was actually measured. */
export function lowerMedian(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  return sorted[(sorted.length - 1) >> 1] ?? 0;
}
