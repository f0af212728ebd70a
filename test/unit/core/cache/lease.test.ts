import { describe, expect, test } from "bun:test";
import { Lease, LEASE_MS, overAfterMs } from "../../../../src/core/cache/lease.ts";

const WALL = 1_700_000_000_000;

describe("a lease", () => {
  test("is measured from the request, not from the reply (rule C2)", () => {
    const lease = new Lease();
    expect(lease.isAlive(100, WALL + 100)).toBe(false);
    lease.renewed(100, WALL + 100);
    expect(lease.isAlive(100 + LEASE_MS - 1, WALL + 100 + LEASE_MS - 1)).toBe(true);
    expect(lease.isAlive(100 + LEASE_MS, WALL + 100 + LEASE_MS)).toBe(false);
  });

  test("expires before the grantor's timeout despite clock drift", () => {
    expect(overAfterMs(LEASE_MS) / 1.05).toBeGreaterThan(LEASE_MS / 0.95);
  });

  test("expires during a suspend that stops the monotonic clock (rule C3)", () => {
    const lease = new Lease();
    lease.renewed(0, WALL);
    expect(lease.isAlive(10, WALL + 10 + LEASE_MS)).toBe(false);
    expect(lease.isAlive(10, WALL - 600)).toBe(false);
  });

  test("is not shortened by a late reply", () => {
    const lease = new Lease();
    lease.renewed(500, WALL + 500);
    lease.renewed(100, WALL + 100);
    expect(lease.isAlive(1_400, WALL + 1_400)).toBe(true);
    lease.end();
    expect(lease.isAlive(600, WALL + 600)).toBe(false);
  });
});
