import { describe, expect, test } from "bun:test";
import { MemoryBudget } from "../../../src/server/memory/budget.ts";

/** A process with a budget of 100 bytes, whose memory falls when a collection ends. */
class Process {
  live = 0;
  garbage = 0;
  copy = { bytes: 0, isLoaded: false };
  collections = 0;
  collectionMs = 1;
  private nowMs = 0;
  private collectedAtMs = Number.POSITIVE_INFINITY;
  private readonly budget = new MemoryBudget(100, {
    residentBytes: () => this.live + this.garbage,
    collectAll: () => {
      this.collections += 1;
      this.collectedAtMs = this.nowMs + this.collectionMs;
    },
    isCollecting: () => this.collectedAtMs < Number.POSITIVE_INFINITY,
  });

  /** @returns whether it was short at each check */
  checks(count: number): boolean[] {
    return Array.from({ length: count }, () => {
      this.nowMs += 250;
      if (this.nowMs >= this.collectedAtMs) {
        this.garbage = 0;
        this.collectedAtMs = Number.POSITIVE_INFINITY;
      }
      this.budget.check(this.nowMs, this.copy);
      return this.budget.isShort;
    });
  }
}

describe("a memory budget", () => {
  test("collects nothing while there is room, and does not refuse work for garbage", () => {
    const node = Object.assign(new Process(), { live: 50, garbage: 29 });
    expect([node.checks(8).includes(true), node.collections]).toEqual([false, 0]);
    node.garbage = 35;
    expect([node.checks(8).includes(true), node.collections]).toEqual([false, 1]);
  });

  test("is short from 80 %, and until a collection leaves less than 70 %", () => {
    const node = Object.assign(new Process(), { live: 80 });
    expect(node.checks(4)).toEqual([false, false, false, true]);
    node.live = 70;
    expect(node.checks(8)).not.toContain(false);
    Object.assign(node, { live: 30, garbage: 40 });
    expect(node.checks(8).at(-1)).toBe(false);
  });

  test("keeps room for a snapshot's copy, and does not count a loaded one twice", () => {
    const node = Object.assign(new Process(), { live: 75, copy: { bytes: 30, isLoaded: true } });
    expect(node.checks(8)).not.toContain(true);
    Object.assign(node, { live: 55, copy: { bytes: 30, isLoaded: false } });
    expect(node.checks(8).at(-1)).toBe(true);
    node.copy = { bytes: 30, isLoaded: true };
    expect(node.checks(8)).not.toContain(false);
  });

  test("is short at once from 90 %", () => {
    expect(Object.assign(new Process(), { garbage: 90 }).checks(2)).toEqual([true, false]);
  });

  test("waits for a long collection before it refuses work", () => {
    const node = Object.assign(new Process(), { live: 50, garbage: 35, collectionMs: 3_000 });
    expect(node.checks(20)).not.toContain(true);
  });

  test("collects less often if that takes long", () => {
    const node = Object.assign(new Process(), { live: 85, collectionMs: 2_000 });
    node.checks(40);
    expect(node.collections).toBe(1);
  });
});
