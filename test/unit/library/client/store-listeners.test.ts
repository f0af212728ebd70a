/** The live copy that a store's listener keeps (rule S5). */
import { expect, mock, test } from "bun:test";
import { refusalError } from "../../../../src/library/client/errors.ts";
import type { Store, StoreListenOptions } from "../../../../src/library/client/index.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { LossyMemory } from "../../../support/client/lossy-memory.ts";

const range = (length: number) => Array.from({ length }, (_, at) => at);

async function collect(store: Store, options?: StoreListenOptions) {
  const calls: Record<string, unknown>[] = [];
  const record = (changes: { key: string; value: unknown }[]) =>
    calls.push(Object.fromEntries(changes.map(({ key, value }) => [key, value ?? "deleted"])));
  return { calls, listener: await store.listen(record, options) };
}

/** Writes more than the nodes keep for listeners. */
async function floodFeed(store: Store): Promise<void> {
  for (const _ of range(14)) await store.set("filler", "x".repeat(700_000));
}

test("the handler is called for an empty store too, and may use its listener", async () => {
  await using cluster = memoryCluster();
  const sizes: number[] = [];
  const listener = await cluster.store("s").listen((): unknown => sizes.push(listener.values.size));
  await cluster.idle();
  expect(sizes).toEqual([0]);
});

test("transactions that share a log entry reach the handler one by one", async () => {
  await using cluster = memoryCluster();
  const store = cluster.store("s");
  const { calls } = await collect(store);
  await Promise.all([store.set("a", 1), store.transaction().set("a", 2).set("b", 2).commit(), store.delete("a")]);
  await cluster.idle();
  expect(calls).toEqual([{}, { a: 1 }, { a: 2, b: 2 }, { a: "deleted" }]);
});

test("an expiry is reported at its time, within a longer advance", async () => {
  await using cluster = memoryCluster();
  const startMs = cluster.now();
  let hours = 0;
  await cluster.store("s").listen(() => (hours = Math.round((cluster.now() - startMs) / 3_600_000)));
  await cluster.store("s").set("k", 1, { ttlMs: 5 * 3_600_000 });
  await cluster.advance(24 * 3_600_000);
  expect(hours).toBe(5);
});

test("the first copy is consistent although a transaction commits between its pages", async () => {
  await using world = new LossyMemory();
  const store = world.other.store("s");
  await Promise.all(["a", "gone", ...range(1_000).map((at) => `m${at}`), "z"].map((key) => store.set(key, 0)));
  world.once("stores.list", "heldReply");
  const started = collect(world.cluster.store("s"));
  await world.clock.settled();
  await store.transaction().set("a", 1).set("z", 1).delete("gone").commit();
  world.release();
  const { calls, listener } = await started;
  expect(["a", "gone", "z"].map((key) => listener.values.get(key))).toEqual([1, undefined, 1]);
  await world.clock.settled();
  expect(calls.map((call) => Object.keys(call).length)).toEqual([1_002]);
});

test("after a gap, the handler gets the net changes in one call", async () => {
  await using world = new LossyMemory();
  const store = world.other.store("s");
  await Promise.all(["p:same", "p:changed", "p:deleted"].map((key) => store.set(key, 0)));
  world.fate = ({ input }) => (input["wait"] === undefined ? "served" : "held");
  const { calls } = await collect(world.cluster.store("s"), { prefix: "p:" });
  await Promise.all([store.set("p:changed", 1), store.set("p:brief", 1), store.delete("p:deleted")]);
  await Promise.all([store.set("p:changed", 2), store.delete("p:brief"), store.set("p:new", 1)]);
  await floodFeed(store);
  world.fate = () => "served";
  world.release();
  await world.clock.settled();
  expect(calls.slice(1)).toEqual([{ "p:changed": 2, "p:new": 1, "p:deleted": "deleted" }]);
});

test("a listener reports a temporary refusal, and catches up when it is over", async () => {
  await using world = new LossyMemory();
  const onError = mock();
  const { listener } = await collect(world.cluster.store("s"), { onError });
  world.once("stores.changes", refusalError("node", 429, { code: "limit", message: "The node is full." }));
  await world.other.store("s").set("a", 1);
  await world.pass(1_500);
  expect(onError.mock.calls).toMatchObject([[{ code: "limit" }]]);
  expect(listener.values.get("a")).toBe(1);
});

test("a listener goes on after its handler has thrown", async () => {
  await using cluster = memoryCluster();
  const onError = mock();
  const listener = await cluster.store("s").listen(() => Promise.reject(new Error("No.")), { onError });
  await cluster.store("s").set("a", 1);
  await cluster.idle();
  expect(onError).toHaveBeenCalledTimes(2);
  expect(listener.values.get("a")).toBe(1);
});

test("a value that cannot be parsed is reported, and leaves the copy", async () => {
  await using cluster = memoryCluster({ parse: (text) => BigInt(text) });
  const onError = mock();
  const { listener } = await collect(cluster.store("s"), { onError });
  await Promise.all([cluster.store("s").set("a", 1), cluster.store("s").set("a", "text")]);
  await cluster.idle();
  expect(onError.mock.calls).toMatchObject([[{ code: "bad_reply", details: { key: "a" } }]]);
  expect(listener.values.size).toBe(0);
});

test("a handler can close its listener, which then changes nothing", async () => {
  await using cluster = memoryCluster();
  const store = cluster.store("s");
  const listener = await store.listen((changes): unknown => changes.length > 0 && listener.close());
  await Promise.all([store.set("a", 1), store.set("a", 2)]);
  await listener.closed;
  expect(listener.values.get("a")).toBe(1);
});

test("one client's listeners share their waiting request", async () => {
  await using world = new LossyMemory();
  await Promise.all(range(10).map(() => collect(world.cluster.store("s"))));
  await world.clock.settled();
  expect(world.sent.filter(({ input }) => input["wait"] !== undefined)).toHaveLength(1);
});

test("a listener needs no handler", async () => {
  await using cluster = memoryCluster();
  const store = cluster.store("s");
  const [some, all] = [await store.listen({ prefix: "a" }), await store.listen()];
  await store.transaction().set("a", 1).set("b", 2).commit();
  await cluster.idle();
  expect([...some.values.keys()]).toEqual(["a"]);
  expect([...all.values.keys()]).toEqual(["a", "b"]);
});
