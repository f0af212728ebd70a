import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { versionOf } from "../../../../src/core/cache/version.ts";

const numbers = fc.tuple(fc.maxSafeNat(), fc.maxSafeNat(), fc.maxSafeNat());

describe("version strings", () => {
  test("sort like their triples (rule C6)", async () => {
    await fc.assert(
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
});
