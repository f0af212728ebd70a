import { afterEach, beforeEach, describe, expect, mock, spyOn, test } from "bun:test";
import { setImmediate } from "node:timers/promises";
import { createCache } from "cache-manager";
import { Keyv } from "keyv";
import { connect, type TraceHook } from "../../../../src/library/client/index.ts";
import { keyvStore } from "../../../../src/library/keyv/index.ts";
import { type MemoryCluster, memoryCluster } from "../../../../src/testing/index.ts";

/** cache-manager brings its own Keyv, of version 5. */
const { Keyv: Keyv5 } = (await import(Bun.resolveSync("keyv", Bun.resolveSync("cache-manager", import.meta.dir)))) as {
  Keyv: typeof Keyv;
};

let cluster: MemoryCluster;
beforeEach(() => void (cluster = memoryCluster()));
afterEach(() => cluster.close());

test("the two versions differ", () => expect(Keyv5).not.toBe(Keyv));

describe.each([
  [5, Keyv5],
  [6, Keyv],
] as const)("Keyv %d", (_, Version) => {
  const open = (namespace: string, options = {}) => new Version(keyvStore(cluster, options), { namespace });

  test("keeps values, also several at once", async () => {
    const keyv = open("a");
    const bytes = Buffer.from([0, 255]);
    expect([await keyv.set("k", { bytes }), await keyv.get("k"), await keyv.has("k")]).toEqual([true, { bytes }, true]);
    const keys = Array.from({ length: 300 }, (_each, at) => `k${at}`);
    expect(await keyv.setMany(keys.map((key) => ({ key, value: key })))).toEqual(keys.map(() => true));
    expect(await keyv.getMany([...keys, "missing"])).toEqual([...keys, undefined]);
    await keyv.deleteMany(keys);
    expect([await keyv.hasMany(["k0", "k"]), await keyv.delete("k"), await keyv.delete("k")]).toEqual([
      [false, true],
      true,
      false,
    ]);
  });

  test("gives the cache the TTL, and none ends after a day", async () => {
    const keyv = open("a");
    await keyv.set("short", 1, 60_000);
    await keyv.setMany([{ key: "listed", value: 1, ttl: 60_000 }]);
    await keyv.set("long", 1);
    await keyv.set("longer", 1, 365 * 86_400_000);
    await cluster.advance(50_000);
    expect(await keyv.getMany(["short", "listed"])).toEqual([1, 1]);
    await cluster.advance(2 * 86_400_000);
    expect(await keyv.getMany(["short", "listed", "long", "longer"])).toEqual([undefined, undefined, 1, 1]);
  });

  test("refuses a TTL that the cache cannot keep", async () => {
    const onError = mock();
    const keyv = open("a", { onError });
    await keyv.set("k", "old");
    expect(await keyv.set("k", "new", 366 * 86_400_000)).toBe(false);
    expect(await keyv.get("k")).toBeUndefined();
    expect(String(onError.mock.calls)).toContain("ttlMs");
  });

  test("is refused if its store already has a Keyv", () => {
    const store = keyvStore(cluster);
    const first = new Version(store, { namespace: "users" });
    first.namespace = "renamed";
    expect(() => new Version(store, { namespace: "orders" })).toThrow("once for each Keyv");
    expect(() => new Version(store)).toThrow("once for each Keyv");
    expect(store.namespace).toBe("renamed");
  });

  test("clears only its own namespace, and leaves the client open", async () => {
    const [one, other] = [open("a"), open("b")];
    await Promise.all([one.set("k", 1), other.set("k", 2)]);
    await one.clear();
    await one.disconnect();
    expect([await one.get("k"), await other.get("k")]).toEqual([undefined, 2]);
  });

  test("drops the old value if the new one is too large", async () => {
    const onError = mock();
    const keyv = open("a", { onError });
    await keyv.set("k", "old");
    expect([await keyv.set("k", "x".repeat(2 << 20)), await keyv.get("k")]).toEqual([false, undefined]);
    expect([await open("a").get("k"), onError.mock.calls.length]).toEqual([undefined, 1]);
    await keyv.set("other", 1);
    await Promise.all(Array.from({ length: 260 }, (_each, at) => keyv.set(String(at), "x".repeat(1 << 20))));
    expect(await keyv.get("other")).toBe(1);
  });

  test("without a cluster, misses at once and reports a failed delete", async () => {
    await using down = connect("127.0.0.1:1", { timeoutMs: 100, transport: "http" });
    const onError = mock();
    const keyv = new Version(keyvStore(down, { onError }));
    expect([await keyv.get("k"), await keyv.set("k", 1)]).toEqual([undefined, false]);
    const onEvent = mock();
    keyv.on("error", onEvent);
    onError.mockClear();
    await keyv.delete("k");
    await keyv.clear();
    // The third failure is that of the delete which follows the failed write.
    expect([onError.mock.calls.length, onEvent.mock.calls.length]).toEqual([3, 2]);
  });
});

test("calls for one key keep their order without an await", async () => {
  const store = keyvStore(cluster);
  expect(await Promise.all([store.set("k", "1"), store.get("k")])).toEqual([true, "1"]);
  const calls = [store.set("k", "2"), store.set("k", "3"), store.delete("k"), store.get("k")];
  expect(await Promise.all(calls)).toEqual([true, true, true, undefined]);
  expect(await Promise.all([store.delete("k"), store.delete("k"), store.set("k", "4"), store.get("k")])).toEqual([
    false,
    false,
    true,
    "4",
  ]);
  await Promise.all([store.set("other", "1"), store.clear()]);
  expect(await store.get("other")).toBeUndefined();
});

test("of many writes of one key, the last one stays, and those between are skipped", async () => {
  let writes = 0;
  const trace: TraceHook = (operation, call) => ((writes += Number(operation === "cache.write")), call());
  const store = keyvStore(cluster.connect({ trace } as never));
  await Promise.all(Array.from({ length: 300 }, (_, at) => store.set("k", String(at))));
  expect([await store.get("k"), writes < 20]).toEqual(["299", true]);
});

test("after many failed writes, one clear takes the place of their deletes", async () => {
  const stalled = Promise.withResolvers<never>();
  const [remove, clear] = [mock(() => stalled.promise), mock(() => stalled.promise)];
  const down = { cacheNamespace: () => ({ set: async () => false, delete: remove, clear }) };
  const store = keyvStore(down as never, { onError() {} });
  for (let at = 0; at < 1_000; at++) await store.set(String(at), "1");
  expect([remove.mock.calls.length, clear.mock.calls.length, await store.get("other")]).toEqual([256, 1, undefined]);
});

test("a change that is stuck keeps later ones in order, and holds up no read or write for long", async () => {
  const namespace = cluster.cacheNamespace("keyv");
  const stalled = Promise.withResolvers<void>();
  const slow = { ...namespace, delete: (key: string) => stalled.promise.then(() => namespace.delete(key)) };
  const onError = mock();
  const store = keyvStore({ cacheNamespace: () => slow } as never, { onError });
  await store.set("k", "older");
  const first = store.delete("k");
  expect([await store.set("k", "old"), await store.get("k")]).toEqual([false, undefined]);
  expect(onError).toHaveBeenCalledTimes(1);
  const last = store.delete("k");
  stalled.resolve();
  await Promise.all([first, last]);
  expect(await namespace.get("k")).toBeUndefined();
});

test("without failOpen, the store throws", async () => {
  await using down = connect("127.0.0.1:1", { timeoutMs: 100, transport: "http" });
  const store = keyvStore(down, { failOpen: false, onError() {} });
  await expect(store.get("k")).rejects.toMatchObject({ code: "no_connection" });
  await expect(store.set("k", "1")).rejects.toMatchObject({ code: "no_connection" });
});

test("cache-manager shares what it has wrapped between processes", async () => {
  const [one, other] = [cluster, cluster.connect()].map((client) =>
    createCache({ stores: [new Keyv5(keyvStore(client)) as never], ttl: 60_000 }),
  );
  expect([await one!.wrap("k", () => 1), await other!.wrap("k", () => 2)]).toEqual([1, 1]);
  await other!.del("k");
  expect(await one!.wrap("k", () => 3)).toBe(3);
});

test("thousands of calls wait their turn instead of timing out, and a delete or clear overtakes none", async () => {
  const values = new Map<string, unknown>();
  let running = 0;
  const busy = async <Result>(answer: () => Result) => {
    const isInTime = ++running <= 300;
    await setImmediate();
    running--;
    return isInTime && answer();
  };
  const namespace = {
    get: (key: string) => busy(() => values.get(key)),
    set: (key: string, value: unknown) => busy(() => values.set(key, value).has(key)),
    delete: async (key: string) => values.delete(key),
    clear: async () => values.clear(),
  };
  const store = keyvStore({ cacheNamespace: () => namespace } as never);
  const keys = Array.from({ length: 5_000 }, (_, at) => String(at));
  const setAll = () => keys.map((key) => store.set(key, key));
  expect(new Set(await Promise.all([...setAll(), store.delete("4999")]))).toEqual(new Set([true]));
  expect(await Promise.all(keys.map((key) => store.get(key)))).toEqual([...keys.slice(0, -1), undefined] as never);
  await Promise.all([...setAll(), store.clear()]);
  expect(values.size).toBe(0);
});

test("one round of timeouts keeps the line, and a second ends it so that time limits do not add up", async () => {
  const timeouts: (() => void)[] = [];
  const get = () => new Promise((_, reject) => timeouts.push(() => reject({ retryable: true })));
  const store = keyvStore({ cacheNamespace: () => ({ get }) } as never, { failOpen: false, onError() {} });
  const rounds: number[] = [];
  for (const _burst of [1, 2]) {
    void Promise.allSettled(Array.from({ length: 1_000 }, (_, at) => store.get(String(at))));
    for (await setImmediate(); timeouts.length > 0; await setImmediate()) {
      rounds.push(timeouts.length);
      for (const timeOut of timeouts.splice(0)) timeOut();
    }
  }
  expect(rounds).toEqual([256, 256, 488, 256, 256, 488]);
});

test("a value's time in the line counts against its TTL", async () => {
  using now = spyOn(Date, "now").mockReturnValue(2e12);
  const set = mock(async (_key: string, _value: string, _options: object) => true);
  const store = keyvStore({ cacheNamespace: () => ({ set }) } as never);
  const writes = Array.from({ length: 257 }, (_, at) => store.set(String(at), "1", 2e12 + 5_000));
  now.mockReturnValue(2e12 + 3_000);
  await Promise.all(writes);
  expect(set.mock.calls.at(-1)![2]).toMatchObject({ ttlMs: 2_000 });
});

test.each([
  ["a paused node's timeouts end the line, although other keys get answers", 3, false],
  ["occasional timeouts keep the line", 25, true],
])("%s", async (_name, period, isKept) => {
  const ends: (() => void)[] = [];
  const get = (key: string) =>
    new Promise((resolve, reject) =>
      ends.push(() => (Number(key) % period ? resolve(1) : reject({ retryable: true }))),
    );
  const store = keyvStore({ cacheNamespace: () => ({ get }) } as never, { failOpen: false, onError() {} });
  void Promise.allSettled(Array.from({ length: 8_000 }, (_, at) => store.get(String(at))));
  let most = 0;
  for (await setImmediate(); ends.length > 0; await setImmediate()) {
    most = Math.max(most, ends.length);
    for (const end of ends.splice(0)) end();
  }
  expect(most === 256).toBe(isKept);
});

test.each(["delete", "clear"] as const)("closing the client waits for a %s that is still in line", async (method) => {
  const client = cluster.connect();
  const store = keyvStore(client, { onError() {} });
  await store.set("k", "old");
  const reads = Array.from({ length: 600 }, (_, at) => store.get(String(at)));
  const calls = Promise.allSettled([...reads, store[method]("k")]);
  await client.close();
  expect(await keyvStore(cluster).get("k")).toBeUndefined();
  await calls;
});

test("closing the client waits for every part of a deleteMany", async () => {
  const client = cluster.connect();
  const store = keyvStore(client, { onError() {} });
  await store.set("299", "old");
  const calls = Promise.allSettled([store.deleteMany(Array.from({ length: 300 }, (_, at) => String(at)))]);
  await client.close();
  expect(await keyvStore(cluster).get("299")).toBeUndefined();
  await calls;
});

test("so few writes run at once that several slow moments cannot fail enough to clear the namespace", async () => {
  let [running, most] = [0, 0];
  const trace: TraceHook = (operation, call) => {
    if (operation !== "cache.write") return call();
    most = Math.max(most, ++running);
    return call().finally(() => running--);
  };
  const store = keyvStore(cluster.connect({ trace } as never));
  await Promise.all(Array.from({ length: 300 }, (_, at) => store.set(`k${at}`, "v")));
  expect(most).toBeWithin(2, 65);
});
