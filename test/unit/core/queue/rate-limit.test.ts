import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { BASE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";
import { CORRECTIONS_LEVEL } from "../../../support/levels.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { RateLog } from "../../../../src/core/queue/rate-log.ts";
import { Harness } from "./harness.ts";

/** Delivers as much as the limit allows at each of these times. @returns the time of each delivery */
function deliveries(rate: { rateLimit: number; rateIntervalMs: number }, timesMs: readonly number[]): number[] {
  const log = new RateLog();
  const given: number[] = [];
  for (const nowMs of timesMs) {
    for (let wanted = log.allowance(rate, nowMs); wanted > 0; wanted--) {
      log.count(rate, nowMs);
      given.push(nowMs);
    }
    expect(log.steps.length).toBeLessThanOrEqual(limits.maxRateSteps + 1);
  }
  return given;
}

/** The most deliveries in any interval of this length. Only intervals that start at a delivery need checking. */
function mostIn(intervalMs: number, given: readonly number[]): number {
  let most = 0;
  for (let first = 0, last = 0; first < given.length; first++) {
    while (last < given.length && given[last]! - given[first]! < intervalMs) last++;
    most = Math.max(most, last - first);
  }
  return most;
}

const times = fc.array(fc.nat({ max: 400 }), { minLength: 1, maxLength: 200 }).map((gaps) =>
  gaps.map(
    (
      (nowMs) => (gap: number) =>
        (nowMs += gap)
    )(1_000),
  ),
);

describe("a rate limit", () => {
  test("matches an exact sliding window for small limits", async () => {
    const limit = fc.integer({ min: 1, max: limits.maxRateSteps });
    await fc.assert(
      fc.property(limit, fc.integer({ min: 1, max: 5_000 }), times, (rateLimit, rateIntervalMs, timesMs) => {
        const plain: number[] = [];
        for (const nowMs of timesMs) {
          while (plain.filter((atMs) => atMs > nowMs - rateIntervalMs).length < rateLimit) plain.push(nowMs);
        }
        expect(deliveries({ rateLimit, rateIntervalMs }, timesMs)).toEqual(plain);
      }),
      { numRuns: 200 },
    );
  });

  // Rule U3.
  test("is never exceeded in any interval, and delays a delivery by at most 1 % of the interval", async () => {
    const limit = fc.integer({ min: limits.maxRateSteps, max: 2_000 });
    await fc.assert(
      fc.property(limit, fc.integer({ min: 1, max: 20_000 }), times, (rateLimit, rateIntervalMs, timesMs) => {
        const rate = { rateLimit, rateIntervalMs };
        const given = deliveries(rate, timesMs);
        expect(mostIn(rateIntervalMs, given)).toBeLessThanOrEqual(rateLimit);
        const longerMs = rateIntervalMs + Math.ceil(rateIntervalMs / limits.maxRateSteps);
        for (const nowMs of timesMs) {
          // The whole allowance was available again, so it has been used by now.
          expect(given.filter((atMs) => atMs > nowMs - longerMs && atMs <= nowMs).length).toBeGreaterThanOrEqual(
            Math.min(rateLimit, given.length),
          );
        }
      }),
      { numRuns: 200 },
    );
  });

  test("reports when it allows the next delivery, even after being lowered", () => {
    const log = new RateLog();
    const rate = { rateLimit: 3, rateIntervalMs: 100 };
    for (const nowMs of [1_000, 1_010, 1_020]) log.count(rate, nowMs);
    expect(log.allowedAtMs(rate, 1_030)).toBe(1_100);
    const lower = { ...rate, rateLimit: 1 };
    log.change(rate, lower, 1_030);
    expect([log.allowedAtMs(lower, 1_030), log.allowance(lower, 1_119), log.allowance(lower, 1_120)]).toEqual([
      1_120, 0, 1,
    ]);
  });

  test("with coarse steps does not delay a faster limit that replaces it", () => {
    const log = new RateLog();
    const slow = { rateLimit: 1_000, rateIntervalMs: 3_600_000 };
    log.count(slow, 1_001);
    const fast = { rateLimit: 1, rateIntervalMs: 200 };
    log.change(slow, fast, 1_002);
    expect(log.allowedAtMs(fast, 1_002)).toBe(1_202);
  });

  // Rule U3.
  test("is unaffected by setting the same value again", () => {
    const set = (harness: Harness) =>
      harness.ask({ type: "configure", queue: "q", changes: { rateLimit: 3, rateIntervalMs: 1_000 } });
    const harness = new Harness();
    set(harness);
    harness.publish("q", "1", "2", "3", "4", "5");
    expect(harness.receive("q", { max: 9 })!.length).toBe(3);
    harness.nowMs += 999;
    set(harness);
    expect(harness.receive("q", { max: 9 })).toEqual([]);
    harness.nowMs += 1;
    set(harness);
    expect(harness.receive("q", { max: 9 })!.length).toBe(2);
  });

  test("keeps the count of the first limiter when an old group is raised", () => {
    const harness = new Harness(limits, 1, CORRECTIONS_LEVEL - 1);
    harness.ask({ type: "configure", queue: "q", changes: { rateLimit: 2, rateIntervalMs: 1_000 } });
    harness.publish("q", "1", "2", "3");
    expect(harness.receive("q", { max: 9 })!.length).toBe(2);
    harness.raise(BASE_LEVEL);
    harness.machine = harness.restored();
    expect(harness.receive("q", { max: 9 })).toEqual([]);
    harness.nowMs += 1_000;
    expect(harness.receive("q", { max: 9 })!.length).toBe(1);
  });
});
