import { expect, test } from "bun:test";
import { skewOf } from "../../../../src/node/server/features/cluster/clock-skew.ts";

test.each([
  ["no peer", [], undefined],
  ["the only peer", [-600], -600],
  ["a right clock among three", [-600, 2], 2],
  ["the wrong clock among three", [601, 600], 600],
  ["a right clock among five, with two wrong", [600, 1, 600, -1], 1],
  ["a wrong clock among five, with two wrong", [600, 0, 600, 600], 600],
])("the skew against %s", (_, aheadMs, expected) => expect(skewOf(aheadMs)).toBe(expected!));
