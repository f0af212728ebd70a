import { expect, test } from "bun:test";
import { skewOf } from "../../../../src/node/server/features/cluster/clock-skew.ts";
import { medianOffset } from "../../../../src/node/server/plumbing/groups/majority-clock.ts";

test.each([
  ["no peer", [], undefined],
  ["the only peer", [-600], -600],
  ["a right clock among three", [-600, 2], 2],
  ["the wrong clock among three", [601, 600], 600],
  ["a right clock among five, with two wrong", [600, 1, 600, -1], 1],
  ["a wrong clock among five, with two wrong", [600, 0, 600, 600], 600],
])("the skew against %s", (_, aheadMs, expected) => expect(skewOf(aheadMs)).toBe(expected!));

test.each([
  ["no peer", 600, [], 600],
  ["the later of two", 600, [0], 0],
  ["the earlier of two", 0, [600], 0],
  ["a right clock among three", 1, [0, 600], 1],
  ["a clock that is ahead among three", 600, [0, 1], 1],
  ["a clock that is behind among three", -600, [0, 1], 0],
  ["a wrong clock among five, with two wrong", 600, [0, 1, 2, 600], 2],
])("the majority's time for %s", (_, own, peers, expected) => expect(medianOffset(own, peers)).toBe(expected));
