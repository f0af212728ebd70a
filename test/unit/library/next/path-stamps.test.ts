/** Rule C11, case by case. path-stamps-random.test.ts has the races. */
import { afterEach, beforeEach, expect, spyOn, test } from "bun:test";
import { hash64 } from "../../../../src/core/ring/hash64.ts";
import { Caller } from "../../../../src/library/client/caller.ts";
import { type NamespaceProtocol, protocolOf } from "../../../../src/library/client/namespace.ts";
import { Stamps } from "../../../../src/library/client/namespace/stamps.ts";
import { libraryLimits } from "../../../../src/library/limits.ts";
import { ClusterStore } from "../../../../src/library/next/cluster-store.ts";
import { PathStamps } from "../../../../src/library/next/path-stamps.ts";
import { nowMs } from "../../../../src/library/next/store.ts";
import { type MemoryCluster, memoryCluster } from "../../../../src/testing/index.ts";
import { eventually } from "../../../support/eventually.ts";

const [CART, ORDER] = ["_N_T_/cart", "_N_T_/orders/7"];
const BUCKETS = Array.from({ length: 64 }, (_, at) => `_paths_:${at}`);
const bucketOf = (path: string): string => `_paths_:${hash64(path) % 64}`;
const tick = Reflect.get(Stamps.prototype, "tick");

let cluster: MemoryCluster;
let store: ClusterStore;
beforeEach(async () => {
  cluster = memoryCluster();
  store = newStore();
  await load();
});
afterEach(() => cluster.close());

const newStore = (): ClusterStore => new ClusterStore(cluster.connect().cacheNamespace("next"));
const lose = (tag: string): Promise<boolean> => cluster.cache(`next:~tag:${tag}`).delete();
const revalidate = (...paths: string[]): Promise<void> => newStore().invalidate(paths, false);
/** Leaves the stamps as old servers have stored them: no bucket lists the path. */
const revalidateUnlisted = (path: string): Promise<void> =>
  cluster.cacheNamespace("next").invalidate([path, "_N_T_any"]);

async function isHit(path: string): Promise<boolean> {
  return (await store.read("menu", { tags: ["_N_T_/layout", path], isDue: () => false })) !== undefined;
}

async function load(): Promise<void> {
  await store.read("menu", { tags: ["_N_T_/layout"], isDue: () => true });
  const age = { loadMs: nowMs(), sinceMs: nowMs(), isStale: false };
  store.write("menu", { value: 1, tags: ["menu"], expire: undefined, ...age });
  expect(await isHit("_N_T_/")).toBe(true);
}

async function callsOf(work: () => Promise<unknown>): Promise<number> {
  // A slow read would check its entry again.
  using _ = spyOn(performance, "now").mockReturnValue(performance.now());
  using call = spyOn(Caller.prototype, "call");
  await work();
  return call.mock.calls.filter(([name]) => name.startsWith("cache.")).length;
}

test("a new URL keeps the data from before another path's revalidation", async () => {
  await revalidate(CART);
  expect(await isHit(ORDER)).toBe(true);
});

test("a URL that got its stamp after another path's revalidation keeps older data too", async () => {
  await revalidate(CART);
  await cluster.cacheNamespace("next").mark({ tags: [ORDER] });
  expect(await isHit(ORDER)).toBe(true);
});

test.each([
  ["nothing", []],
  ["its stamp", [CART]],
  ["its stamp and its bucket", [CART, bucketOf(CART)]],
  ["its stamp and the tag of all paths", [CART, "_N_T_any"]],
])("a revalidated path misses after the loss of %s", async (_, tags) => {
  await revalidate(CART);
  for (const tag of tags) expect(await lose(tag)).toBe(true);
  expect(await isHit(CART)).toBe(false);
  expect(await isHit(CART)).toBe(false);
});

test("a path is listed in a bucket that was lost and stamped again just before the tick", async () => {
  using _ = spyOn(Stamps.prototype, "tick").mockImplementationOnce(async function (this: Stamps, budget) {
    await lose(bucketOf(CART));
    await this.stamp([bucketOf(CART)], budget);
    return tick.call(this, budget);
  });
  await revalidate(CART);
  await lose(CART);
  expect(await isHit(CART)).toBe(false);
});

test("a page that has got old data while its path was neither blocked nor listed does not count", async () => {
  const namespace = cluster.cacheNamespace("next");
  let markOfPage = "";
  using _ = spyOn(Stamps.prototype, "tick").mockImplementationOnce(async function (this: Stamps, budget) {
    const at = await tick.call(this, budget);
    await lose(CART);
    markOfPage = await namespace.mark();
    expect(await isHit(CART)).toBe(true);
    return at;
  });
  await revalidate(CART);
  expect(await namespace.isCurrent(markOfPage, { tags: [CART] })).toBe(false);
});

test("a revalidation starts again if the tag of all paths was lost and stamped just before the tick", async () => {
  using _ = spyOn(Stamps.prototype, "tick").mockImplementationOnce(async function (this: Stamps, budget) {
    await lose("_N_T_any");
    await this.stamp(["_N_T_any"], budget);
    return tick.call(this, budget);
  });
  await revalidate(CART);
  expect(await isHit(CART)).toBe(false);
});

test("the buckets count again while revalidations overlap, after an earlier server has blocked the tag of all paths", async () => {
  await cluster.cache("next:~tag:_N_T_any").set({ state: "invalidating" });
  const invalidate = Reflect.get(Stamps.prototype, "invalidate");
  using _ = spyOn(Stamps.prototype, "invalidate").mockImplementationOnce(async function (this: Stamps, ...inputs) {
    await load();
    await this.tick(inputs[1]);
    expect(await isHit(ORDER)).toBe(true);
    await invalidate.apply(this, inputs);
  });
  await revalidate(CART);
});

test("a server with a near cache stamps a new URL, so that its next hit needs no request", async () => {
  const namespace = cluster.cacheNamespace("next");
  const protocol = protocolOf(namespace);
  // The in-memory cluster has no near cache.
  const withNearCache = Object.create(protocol, { deps: { value: { ...protocol.deps, nearHits: {} } } });
  const mark = await namespace.mark();
  expect(await new PathStamps(withNearCache as NamespaceProtocol, () => {}).isCurrent(mark, [ORDER])).toBe(true);
  await eventually(() => namespace.isCurrent(mark, { tags: [ORDER] }), { what: "a stamp" });
});

test("a path that an earlier server has revalidated misses after the loss of its stamp", async () => {
  await revalidate(ORDER);
  await revalidateUnlisted(CART);
  await revalidate(ORDER);
  await lose(CART);
  expect(await isHit(CART)).toBe(false);
});

test("the buckets count again for data that is loaded after an earlier server's revalidation", async () => {
  await revalidateUnlisted(CART);
  await load();
  await revalidate(CART);
  expect(await isHit(ORDER)).toBe(true);
});

test("an earlier server sees a revalidation in the two stamps that it knows", async () => {
  const namespace = cluster.cacheNamespace("next");
  const mark = await namespace.mark({ tags: [CART] });
  await revalidate(CART);
  for (const tag of [CART, "_N_T_any"]) expect(await namespace.isCurrent(mark, { tags: [tag] })).toBe(false);
});

test("a full bucket starts again, and still covers the paths that it had listed", async () => {
  const paths: string[] = [];
  for (let at = 0; paths.length <= libraryLimits.maxBucketPaths; at++) {
    if (bucketOf(`${CART}/${at}`) === bucketOf(ORDER)) paths.push(`${CART}/${at}`);
  }
  await revalidate(...paths.slice(1));
  expect(await isHit(ORDER)).toBe(true);
  await revalidate(paths[0]!);
  await lose(paths[1]!);
  expect(await isHit(paths[1]!)).toBe(false);
  await load();
  await revalidate(CART);
  expect(await isHit(`${ORDER}/new`)).toBe(true);
});

test("simultaneous revalidations keep the buckets", async () => {
  await Promise.all(Array.from({ length: 40 }, (_, at) => revalidate(`${CART}/${at}`)));
  for (let at = 0; at < 20; at++) expect(await isHit(`${ORDER}/${at}`)).toBe(true);
});

test("many misses share one repair of all lost buckets", async () => {
  await revalidate(CART);
  await Promise.all(BUCKETS.map(lose));
  using call = spyOn(Caller.prototype, "call");
  await Promise.all(Array.from({ length: 20 }, (_, at) => isHit(`${ORDER}/${at}`)));
  const claims = call.mock.calls.filter(([, input]) =>
    /_paths_:0".{0,80}claimed/.test(Bun.inspect(input).replaceAll("\n", "")),
  );
  expect(claims).toHaveLength(1);
  await load();
  await revalidate(CART);
  expect(await isHit(ORDER)).toBe(true);
});

test("a hit costs four calls, and five on a URL that is newer than a revalidation", async () => {
  await cluster.cacheNamespace("next").mark({ tags: ["_N_T_/"] });
  expect(await callsOf(() => isHit(ORDER))).toBe(4);
  await revalidate(CART);
  await isHit("_N_T_/");
  expect(await callsOf(() => isHit("_N_T_/"))).toBe(4);
  expect(await callsOf(() => isHit(ORDER))).toBe(5);
});

test("revalidatePath costs ten calls, and nine once its path is listed", async () => {
  expect(await callsOf(() => store.invalidate([CART], false))).toBe(10);
  expect(await callsOf(() => store.invalidate([CART], false))).toBe(9);
});
