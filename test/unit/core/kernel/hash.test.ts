import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { Hash } from "../../../../src/core/kernel/hash.ts";

const of = (value: unknown) => new Hash().value(value).finish();

describe("Hash", () => {
  test("ignores key order and undefined fields", () => {
    expect(of({ a: 1, b: { c: "x", d: [2] } })).toBe(of({ b: { d: [2], c: "x", e: undefined }, a: 1 }));
  });

  test.each([
    [1, "1"],
    [["a", "b"], ["ab"]],
    [
      ["ab", "c"],
      ["a", "bc"],
    ],
    [
      [1, 2],
      [2, 1],
    ],
    [undefined, "undefined"],
    [2 ** 40, 0],
    [[[]], []],
  ])("distinguishes %j from %j", (a, b) => {
    expect(of(a)).not.toBe(of(b));
  });

  test("fits in 53 bits and has no collisions among many integers", async () => {
    await fc.assert(fc.property(fc.string(), (text) => Number.isSafeInteger(of(text)) && of(text) >= 0));
    const seen = new Set<number>();
    for (let i = 0; i < 100_000; i++) seen.add(new Hash().integer(i).finish());
    expect(seen.size).toBe(100_000);
  });

  test("returns to its initial state on reset", () => {
    const hash = new Hash().text("before");
    expect(hash.reset().text("x").finish()).toBe(new Hash().text("x").finish());
  });
});
