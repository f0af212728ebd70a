import { cacheRoutes } from "./api/cache.ts";
import { limits } from "./api/limits.ts";
import type { Loader } from "./cache/fill.ts";
import { readLastOptions } from "./cache/last-options.ts";
import { type LoadOptions, loadOptions, Loads } from "./cache/loads.ts";
import { CacheBreaker } from "./cache/breaker.ts";
import { minimalWrite, requireJsonValue, unlessMiss } from "./cache/replies.ts";
import type { Caller, RequestOptions } from "./caller.ts";
import { inRange, type MufakatError } from "./errors.ts";
import { RawJson } from "./json.ts";
import { type CacheNamespace, cacheNamespace } from "./namespace.ts";
import { Cells } from "./namespace/cells.ts";
import { NearHits } from "./namespace/near-hits.ts";
import { nearCache, type NearCacheOptions, type NearCacheStats } from "./near-cache.ts";
import { type OptionReaders, requestOptions, refuseOptions } from "./options.ts";
import { readFlag, readNumber, readText } from "./values.ts";

export interface CacheEntry<T> {
  readonly value: T;
  /** The JSON exactly as it was written. */
  readonly text: string;
  readonly version: string;
  /** Undefined if the value has no TTL. */
  readonly expiresInMs: number | undefined;
}

interface ChangeOptions extends RequestOptions {
  /** The version that the key must have, or "none" for no value. Otherwise the call fails with `version_mismatch`. */
  readonly ifVersion?: string | undefined;
}

export interface CacheDeleteOptions extends ChangeOptions {
  /** Retries after an unknown outcome. Use it only for invalidation, because a retry may delete a later value. */
  readonly repeatable?: boolean | undefined;
}

export interface CacheSetOptions extends ChangeOptions {
  /** Without a TTL, the value stays until it is changed or evicted. */
  readonly ttlMs?: number | undefined;
}

/** One key of the cache. A change is not retried after an unknown outcome, because that could undo a later write. */
export interface CacheKey<T> {
  /**
   * Returns the value, or undefined on a miss. It is never older than the last completed write.
   *
   * @example
   * ```ts
   * console.log(await cluster.cache<number>("price:7").get());
   * ```
   */
  get(options?: RequestOptions): Promise<T | undefined>;

  /**
   * Like `get`, but also returns the version, the raw text and the remaining TTL.
   *
   * @example
   * ```ts
   * const price = cluster.cache<number>("price:7");
   * const entry = await price.read();
   * await price.set(995, { ifVersion: entry?.version ?? "none" });
   * ```
   */
  read(options?: RequestOptions): Promise<CacheEntry<T> | undefined>;

  /**
   * Writes the value. Afterwards no node returns an older one.
   *
   * @example
   * ```ts
   * const { version } = await cluster.cache("price:7").set({ cents: 995 }, { ttlMs: 60_000 });
   * console.log(version);
   * ```
   */
  set(value: T | RawJson, options?: CacheSetOptions): Promise<{ readonly version: string }>;

  /**
   * Deletes the value on all nodes. The result of a loader that is already running will not be stored.
   *
   * @returns whether there was a value
   * @example
   * ```ts
   * await cluster.cache("price:7").delete({ repeatable: true });
   * ```
   */
  delete(options?: CacheDeleteOptions): Promise<boolean>;

  /**
   * Returns the value. On a miss, one caller in the cluster runs its loader and the others wait. The result is stored
   * unless it is undefined or the key was written or deleted meanwhile. If the load leaves no value, the callers that
   * waited in one process share the result of one more load, or fail with `load_failed`. A loader's own error reaches
   * only its caller.
   *
   * @example
   * ```ts
   * const price = await cluster.cache<number>("price:7").getOrLoad(async () => 995, { ttlMs: 30_000 });
   * console.log(price);
   * ```
   */
  getOrLoad(loader: Loader<T>, options?: LoadOptions): Promise<T>;
}

export interface CacheMethods {
  /**
   * Returns a handle for one key, without sending a request.
   *
   * @example
   * ```ts
   * const price = cluster.cache<{ cents: number }>("price:7");
   * await price.set({ cents: 995 });
   * ```
   */
  cache<T = unknown>(key: string): CacheKey<T>;

  /**
   * Returns a handle for a group of values that can be invalidated by tag, without sending a request.
   *
   * @example
   * ```ts
   * const pages = cluster.cacheNamespace<string>("pages");
   * await pages.set("/products/7", "<h1>Tea</h1>", { tags: ["product:7"] });
   * await pages.invalidate("product:7");
   * ```
   */
  cacheNamespace<T = unknown>(name: string): CacheNamespace<T>;

  /**
   * Returns the near cache's statistics, or undefined if this client has no near cache.
   *
   * @example
   * ```ts
   * console.log(cluster.nearCacheStats()?.hits);
   * ```
   */
  nearCacheStats(): NearCacheStats | undefined;
}

const setOptions: OptionReaders<CacheSetOptions> = { ...requestOptions, ifVersion: readText, ttlMs: readNumber };
const deleteOptions: OptionReaders<CacheDeleteOptions> = {
  ...requestOptions,
  ifVersion: readText,
  repeatable: readFlag,
};

/**
 * A route variant that returns the value already parsed with the rest of the reply, instead of as `RawJson`. That saves
 * locating the value's text within the reply.
 */
const parsedRead = { ...cacheRoutes["cache.read"], returns: undefined, short: "cache.value" };

export function cacheMethods(caller: Caller, options?: NearCacheOptions): CacheMethods {
  const breaker = new CacheBreaker(caller);
  const loads = new Loads(caller, breaker);
  const plain = (key: string): CacheKey<unknown> => cacheKey(caller, loads, key);
  const near = nearCache(caller, plain, options);
  const cells = new Cells(caller, breaker, near);
  const nearHits = near && new NearHits(caller, near);
  return {
    cacheNamespace(name, extra?: unknown) {
      refuseOptions("cacheNamespace", extra);
      return cacheNamespace({ caller, loads, cells, nearHits }, name);
    },
    cache<T>(given: string, extra?: unknown) {
      refuseOptions("cache", extra);
      try {
        const key = readText(given, "The key");
        return (near ? near.handle(key) : plain(key)) as CacheKey<T>;
      } catch (error) {
        // Creating a handle never throws. Each of its methods rejects with the error instead.
        const refuse = (): Promise<never> => Promise.reject(error);
        return { get: refuse, read: refuse, set: refuse, delete: refuse, getOrLoad: refuse };
      }
    },
    nearCacheStats: () => near?.stats(),
  };
}

function cacheKey<T>(caller: Caller, loads: Loads, key: string): CacheKey<T> {
  return {
    async read(given, surplus?: unknown) {
      const options = readLastOptions("cache.read", given, requestOptions, surplus);
      const found = await caller.call("cache.read", { key }, options).catch(unlessMiss);
      if (found === undefined) return undefined;
      const json = requireJsonValue(found);
      const value = caller.parse(json) as T;
      return { value, text: json.text, version: found.version, expiresInMs: found.expires_in_ms };
    },
    async get(given, surplus?: unknown) {
      const options = readLastOptions("cache.get", given, requestOptions, surplus);
      try {
        const route = caller.hasParser ? undefined : parsedRead;
        const found = await caller.call("cache.read", { key }, { ...options, route });
        // `cache.value`, the short form of this read, answers a miss with neither `data` nor `content`.
        const data: unknown = found.content ? requireJsonValue(found) : found.data;
        return (data instanceof RawJson ? caller.parse(data) : data) as T;
      } catch (error) {
        return unlessMiss(error as MufakatError);
      }
    },
    async set(value, given, surplus?: unknown) {
      const options = readLastOptions("cache.set", given, setOptions, surplus);
      // Pass on only `signal` and `timeoutMs`. Another option of `call`, such as `repeatable`, could make the write run
      // twice.
      const { signal, timeoutMs } = options;
      const input = { key, data: caller.stringify(value), ttl: ttlOf(options), if_version: options.ifVersion };
      return { version: (await caller.call("cache.write", input, { signal, timeoutMs, route: minimalWrite })).version };
    },
    async delete(given, surplus?: unknown) {
      const options = readLastOptions("cache.delete", given, deleteOptions, surplus);
      const { status } = await caller.call("cache.delete", { key, if_version: options.ifVersion }, options);
      return status === "deleted";
    },
    async getOrLoad(loader, given, surplus?: unknown) {
      const options = readLastOptions("cache.getOrLoad", given, loadOptions, surplus);
      const found = await loads.getOrLoad(key, loader, ttlOf(options), options);
      // The loader's caller also gets the parsed JSON, so that a Date has the same type on a miss as on a hit.
      return (found && caller.parse(requireJsonValue(found))) as T;
    },
  };
}

/** In seconds. */
function ttlOf({ ttlMs }: CacheSetOptions): number | undefined {
  return ttlMs === undefined ? undefined : inRange("ttlMs", ttlMs, limits.minCacheTtlMs, limits.maxCacheTtlMs) / 1000;
}
