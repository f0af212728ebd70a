/** Calls both handlers in the order in which Next.js does. integration/cache/next.test.ts covers the real one. */
import { afterEach, beforeEach, expect, type Mock, spyOn, test } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { forgetWarnings } from "../../../../src/library/client/warnings.ts";
import { ClusterStore } from "../../../../src/library/next/cluster-store.ts";
import { functionCacheHandler, PageCacheHandler } from "../../../../src/library/next/index.ts";
import { TESTED_VERSIONS } from "../../../../src/library/next/internals.ts";
import { OldResults } from "../../../../src/library/next/old-results.ts";
import { nowMs } from "../../../../src/library/next/store.ts";
import { type MemoryCluster, memoryCluster } from "../../../../src/testing/index.ts";

const RENDERS = Symbol.for(`@next/work-async-storage@${TESTED_VERSIONS.newest}.99`);
const CONSUMERS = Symbol.for(`@next/work-unit-async-storage@${TESTED_VERSIONS.newest}.99`);
const STORE = Symbol.for("mufakat.nextStore");
const SECONDS = 10_000;
/** Serves as each file of the build. */
const MANIFEST = { routes: {}, dynamicRoutes: {}, notFoundRoutes: [], config: {}, previewModeId: "secret" };
const renders = new AsyncLocalStorage<object>();
const consumers = new AsyncLocalStorage<{ type: string; implicitTags?: object }>();

let cluster: MemoryCluster;
let store: ClusterStore;
let data: string;
let warn: Mock<typeof console.warn>;
beforeEach(() => {
  forgetWarnings();
  warn = spyOn(console, "warn").mockImplementation(() => {});
  cluster = memoryCluster();
  store = new ClusterStore(cluster.cacheNamespace("next"));
  data = "old";
  Object.assign(globalThis, { [RENDERS]: renders, [CONSUMERS]: consumers, [STORE]: store });
});
afterEach(() => {
  warn.mockRestore();
  for (const symbol of [RENDERS, CONSUMERS, STORE]) Reflect.deleteProperty(globalThis, symbol);
  return cluster.close();
});

type Load = () => string | Promise<string>;
interface Result {
  readonly text: string;
  readonly tags: string[];
}

interface Render {
  readonly requestStartTime: number;
  pendingCacheInvocations?: Map<string, unknown>;
  completedCacheInvocations?: Map<string, unknown>;
}

/** A request. */
class Visit {
  /** Next.js creates one handler for the data of a request, and another for its page. */
  private readonly dataHandler: PageCacheHandler;
  readonly handler: PageCacheHandler;
  /** The tag of the entries that it uses next. */
  tag = "t";
  pathTag = "_N_T_/";
  /** The keys that it has missed, or found stale. */
  readonly loads: string[] = [];
  private render: Render | undefined;

  constructor(headers: Record<string, string> = {}) {
    const fs = { readFileSync: (): string => JSON.stringify(MANIFEST) };
    this.dataHandler = new PageCacheHandler({ fs, _requestHeaders: { ...headers } });
    this.handler = new PageCacheHandler({ fs, _requestHeaders: headers });
  }

  run<Value>(work: () => Value, type = consumers.getStore()?.type ?? "request"): Value {
    const consumer = { type, implicitTags: { tags: [this.pathTag] } };
    return renders.run((this.render ??= { requestStartTime: nowMs() }), () => consumers.run(consumer, work));
  }

  /** Next.js creates the list when the render first calls a function. */
  beginCall(): Map<string, unknown> {
    return this.run(() => (this.render!.completedCacheInvocations ??= new Map()));
  }

  /** Lists a call as running, whether this request or another asks the handler. */
  waitFor(key: string, type?: string): Disposable {
    const calls = this.run(() => (this.render!.pendingCacheInvocations ??= new Map()).set(key, {}), type);
    return { [Symbol.dispose]: () => void calls.delete(key) };
  }

  /** Takes the result of a function, which may come from another request. */
  join(key: string, result: Result): Result {
    const entry = { pendingMetadata: Promise.resolve(result) };
    this.beginCall().set(key, Promise.resolve({ entry }));
    return result;
  }

  async useCache(key: string, load: Load = () => data, inherited: readonly string[] = []): Promise<Result> {
    this.beginCall();
    using _ = this.waitFor(key);
    const hit = await this.run(() => functionCacheHandler.get(key, [this.pathTag]));
    const found = hit && this.join(key, { text: await new Response(hit.value).text(), tags: hit.tags });
    if (hit?.revalidate === SECONDS) return found!;
    this.loads.push(key);
    const entry = {
      timestamp: nowMs(),
      tags: [this.tag],
      stale: 300,
      revalidate: SECONDS,
      expire: SECONDS,
    };
    const text = await this.run(load, "cache");
    entry.tags.push(...inherited);
    await this.run(() => functionCacheHandler.set(key, Promise.resolve({ ...entry, value: new Response(text).body! })));
    return found ?? this.join(key, { text, tags: entry.tags });
  }

  unstableCache(key: string, load: Load = () => data): Promise<string> {
    return this.fetch(key, load, "");
  }

  async fetch(key: string, load: Load = () => data, url = "/data"): Promise<string> {
    const tags = [this.tag];
    const hit = await this.run(() => this.dataHandler.get(key, { kind: "FETCH", tags, softTags: [this.pathTag] }));
    const refresh = async (): Promise<string> => {
      this.loads.push(key);
      const body = await load();
      void this.run(() => this.dataHandler.set(key, { kind: "FETCH", data: { url, body } }, { tags }));
      return body;
    };
    if (hit === null) return refresh();
    if (hit.lastModified < 0) await refresh().catch(() => {});
    return (hit.value!.data as { body: string }).body;
  }

  async page(key: string, load: Load = () => data, inherited: readonly string[] = []): Promise<string> {
    const hit = await this.handler.get(key, { kind: "APP_PAGE" });
    if (hit !== null && hit.cacheControl === undefined) return hit.value!.postponed!;
    this.loads.push(key);
    const postponed = await this.run(load, "prerender");
    // The dynamic part is another render.
    this.render = undefined;
    await this.handler.set(key, {
      kind: "APP_PAGE",
      postponed,
      headers: { "x-next-cache-tags": [this.pathTag, this.tag, ...inherited].join() },
    });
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

/** Begins a load that reads the data at once. @returns a function that ends it */
async function hold<Value>(begin: (load: Load) => Promise<Value>): Promise<() => Promise<Value>> {
  const [started, released] = [Promise.withResolvers<string>(), Promise.withResolvers<void>()];
  const result = begin(() => {
    started.resolve(data);
    return released.promise.then(() => started.promise);
  });
  await started.promise;
  return () => {
    released.resolve();
    return result;
  };
}

/** Lets the server learn of the latest invalidation, as any miss does. */
async function miss(): Promise<void> {
  await store.read("missing", { tags: ["t", "_N_T_/"], isDue: () => false });
}

/** Begins the function "inner", and invalidates it while it runs. */
async function holdOldCall(): Promise<() => Promise<Result>> {
  const end = await hold((load) => new Visit().useCache("inner", load));
  await change(false);
  await miss();
  return end;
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
      const middle = (): Promise<string> => visit.unstableCache("middle", () => text);
      // Of its request's values, a function can reach only the results of other functions.
      return kind === "function" ? KINDS.function(visit, "outer", middle) : middle();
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
  await miss();
  const [joined, unrelated, later] = [new Visit(), new Visit(), new Visit()];
  for (const visit of [joined, unrelated]) visit.beginCall();
  const { text } = joined.join("inner", await new Visit().useCache("inner"));
  await joined.unstableCache("joined", () => text);
  await unrelated.unstableCache("unrelated");
  for (const key of ["joined", "unrelated"]) await later.unstableCache(key);
  expect(later.loads).toEqual(["joined"]);
});

test("a page is not stored if its unstable_cache has joined an old call", async () => {
  const end = await holdOldCall();
  const visit = new Visit();
  await visit.page("/", () => visit.unstableCache("middle", async () => visit.join("inner", await end()).text));
  expect(await cached((later) => later.page("/"))).toBe("new");
});

test("unstable_cache does not store a row that its request has read before an invalidation", async () => {
  const [visit, row] = [new Visit(), data];
  await change(false);
  await visit.unstableCache("middle", () => row);
  expect(await cached((later) => later.unstableCache("middle"))).toBe("new");
});

test("a stale page concerns the requests for its path until it is replaced", async () => {
  const resumed = await cached((visit) => visit.page("/"));
  await change(true);
  const end = await hold((load) => new Visit().page("/", load));
  await new Visit().unstableCache("middle", () => resumed);
  await cached((visit) => other(visit).unstableCache("other"));
  await end();
  expect(await cached((visit) => visit.unstableCache("middle"))).toBe("new");
});

test("unstable_cache does not store the data of an old render that its request has waited for", async () => {
  const end = await hold((load) => new Visit().page("/", load));
  await change(false);
  await miss();
  await new Visit().unstableCache("middle", end);
  expect(await cached((visit) => visit.unstableCache("middle"))).toBe("new");
});

test("an old call counts after a forced render has repeated it", async () => {
  const end = await holdOldCall();
  const visit = new Visit();
  await visit.unstableCache("middle", async () => {
    const { text } = visit.join("inner", await end());
    visit.join("inner", await new Visit().useCache("inner"));
    return text;
  });
  expect(await cached((later) => later.unstableCache("middle"))).toBe("new");
});

test("a stale fetch that cannot be refreshed does not concern other tags", async () => {
  await cached((visit) => visit.fetch("gone"));
  await change(true);
  const text = await cached(async (visit) => {
    await visit.fetch("gone", () => Promise.reject(new Error("404")));
    visit.loads.pop();
    visit.tag = "other";
    await visit.unstableCache("middle");
    return KINDS.function(visit, "sibling");
  });
  expect(text).toBe("new");
});

test("an age passes through a function between two unstable_cache calls", async () => {
  const end = await holdOldCall();
  const [first, second] = [new Visit(), new Visit()];
  const lower = () => first.unstableCache("lower", async () => first.join("inner", await end()).text);
  await second.unstableCache("upper", async () => second.join("between", await first.useCache("between", lower)).text);
  expect(await cached((visit) => visit.unstableCache("upper"))).toBe("new");
});

test("a forgotten result concerns the requests that began before it, and repeated ones take no room", () => {
  const results = new OldResults(1);
  const fromMs = nowMs();
  const ages = ["a", "a", "b"].map((key) => {
    results.add({ kind: "function", key, tags: ["t"], age: { sinceMs: nowMs(), isStale: true } });
    return results.ageOfFunctions(fromMs, ["other"]).sinceMs;
  });
  expect([...ages, results.ageOfFunctions(nowMs() + 1, ["t"]).sinceMs]).toEqual([Infinity, Infinity, 0, Infinity]);
});

test("results that were last served long ago are forgotten, although there is room for them", () => {
  const results = new OldResults();
  const fromMs = nowMs();
  const add = (key: string) => results.add({ kind: "function", key, tags: ["t"], age: { sinceMs: 1, isStale: true } });
  add("a");
  using _ = spyOn(performance, "now").mockReturnValue(fromMs - performance.timeOrigin + 600_000);
  add("b");
  expect([fromMs, nowMs()].map((atMs) => results.ageOfFunctions(atMs, ["other"]).sinceMs)).toEqual([0, Infinity]);
});

test("caching resumes while requests overlap and other tags are invalidated", async () => {
  const begin = async (visit: Visit): Promise<Visit> => {
    visit.beginCall();
    await store.invalidate(["unrelated"], false);
    return visit;
  };
  await miss();
  let visit = await begin(new Visit());
  await change(false);
  const loads = [];
  for (let round = 0; round < 6; round++) {
    const running = visit;
    visit = await begin(new Visit());
    for (const key of ["a", "b"]) await running.useCache(key, () => running.unstableCache(key));
    loads.push(running.loads.length);
  }
  expect(loads.slice(-2)).toEqual([0, 0]);
});

const other = (visit = new Visit()): Visit => Object.assign(visit, { pathTag: "_N_T_/other" });

function changePath(): Promise<void> {
  data = "new";
  return store.invalidate(["_N_T_/"], false);
}

for (const kind of ["function", "fetch", "unstable_cache"] as const) {
  test(`after revalidatePath, only other paths keep an old ${kind} and the functions that contain it`, async () => {
    const nest = async (visit: Visit, depth: number): Promise<Result> => {
      if (depth === 0)
        return kind === "function" ? visit.useCache("inner") : { text: await KINDS[kind](visit, "inner"), tags: [] };
      const tags: string[] = [];
      return visit.useCache(`outer ${depth}`, async () => inherit(tags, await nest(visit, depth - 1)), tags);
    };
    await cached((visit) => KINDS[kind](other(visit), "inner"));
    await changePath();
    for (const depth of [1, 2])
      expect(await cached(async (visit) => (await nest(other(visit), depth)).text)).toBe("old");
    expect((await nest(new Visit(), 2)).text).toBe("new");
    expect(await cached(async (visit) => (await nest(visit, 2)).text)).toBe("new");
  });
}

for (const kind of ["function", "fetch", "unstable_cache"] as const) {
  test(`a revalidated path that joins another path's function does not get the old ${kind} in it`, async () => {
    const show = (visit: Visit) => KINDS.function(other(visit), "outer", () => KINDS[kind](visit, "inner"));
    await cached(show);
    await changePath();
    const shared = show(new Visit());
    using _ = new Visit().waitFor("outer");
    expect(await shared).toBe("new");
  });
}

test("a read checks only the paths that wait for it, even through a third request", async () => {
  const show = (visit = new Visit()) => KINDS.function(other(visit), "inner");
  await cached(show);
  await changePath();
  const [revalidated, between] = [new Visit(), other()];
  revalidated.waitFor("inner")[Symbol.dispose]();
  using calls = new DisposableStack();
  for (const visit of [revalidated, between]) calls.use(visit.waitFor("outer"));
  expect(await show(between)).toBe("old");
  calls.use(between.waitFor("inner", "cache"));
  expect(await show()).toBe("new");
});

/** Next.js passes a function's tags on to the page or function that calls it. */
function inherit(tags: string[], result: Result): string {
  tags.push(...result.tags);
  return result.text;
}

for (const outer of ["page", "useCache"] as const) {
  test.each([false, true])(
    `after revalidatePath, ${outer} does not keep a hit that it shares with another path (wrapped: %p)`,
    async (isWrapped) => {
      await cached((visit) => KINDS.function(other(visit), "inner"));
      await changePath();
      const [visit, tags] = [new Visit(), []];
      const join = async (): Promise<Result> => visit.join("inner", await other().useCache("inner"));
      const load = async (): Promise<string> =>
        isWrapped ? visit.unstableCache("middle", async () => (await join()).text) : inherit(tags, await join());
      await visit[outer]("outer", load, tags);
      const later = new Visit();
      await later[outer]("outer", () => later.unstableCache("middle"));
      expect(later.loads).toEqual(["outer", "middle"]);
    },
  );
}

test("a revalidated page is stored while another path wraps an older function in unstable_cache", async () => {
  await cached((visit) => KINDS.function(other(visit), "inner"));
  await changePath();
  const end = await hold((load) => new Visit().page("/", load));
  await cached((visit) => other(visit).unstableCache("middle", () => KINDS.function(visit, "inner")));
  await end();
  expect(await new Visit().page("/", () => "again")).toBe("new");
});

test("a page with a comma in its path is stored after the revalidation of the path before the comma", async () => {
  const show = (visit: Visit, tags: string[] = []): Promise<string> => {
    visit.pathTag = "_N_T_/,a";
    return visit.page("/,a", async () => inherit(tags, await visit.useCache("inner")), tags);
  };
  await cached(show);
  await changePath();
  expect(await cached(show)).toBe("new");
});

test("a request loads an unstable_cache once for each invalidation", async () => {
  const visit = new Visit();
  for (const version of ["a", "b"]) {
    data = version;
    await cluster.cacheNamespace("next").invalidate("t");
    for (let left = 5; left > 0; left--) expect(await visit.unstableCache("rate")).toBe(version);
  }
  expect(visit.loads).toHaveLength(2);
});

test("a stale unstable_cache is served until its first refresh succeeds", async () => {
  await cached((visit) => visit.unstableCache("rate"));
  await change(true);
  expect(await new Visit().unstableCache("rate", () => Promise.reject(new Error("down")))).toBe("old");
  expect(await new Visit().unstableCache("rate")).toBe("old");
  await miss();
  const later = new Visit();
  expect([await later.unstableCache("rate"), later.loads]).toEqual(["new", []]);
});

test("a function does not keep its request's unstable_cache that contains stale data, and a warning says why", async () => {
  await cached((visit) => visit.unstableCache("inner"));
  await change(true);
  const visit = new Visit();
  const text = await visit.unstableCache("inner");
  await visit.unstableCache("middle", () => text);
  await visit.useCache("outer", () => visit.unstableCache("middle"));
  expect(await cached((later) => KINDS.function(later, "outer"))).toBe("new");
  expect(warn).toHaveBeenCalledTimes(1);
});

test("a stale function is due, and has a revalidate that a page can inherit", async () => {
  await cached((visit) => KINDS.function(visit, "inner"));
  await change(true);
  const visit = new Visit();
  visit.beginCall();
  const { timestamp, revalidate } = (await visit.run(() => functionCacheHandler.get("inner", [])))!;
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
