import { expect, test } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { inspect } from "node:util";
import type { CacheKey } from "../../../src/library/client/cache.ts";
import type { LoadOptions } from "../../../src/library/client/cache/loads.ts";
import { MufakatError, RawJson, type TraceHook } from "../../../src/library/client/index.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { eventually } from "../../support/eventually.ts";
import { type ClientSubject, uniqueName } from "./subject.ts";

const settled = (call: Promise<unknown>) => call.catch((error: unknown) => error);
const unused = () => Promise.reject(new Error("a second loader ran"));

/** Resolves once the loader runs. The test ends it with `resolve` or `reject`. */
async function startLoad(key: CacheKey<unknown>, options?: LoadOptions) {
  const { promise, resolve, reject } = Promise.withResolvers<unknown>();
  const started = Promise.withResolvers<AbortSignal>();
  const result = settled(key.getOrLoad((signal) => (started.resolve(signal), promise), options));
  void result.then(started.reject);
  return { resolve, reject, result, signal: await started.promise };
}

export function describeArea(subject: ClientSubject): void {
  describeValues(subject);
  describeLoads(subject);
  describeFailedLoads(subject);
  describeSharedLoads(subject);
}

function describeValues(subject: ClientSubject): void {
  test("a value is read back until it is deleted or expires", async () => {
    await using cluster = subject.connect();
    const key = cluster.cache(uniqueName());
    for (const value of [null, false, 0, "", { a: ["é"] }]) {
      await key.set(value);
      expect([await key.get(), await key.getOrLoad(unused)]).toEqual([value, value]);
    }
    expect([await key.delete(), await key.delete(), await key.get()]).toEqual([true, false, undefined]);
    await key.set(1, { ttlMs: 20 });
    await eventually(async () => (await key.read()) === undefined, { what: "the value to expire" });
  });

  test("ifVersion guards writes and deletes", async () => {
    await using cluster = subject.connect();
    const key = cluster.cache(uniqueName());
    const { version } = await key.set(1, { ifVersion: "none" });
    expect(await settled(key.set(2, { ifVersion: "none" }))).toMatchObject({ details: { version } });
    const next = await key.set(3, { ifVersion: version });
    expect(await settled(key.delete({ ifVersion: version }))).toMatchObject({ code: "version_mismatch" });
    expect(await key.read()).toEqual({ value: 3, text: "3", version: next.version, expiresInMs: undefined });
  });

  test("large integers survive", async () => {
    await using cluster = subject.connect({ parse: BigInt });
    const key = cluster.cache(uniqueName());
    const text = "12345678901234567891";
    expect(await key.getOrLoad(() => RawJson.from(text))).toBe(BigInt(text));
    expect(await key.read()).toMatchObject({ value: BigInt(text), text });
  });

  test("bad options and values that are not JSON get a message that names the cause", async () => {
    await using cluster = subject.connect();
    const name = uniqueName();
    const key = cluster.cache(name);
    for (const option of ["ttlMs", "waitMs", "leaseMs"]) {
      expect(String(await settled(key.getOrLoad(unused, { [option]: -1 })))).toContain(option);
    }
    expect(String(await settled(key.getOrLoad(7 as never)))).toContain("must be a function");
    expect(await settled(key.set(undefined))).toMatchObject({ code: "bad_request" });
    await cluster.call("cache.writeContent", { key: name, content: { type: "text/plain", base64: "aGk=" } });
    expect(String(await settled(key.get()))).toContain("text/plain, not JSON");
  });
}

function describeLoads(subject: ClientSubject): void {
  test("concurrent callers of two clients run one loader", async () => {
    await using one = subject.connect();
    await using other = subject.connect();
    const name = uniqueName();
    let loads = 0;
    const calls = Array.from({ length: 20 }, (_, at) =>
      (at % 2 === 0 ? one : other).cache(name).getOrLoad(async () => ++loads, { ttlMs: 600_000 }),
    );
    expect(new Set(await Promise.all(calls))).toEqual(new Set([1]));
    expect((await one.cache(name).read())?.expiresInMs).toBeWithin(1, 600_002);
  });

  test.each<[string, (key: CacheKey<unknown>) => Promise<unknown>, unknown]>([
    ["a write", (key) => key.set("new"), "new"],
    ["a write that requires no value", (key) => key.set("new", { ifVersion: "none" }), "new"],
    ["a delete of the absent key", async (key) => expect(await key.delete()).toBe(false), undefined],
    ["a write and a delete", (key) => key.set("new").then(() => key.delete()), undefined],
    ["a delete and another load", (key) => key.delete().then(() => key.getOrLoad(() => "new")), "new"],
  ])("a late result is not stored after %s", async (_, change, expected) => {
    await using cluster = subject.connect();
    const key = cluster.cache(uniqueName());
    const load = await startLoad(key);
    expect(await key.get()).toBeUndefined();
    await change(key);
    load.resolve("old");
    expect([await load.result, await key.get()]).toEqual(["old", expected]);
  });

  test("a loader keeps its key for longer than its lease", async () => {
    await using cluster = subject.connect();
    const key = cluster.cache(uniqueName());
    const load = await startLoad(key, { leaseMs: 4_000 });
    const patient = key.getOrLoad(unused);
    expect(await settled(key.getOrLoad(unused, { waitMs: 4_300 }))).toMatchObject({ code: "lock_held" });
    load.resolve("slow");
    expect([await load.result, await patient]).toEqual(["slow", "slow"]);
  });

  test("the token of a crashed loader expires and then stores nothing", async () => {
    await using cluster = subject.connect();
    const key = uniqueName();
    const { fill_token } = (await cluster.call("cache.beginFill", { key, lease: 0.1 })) as { fill_token: string };
    expect(await cluster.cache(key).getOrLoad(() => "next")).toBe("next");
    const late = cluster.call("cache.completeFill", { key, fill_token, data: "late" });
    expect(await settled(late)).toMatchObject({ code: "stale_token" });
  });
}

function describeFailedLoads(subject: ClientSubject): void {
  test("a loader's error reaches its caller, and a waiting caller loads instead", async () => {
    await using cluster = subject.connect();
    const key = cluster.cache(uniqueName());
    const load = await startLoad(key, { leaseMs: limits.maxFillMs });
    const waiting = key.getOrLoad(() => "next");
    const error = new Error("the database is down");
    load.reject(error);
    expect(await load.result).toBe(error);
    expect(await waiting).toBe("next");
  });

  test("a result that cannot be stored frees the key", async () => {
    await using cluster = subject.connect();
    const key = cluster.cache(uniqueName());
    const load = (value: unknown) => settled(key.getOrLoad(() => value, { waitMs: 0 }));
    expect(await load(undefined)).toBeUndefined();
    expect(await load(1n)).toMatchObject({ code: "bad_request" });
    expect(await load("x".repeat(2 * limits.maxBodyBytes))).toMatchObject({ code: "too_large" });
    expect(await load(new Date(0))).toBe("1970-01-01T00:00:00.000Z");
  });

  test.each(["aborted", "closed"])("a load that is %s stops its loader and frees the key", async (code) => {
    await using cluster = subject.connect();
    await using other = subject.connect();
    const name = uniqueName();
    const controller = new AbortController();
    const load = await startLoad(cluster.cache(name), { signal: controller.signal, leaseMs: limits.maxFillMs });
    if (code === "aborted") controller.abort();
    else await cluster.close();
    expect(await load.result).toMatchObject({ code });
    expect(load.signal.aborted).toBe(true);
    expect(await other.cache(name).getOrLoad(() => "next", { waitMs: 30_000 })).toBe("next");
  });

  test("an abort ends waiting callers without affecting the others", async () => {
    await using cluster = subject.connect();
    const key = cluster.cache(uniqueName());
    const load = await startLoad(key);
    const signal = AbortSignal.timeout(50);
    const aborted = [1, 2].map(() => settled(key.getOrLoad(unused, { signal })));
    const patient = key.getOrLoad(unused);
    expect(await Promise.all(aborted)).toMatchObject([{ code: "aborted" }, { code: "aborted" }]);
    load.resolve(1);
    expect([await load.result, await patient]).toEqual([1, 1]);
  });
}

function describeSharedLoads(subject: ClientSubject): void {
  test.each(["throws", "returns undefined"])("40 callers of a loader that %s wait for two loads", async (kind) => {
    await using cluster = subject.connect();
    const key = cluster.cache(uniqueName());
    let loads = 0;
    const loader = () => (++loads && kind === "throws" ? Promise.reject(loads) : undefined);
    await Promise.all(Array.from({ length: 40 }, () => settled(key.getOrLoad(loader))));
    expect(loads).toBe(2);
  });

  test.each(["key", "namespace"])("no caller of a %s gets another caller's error", async (kind) => {
    await using cluster = subject.connect();
    const name = uniqueName();
    const load = (loader: () => Promise<never>) =>
      kind === "key" ? cluster.cache(name).getOrLoad(loader) : cluster.cacheNamespace(name).getOrLoad("k", loader);
    const errors = Array.from({ length: 20 }, (_, user) => new MufakatError("forbidden", `403 for token-of-${user}`));
    const outcomes = await Promise.all(errors.map((error) => settled(load(() => Promise.reject(error)))));
    const ofWaiters = outcomes.filter((outcome, user) => outcome !== errors[user]);
    expect(new Set(ofWaiters.map((error) => (error as MufakatError).code))).toEqual(new Set(["load_failed"]) as never);
    expect(inspect(ofWaiters)).not.toMatch(/token-of-\d/);
  });

  test("clients that waited for a failed load do not wait for each other", async () => {
    await using first = subject.connect();
    const name = uniqueName();
    const load = await startLoad(first.cache(name));
    let requests = 0;
    let running = 0;
    const trace: TraceHook = (operation, call) => ((requests += Number(operation === "cache.beginFill")), call());
    const loader = async () => void (running++, await eventually(() => running === 3, { what: "three loads at once" }));
    const others = [1, 2, 3].map(() => subject.connect({ trace }));
    const calls = others.map((other) => other.cache(name).getOrLoad(loader));
    await eventually(() => requests >= 6, { what: "the clients to wait" });
    load.resolve(undefined);
    expect(await Promise.all(calls)).toEqual([undefined, undefined, undefined]);
    await Promise.all(others.map((other) => other.close()));
  });

  test("a caller does not share a load that began before its call (rule C1)", async () => {
    await using cluster = subject.connect();
    const key = cluster.cache(uniqueName());
    const first = key.getOrLoad(() => undefined);
    const starting = startLoad(key);
    const early = key.getOrLoad(unused);
    const second = await starting;
    await key.delete();
    const late = key.getOrLoad(() => "new");
    second.resolve("old");
    expect(await Promise.all([first, early, late, late.then(() => key.get())])).toEqual([
      undefined,
      "old",
      "new",
      "new",
    ]);
  });

  test("the abort of a shared load's caller does not reach the others", async () => {
    await using cluster = subject.connect();
    const key = cluster.cache(uniqueName());
    const controller = new AbortController();
    const calls = [
      key.getOrLoad(() => undefined),
      settled(key.getOrLoad(() => (controller.abort(), new Promise(() => {})), { signal: controller.signal })),
      key.getOrLoad(() => "third"),
    ];
    expect(await Promise.all(calls)).toMatchObject([undefined, { code: "aborted" }, "third"]);
  });

  test("a loader runs in its own caller's context, and its changes stay there", async () => {
    await using cluster = subject.connect();
    const key = cluster.cache(uniqueName());
    const tenant = new AsyncLocalStorage<string>();
    const seen: unknown[] = [];
    const loader = (): void => (seen.push(tenant.getStore()), tenant.enterWith("leaked"));
    const call = (name: string) => tenant.run(name, () => key.getOrLoad(loader).then(() => tenant.getStore()));
    expect(await Promise.all(["a", "b", "c"].map(call))).toEqual(["a", "b", "c"]);
    expect(seen).toEqual(["a", "b"]);
  });
}
