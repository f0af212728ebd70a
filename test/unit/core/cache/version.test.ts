import { describe, expect, test } from "bun:test";
import fc from "fast-check";
import { isVersion, versionOf } from "../../../../src/core/cache/version.ts";

const numbers = fc.tuple(fc.maxSafeNat(), fc.maxSafeNat(), fc.maxSafeNat());

describe("version strings", () => {
  test("sort like their triples (rule C6)", () => {
    fc.assert(
      fc.property(numbers, numbers, (a, b) => {
        const [one, other] = [a, b].map(([epoch, number, write]) => versionOf({ epoch, number }, write)) as [
          string,
          string,
        ];
        const first = a.findIndex((number, i) => number !== b[i]);
        const order = first < 0 ? 0 : Math.sign(a[first]! - b[first]!);
        expect(one < other ? -1 : one > other ? 1 : 0).toBe(order);
      }),
    );
  });

  test("are distinguished from malformed strings", () => {
    fc.assert(fc.property(numbers, ([epoch, number, write]) => isVersion(versionOf({ epoch, number }, write))));
    for (const text of [
      "",
      "1",
      "111",
      "11111",
      "1111111",
      "none",
      "11112",
      "c11111",
      "201111",
      "1a1 11",
      "1111\u00e9",
    ]) {
      expect(isVersion(text)).toBe(false);
    }
  });
});
