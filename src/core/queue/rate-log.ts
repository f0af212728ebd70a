import { limits } from "../kernel/limits.ts";

/** `count` deliveries at lease time `atMs`. */
interface RateStep {
  readonly atMs: number;
  count: number;
}

interface Rate {
  readonly rateLimit: number;
  readonly rateIntervalMs: number;
}

/**
 * A sliding-window log of deliveries, so that no window of the interval's length exceeds the limit.
 *
 * Limits up to `maxRateSteps` are exact to the ms. Above that, times are rounded up to 1/`maxRateSteps` of the
 * interval. This bounds the log, and can only delay a delivery, never allow it early.
 */
export class RateLog {
  /** The logged deliveries, oldest first. There are at most `maxRateSteps` + 1 steps. */
  readonly steps: RateStep[] = [];
  private total = 0;

  /** How many deliveries the limit allows now. */
  allowance({ rateLimit, rateIntervalMs }: Rate, nowMs: number): number {
    this.forget(nowMs - rateIntervalMs);
    return Math.max(0, rateLimit - this.total);
  }

  /** Records deliveries. */
  count(rate: Rate, nowMs: number, messages = 1): void {
    this.add(roundedUp(nowMs, rate), messages);
  }

  /** The earliest time at which the limit allows the next delivery. */
  allowedAtMs(rate: Rate, nowMs: number): number {
    this.forget(nowMs - rate.rateIntervalMs);
    return Math.max(nowMs, this.freeAtMs(rate));
  }

  /** Like {@link allowedAtMs}, but does not change the log, and may return a time in the past. */
  freeAtMs(rate: Rate): number {
    // How many deliveries must leave the sliding window before another is allowed.
    let excess = this.total - rate.rateLimit + 1;
    if (excess <= 0) return 0;
    for (const { atMs, count } of this.steps) {
      excess -= count;
      if (excess <= 0) return atMs + rate.rateIntervalMs;
    }
    return 0;
  }

  /**
   * Applies new settings. Deliveries within the old interval still count, unless the limit is removed.
   *
   * Their times are capped at the present and rounded again. Otherwise a step that was rounded up under a long
   * interval, by as much as 36 s for an hour, would delay deliveries under a short one.
   */
  change(before: Rate, after: Rate, nowMs: number): void {
    if (before.rateLimit === after.rateLimit && before.rateIntervalMs === after.rateIntervalMs) return;
    this.forget(nowMs - before.rateIntervalMs);
    const steps = this.steps.splice(0);
    this.total = 0;
    if (after.rateLimit === 0) return;
    for (const { atMs, count } of steps) this.add(roundedUp(Math.min(atMs, nowMs), after), count);
  }

  /** @param atMs not before the newest step */
  add(atMs: number, count: number): void {
    const newest = this.steps.at(-1);
    if (newest?.atMs === atMs) newest.count += count;
    else this.steps.push({ atMs, count });
    this.total += count;
  }

  /** Drops the deliveries up to and including `untilMs`. */
  private forget(untilMs: number): void {
    while (this.steps[0] !== undefined && this.steps[0].atMs <= untilMs) {
      this.total -= this.steps[0].count;
      this.steps.shift();
    }
  }
}

function roundedUp(atMs: number, { rateLimit, rateIntervalMs }: Rate): number {
  const stepMs = rateLimit <= limits.maxRateSteps ? 1 : Math.ceil(rateIntervalMs / limits.maxRateSteps);
  return Math.ceil(atMs / stepMs) * stepMs;
}
