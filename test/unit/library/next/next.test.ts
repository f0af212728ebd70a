/** What a real application reaches in `mufakat/next` only by chance. See also integration/cache/next.test.ts. */
import { afterEach, beforeEach, describe, expect, mock, spyOn, test } from "bun:test";
import { ageTag, RenderAges, splitTags } from "../../../../src/library/next/ages.ts";
import { ClusterStore } from "../../../../src/library/next/cluster-store.ts";
import { MarkHistory } from "../../../../src/library/next/mark-history.ts";
import { pack, unpack } from "../../../../src/library/next/packing.ts";
import { pathsWaitingFor, PendingCalls } from "../../../../src/library/next/pending-calls.ts";
import { nowMs } from "../../../../src/library/next/store.ts";
import { type MemoryCluster, memoryCluster } from "../../../../src/testing/index.ts";
import { eventually } from "../../../support/eventually.ts";

let cluster: MemoryCluster;
beforeEach(() => void (cluster = memoryCluster()));
afterEach(() => cluster.close());

const newStore = (): ClusterStore => new ClusterStore(cluster.connect().cacheNamespace("next"));
const read = (store: ClusterStore, key: string, tags: string[] = []) => store.read(key, { tags, isDue: () => false });

const beginningAt = (loadMs: number) => ({ loadMs, sinceMs: loadMs, expire: undefined, isStale: false });

/** Misses, as Next.js does before a load. @returns a function that ends the load */
async function begin(store: ClusterStore, key: string, isStale = false) {
  await read(store, key);
  const times = beginningAt(nowMs());
  return async (value: unknown, tags: string[]) => store.write(key, { value, tags, ...times, isStale });
}

test("packing keeps what JSON would lose, and mistakes no data for its own", () => {
  const value = { map: new Map([["a", Buffer.from([0, 255])]]), list: ["bytes", "AA=="], expire: Infinity, none: null };
  expect(unpack(pack(value))).toEqual(value);
  expect(unpack(pack({ at: new Date(0) }))).toEqual({ at: "1970-01-01T00:00:00.000Z" });
});

describe("the mark of a load", () => {
  let marks: MarkHistory;
  beforeEach(() => {
    marks = new MarkHistory();
    marks.add({ generation: "g", since: "a" }, 1_000);
  });

  test("is the latest from before it began", () => {
    marks.add({ generation: "g", since: "a" }, 1_500);
    marks.add({ generation: "g", since: "c" }, 2_000);
    marks.add({ generation: "g", since: "b" }, 2_001);
    expect([500, 1_000, 1_999, 2_500].map((loadMs) => marks.before(loadMs))).toEqual([undefined, "g.a", "g.a", "g.c"]);
  });

  test("is backdated by a little less than the age of the clock", () => {
    marks.add({ generation: "g", since: "b", ageMs: 1_000 }, 3_000);
    expect([2_005, 2_015].map((partMs) => marks.before(3_000, partMs))).toEqual(["g.a", "g.b"]);
  });

  test("is backdated further by a later read with a shorter delay", () => {
    marks.add({ generation: "g", since: "b", ageMs: 1 }, 3_000);
    marks.add({ generation: "g", since: "b", ageMs: 1_100 }, 3_100);
    expect(marks.before(3_000, 2_500)).toBe("g.b");
  });

  test("was read before the load itself, whatever age a node reports", () => {
    marks.add({ generation: "g", since: "b", ageMs: 1_000_000 }, 3_000);
    expect(marks.before(2_999)).toBe("g.a");
  });

  test("is not backdated across a clear", () => {
    marks.add({ generation: "h", since: "a", ageMs: 1_500 }, 3_000);
    marks.add({ generation: "h", since: "a", ageMs: 1_600 }, 3_100);
    expect(marks.before(3_100, 2_999)).toBe("g.a");
  });
});

const age = (sinceMs: number, isStale = false) => ({ sinceMs, isStale });

test("an entry is as old as its oldest part", () => {
  const tags = ["x", ageTag(age(10.5)), ageTag(age(30, true)), "y"];
  expect(splitTags(tags, 20)).toEqual({ tags: ["x", "y"], age: age(10.5, true) });
});

test("an entry with a stale part is stale, and a withdrawn one is a miss", async () => {
  const store = newStore();
  const end = await begin(store, "page", true);
  await end("old", ["x"]);
  expect(await read(store, "page")).toMatchObject({ value: "old", isStale: true });
  await end(null, ["x"]);
  expect(await read(store, "page")).toBeUndefined();
});

describe("an entry whose revalidate is 30 days", () => {
  const DAY_MS = 86_400_000;
  let store: ClusterStore;
  beforeEach(async () => {
    store = newStore();
    await read(store, "data", ["_N_T_/a"]);
    store.write("data", { value: 1, tags: ["x"], ...beginningAt(nowMs()), revalidate: 30 * 86_400 });
    await read(store, "data");
    await cluster.advance(29 * DAY_MS);
  });

  test("is fresh on day 29, and gone a week after its end", async () => {
    expect(await read(store, "data", ["_N_T_/a"])).toMatchObject({ value: 1, isStale: false });
    await cluster.advance(9 * DAY_MS);
    expect(await read(store, "data")).toBeUndefined();
  });

  test("is not served as stale once it is older than a week", async () => {
    using _ = spyOn(Date, "now").mockReturnValue(Date.now() + 29 * DAY_MS);
    await store.invalidate(["x"], true);
    expect(await read(store, "data")).toBeUndefined();
  });
});

test("a read that finds a due entry gets the one that its server has loaded meanwhile", async () => {
  const store = newStore();
  const end = await begin(store, "menu");
  await end("old", ["x"]);
  const isDue = (value: string): boolean => {
    if (value === "old") void end("new", ["x"]);
    return value === "old";
  };
  expect((await store.read("menu", { tags: [], isDue }))?.value).toBe("new");
});

test("the loads of a render count from its first miss, or from its start if it reads nothing", () => {
  const render = { buildId: "", requestStartTime: 1 };
  const ages = new RenderAges(render);
  ages.addMiss(10);
  ages.addMiss(20);
  expect([ages, new RenderAges(render)].map((each) => each.startOfLoad(21))).toEqual([10, 1]);
});

test("a write returns at once, and a slow read checks its entry again", async () => {
  const namespace = cluster.cacheNamespace("next");
  let delay: Promise<unknown> | undefined;
  const delayed = <Result>(result: Result): Promise<Result> => Promise.resolve(delay).then(() => result);
  const store = new ClusterStore({
    ...namespace,
    get: (...inputs) => namespace.get(...inputs).then(delayed),
    set: (...inputs) => delayed(inputs).then(() => namespace.set(...inputs)),
  });
  const end = await begin(store, "page");
  const stalled = Promise.withResolvers<void>();
  delay = stalled.promise;
  await end("old", ["x"]);
  stalled.resolve();
  expect((await read(store, "page"))?.value).toBe("old");

  const startMs = nowMs();
  delay = eventually(() => nowMs() > startMs + 60, { what: "a slow read" }).then(() => namespace.invalidate("x"));
  expect(await read(store, "page")).toBeUndefined();
});

test("the writes of one key keep their order, and only the last one waits", async () => {
  const namespace = cluster.cacheNamespace("next");
  const stalled = Promise.withResolvers<void>();
  const set = mock((...inputs: Parameters<typeof namespace.set>) =>
    stalled.promise.then(() => namespace.set(...inputs)),
  );
  const store = new ClusterStore({ ...namespace, set });
  const end = await begin(store, "page");
  await end("x".repeat(300_000), []);
  for (let version = 1; version <= 10; version++) await end(version, []);
  stalled.resolve();
  expect([(await read(store, "page"))?.value, set.mock.calls.length]).toEqual([10, 4]);
});

test("a lost stamp makes an entry stale only in an application that revalidates lazily", async () => {
  const store = newStore();
  for (const isStale of [undefined, true]) {
    const end = await begin(store, "page");
    await end(1, ["x"]);
    expect(await read(store, "page")).toMatchObject({ isStale: false });
    await cluster.cache("next:~tag:_lazy_:x").delete();
    expect((await read(store, "page"))?.isStale).toBe(isStale);
    await store.invalidate(["other"], true);
    await store.invalidate(["x"], true);
  }
});

test("an entry counts for a new path, until that path is revalidated", async () => {
  const store = newStore();
  await read(store, "fetch", ["_N_T_/first"]);
  const end = await begin(store, "fetch");
  await end(1, []);
  await store.invalidate(["unrelated"], false);
  expect(await read(store, "fetch", ["_N_T_/a"])).toMatchObject({ value: 1, isStale: false });
  await store.invalidate(["_N_T_/a"], false);
  expect(await read(store, "fetch", ["_N_T_/a"])).toBeUndefined();
});

test("a read checks the paths that join during its checks, and misses if they never stop", async () => {
  const store = newStore();
  const paths = Array.from({ length: 20 }, (_, at) => `_N_T_/${at}`);
  await read(store, "menu", paths);
  const end = await begin(store, "menu");
  await end(1, ["x"]);
  expect(await read(store, "menu")).toMatchObject({ value: 1 });
  await store.invalidate(["_N_T_/cart"], false);
  const joinedBy = (...joining: string[]) =>
    store.read("menu", { tags: ["_N_T_/0"], sharedPaths: () => joining.splice(0, 1), isDue: () => false });
  expect(await joinedBy("_N_T_/1", "_N_T_/2")).toMatchObject({ value: 1 });
  expect(await joinedBy("_N_T_/1", "_N_T_/cart")).toBeUndefined();
  expect(await joinedBy(...paths.slice(1))).toBeUndefined();
});

test("a function that another path waits for shares its render's running calls", () => {
  let isNested = false;
  const own = new PendingCalls(() => ({ pathTags: ["b"], isNested }));
  const joiner = new PendingCalls(() => ({ pathTags: ["a"], isNested: false }));
  own.set("card", 1).set("price", 2);
  isNested = true;
  joiner.set("card", 4);
  expect([pathsWaitingFor(["price"]), own.get("price"), pathsWaitingFor(["price"])]).toEqual([["b"], 2, ["b", "a"]]);
});

test("only a nested call repeats a finished one, and only once", () => {
  let isNested = false;
  const calls = new PendingCalls(() => ({ pathTags: [], isNested }));
  calls.set("name", 1).delete("name");
  expect(calls.get("name")).toBeUndefined();
  isNested = true;
  expect(calls.get("name")).toBeNull();
  calls.set("name", 2).delete("name");
  expect(calls.get("name")).toBeUndefined();
});

test("a nested call that was repeated for its own path is repeated once more for another", () => {
  const own = new PendingCalls(() => ({ pathTags: ["b"], isNested: true }));
  const joiner = new PendingCalls(() => ({ pathTags: ["a"], isNested: false }));
  const endCall = (): boolean => own.set("title", 1).delete("title");
  for (const calls of [own, joiner]) calls.set("page", 1);
  for (let left = 2; left > 0; left--) endCall();
  expect(own.get("title")).toBeNull();
  endCall();
  expect(own.get("title")).toBeUndefined();
});

test("a handler that knows only one mark of an entry gets its origin", async () => {
  const store = newStore();
  await read(store, "outer", ["_N_T_/a"]);
  const origin = await cluster.cacheNamespace("next").mark();
  await store.invalidate(["_N_T_/a", "x"], false);
  store.write("outer", { value: 1, tags: ["x"], ...beginningAt(nowMs()), origin });
  expect(await read(store, "outer", ["x"])).toMatchObject({ value: 1, isStale: false, origin });
  expect(await cluster.cacheNamespace("next").get("outer")).toMatchObject({ mark: origin });
});

test("a read waits for the write of its key, and misses if a part is lost", async () => {
  const store = newStore();
  const text = '"😀\\'.repeat(400_000);
  const end = await begin(store, "page");
  await end(text, []);
  expect((await read(store, "page"))?.value === text).toBe(true);
  const namespace = cluster.cacheNamespace<{ id: number }>("next");
  expect(await namespace.delete(`part:${(await namespace.get("page"))?.id}:1`)).toBe(true);
  expect(await read(store, "page")).toBeUndefined();
});

test("a large entry stays whole while it is replaced, and its old parts are deleted", async () => {
  const namespace = cluster.cacheNamespace<{ id: number }>("next");
  const other = newStore();
  const seen: unknown[] = [];
  const set: typeof namespace.set = async (...inputs) => {
    const isStored = await namespace.set(...inputs);
    if (ids.length > 0) seen.push(typeof (await read(other, "page"))?.value);
    return isStored;
  };
  const store = new ClusterStore({ ...namespace, set } as never);
  const ids: number[] = [];
  for (const letter of "abcd") {
    const end = await begin(store, "page");
    await end(letter.repeat(500_000), []);
    await read(store, "page");
    ids.push((await namespace.get("page"))!.id);
  }
  expect(new Set(seen)).toEqual(new Set(["string"]));
  const left = await Promise.all(ids.map(async (id) => (await namespace.get(`part:${id}:0`)) !== undefined));
  expect(left).toEqual([false, false, true, true]);
});
