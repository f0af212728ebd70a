// Rule S4.
import { expect, test } from "bun:test";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { allLanes, effectsAfter, findLane } from "../../../../src/core/stores/outbox.ts";
import { messageEffect, publish, set, StoreHarness } from "./store-harness.ts";

const laneOf = (source: StoreHarness, target: string) =>
  findLane(source.machine.stores, { store: "s", kind: "queue", target })!;

/** The command with which a new leader would deliver the whole lane. */
function deliveryOf(source: StoreHarness, target: string) {
  const lane = laneOf(source, target);
  const effects = effectsAfter(source.machine.stores, lane, 0, 1_000);
  return { type: "deliverEffects", source: 1, slot: lane.slot, target, wallMs: source.wallMs, effects } as const;
}

function forward(source: StoreHarness, into: StoreHarness, target: string): void {
  const result = into.ask(deliveryOf(source, target));
  if (result?.type !== "effectsEntered") throw new Error(JSON.stringify(result));
  const lanes = [{ ...laneOf(source, target), through: result.mark, blockedBy: result.blockedBy }];
  source.ask({ type: "settleEffects", lanes });
}

function bound(shard: StoreHarness, queue: string, changes: { maxMessages?: number; maxBytes?: number }): void {
  expect(shard.ask({ type: "configure", queue, changes })?.type).toBe("configured");
}

test("a delivery that is repeated, or arrives after its slot was reused, adds nothing", () => {
  const [source, target] = [new StoreHarness(), new StoreHarness()];
  source.commit(publish("a", "1"), publish("a", "2"));
  const late = deliveryOf(source, "a");
  target.ask(late);
  forward(source, target, "a");
  source.commit(publish("b", "3"));
  expect(laneOf(source, "b").slot).toBe(late.slot);
  forward(source, target, "b");
  target.ask(late);
  expect(target.bodies("a", "ready")).toEqual(["1", "2"]);
  expect(target.bodies("b", "ready")).toEqual(["3"]);
  expect(source.machine.stores.rows.rows).toBe(0);
});

test("a late settlement does not touch the next lane in its slot", () => {
  const [source, target] = [new StoreHarness(), new StoreHarness()];
  source.commit(publish("a", "1"));
  const lanes = [{ ...laneOf(source, "a"), through: Number.MAX_SAFE_INTEGER }];
  forward(source, target, "a");
  source.commit(publish("a", "2"));
  source.ask({ type: "settleEffects", lanes });
  expect(source.machine.stores.tables.effects.size).toBe(1);
});

test("a new lane takes the lowest free slot", () => {
  const [source, target] = [new StoreHarness(), new StoreHarness()];
  source.commit(...["a", "b", "c", "d", "e"].map((queue) => publish(queue, "1")));
  for (const queue of ["b", "d"]) forward(source, target, queue);
  source.commit(...["x", "y", "z"].map((queue) => publish(queue, "1")));
  expect(allLanes(source.machine.stores).map((lane) => lane.target)).toEqual(["a", "x", "c", "y", "e", "z"]);
});

test("a full queue blocks its lane, and an effect in the same shard does not overtake those that wait", () => {
  const shard = new StoreHarness();
  bound(shard, "q", { maxMessages: 1 });
  shard.commit(publish("q", "1", true), publish("q", "2", true));
  forward(shard, shard, "q");
  expect(laneOf(shard, "q").blockedBy).toBe("queueMaxMessages");
  bound(shard, "q", { maxMessages: 9 });
  shard.commit(publish("q", "3", true));
  expect(shard.bodies("q", "ready")).toEqual(["1"]);
  forward(shard, shard, "q");
  expect(shard.bodies("q", "ready")).toEqual(["1", "2", "3"]);
});

test("an empty queue takes an effect that is larger than its bound", () => {
  const shard = new StoreHarness();
  bound(shard, "q", { maxBytes: 2 });
  shard.commit(publish("q", "12345", true));
  expect(shard.bodies("q", "ready")).toEqual(["12345"]);
});

test("a delayed effect does not hold up its group", () => {
  const [source, target] = [new StoreHarness(), new StoreHarness()];
  const effects = [
    messageEffect("timeout", { groupKey: "g", delayMs: 60_000 }),
    messageEffect("paid", { groupKey: "g" }),
  ];
  source.commit(...effects.map((effect) => ({ type: "effect", target: "q", isLocal: false, effect }) as const));
  forward(source, target, "q");
  expect(target.bodies("q", "ready")).toEqual(["paid"]);
});

test("a full lane refuses only the transactions for its target", () => {
  const shard = new StoreHarness({ ...limits, maxLaneBytes: 10 });
  shard.commit(publish("a", "1234567890"));
  expect(shard.commit(publish("b", "1"), publish("a", "1"))).toMatchObject({ limit: "maxLaneBytes" });
  expect(shard.commit(publish("b", "1")).type).toBe("committed");
});

test("a shard without a free slot refuses only new targets", () => {
  const shard = new StoreHarness({ ...limits, maxLanes: 2 });
  expect(shard.commit(publish("a", "1"), publish("b", "1"), publish("c", "1"))).toMatchObject({ limit: "maxLanes" });
  expect(shard.commit(publish("a", "1"), publish("b", "1"), publish("a", "2")).type).toBe("committed");
  expect(shard.commit(publish("b", "2")).type).toBe("committed");
});

test("a blocked lane that is full has a lasting limit of its own", () => {
  const shard = new StoreHarness({ ...limits, maxLaneBytes: 10 });
  shard.commit(publish("q", "1234567890"));
  shard.ask({ type: "settleEffects", lanes: [{ ...laneOf(shard, "q"), through: 0, blockedBy: "queueMaxMessages" }] });
  expect(shard.commit(publish("q", "1"))).toMatchObject({ limit: "blockedTarget" });
});

test("a lane's refusal is not kept under its idempotency key", () => {
  const [source, target] = [new StoreHarness({ ...limits, maxLaneBytes: 10 }), new StoreHarness()];
  source.commit(publish("q", "1234567890"));
  const request = { operations: [publish("q", "1")], dedupe: undefined };
  source.run(request, "s", "key");
  forward(source, target, "q");
  expect(source.run(request, "s", "key").type).toBe("committed");
});

test("no transaction of a batch overtakes one that must wait for its lane", () => {
  const shard = new StoreHarness({ ...limits, maxLaneBytes: 10 });
  const transactions = ["a", "a", "b"].map((queue) => ({
    operations: [publish(queue, "1234567890")],
    dedupe: undefined,
  }));
  const result = shard.ask({
    type: "commitTransactions",
    store: "s",
    wallMs: shard.wallMs,
    isShort: false,
    transactions,
  });
  expect(result).toMatchObject({
    outcomes: [{ type: "committed" }, { limit: "maxLaneBytes" }, { limit: "maxLaneBytes" }],
  });
});

test("a message for the store's own shard does not keep its batch in memory", () => {
  const shard = new StoreHarness();
  const writes = Array.from({ length: 199 }, (_, at) => set(`k${at}`, "1".repeat(900)));
  const transactions = [...writes, publish("q", "1".repeat(900), true)].map((each) => ({
    operations: [each],
    dedupe: undefined,
  }));
  shard.ask({ type: "commitTransactions", store: "s", wallMs: shard.wallMs, isShort: false, transactions });
  expect(shard.take("q").body.buffer.byteLength).toBe(900);
});
