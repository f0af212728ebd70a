import { describe, expect, test } from "bun:test";
import { LeaseTime } from "../../../../src/core/raft/lease-time.ts";

const MAX_STEP_MS = 100;

/** A lease clock started from 0 at local time 1000. */
function running(): LeaseTime {
  const leaseTime = new LeaseTime(0, 1, MAX_STEP_MS);
  leaseTime.observe(1_000);
  leaseTime.start();
  return leaseTime;
}

describe("the stamp of an entry", () => {
  test("is the current time, not that of the last confirmed round", () => {
    const leaseTime = running();
    leaseTime.observe(1_060);
    expect(leaseTime.nowMs).toBe(0);
    expect(leaseTime.stamp()).toBe(60);
  });

  // Rule T1.
  test("gives a lease its full duration regardless of round delays", () => {
    for (const delayMs of [0, 10, 40, 70, 250]) {
      const leaseTime = running();
      let grantedAtMs = 0;
      let deadlineMs = Number.POSITIVE_INFINITY;
      let endedAtMs = 0;
      for (let localMs = 1_000; endedAtMs === 0 && localMs < 9_000; localMs += 10) {
        leaseTime.observe(localMs);
        // A round starts every 50 ms and is confirmed after the delay.
        if ((localMs - delayMs) % 50 === 0) leaseTime.confirmed(localMs - delayMs);
        if (localMs === 1_340) [grantedAtMs, deadlineMs] = [localMs, leaseTime.stamp() + 100];
        if (leaseTime.nowMs >= deadlineMs) endedAtMs = localMs;
      }
      expect(endedAtMs - grantedAtMs).toBeWithin(100, 100 + 2 * MAX_STEP_MS + delayMs);
    }
  });

  test("counts a pause as at most two heartbeat intervals, even after later confirmations", () => {
    const leaseTime = running();
    leaseTime.observe(61_000);
    expect(leaseTime.stamp()).toBe(MAX_STEP_MS);
    leaseTime.confirmed(61_000);
    expect(leaseTime.nowMs).toBe(MAX_STEP_MS);
  });

  test("limits the time that already open rounds add later", () => {
    const leaseTime = running();
    for (const localMs of [1_090, 1_180, 1_270]) leaseTime.observe(localMs);
    expect(leaseTime.stamp()).toBe(MAX_STEP_MS);
    for (const sentAtMs of [1_090, 1_180, 1_270]) leaseTime.confirmed(sentAtMs);
    expect(leaseTime.nowMs).toBe(MAX_STEP_MS);
    leaseTime.observe(1_300);
    leaseTime.confirmed(1_300);
    expect(leaseTime.nowMs).toBe(MAX_STEP_MS + 30);
  });

  test("never decreases, even if local time stalls or goes backwards", () => {
    const leaseTime = running();
    leaseTime.observe(1_080);
    const stamps = [leaseTime.stamp()];
    leaseTime.confirmed(1_040);
    stamps.push(leaseTime.stamp());
    leaseTime.observe(1_010);
    stamps.push(leaseTime.stamp());
    leaseTime.observe(1_100);
    stamps.push(leaseTime.stamp());
    expect(stamps).toEqual([80, 80, 80, 100]);
  });

  test("does not advance before the no-op commits or after the leader steps down", () => {
    const leaseTime = new LeaseTime(7, 1, MAX_STEP_MS);
    leaseTime.observe(1_000);
    expect(leaseTime.stamp()).toBe(7);
    leaseTime.start();
    leaseTime.observe(1_050);
    leaseTime.stop();
    expect(leaseTime.stamp()).toBe(7);
  });
});
