import { describe, expect, test } from "bun:test";
import { Prng } from "../../../../src/core/kernel/prng.ts";

describe("Prng", () => {
  test("keeps its sequence for a seed, which recorded seeds depend on", () => {
    const prng = new Prng(42);
    expect([prng.uint32(), prng.uint32(), prng.uint32()]).toEqual([3106660491, 1208724077, 2628326118]);
  });

  test("gives different sequences for neighbouring seeds, even above 32 bits", () => {
    const first = [0, 1, 2, 2 ** 32, 2 ** 53 - 1].map((seed) => new Prng(seed).uint32());
    expect(new Set(first).size).toBe(5);
  });

  test("next is uniform in [0, 1)", () => {
    const prng = new Prng(1);
    const buckets = Array.from({ length: 10 }, () => 0);
    for (let i = 0; i < 20_000; i++) {
      const value = prng.next();
      expect(value >= 0 && value < 1).toBe(true);
      buckets[Math.floor(value * 10)]! += 1;
    }
    for (const count of buckets) expect(Math.abs(count - 2_000)).toBeLessThan(250);
  });

  test("int reaches every value below its bound and no other", () => {
    const prng = new Prng(7);
    const seen = new Set<number>();
    for (let i = 0; i < 500; i++) seen.add(prng.int(6));
    expect([...seen].sort((a, b) => a - b)).toEqual([0, 1, 2, 3, 4, 5]);
  });

  test("chance 0 never happens and chance 1 always", () => {
    const prng = new Prng(7);
    for (let i = 0; i < 100; i++) {
      expect(prng.chance(0)).toBe(false);
      expect(prng.chance(1)).toBe(true);
    }
  });

  test("pick returns an element and rejects an empty array", () => {
    expect(["a", "b"]).toContain(new Prng(3).pick(["a", "b"]));
    expect(() => new Prng(3).pick([])).toThrow("empty array");
  });

  test("requires a non-negative integer seed", () => {
    expect(() => new Prng(-1)).toThrow("seed");
    expect(() => new Prng(0.5)).toThrow("seed");
  });
});
