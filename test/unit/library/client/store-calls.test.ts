/** How the store client merges, orders, retries and checks its calls. */
import { describe, expect, test } from "bun:test";
import { refusalError } from "../../../../src/library/client/errors.ts";
import { type Cluster, connect, type Store } from "../../../../src/library/client/index.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { LossyMemory } from "../../../support/client/lossy-memory.ts";
import { scripted } from "../../../support/client/scripted-nodes.ts";

const range = (length: number) => Array.from({ length }, (_, at) => at);
const failure = (call: Promise<unknown>): Promise<unknown> => call.catch((error: unknown) => error);
const plusOne = (n = 0): number => n + 1;

describe("the calls of one turn", () => {
  test("share one request for the writes, and one for the reads", async () => {
    await using world = new LossyMemory();
    const store = world.cluster.store("s");
    await Promise.all(range(64).map((at) => store.set(`k${at}`, at)));
    expect(await Promise.all(range(64).map((at) => store.get(`k${at}`)))).toEqual(range(64));
    expect(world.sent.map(({ name }) => name)).toEqual(["stores.batch", "stores.read"]);
  });

  test("are split at the limit on operations and keys, and listed across pages", async () => {
    await using cluster = memoryCluster();
    const store = cluster.store("s");
    const keys = range(2_100).map((at) => String(10_000 + at));
    await Promise.all(keys.map((key) => store.set(key, key)));
    expect(await Promise.all(keys.map((key) => store.get(key)))).toEqual(keys);
    expect((await Array.fromAsync(store.list({ limit: 1_500 }))).map(({ key }) => key)).toEqual(keys.slice(0, 1_500));
    expect((await Array.fromAsync(store.list({ reverse: true }))).map(({ key }) => key)).toEqual(keys.toReversed());
  });

  test("are split at the limits on bytes, which a single readMany cannot be", async () => {
    await using cluster = memoryCluster();
    const store = cluster.store<string>("s");
    const keys = range(7).map(String);
    await Promise.all(keys.map((key) => store.set(key, key.repeat(700_000))));
    expect((await Promise.all(keys.map((key) => store.get(key)))).map((value) => value?.[0])).toEqual(keys);
    expect(await failure(store.readMany(keys))).toMatchObject({ code: "limit" });
  });

  test("let a delete pass while memory is short, although a set beside it has to wait", async () => {
    await using world = new LossyMemory();
    const store = world.cluster.store("s");
    await store.set("old", 1);
    const full = refusalError("node", 429, { code: "limit", message: "Memory is short.", retry: true });
    world.fate = ({ input }) => (JSON.stringify(input).includes('"set"') ? full : "served");
    const waiting = Promise.all([store.set("new", 1), store.delete("new")]);
    expect(await store.delete("old")).toBe(true);
    world.fate = () => "served";
    expect((await waiting)[1]).toBe(true);
  });

  test("go to the leader of the store's shard, and not to the cache's home of the key", async () => {
    const { cluster, end, route } = scripted({ a: "ok", b: "ok", c: "ok" }, { followLeaders: true });
    for (const _ of range(3)) await end(cluster.call("stores.get", { store: "s", key: "k" }));
    expect(route().at(-1)).toBe("b");
  });

  test("are finished by close", async () => {
    await using cluster = memoryCluster();
    const client = cluster.connect();
    const store = client.store<number>("s");
    void Promise.all([store.increment("n"), store.update("n", plusOne), store.transaction().increment("n").commit()]);
    await client.close();
    expect(await cluster.store("s").get("n")).toBe(3);
  });
});

describe("the calls on one key", () => {
  test("take effect in their order, whatever their kind", async () => {
    await using cluster = memoryCluster();
    const store = cluster.store<number>("s");
    const results = await Promise.all([
      store.set("k", 1).then(() => 1),
      store.update("k", (n = 0) => 10 * n),
      store.increment("k"),
      store.update("k", (n = 0) => 10 * n),
      store.get("k"),
    ]);
    expect(results).toEqual([1, 10, 11, 110, 110]);
  });

  test.each(["lostRequest", "lostReply"] as const)("take effect once and in order after a %s", async (fate) => {
    await using world = new LossyMemory();
    const store = world.cluster.store<number>("s");
    world.once("stores.batch", fate);
    const first = store.increment("k", 1);
    await world.clock.settled();
    expect(await Promise.all([first, store.increment("k", 10)])).toEqual([1, 11]);
  });

  test("are not undone by a late copy of a write that has timed out", async () => {
    await using world = new LossyMemory();
    const store = world.cluster.store("s");
    world.once("stores.batch", "held");
    const early = failure(store.set("k", "early", { timeoutMs: 200 }));
    await world.clock.settled();
    const late = store.set("k", "late");
    await world.pass(1_000);
    expect(await early).toMatchObject({ outcome: "unknown" });
    await late;
    world.release();
    await world.clock.settled();
    expect(await store.get("k")).toBe("late");
  });

  test("do not hold up those on other keys", async () => {
    await using world = new LossyMemory();
    const store = world.cluster.store("s");
    world.once("stores.batch", "held");
    const slow = store.set("slow", 1);
    await world.clock.settled();
    expect(await Promise.all([store.increment("other"), store.get("third")])).toEqual([1, undefined]);
    world.release();
    await slow;
  });

  test("leave out one that is aborted while it waits", async () => {
    await using cluster = memoryCluster();
    const store = cluster.store<number>("s");
    const controller = new AbortController();
    const calls = [store.update("k", plusOne), store.set("k", 99, { signal: controller.signal }), store.increment("k")];
    controller.abort();
    expect(await Promise.all(calls.map(failure))).toMatchObject([1, { code: "aborted", outcome: "definite" }, 2]);
  });
});

test.each<[string, string, (cluster: Cluster, options: { signal: AbortSignal }) => Promise<unknown>]>([
  ["a write", "stores.batch", (cluster, options) => cluster.store("s").set("k", 1, options)],
  ["an update", "stores.batch", (cluster, options) => cluster.store("s").update("k", () => 1, options)],
  ["a publish", "queues.publishBatch", (cluster, options) => cluster.queue("q").publish(1, options)],
])("%s that is aborted just as its reply arrives never fails definitely", async (_, operation, call) => {
  await using world = new LossyMemory();
  const outcomes = new Set<unknown>();
  for (const microtasks of range(12)) {
    const controller = new AbortController();
    world.once(operation, "heldReply");
    const outcome = call(world.cluster, { signal: controller.signal }).then(
      () => "done",
      (error: { outcome: string }) => error.outcome,
    );
    await world.pass(100);
    world.release();
    for (let left = microtasks; left > 0; left--) await Promise.resolve();
    controller.abort();
    outcomes.add(await outcome);
  }
  expect([...outcomes]).toEqual(["unknown", "done"]);
});

describe("a batch that the node takes only in part", () => {
  const committed = { version: "1", duplicate: false };
  const limited = (limit: string) => ({ error: { code: "limit", message: "Wait.", details: { limit } } });

  /** Gives the next batches these refusals or results, and serves the later ones. */
  function answer(world: LossyMemory, ...answers: (Error | object[])[]): void {
    world.fate = (attempt) => {
      const next = attempt.name === "stores.batch" ? (answers.shift() ?? "served") : "served";
      if (!Array.isArray(next)) return next;
      world.clock.defer(() => attempt.resolve({ store: "s", results: next }));
      return "held";
    };
  }

  test("keeps a key's order if the write that may free space has to be retried", async () => {
    await using world = new LossyMemory();
    const store = world.cluster.store("s");
    const full = refusalError("node", 429, { ...limited("maxLaneBytes").error, code: "limit", retry: true });
    answer(world, full, full);
    await Promise.all([store.delete("k"), store.set("k", "last")]);
    expect(await store.get("k")).toBe("last");
  });

  test("keeps a key's order if its first half has to wait for a lane", async () => {
    await using world = new LossyMemory();
    const store = world.cluster.store("s");
    const invalid = refusalError("node", 400, { code: "bad_request", message: "One is invalid." });
    answer(world, invalid, [committed, limited("maxLaneBytes")]);
    await Promise.all([store.set("a", 1), store.set("k", "first"), store.set("k", "last"), store.set("b", 1)]);
    expect(await store.get("k")).toBe("last");
  });

  test("leaves no doubt about a write that is aborted while it waits to be sent again", async () => {
    await using world = new LossyMemory();
    const store = world.cluster.store("s");
    const controller = new AbortController();
    answer(world, [committed, limited("maxLanes")]);
    void store.set("a", 1).then(() => controller.abort());
    expect(await failure(store.set("k", 1, { signal: controller.signal }))).toMatchObject({ outcome: "definite" });
  });

  test("reports a shortage as temporary", async () => {
    await using world = new LossyMemory();
    const store = world.cluster.store("s");
    answer(world, [committed, limited("spaceShortage")]);
    const [, refused] = await Promise.all([store.set("a", 1), failure(store.set("k", 1))]);
    expect(refused).toMatchObject({ code: "limit", retryable: true });
  });
});

describe("a read", () => {
  test("does not join a request that was sent before its call", async () => {
    await using world = new LossyMemory();
    const store = world.cluster.store("s");
    world.once("stores.read", "heldReply");
    const early = store.get("k");
    await world.clock.settled();
    await world.other.store("s").set("k", "new");
    expect(await store.get("k")).toBe("new");
    world.release();
    await early;
  });

  test("does not wait for a later write", async () => {
    await using world = new LossyMemory();
    const store = world.cluster.store("s");
    world.once("stores.batch", "held");
    const earlier = store.set("a", 1);
    await world.clock.settled();
    const read = store.readMany(["a", "b"]);
    world.once("stores.batch", "held");
    world.release();
    void failure(store.set("b", 2));
    expect((await read).map((entry) => entry?.value)).toEqual([1, undefined]);
    await earlier;
  });

  test("that times out has a definite outcome", async () => {
    await using world = new LossyMemory();
    world.once("stores.read", "held");
    const read = failure(world.cluster.store("s").get("k", { timeoutMs: 200 }));
    await world.pass(300);
    expect(await read).toMatchObject({ code: "no_connection", outcome: "definite" });
  });
});

describe("update", () => {
  test("runs one key's waiting functions with one read and one write", async () => {
    await using world = new LossyMemory();
    const store = world.cluster.store<number>("s");
    expect(await Promise.all(range(50).map(() => store.update("k", plusOne)))).toEqual(range(50).map(plusOne));
    expect(world.sent.map(({ name }) => name)).toEqual(["stores.read", "stores.batch"]);
  });

  test("shares its requests between keys", async () => {
    await using world = new LossyMemory();
    await Promise.all(range(50).map((key) => world.cluster.store<number>("s").update(String(key), plusOne)));
    expect(world.sent.map(({ name }) => name)).toEqual(["stores.read", "stores.batch"]);
  });

  test("runs a function again after a conflict, even one that has thrown", async () => {
    await using world = new LossyMemory();
    const store = world.cluster.store<number>("s");
    world.once("stores.batch", "held");
    const needsFunds = (n = 0): number => {
      if (n < 100) throw new Error("No funds.");
      return n - 100;
    };
    const calls = Promise.all([store.update("k", plusOne), store.update("k", needsFunds)]);
    await world.clock.settled();
    await world.other.store("s").set("k", 100);
    world.release();
    expect(await calls).toEqual([101, 1]);
  });

  test("takes effect once if its reply is lost", async () => {
    await using world = new LossyMemory();
    world.once("stores.batch", "lostReply");
    await world.cluster.store<number>("s").update("k", plusOne);
    expect(await world.other.store("s").get("k")).toBe(1);
  });

  test("keeps a failed or idle function's changes to its argument from the others", async () => {
    await using cluster = memoryCluster();
    const store = cluster.store<string[]>("s");
    const thrown = new Error("No.");
    const calls = [
      store.update("k", () => ["a"]),
      store.update("k", (list) => {
        list?.push("thrown");
        throw thrown;
      }),
      store.update("k", (list) => void list?.push("idle")),
      store.update("k", () => ["x".repeat(800_000)]),
      store.update("k", (list = []) => (list.push("b"), list)),
    ];
    expect(await Promise.all(calls.map(failure))).toMatchObject([
      ["a"],
      thrown,
      { code: "bad_request" },
      { code: "too_large" },
      ["a", "b"],
    ]);
  });

  test("refuses the NaN of a function that adds to a missing key", async () => {
    await using cluster = memoryCluster();
    const added = cluster.store<number>("s").update("k", (n) => n! + 1);
    expect(String(await failure(added))).toContain('Key "k" cannot be set to NaN');
  });

  test("writes nothing if the function returns undefined", async () => {
    await using world = new LossyMemory();
    expect(await world.cluster.store("s").update("k", () => undefined)).toBeUndefined();
    expect(world.count("stores.batch")).toBe(0);
  });

  test.each([
    ["is async", async () => 1],
    ["returns a promise", () => Promise.reject(new Error("Late."))],
  ])("refuses a function that %s", async (_, change) => {
    await using cluster = memoryCluster();
    expect(String(await failure(cluster.store("s").update("k", change)))).toContain("must be synchronous");
    expect(await cluster.store("s").get("k")).toBeUndefined();
  });

  test.each([
    ["keeps the TTL", undefined, undefined],
    ["replaces the TTL with ttlMs", 9_000_000, 2],
    ["removes the TTL with Infinity", Infinity, 2],
  ])("%s", async (_, ttlMs, left) => {
    await using cluster = memoryCluster();
    const store = cluster.store<number>("s");
    await store.set("k", 1, { ttlMs: 3_600_000 });
    await store.update("k", plusOne, { ttlMs });
    await cluster.advance(3_600_000);
    expect<unknown>(await store.get("k")).toBe(left);
  });
});

describe("an argument", () => {
  test("is serialised at the call", async () => {
    await using cluster = memoryCluster();
    const value = { n: 1 };
    const written = cluster.store("s").set("k", value);
    value.n = 2;
    await written;
    expect(await cluster.store("s").get("k")).toEqual({ n: 1 });
  });

  test.each<[string, (store: Store) => Promise<unknown>]>([
    ['Key "k" cannot be set to undefined', (store) => store.set("k", undefined)],
    ['Key "k" cannot be set to Infinity', (store) => store.set("k", Infinity)],
    ['Key "k": The value cannot be written as JSON', (store) => store.set("k", 1n)],
    ['With key "k", the write exceeds 750000 bytes', (store) => store.set("k", "é".repeat(400_000))],
    ["The key must be text of 1 to 512 bytes", (store) => store.get("é".repeat(257))],
    ["The key must be text of 1 to 512 bytes", (store) => store.delete("")],
    ["The key must be text of 1 to 512 bytes", (store) => store.readMany(["a", "\ud800"])],
    ["The key must be text, not undefined", (store) => store.get(undefined as never)],
    ["ifVersion must be an entry's version", (store) => store.set("k", 1, { ifVersion: "latest" })],
    ["ttlMs must be a number from 1", (store) => store.set("k", 1, { ttlMs: 0 })],
    ['The increment of key "k" must be an integer', (store) => store.increment("k", 0.5)],
    ["min must not be above max", (store) => store.increment("k", 1, { min: 2, max: 1 })],
    ["readMany takes at most 1000 keys", (store) => store.readMany(range(1_001).map(String))],
  ])("is refused before anything is sent: %s", async (message, call) => {
    const { cluster, end, sent } = scripted({ a: "ok", b: "ok", c: "ok" });
    expect(String(await end(call(cluster.store("s"))))).toContain(message);
    expect(sent).toEqual([]);
  });
});

test("over HTTP, a node without stores is named as the cause", async () => {
  const view = { cluster_id: "c", node_id: "n", members: [], groups: [] };
  const error = { code: "not_found", message: "Unknown path. A name must be a single path segment." };
  const fetch = async (url: unknown) =>
    String(url).includes("/store/") ? Response.json({ error }, { status: 404 }) : Response.json(view);
  await using cluster = connect("old.invalid:1", { transport: "http", fetch: fetch as never });
  const refusal = await failure(cluster.call("stores.stats", { store: "s" }, { retryMs: 0 }));
  expect(refusal).toMatchObject({ code: "feature_level", message: expect.stringContaining("upgrade it") });
});
