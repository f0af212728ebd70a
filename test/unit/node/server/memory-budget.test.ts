import { describe, expect, test } from "bun:test";
import { MemoryBudget, type YieldingCache } from "../../../../src/node/server/plumbing/memory/budget.ts";

/** A process with a budget of 100 bytes, whose memory falls when a collection ends. */
class Process {
  live = 0;
  garbage = 0;
  copy = { bytes: 0, isLoaded: false };
  collections = 0;
  /** How long a collection takes. With 0, it is a blocking one. */
  collectionMs = 1;
  /** How long after a blocking collection the garbage is still resident. */
  returnMs = 0;
  /** The garbage that it returns at once even so. */
  returnedAtOnce = 0;
  requests = 0;
  cacheLimit = 40;
  /** The bytes in the cache. Above `cacheLimit`, up to 10 of them become garbage before each check. */
  cached = 0;
  /** Whether eviction frees nothing, as when it waits for another node. */
  isStuck = false;
  private nowMs = 0;
  private collectedAtMs = Number.POSITIVE_INFINITY;
  private returnedAtMs = Number.POSITIVE_INFINITY;
  readonly budget = new MemoryBudget(
    100,
    {
      residentBytes: () => this.live + this.garbage + this.cached + this.requests,
      collectAll: () => {
        this.collections += 1;
        if (this.collectionMs > 0) this.collectedAtMs = this.nowMs + this.collectionMs;
        else if (this.returnMs === 0) this.garbage = 0;
        else {
          this.garbage -= this.returnedAtOnce;
          this.returnedAtMs = Math.min(this.returnedAtMs, this.nowMs + this.returnMs);
        }
      },
      isCollecting: () => this.collectedAtMs < Number.POSITIVE_INFINITY,
    },
    cacheOf(this),
    4,
  );

  /** @returns for each check, whether the process was short of memory */
  checks(count: number): boolean[] {
    return Array.from({ length: count }, () => {
      this.nowMs += 250;
      if (this.nowMs >= Math.min(this.collectedAtMs, this.returnedAtMs)) {
        this.garbage = 0;
        this.collectedAtMs = this.returnedAtMs = Number.POSITIVE_INFINITY;
      }
      const evicted = this.isStuck ? 0 : Math.max(0, Math.min(10, this.cached - this.cacheLimit));
      this.cached -= evicted;
      this.garbage += evicted;
      this.budget.check(this.nowMs, this.copy, this.requests);
      return this.budget.isShort;
    });
  }
}

/** A cache of 2 to 40 bytes. */
function cacheOf(node: { cached: number; cacheLimit: number; isStuck: boolean }): YieldingCache {
  return {
    get bytes() {
      return node.cached;
    },
    get canShrink() {
      return node.cached > 2;
    },
    get isShrinking() {
      return node.cached > node.cacheLimit && !node.isStuck;
    },
    lowerLimit: (bytes) => void (node.cacheLimit = Math.max(2, Math.min(bytes, node.cacheLimit))),
    raiseLimit: (bytes) => void (node.cacheLimit = Math.min(40, Math.max(bytes, node.cacheLimit))),
  };
}

describe.each([0, 1])("with collections of %d ms, the cache", (collectionMs) => {
  test("gives way before work is refused, and grows again afterwards", () => {
    const node = Object.assign(new Process(), { live: 52, cached: 40, collectionMs });
    expect(node.checks(20)).not.toContain(true);
    expect(node.cached).toBe(13);
    Object.assign(node, { live: 20, garbage: 0 });
    node.checks(1);
    expect(node.cacheLimit).toBe(40);
  });

  test("keeps its values if a collection makes room", () => {
    const node = Object.assign(new Process(), { live: 20, cached: 40, garbage: 25, collectionMs });
    node.checks(20);
    expect(node.cached).toBe(40);
  });

  test("is at its least size when work is refused", () => {
    const node = Object.assign(new Process(), { live: 80, cached: 40, collectionMs });
    for (let left = 20; left > 0 && !node.budget.isShort; left--) node.checks(1);
    expect([node.budget.isShort, node.cached]).toEqual([true, 2]);
  });

  test("does not hold off a refusal while it cannot evict", () => {
    const node = Object.assign(new Process(), { live: 45, cached: 40, isStuck: true, collectionMs });
    expect(node.checks(12).at(-1)).toBe(true);
    node.isStuck = false;
    expect(node.checks(12).at(-1)).toBe(false);
    expect(node.cached).toBeLessThanOrEqual(20);
  });
});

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

  test("slows producers during a collection, and refuses nothing for requests that will end", () => {
    const node = Object.assign(new Process(), { live: 60, requests: 25 });
    node.checks(1);
    expect(node.budget.pressure).toBe("collecting");
    expect([node.checks(3).includes(true), node.budget.pressure]).toEqual([false, "tight"]);
  });

  test("collects again as soon as a flood has made new garbage", () => {
    const node = Object.assign(new Process(), { live: 60, collectionMs: 0 });
    for (let round = 1; round <= 3; round++) {
      node.garbage = 21;
      expect([node.checks(1), node.collections]).toEqual([[false], round]);
    }
  });

  test.each([0, 20])("waits for memory that a blocking collection returns late, with %d bytes cached", (cached) => {
    const node = Object.assign(new Process(), {
      live: 40,
      cached,
      garbage: 45 - cached,
      collectionMs: 0,
      returnMs: 250,
    });
    expect([node.checks(1), node.budget.pressure]).toEqual([[false], "collecting"]);
    expect([node.checks(1), node.budget.pressure]).toEqual([[false], "none"]);
    node.garbage = 45 - cached;
    expect([node.checks(8).includes(true), node.cached]).toEqual([false, cached]);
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

describe("after a blocking collection, a budget", () => {
  const blocking = (state: Partial<Process>) => Object.assign(new Process(), { collectionMs: 0 }, state);

  test("keeps the cache if only a part of the memory has returned yet", () => {
    const node = blocking({ live: 30, cached: 30, garbage: 21, returnMs: 250, returnedAtOnce: 2 });
    node.checks(8);
    expect(node.cached).toBe(30);
  });

  test("does not evict the same bytes twice above 90 %, when they return late", () => {
    const node = blocking({ live: 52, cached: 40, returnMs: 250 });
    expect([node.checks(20).includes(true), node.cached]).toEqual([false, 13]);
  });

  test("evicts nothing for garbage that appears while it waits", () => {
    const node = blocking({ live: 42, cached: 30, garbage: 10 });
    node.checks(2);
    node.garbage = 6;
    node.checks(8);
    expect(node.cached).toBe(23);
  });

  test("does not take the garbage of requests that have ended for a shortage", () => {
    const node = blocking({ live: 75, requests: 7 });
    node.checks(1);
    Object.assign(node, { requests: 0, garbage: 7 });
    expect(node.checks(8)).not.toContain(true);
  });

  test("goes on collecting a flood while it waits, and still finds a shortage", () => {
    const node = blocking({ live: 81 });
    const shortages = [1, 2, 3, 4].map((round) => {
      node.garbage = 5;
      const [isShort] = node.checks(1);
      expect([node.collections, node.garbage]).toEqual([round, 0]);
      return isShort;
    });
    expect(shortages).toEqual([false, false, false, true]);
  });

  test("measures growth from the memory that has returned late", () => {
    const node = blocking({ live: 40, garbage: 51, returnMs: 250 });
    expect(node.checks(2)).toEqual([true, false]);
    node.garbage = 41;
    node.checks(1);
    expect(node.collections).toBe(2);
  });
});
