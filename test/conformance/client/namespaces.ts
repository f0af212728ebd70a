import { expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { type CacheNamespace, type NamespaceLoadOptions, RawJson } from "../../../src/library/client/index.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { libraryLimits } from "../../../src/library/limits.ts";
import { eventually } from "../../support/eventually.ts";
import { IS_PATIENT } from "../../support/patience.ts";
import { type ClientSubject, uniqueName } from "./subject.ts";

const settled = (call: Promise<unknown>) => call.catch((error: unknown) => error);
const unused = () => Promise.reject(new Error("a second loader ran"));

/** Resolves once the loader runs. The test ends it with `resolve`. */
async function startLoad(namespace: CacheNamespace<unknown>, options?: NamespaceLoadOptions, learned: string[] = []) {
  const { promise, resolve } = Promise.withResolvers<unknown>();
  const started = Promise.withResolvers<AbortSignal>();
  const result = settled(
    namespace.getOrLoad("k", (signal, addTags) => (addTags(learned), started.resolve(signal), promise), options),
  );
  void result.then(started.reject);
  return { resolve, result, signal: await started.promise };
}

export function describeArea(subject: ClientSubject): void {
  /** One namespace, as two processes see it. */
  function shared(options?: Parameters<ClientSubject["connect"]>[0]) {
    const name = uniqueName();
    const [cluster, second] = [subject.connect(options), subject.connect(options)];
    return {
      name,
      cluster,
      one: cluster.cacheNamespace(name),
      other: second.cacheNamespace(name),
      [Symbol.asyncDispose]: async () => void (await Promise.all([cluster.close(), second.close()])),
    };
  }

  test("invalidate, delete and clear remove their entries and no others", async () => {
    await using pair = shared();
    const { one, other } = pair;
    const neighbour = pair.cluster.cacheNamespace(`${pair.name}:more`);
    await neighbour.set("a", "kept", { tags: "x" });
    const tagsOf = { a: ["x"], b: ["x", "y"], c: ["y"], d: ["z"], e: [] };
    for (const [key, tags] of Object.entries(tagsOf)) expect(await one.set(key, key, { tags })).toBe(true);
    const left = async () => (await Promise.all(Object.keys(tagsOf).map((key) => one.get(key)))).join("");
    await other.invalidate("x");
    expect(await left()).toBe("cde");
    await other.invalidate(new Set(["y", "unknown"]));
    await other.invalidate([]);
    expect([await other.delete("d"), await other.delete("d"), await left()]).toEqual([true, false, "e"]);
    await other.clear();
    expect([await left(), await neighbour.get("a")]).toEqual(["", "kept"]);
    await one.set("a", "again", { tags: "x" });
    expect(await other.get("a")).toBe("again");
  });

  test("close finishes an invalidation that was not awaited", async () => {
    await using pair = shared();
    await pair.one.set("k", 1, { tags: "x" });
    const invalidated = pair.one.invalidate("x");
    await pair.cluster.close();
    expect([await invalidated, await pair.other.get("k")]).toEqual([undefined, undefined]);
  });

  test("any JSON is kept until its TTL ends, and undefined is not stored", async () => {
    await using pair = shared();
    for (const value of [null, false, 0, "", { value: ["é"] }]) {
      await pair.one.set("k", value);
      expect([await pair.other.get("k"), await pair.other.getOrLoad("k", unused)]).toEqual([value, value]);
    }
    await pair.one.set("k", 1, { ttlMs: 20 });
    await eventually(async () => (await pair.one.get("k")) === undefined, { what: "the entry to expire" });
    expect([await pair.one.getOrLoad("k", () => undefined), await pair.one.getOrLoad("k", () => 2)]).toEqual([
      undefined,
      2,
    ]);
  });

  test("the application's parse gets only the value", async () => {
    await using pair = shared({ parse: BigInt });
    const text = "12345678901234567891";
    expect(await pair.one.getOrLoad("k", () => RawJson.from(text), { tags: "x" })).toBe(BigInt(text));
    expect(await pair.other.get("k")).toBe(BigInt(text));
  });

  test("one loader runs for all callers, also after an invalidation", async () => {
    await using pair = shared();
    let loads = 0;
    const load = async (_: unknown, addTags: (tag: string) => void) => (addTags("learned"), ++loads);
    for (const round of [1, 2]) {
      const calls = [pair.one, pair.other].flatMap((each) =>
        Array.from({ length: 10 }, () => each.getOrLoad("k", load, { tags: "x" })),
      );
      expect(new Set(await Promise.all(calls))).toEqual(new Set([round]));
      await pair.one.invalidate("learned");
    }
  });

  test.each(["known", "learned", "clear", "delete"])("a load that began before it is not served: %s", async (how) => {
    await using pair = shared();
    const { one, other } = pair;
    const slow = await startLoad(one, { tags: "known" }, ["learned"]);
    await (how === "clear" ? other.clear() : how === "delete" ? other.delete("k") : other.invalidate(how));
    const later = [one, other].map((each) => each.getOrLoad("k", () => "new"));
    slow.resolve("old");
    expect([await slow.result, ...(await Promise.all(later))]).toEqual(["old", "new", "new"]);
  });

  test("the invalidation of another tag does not waste a load", async () => {
    await using pair = shared();
    const slow = await startLoad(pair.one, { tags: "x" });
    await pair.other.invalidate("y");
    slow.resolve(1);
    await slow.result;
    expect(await pair.other.get("k")).toBe(1);
  });

  test("getOrLoad also checks a tag that the entry was stored without", async () => {
    await using pair = shared();
    await pair.one.set("k", "old");
    await pair.other.invalidate("x");
    expect(await pair.one.getOrLoad("k", () => "new", { tags: "x" })).toBe("new");
  });

  test("set refuses a value that was invalidated after its mark, and keeps the newer one", async () => {
    await using pair = shared();
    const { one, other } = pair;
    const mark = await one.mark();
    expect(await other.set("k", "first", { mark, tags: "x" })).toBe(true);
    await other.invalidate("x");
    await other.set("k", "new", { tags: "x" });
    expect([await one.set("k", "old", { mark, tags: "x" }), await one.get("k")]).toEqual([false, "new"]);
    expect([await one.isCurrent(mark), await one.isCurrent(mark, { tags: "x" })]).toEqual([true, false]);
    await other.clear();
    expect(await one.set("k", "old", { mark })).toBe(false);
  });

  test.each(["clock", "generation", "tag:x"])("losing the key %s brings no entry back", async (lost) => {
    await using pair = shared();
    const { one, other, cluster, name } = pair;
    const mark = await one.mark({ tags: "x" });
    await one.set("k", "old", { mark, tags: "x" });
    await other.invalidate("x");
    expect(await cluster.cache(`${name}:~${lost}`).delete()).toBe(true);
    expect([await one.get("k"), await one.set("k", "old", { mark, tags: "x" })]).toEqual([undefined, false]);
    expect([await one.getOrLoad("k", () => "new", { tags: "x" }), await other.get("k")]).toEqual(["new", "new"]);
  });

  test("long keys, long tags and many tags work, in the layout of the manual", async () => {
    await using pair = shared();
    const long = "é/".repeat(2_000);
    const tags = [long, ...Array.from({ length: limits.maxCacheOperations + 1 }, (_, at) => `t${at}`)];
    // The loss of any one of a thousand stamps is a miss, which a cache on a busy machine is allowed.
    const isKept = async () => (await pair.one.set(long, 1, { tags }), (await pair.other.get(long)) === 1);
    if (IS_PATIENT) await eventually(isKept, { deadlineMs: 60_000, what: "another client to read the entry" });
    else expect(await isKept()).toBe(true);
    const hash = createHash("sha256").update(long).digest("hex");
    const raw = (key: string) => pair.cluster.cache(`${pair.name}:~${key}`).get();
    expect(await raw(`key-sha256:${hash}`)).toEqual({
      generation: expect.any(String),
      since: expect.any(String),
      tags,
      value: 1,
    });
    expect(await raw(`tag-sha256:${hash}`)).toEqual({ state: "stamped", at: expect.any(String) });
    expect(await pair.other.get(`${long}x`)).toBeUndefined();
    await pair.other.invalidate(long);
    expect(await pair.one.get(long)).toBeUndefined();
  }, 90_000);

  test("a loader that exceeds its time limit is aborted, and frees its key", async () => {
    await using pair = shared();
    const hung = await startLoad(pair.one, { loaderTimeoutMs: 300 });
    const waiting = pair.other.getOrLoad("k", () => "next");
    expect(await hung.result).toMatchObject({ code: "load_timeout", retryable: false });
    expect([hung.signal.aborted, await waiting]).toEqual([true, "next"]);
    const plain = pair.cluster.cache(uniqueName()).getOrLoad(() => new Promise(() => {}), { loaderTimeoutMs: 1 });
    expect(await settled(plain)).toMatchObject({ code: "load_timeout" });
  });

  test("bad input gets a message that names the cause, also with failOpen", async () => {
    await using pair = shared();
    const { one, cluster } = pair;
    const failOpen = true;
    const tooMany = Array.from({ length: libraryLimits.maxCacheTags + 1 }, (_, at) => String(at));
    const refusals: [() => Promise<unknown>, string][] = [
      [() => cluster.cacheNamespace("a:~key").get("k", { failOpen }), '"~"'],
      [() => cluster.cacheNamespace("").clear(), "name"],
      [() => one.get("\ud800", { failOpen }), "surrogate"],
      [() => one.invalidate(undefined as never), "A tag must be text"],
      [() => one.invalidate(["x", ""]), "empty"],
      [() => one.set("k", 1, { tags: tooMany, failOpen }), "number of tags"],
      [() => one.set("k", 1, { mark: "yesterday" }), "mark()"],
      [() => one.set("k", 1, { mark: Promise.resolve("") as never }), "await"],
      [() => one.set("k", undefined, { failOpen }), "JSON"],
      [() => one.getOrLoad("k", (_, addTags) => addTags([null as never]), { failOpen }), "A tag must be text"],
      [() => one.getOrLoad("k", unused, { waitMs: -1 }), "waitMs"],
      [() => one.getOrLoad("k", unused, { loaderTimeoutMs: 0 }), "loaderTimeoutMs"],
    ];
    for (const [call, words] of refusals) {
      expect(await settled(call())).toMatchObject({ code: "bad_request", message: expect.stringContaining(words) });
    }
  });
}
