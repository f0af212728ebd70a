import { limits } from "../../../../core/kernel/limits.ts";

/**
 * Caches a sample for an interval. All readers in that interval get the same result or failure, so that the work does
 * not grow with their number.
 */
export class SharedSample<Value> {
  private latest: { readonly value: Promise<Value>; untilMs: number } | undefined;

  constructor(
    private readonly take: () => Promise<Value>,
    private readonly nowMs: () => number = () => performance.now(),
  ) {}

  read(): Promise<Value> {
    if (this.latest !== undefined && this.nowMs() < this.latest.untilMs) return this.latest.value;
    const untilMs = this.nowMs() + limits.sampleMs;
    // All readers share a sample while it is being taken, even if that outlasts the interval.
    const sample = { value: this.take().finally((): void => void (sample.untilMs = untilMs)), untilMs: Infinity };
    this.latest = sample;
    return sample.value;
  }

  discard(): void {
    this.latest = undefined;
  }
}
