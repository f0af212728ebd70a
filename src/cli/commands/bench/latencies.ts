const SMALLEST_MS = 2 ** -7;
/**
 * The bucket bounds double this many times from `SMALLEST_MS`, up to two hours. The last bucket takes anything longer.
 */
const DOUBLINGS = 30;
/** The buckets per doubling. With 70, each bucket's upper bound is less than 1 % above its lower bound. */
const STEPS = 70;

interface LatencyBucket {
  readonly upToMs: number;
  readonly count: number;
}

/** Counts latencies in a fixed number of logarithmic buckets. */
export class Latencies {
  count = 0;
  sumMs = 0;
  maxMs = 0;
  private readonly buckets = new Float64Array(DOUBLINGS * STEPS + 1);

  add(ms: number, count: number): void {
    const at = Math.min(DOUBLINGS * STEPS, Math.max(0, Math.ceil(Math.log2(ms / SMALLEST_MS) * STEPS)));
    this.buckets[at] = (this.buckets[at] ?? 0) + count;
    this.count += count;
    this.sumMs += ms * count;
    this.maxMs = Math.max(this.maxMs, ms);
  }

  /** The nearest-rank percentile, rounded up to the end of its bucket. */
  percentileMs(percent: number): number {
    let rest = Math.ceil((this.count * percent) / 100);
    const at = this.buckets.findIndex((count) => (rest -= count) <= 0);
    return Math.min(this.maxMs, SMALLEST_MS * 2 ** (at / STEPS));
  }

  /** One bucket per doubling, from the shortest latency to the longest. */
  histogram(): LatencyBucket[] {
    const rows = Array.from({ length: DOUBLINGS + 1 }, (_, row) => {
      const steps = this.buckets.subarray(Math.max(0, (row - 1) * STEPS + 1), row * STEPS + 1);
      return { upToMs: SMALLEST_MS * 2 ** row, count: steps.reduce((sum, count) => sum + count, 0) };
    });
    return rows.slice(rows.findIndex(isUsed), rows.findLastIndex(isUsed) + 1);
  }
}

function isUsed({ count }: LatencyBucket): boolean {
  return count > 0;
}
