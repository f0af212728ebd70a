import { describe, expect, test } from "bun:test";
import { problemsOf, typicalSyncUs } from "../../../../src/node/engine/health/health-rule.ts";
import { SyncTimes, lowerMedian } from "../../../../src/node/engine/sync-times.ts";

// Rule R10.
describe("a disk is slow", () => {
  test.each([
    { ownUs: 10_100, peersUs: [2_000, 2_000], slow: true, why: "more than five times its peers'" },
    { ownUs: 10_000, peersUs: [2_000, 2_000], slow: false, why: "exactly five times" },
    { ownUs: 4_000, peersUs: [100, 100], slow: false, why: "forty times, but less than 5 ms slower" },
    { ownUs: 5_100, peersUs: [100, 100], slow: true, why: "5 ms slower" },
    { ownUs: 50_000, peersUs: [100, 40_000], slow: true, why: "the faster of two peers counts" },
    { ownUs: 50_000, peersUs: [100, 40_000, 40_000, 40_000], slow: false, why: "most peers are as slow" },
    { ownUs: 10_000, peersUs: [500, 500, 10_000, 10_000], slow: false, why: "two peers share its busy shard" },
    { ownUs: 40_000, peersUs: [500, 500, 500, 40_000], slow: true, why: "only one of four peers is as slow" },
    { ownUs: 50_000, peersUs: [0, 0], slow: false, why: "no peer has reported" },
    { ownUs: 50_000, peersUs: [0, 1_000], slow: true, why: "one peer has reported" },
    { ownUs: 50_000, peersUs: [], slow: false, why: "no peers" },
    { ownUs: 0, peersUs: [1_000], slow: false, why: "too few local samples" },
  ])("$slow with $ownUs µs against $peersUs: $why", ({ ownUs, peersUs, slow }) => {
    const diskOf = (medianSyncUs: number) => ({ state: "ok", medianSyncUs }) as const;
    const facts = {
      disk: diskOf(ownUs),
      othersSyncUs: typicalSyncUs(peersUs.map(diskOf)),
      cutOff: [],
      flapping: [],
      isSuspect: false,
      isReady: true,
    };
    expect(problemsOf(facts)).toEqual(slow ? ["slow_disk"] : []);
  });
});

describe("the median sync time", () => {
  test("is unknown until there are 16 samples", () => {
    const times = new SyncTimes();
    for (let i = 0; i < 15; i++) times.observe(2);
    expect(times.medianUs).toBe(0);
    times.observe(2.0004);
    expect(times.medianUs).toBe(2_000);
  });

  test("covers the last 64 samples and ignores a few outliers", () => {
    const times = new SyncTimes();
    for (let i = 0; i < 1_000; i++) times.observe(1);
    for (let i = 0; i < 20; i++) times.observe(500);
    expect(times.medianUs).toBe(1_000);
    for (let i = 0; i < 64; i++) times.observe(20);
    expect(times.medianUs).toBe(20_000);
  });

  test("is the lower middle value of an even count", () => {
    expect([lowerMedian([]), lowerMedian([3]), lowerMedian([9, 1]), lowerMedian([5, 1, 9])]).toEqual([0, 3, 1, 5]);
  });
});
