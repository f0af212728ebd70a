import { expect, test } from "bun:test";
import { RateCounts } from "../../../../src/core/cache/rate-counts.ts";
import { RateHost } from "../../../../src/node/engine/cache/rate-host.ts";
import type { RateMessage } from "../../../../src/node/engine/cache/rate-messages.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { variedSeeds } from "../../../support/seed.ts";

const rate = (key: string, limit: number, windowMs: number) => ({ name: "n", key, limit, windowMs });

test("no span admits more than the limit and its share of the rate, and a retry at the stated time is allowed", () => {
  for (const seed of variedSeeds(1, 100)) {
    const prng = new Prng(seed);
    const { limit, windowMs } = { limit: 1 + prng.int(50), windowMs: 1 + prng.int(10_000) };
    const counts = new RateCounts(1_000_000);
    const allowed: { atMs: number; cost: number }[] = [];
    for (let nowMs = prng.next() * 1e10, step = 0; step < 100; step++) {
      const cost = 1 + prng.int(limit);
      nowMs += (prng.next() * windowMs) / 3;
      counts.sweep(nowMs, 1);
      const { retryAfterMs } = counts.take(rate("k", limit, windowMs), cost, nowMs);
      if (retryAfterMs > 1)
        expect(counts.take(rate("k", limit, windowMs), cost, (nowMs += retryAfterMs - 1.01)).isAllowed).toBe(false);
      if (retryAfterMs > 0) expect(counts.take(rate("k", limit, windowMs), cost, (nowMs += 1.02)).isAllowed).toBe(true);
      allowed.push({ atMs: nowMs, cost });
      let sum = 0;
      const excess = allowed.toReversed().map((each) => (sum += each.cost) - ((nowMs - each.atMs) * limit) / windowMs);
      expect(Math.max(...excess)).toBeLessThanOrEqual(limit + 0.001);
    }
  }
});

test("a burst gets exactly the limit, whatever the window", () => {
  const counts = new RateCounts(1_000_000);
  for (const windowMs of [1, 7, 86_400_000]) {
    const takes = Array.from({ length: 1_001 }, () => counts.take(rate("k", 999, windowMs), 1, 1e12 + 0.1));
    expect(takes.filter(({ isAllowed }) => isAllowed)).toHaveLength(999);
  }
});

test("a clock that steps back adds nothing to a count", () => {
  const counts = new RateCounts(1_000_000);
  counts.take(rate("k", 2, 1_000), 1, 10_000);
  expect(counts.take(rate("k", 2, 1_000), 1, 5_000)).toMatchObject({ isAllowed: true, resetMs: 1_000 });
});

test("a flood of new keys pushes out neither a long window's count nor a key that keeps asking", () => {
  const counts = new RateCounts(20_000);
  counts.take(rate("daily", 1, 86_400_000), 1, 0);
  for (let nowMs = 0; nowMs < 5_000; nowMs++) counts.take(rate(`short ${nowMs}`, 1, 20), 1, nowMs);
  expect(counts.evictions).toBe(0);
  for (let number = 0; number < 5_000; number++) {
    counts.take(rate(`long ${number}`, 1, 60_000), 1, 5_000);
    expect(counts.take(rate("daily", 1, 86_400_000), 1, 5_000).isAllowed).toBe(false);
  }
  expect(counts.size).toBeLessThan(125);
  expect(counts.evictions).toBeGreaterThan(4_800);
});

// Rule C9.
test("only the home decides, under its lease, and a lost reply is not repeated", async () => {
  const world = { hasLease: true, isSilent: false, nowMs: 0, sent: 0 };
  const cache = {
    epoch: 1,
    homeOf: () => 2,
    isHomeSince: () => true,
    hasTakenOver: () => true,
    get hasLease() {
      return world.hasLease;
    },
  };
  const clock = { monotonicMs: () => world.nowMs, wallMs: () => 0 };
  const hosts: RateHost[] = [1, 2].map((self) => {
    const send = (to: number, message: RateMessage) => {
      world.sent++;
      if (!world.isSilent) queueMicrotask(() => hosts[to - 1]!.receive(self, message));
    };
    return new RateHost(cache, { self, send, wakeComponents() {}, isConnected: () => true, peers: () => [] }, clock, {
      identity: () => 2,
    });
  });
  const take = async (node: number) => hosts[node]!.request({ ...rate("k", 5, 60_000), cost: 1 });
  expect([await take(0), await take(1)]).toMatchObject([{ remaining: 4 }, { remaining: 3 }]);
  world.hasLease = false;
  expect([await take(0), await take(1)]).toEqual(["unreachable", "unreachable"]);
  Object.assign(world, { isSilent: true, sent: 0 });
  const lost = take(0);
  world.nowMs = 5_000;
  hosts[0]!.tick();
  expect([await lost, world.sent]).toEqual(["unknown", 1]);
});
