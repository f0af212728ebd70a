/** Calls both handlers in the order in which Next.js does. integration/cache/next.test.ts covers the real one. */
import { afterEach, beforeEach, expect, type Mock, spyOn, test } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { forgetWarnings } from "../../../../src/library/client/warnings.ts";
import { ageTag } from "../../../../src/library/next/ages.ts";
import { ClusterStore } from "../../../../src/library/next/cluster-store.ts";
import { functionCacheHandler, PageCacheHandler } from "../../../../src/library/next/index.ts";
import { TESTED_VERSIONS } from "../../../../src/library/next/internals.ts";
import { OldResults } from "../../../../src/library/next/old-results.ts";
import { nowMs } from "../../../../src/library/next/store.ts";
import { type MemoryCluster, memoryCluster } from "../../../../src/testing/index.ts";
import { eventually } from "../../../support/eventually.ts";

const RENDERS = Symbol.for(`@next/work-async-storage@${TESTED_VERSIONS.newest}.99`);
const CONSUMERS = Symbol.for(`@next/work-unit-async-storage@${TESTED_VERSIONS.newest}.99`);
const STORE = Symbol.for("mufakat.nextStore");
const SECONDS = 10_000;
/** Serves as each file of the build. */
const MANIFEST = { routes: {}, dynamicRoutes: {}, notFoundRoutes: [], config: {}, previewModeId: "secret" };
const renders = new AsyncLocalStorage<object>();
const consumers = new AsyncLocalStorage<{ type: string; phase?: string; implicitTags?: object }>();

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
}

/** A request. */
class Visit {
  /** Next.js creates one handler for the data of a request, and another for its page. */
  readonly dataHandler: PageCacheHandler;
  readonly handler: PageCacheHandler;
  /** The tag of the entries that it uses next. */
  tag = "t";
  pathTag = "_N_T_/";
  phase = "render";
  /** The keys that it has missed, or found stale. */
  readonly loads: string[] = [];
  private render: Render | undefined;

  constructor(headers: Record<string, string> = {}) {
    const fs = { readFileSync: (): string => JSON.stringify(MANIFEST) };
    this.dataHandler = new PageCacheHandler({ fs, _requestHeaders: { ...headers } });
    this.handler = new PageCacheHandler({ fs, _requestHeaders: headers });
  }

  run<Value>(work: () => Value, type = consumers.getStore()?.type ?? "request"): Value {
    const consumer = { type, phase: this.phase, implicitTags: { tags: [this.pathTag] } };
    return renders.run((this.render ??= { requestStartTime: nowMs() }), () => consumers.run(consumer, work));
  }

  /** Lists a call as running, whether this request or another asks the handler. */
  waitFor(key: string, type?: string, result?: Promise<Result>): Disposable {
    const outcome = Promise.resolve({ entry: { pendingMetadata: result } });
    const calls = this.run(() => this.render!.pendingCacheInvocations!.set(key, outcome), type);
    return { [Symbol.dispose]: () => void calls.delete(key) };
  }

  /** Takes the result of another request's call. */
  join(key: string, result: Result, type?: string): Result {
    this.waitFor(key, type, Promise.resolve(result))[Symbol.dispose]();
    return result;
  }

  async useCache(key: string, load: Load = () => data, inherited: readonly string[] = []): Promise<Result> {
    const result = Promise.resolve().then(() => this.call(key, load, inherited));
    using _ = this.waitFor(key, undefined, result);
    return await result;
  }

  private async call(key: string, load: Load, inherited: readonly string[]): Promise<Result> {
    const hit = await this.run(() => functionCacheHandler.get(key, [this.pathTag]));
    const found = hit && { text: await new Response(hit.value).text(), tags: hit.tags };
    if (hit?.revalidate === SECONDS) return found!;
    this.loads.push(key);
    const entry = { timestamp: nowMs(), tags: [this.tag], stale: 300, revalidate: SECONDS, expire: SECONDS };
    const text = await this.run(load, "cache");
    entry.tags.push(...inherited);
    await this.run(() => functionCacheHandler.set(key, Promise.resolve({ ...entry, value: new Response(text).body! })));
    // Only a response gets a stale result.
    return found && this.run(() => consumers.getStore()?.type === "request") ? found : { text, tags: entry.tags };
  }

  unstableCache(key: string, load: Load = () => data): Promise<string> {
    return this.fetch(key, () => this.run(load, "unstable-cache"), "");
  }

  /** Within another `unstable_cache`, Next.js loads without a read. */
  nestedUnstableCache(key: string): string {
    const value = { kind: "FETCH", data: { url: "", body: data } };
    void this.run(() => this.dataHandler.set(key, value, { tags: [this.tag] }));
    return data;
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

/** Whether the next request gets this `unstable_cache` without a load. */
async function isStored(key: string): Promise<boolean> {
  // Next.js does not wait for `set`, which begins its write a few microtasks later.
  await new Promise(setImmediate);
  const visit = new Visit();
  await visit.unstableCache(key);
  return visit.loads.length === 0;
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

/** Invalidates on another server, long enough ago for this one to tell that from the age of the clock. */
async function changeElsewhere(): Promise<void> {
  data = "new";
  await cluster.cacheNamespace("next").invalidate("t");
  const clock = cluster.cache("next:~clock");
  const ageMs = async (): Promise<number> => 14 * 86_400_000 - (await clock.read())!.expiresInMs!;
  await eventually(async () => (await ageMs()) > 100, { what: "an older clock" });
}

test("a function gets a stale unstable_cache whose refresh fails", async () => {
  await cached((visit) => visit.unstableCache("inner"));
  await change(true);
  const visit = new Visit();
  const down = (): Promise<string> => Promise.reject(new Error("down"));
  expect(await KINDS.function(visit, "outer", () => visit.unstableCache("inner", down))).toBe("old");
});

for (const [kind, read] of Object.entries(KINDS)) {
  test(`unstable_cache does not pass on an invalidated ${kind} as new`, async () => {
    const show = async (visit: Visit, between?: () => Promise<void>): Promise<string> => {
      const text = await read(visit, "inner");
      await between?.();
      const middle = (): Promise<string> => visit.unstableCache("middle", () => text);
      // Of its request's values, a function can reach only the results of other functions.
      return kind === "function" ? KINDS.function(visit, "outer", middle) : middle();
    };
    await cached(show);
    await show(new Visit(), () => change(false));
    expect(await cached(show)).toBe("new");
  });
}

for (const kind of ["fetch", "unstable_cache", "page"] as const) {
  test(`a stale ${kind} does not keep its request from storing an unstable_cache`, async () => {
    const read = KINDS[kind];
    await cached((visit) => read(visit, "stale"));
    await change(true);
    const visit = new Visit();
    await read(visit, "stale");
    await visit.unstableCache("sibling");
    expect(await isStored("sibling")).toBe(true);
  });
}

test.each([
  ["one of its tags", "t", false],
  ["other tags", "other", true],
])("unstable_cache after a stale function with %s", async (_, tag, isKept) => {
  await cached((visit) => KINDS.function(visit, "inner"));
  await change(true);
  const visit = new Visit();
  const text = await KINDS.function(visit, "inner");
  await Object.assign(visit, { tag }).unstableCache("middle", () => text);
  expect(await isStored("middle")).toBe(isKept);
});

test("unstable_cache that may contain a stale function is still served while its refresh fails", async () => {
  await cached((visit) => KINDS.function(visit, "inner"));
  await change(true);
  const visit = new Visit();
  const text = await KINDS.function(visit, "inner");
  await visit.unstableCache("middle", () => text);
  await miss();
  expect(await new Visit().unstableCache("middle", () => Promise.reject(new Error("down")))).toBe("old");
  expect(await cached((later) => later.unstableCache("middle"))).toBe("new");
});

test("the background refresh of a stale function stores the unstable_cache within it", async () => {
  await cached((visit) => KINDS.function(visit, "outer"));
  await change(true);
  const visit = new Visit();
  await visit.useCache("outer");
  await visit.run(() => visit.unstableCache("inner"), "cache");
  expect(await isStored("inner")).toBe(true);
});

test.each([
  ["is not stored if it gets", true],
  ["is stored beside", false],
])("a function %s an unstable_cache that may contain a stale result", async (_, isShared) => {
  await cached((visit) => KINDS.function(visit, "inner"));
  await change(true);
  const visit = new Visit();
  const text = await KINDS.function(visit, "inner");
  await visit.unstableCache("middle", () => text);
  await visit.useCache("outer", () => (isShared ? visit.unstableCache("middle") : data));
  const later = new Visit();
  await later.useCache("outer");
  expect(later.loads).toEqual(isShared ? ["outer"] : []);
});

test("a function is not stored if it waits for its request's refresh of such an unstable_cache", async () => {
  await cached((visit) => KINDS.function(visit, "inner"));
  await change(true);
  const visit = new Visit();
  await KINDS.function(visit, "inner");
  const end = await hold((load) => visit.unstableCache("middle", load));
  await visit.useCache("outer", () => visit.dataHandler.get("middle", { kind: "FETCH" }).then(end));
  const later = new Visit();
  await later.useCache("outer");
  expect(later.loads).toEqual(["outer"]);
});

test("the background refresh of a stale function is stored if its unstable_cache calls another", async () => {
  await cached((visit) => KINDS.function(visit, "outer"));
  await change(true);
  const visit = new Visit();
  await visit.run(() => functionCacheHandler.get("outer", []));
  visit.join("outer", { text: "old", tags: ["t", ageTag({ sinceMs: nowMs(), isStale: true })] });
  await visit.useCache("outer", () => visit.unstableCache("upper", () => visit.nestedUnstableCache("lower")));
  const later = new Visit();
  await later.useCache("outer");
  expect(later.loads).toEqual([]);
});

// Next.js would answer a stale hit with its promise of the earlier write, whose value is undefined.
test("a stale unstable_cache is a miss for the render that has loaded it without a read", async () => {
  await cached((visit) => visit.unstableCache("lower"));
  data = "new";
  await new ClusterStore(cluster.connect().cacheNamespace("next")).invalidate(["t"], true);
  const visit = new Visit();
  await visit.unstableCache("upper", () => visit.nestedUnstableCache("lower"));
  expect(await visit.run(() => visit.dataHandler.get("lower", { kind: "FETCH", tags: ["t"] }))).toBeNull();
});

test("caching goes on after two callers of a render have ended the same call", async () => {
  await miss();
  const visit = new Visit();
  await visit.useCache("cart");
  const result = Promise.resolve({ text: data, tags: ["t"] });
  for (const call of [visit.waitFor("cart", undefined, result), visit.waitFor("cart", undefined, result)])
    call[Symbol.dispose]();
  await visit.unstableCache("rate");
  expect(await isStored("rate")).toBe(true);
});

test("a server that has had only hits stores its first load after another server's invalidation", async () => {
  await cached((visit) => visit.unstableCache("rate"));
  Reflect.set(globalThis, STORE, new ClusterStore(cluster.connect().cacheNamespace("next")));
  expect(await new Visit().unstableCache("rate", () => "loaded")).toBe("old");
  await changeElsewhere();
  await new Visit().unstableCache("rate");
  expect(await isStored("rate")).toBe(true);
});

test("a backdated mark does not cover a call that has ended before its server learned of the invalidation", async () => {
  const end = await hold((load) => new Visit().useCache("inner", load));
  await changeElsewhere();
  const visit = new Visit();
  visit.run(() => {});
  const { text } = visit.join("inner", await end());
  await visit.unstableCache("middle", () => text);
  expect(await cached((later) => later.unstableCache("middle"))).toBe("new");
});

test("a backdated mark does not cover the hit of a page that a request has joined", async () => {
  await cached((visit) => visit.page("/"));
  const read = store.read.bind(store);
  const [found, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  spyOn(store, "read").mockImplementationOnce(async (...inputs) => {
    const hit = await read(...inputs);
    found.resolve();
    return released.promise.then(() => hit);
  });
  const shared = new Visit().page("/");
  await found.promise;
  await changeElsewhere();
  const joined = new Visit();
  released.resolve();
  const text = await shared;
  await joined.unstableCache("middle", () => text);
  expect(await cached((later) => later.unstableCache("middle"))).toBe("new");
});

/** Runs a Server Action that changes the data. */
async function act(visit: Visit): Promise<void> {
  data = "new";
  await visit.run(() => visit.dataHandler.revalidateTag(["t"]));
}

test("the page that a Server Action renders stores its unstable_cache", async () => {
  await cached((visit) => visit.unstableCache("rate"));
  const visit = new Visit();
  await act(visit);
  await visit.unstableCache("rate");
  expect(await isStored("rate")).toBe(true);
});

test("a callback of `after` does not store a row from before its request's revalidation", async () => {
  await miss();
  const [visit, row] = [new Visit(), data];
  await act(visit);
  visit.phase = "after";
  await visit.unstableCache("rate", () => row);
  expect(await cached((later) => later.unstableCache("rate"))).toBe("new");
});

test("the page of a Server Action does not store the resume data that was read before the action", async () => {
  await cached((visit) => visit.page("/"));
  const visit = new Visit();
  const page = await visit.dataHandler.get("/", { kind: "APP_PAGE" });
  await act(visit);
  await visit.unstableCache("middle", () => page!.value!.postponed!);
  expect(await cached((later) => later.unstableCache("middle"))).toBe("new");
});

test.each([
  ["delays the next attempt", false],
  ["does not bring back an invalidated page", true],
])("the failed render of a stale page %s", async (_, isInvalidated) => {
  await cached((visit) => visit.page("/"));
  await change(true);
  const [context, cacheControl] = [{ kind: "APP_PAGE" }, { revalidate: 30 }];
  const { handler } = new Visit();
  const previous = await handler.get("/", context);
  if (isInvalidated) await change(false);
  await handler.set("/", previous!.value, { cacheControl });
  expect((await new Visit().handler.get("/", context))?.cacheControl).toEqual(isInvalidated ? undefined : cacheControl);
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
  await change(false);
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

test("an age passes through a function between two unstable_cache calls", async () => {
  const end = await holdOldCall();
  const [first, second] = [new Visit(), new Visit()];
  const lower = () => first.unstableCache("lower", async () => first.join("inner", await end()).text);
  await second.unstableCache("upper", async () => second.join("between", await first.useCache("between", lower)).text);
  expect(await cached((visit) => visit.unstableCache("upper"))).toBe("new");
});

const pageResult = { kind: "page", key: "/", tags: ["t"], age: { sinceMs: 1, isStale: false } } as const;

test("a forgotten result concerns the requests that began before it", () => {
  const results = new OldResults(1);
  const fromMs = nowMs();
  const ageFrom = (atMs: number): number => results.ageOnPath("page", atMs, ["other"], undefined).sinceMs;
  results.add(pageResult);
  expect(ageFrom(fromMs)).toBe(Infinity);
  results.add(pageResult);
  expect(ageFrom(fromMs)).toBe(0);
  expect(ageFrom(nowMs() + 1)).toBe(Infinity);
});

test("many hits of a stale page take one record, which has the age of the first", () => {
  const results = new OldResults(2);
  for (const sinceMs of [1, 2, 3, 4]) results.add({ ...pageResult, age: { sinceMs, isStale: false } }, 60_000);
  expect(results.ageOnPath("page", nowMs(), ["other"], undefined).sinceMs).toBe(Infinity);
  expect(results.ageOnPath("page", nowMs(), ["t"], undefined).sinceMs).toBe(1);
  results.end(pageResult.key);
  results.add({ ...pageResult, age: { sinceMs: 5, isStale: false } }, 60_000);
  expect(results.ageOnPath("page", nowMs() + 1, ["t"], undefined).sinceMs).toBe(5);
});

test("results that were last served long ago are forgotten, although there is room for them", () => {
  const results = new OldResults();
  const fromMs = nowMs();
  results.add(pageResult);
  using _ = spyOn(performance, "now").mockReturnValue(fromMs - performance.timeOrigin + 600_000);
  results.add(pageResult);
  expect(results.ageOnPath("page", fromMs, ["other"], undefined).sinceMs).toBe(0);
});

test("caching resumes while requests overlap and other tags are invalidated", async () => {
  const begin = async (visit: Visit): Promise<Visit> => {
    visit.run(() => {});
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

test.each([
  ["takes the origin of a function with other tags that it has called", "unstable-cache", false],
  ["takes no origin from a function with other tags that was called beside it", "request", true],
])("unstable_cache %s", async (_, caller, isKept) => {
  const footer = (visit: Visit) => KINDS.function(Object.assign(other(visit), { tag: "footer" }), "footer");
  await cached(footer);
  await changePath();
  const visit = other();
  await visit.run(() => footer(visit), caller);
  await Object.assign(visit, { tag: "t" }).unstableCache("stock");
  expect(await isStored("stock")).toBe(isKept);
});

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

test("a stale function is due, and has a revalidate that a page can inherit", async () => {
  await cached((visit) => KINDS.function(visit, "inner"));
  await change(true);
  const visit = new Visit();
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
