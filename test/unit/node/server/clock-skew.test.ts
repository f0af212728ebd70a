import { expect, test } from "bun:test";
import type { Engine } from "../../../../src/node/engine/engine.ts";
import type { LoopComponent } from "../../../../src/node/engine/loop-component.ts";
import { systemClock } from "../../../../src/node/io/clocks.ts";
import { skewOf } from "../../../../src/node/server/features/cluster/clock-skew.ts";
import { MajorityClock, majorityOffset } from "../../../../src/node/server/plumbing/groups/majority-clock.ts";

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

/** A node whose two peers answer when the test says so. All wall clocks are right. */
function nodeWithPeers() {
  const time = { monotonicMs: 100, wallMs: 1_800_000_000_000 };
  const queries: { peer: number; id: number }[] = [];
  let component: LoopComponent<"clock">;
  const engine = {
    addComponent: (added: typeof component) => (component = added),
    peers: () => [2, 3],
    send: (peer: number, { id }: { id: number }) => queries.push({ peer, id }),
    wakeComponents: () => undefined,
  };
  const clock = new MajorityClock(engine as unknown as Engine, {
    ...systemClock,
    monotonicMs: () => time.monotonicMs,
    wallMs: () => time.wallMs,
  });
  const answer = () => {
    for (const { peer, id } of queries.splice(0)) component.receive(peer, { type: "clock", id, wallMs: time.wallMs });
  };
  clock.tick();
  answer();
  return { time, queries, clock, answer };
}

test("a node whose monotonic clock steps back below 0 sends ids that can be encoded, and keeps the right time", () => {
  const { time, queries, clock, answer } = nodeWithPeers();
  time.monotonicMs -= 2_400;
  clock.tick();
  expect(queries).toHaveLength(2);
  for (const { id } of queries) expect(id).toBeGreaterThanOrEqual(0);
  answer();
  expect(clock.wallMs()).toBe(time.wallMs);
});

test("an answer to a query from before a step back is no measurement", () => {
  const { time, clock, answer } = nodeWithPeers();
  time.monotonicMs += 5_000;
  clock.tick();
  time.monotonicMs -= 2_400;
  answer();
  expect(clock.correctionMs).toBe(2_600);
});
