/** Calls both handlers in the order in which Next.js does. integration/next.test.ts covers the real one. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { ClusterStore } from "../../../src/next/cluster-store.ts";
import { functionCacheHandler, PageCacheHandler } from "../../../src/next/index.ts";
import { TESTED_VERSIONS } from "../../../src/next/internals.ts";
import { nowMs } from "../../../src/next/store.ts";
import { type MemoryCluster, memoryCluster } from "../../../src/testing/index.ts";

const RENDERS = Symbol.for(`@next/work-async-storage@${TESTED_VERSIONS.newest}.99`);
const STORE = Symbol.for("mufakat.nextStore");
const SECONDS = 10_000;
/** Serves as each file of the build. */
const MANIFEST = { routes: {}, dynamicRoutes: {}, notFoundRoutes: [], config: {}, previewModeId: "secret" };
const renders = new AsyncLocalStorage<object>();

let cluster: MemoryCluster;
let store: ClusterStore;
let data: string;
beforeEach(() => {
  cluster = memoryCluster();
  store = new ClusterStore(cluster.cacheNamespace("next"));
  data = "old";
  Object.assign(globalThis, { [RENDERS]: renders, [STORE]: store });
});
afterEach(() => {
  for (const symbol of [RENDERS, STORE]) Reflect.deleteProperty(globalThis, symbol);
  return cluster.close();
});

type Load = () => string | Promise<string>;
interface Result {
  readonly text: string;
  readonly tags: string[];
}

/** A request. All its entries have the tag "t". */
class Visit {
  readonly handler: PageCacheHandler;
  /** The keys that it has missed, or found stale. */
  readonly loads: string[] = [];
  private readonly render = { requestStartTime: nowMs(), completedCacheInvocations: new Map<string, unknown>() };

  constructor(headers: Record<string, string> = {}) {
    const fs = { readFileSync: (): string => JSON.stringify(MANIFEST) };
    this.handler = new PageCacheHandler({ fs, _requestHeaders: headers });
  }

  run<Value>(work: () => Value): Value {
    return renders.run(this.render, work);
  }

  /** Takes the result of a function, which may come from another request. */
  join(key: string, result: Result): Result {
    const entry = { pendingMetadata: Promise.resolve(result) };
    this.render.completedCacheInvocations.set(key, Promise.resolve({ entry }));
    return result;
  }

  async useCache(key: string, load: Load = () => data, inherited: readonly string[] = []): Promise<Result> {
    const hit = await this.run(() => functionCacheHandler.get(key, []));
    const found = hit && this.join(key, { text: await new Response(hit.value).text(), tags: hit.tags });
    if (hit?.revalidate === SECONDS) return found!;
    this.loads.push(key);
    const entry = { timestamp: nowMs(), tags: ["t", ...inherited], stale: 300, revalidate: SECONDS, expire: SECONDS };
    const text = await load();
    await this.run(() => functionCacheHandler.set(key, Promise.resolve({ ...entry, value: new Response(text).body! })));
    return found ?? this.join(key, { text, tags: entry.tags });
  }

  unstableCache(key: string, load: Load = () => data): Promise<string> {
    return this.fetch(key, load, "");
  }

  async fetch(key: string, load: Load = () => data, url = "/data"): Promise<string> {
    const hit = await this.run(() => this.handler.get(key, { kind: "FETCH", tags: ["t"] }));
    const refresh = async (): Promise<string> => {
      this.loads.push(key);
      const body = await load();
      void this.run(() => this.handler.set(key, { kind: "FETCH", data: { url, body } }, { tags: ["t"] }));
      return body;
    };
    if (hit === null) return refresh();
    if (hit.lastModified < 0) await refresh().catch(() => {});
    return (hit.value!.data as { body: string }).body;
  }

  async page(key: string, load: Load = () => data): Promise<string> {
    const hit = await this.handler.get(key, { kind: "APP_PAGE" });
    if (hit !== null && hit.cacheControl === undefined) return hit.value!.postponed!;
    this.loads.push(key);
    const postponed = await load();
    await this.handler.set(key, { kind: "APP_PAGE", postponed, headers: { "x-next-cache-tags": "_N_T_/,t" } });
    return hit?.value?.postponed ?? postponed;
  }
}

function change(isLazy: boolean): Promise<void> {
  data = "new";
  return store.invalidate(["t"], isLazy);
}

/** @returns what the first request shows that loads nothing */
async function cached(show: (visit: Visit) => Promise<string>): Promise<string> {
  for (let left = 6; left > 0; left--) {
    const visit = new Visit();
    const text = await show(visit);
    if (visit.loads.length === 0) return text;
  }
  throw new Error("Caching has not resumed.");
}

const KINDS = {
  fetch: (visit: Visit, key: string, load?: Load) => visit.fetch(key, load),
  unstable_cache: (visit: Visit, key: string, load?: Load) => visit.unstableCache(key, load),
  function: async (visit: Visit, key: string, load?: Load) => (await visit.useCache(key, load)).text,
  page: (visit: Visit, key: string, load?: Load) => visit.page(key, load),
};

for (const outer of ["page", "function"] as const) {
  test(`a ${outer} does not keep the old value of an unstable_cache whose refresh fails`, async () => {
    const show = (visit: Visit, load?: Load) => KINDS[outer](visit, "outer", () => visit.unstableCache("inner", load));
    await cached(show);
    await change(true);
    await show(new Visit(), () => Promise.reject(new Error("down"))).catch(() => {});
    expect(await cached(show)).toBe("new");
  });
}

for (const [kind, read] of Object.entries(KINDS)) {
  test.each([true, false])(`unstable_cache does not pass on an old ${kind} as new (lazy: %p)`, async (isLazy) => {
    const show = async (visit: Visit, between?: () => Promise<void>): Promise<string> => {
      const text = await read(visit, "inner");
      await between?.();
      return KINDS.function(visit, "outer", () => visit.unstableCache("middle", () => text));
    };
    await cached(show);
    if (isLazy) await change(true);
    await show(new Visit(), isLazy ? undefined : () => change(false));
    expect(await cached(show)).toBe("new");
  });
}

test("a stale function concerns only the requests that get its result", async () => {
  await cached((visit) => KINDS.function(visit, "inner"));
  await change(true);
  const [joined, unrelated, later] = [new Visit(), new Visit(), new Visit()];
  const { text } = joined.join("inner", await new Visit().useCache("inner"));
  await joined.page("/joined", () => joined.unstableCache("joined", () => text));
  await unrelated.page("/unrelated", () => unrelated.unstableCache("unrelated"));
  for (const key of ["joined", "unrelated"]) {
    await later.unstableCache(key);
    await later.page(`/${key}`);
  }
  expect(later.loads).toEqual(["joined", "/joined"]);
});

test("an estimated age reaches the callers in other requests, and does not circulate among them", async () => {
  await cached((visit) => KINDS.function(visit, "inner"));
  await change(true);
  const [first, second, third] = [new Visit(), new Visit(), new Visit()];
  const { text } = await first.useCache("inner");
  const outer = second.join("outer", await first.useCache("outer", () => first.unstableCache("middle", () => text)));
  await second.useCache("caller", () => outer.text, outer.tags);
  await second.useCache("sibling", () => second.unstableCache("other"));
  for (const key of ["caller", "sibling"]) await third.useCache(key);
  expect(third.loads).toEqual(["caller"]);
});

test("a stale function is due, and has a revalidate that a page can inherit", async () => {
  await cached((visit) => KINDS.function(visit, "inner"));
  await change(true);
  const { timestamp, revalidate } = (await new Visit().run(() => functionCacheHandler.get("inner", [])))!;
  expect(revalidate).toBeGreaterThan(0);
  expect(timestamp + revalidate * 1000).toBeLessThan(nowMs());
});

test.each([false, true])("res.revalidate stores a 404 again, unless its render fails (fails: %p)", async (fails) => {
  const context = { kind: "PAGES" };
  const { handler } = new Visit();
  await handler.get("/gone", context);
  await handler.set("/gone", null);
  const onDemand = new Visit({ "x-prerender-revalidate": "secret" }).handler;
  const previous = await onDemand.get("/gone", context);
  await onDemand.set("/gone", fails ? previous!.value : null);
  expect((await new Visit().handler.get("/gone", context)) === null).toBe(fails);
});
