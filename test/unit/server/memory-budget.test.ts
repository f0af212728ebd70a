import { describe, expect, test } from "bun:test";
import { MemoryBudget } from "../../../src/server/memory/budget.ts";

/** A process with a budget of 100 bytes, whose memory falls one check after a collection. */
class Process {
  live = 0;
  garbage = 0;
  collections = 0;
  collectionMs = 1;
  private nowMs = 0;
  private isCollected = false;
  private readonly budget = new MemoryBudget(100, {
    residentBytes: () => this.live + this.garbage,
    monotonicMs: () => this.nowMs,
    collect: () => {
      this.collections += 1;
      this.nowMs += this.collectionMs;
      this.isCollected = true;
    },
  });

  /** @returns whether it was short at each check */
  checks(count: number): boolean[] {
    return Array.from({ length: count }, () => {
      this.nowMs += 250;
      if (this.isCollected) this.garbage = 0;
      this.isCollected = false;
      this.budget.check();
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
    expect(node.checks(3)).toEqual([false, false, true]);
    node.live = 70;
    expect(node.checks(8)).not.toContain(false);
    Object.assign(node, { live: 30, garbage: 40, isCollected: false });
    expect(node.checks(8).at(-1)).toBe(false);
  });

  test("is short at once from 90 %", () => {
    expect(Object.assign(new Process(), { garbage: 90 }).checks(2)).toEqual([true, false]);
  });

  test("collects less often if that takes long", () => {
    const node = Object.assign(new Process(), { live: 85, collectionMs: 500 });
    node.checks(40);
    expect(node.collections).toBe(1);
  });
});
