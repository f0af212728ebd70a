import { expect, test } from "bun:test";
import { skewOf } from "../../../../src/node/server/features/cluster/clock-skew.ts";
import { majorityOffset } from "../../../../src/node/server/plumbing/groups/majority-clock.ts";

test.each([
  ["no peer", [], undefined],
  ["the only peer", [-600], -600],
  ["a right clock among three", [-600, 2], 2],
  ["the wrong clock among three", [601, 600], 600],
  ["a right clock among five, with two wrong", [600, 1, 600, -1], 1],
  ["a wrong clock among five, with two wrong", [600, 0, 600, 600], 600],
])("the skew against %s", (_, aheadMs, expected) => expect(skewOf(aheadMs)).toBe(expected!));

test.each([
  ["a single node", 600, [], 1, 600],
  ["one of two nodes", 600, [0], 2, 600],
  ["a node of three that has heard only one peer", 600, [0], 3, 600],
  ["a right clock among three", 1, [0, 600], 3, 1],
  ["a clock that is ahead among three", 600, [0, 1], 3, 1],
  ["a clock that is behind among three", -600, [0, 1], 3, 0],
  ["a wrong clock among five, with two wrong", 600, [0, 1, 2, 600], 5, 2],
  ["a wrong clock among five, with one peer unheard", 600, [0, 1, 2], 5, 2],
])("the majority's time for %s", (_, own, peers, nodes, expected) =>
  expect(majorityOffset(own, peers, nodes)).toBe(expected),
);
