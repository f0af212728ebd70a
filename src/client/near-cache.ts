import { leftMs, type NearCopy, NearCopies } from "../cache/near-copies.ts";
import { limits } from "./api/limits.ts";
import type { CacheEntry, CacheKey } from "./cache.ts";
import { Lenders, momentOf } from "./cache/lenders.ts";
import type { Caller, RequestOptions } from "./caller.ts";
import { inRange, type MufakatError } from "./errors.ts";
import { encoder, RawJson } from "./json.ts";
import type { Output } from "./operations.ts";
import { checkOptions, requestOptions } from "./options.ts";
import { isWorkerd } from "./runtime.ts";

export interface NearCacheOptions {
  /** The memory for the copies. A copy counts as 480 bytes, plus two for each character of its key, version and JSON. */
  readonly maxBytes: number;
}

/** The figures of a client's near cache. The counters start with the client. */
export interface NearCacheStats {
  readonly hits: number;
  readonly misses: number;
  /** Copies that a node has recalled, mostly because of a write. */
  readonly invalidations: number;
  /** Copies dropped to stay within `maxBytes`. */
  readonly evictions: number;
  /** How often a node has found this client too slow, and has lent it nothing for a minute. */
  readonly slowPeriods: number;
  readonly entries: number;
  readonly bytes: number;
}

type HandleOf = (key: string) => CacheKey<unknown>;

/** A run of hits lets the event loop turn after this long. Otherwise a loop of reads would never hear a recall. */
const YIELD_MS = 1;

const decoder = new TextDecoder();

/**
 * The build for browsers and the edge leaves this file out. A hidden tab would delay writes, and on Workers the clocks
 * stand still between I/O.
 */
export function nearCache(caller: Caller, plain: HandleOf, options?: NearCacheOptions): NearCache | undefined {
  if (!options || isWorkerd) return undefined;
  checkOptions("nearCache", options, { maxBytes: 1 });
  return new NearCache(caller, plain, inRange("nearCache.maxBytes", options.maxBytes, 1, limits.maxNearCacheBytes));
}

/** Answers a client's cache reads from its own memory, and borrows the values that it misses (rule C8). */
export class NearCache {
  private readonly copies: NearCopies;
  private readonly lenders: Lenders;
  private misses = 0;
  /** The present run of hits. It ends when the event loop turns. */
  private run: { readonly sinceMs: number; readonly ended: Promise<void> } | undefined;
  /** What the last hit must wait for, if its run has lasted too long. */
  private pause: Promise<void> | undefined;

  /** @param plain makes a handle that asks the cluster */
  constructor(
    private readonly caller: Caller,
    private readonly plain: HandleOf,
    maxBytes: number,
  ) {
    this.copies = new NearCopies(maxBytes);
    this.lenders = new Lenders(caller, this.copies);
  }

  stats(): NearCacheStats {
    const { counts, entries, bytes } = this.copies;
    return { ...counts, misses: this.misses, slowPeriods: this.lenders.slowPeriods, entries, bytes };
  }

  handle(key: string): CacheKey<unknown> {
    return {
      get: (options) => this.get(key, options),
      read: (options) => this.read(key, options),
      set: (value, options) => this.plain(key).set(value, options),
      delete: (options) => this.plain(key).delete(options),
      getOrLoad: async (loader, options) => {
        const text = this.find(key, options)?.value?.text;
        if (text !== undefined) return this.served(text);
        const value = await this.plain(key).getOrLoad(loader, options);
        // A fill lends nothing, so the copy takes a request of its own. The caller does not wait for it.
        if (value !== undefined) this.borrow(key)?.catch(() => {});
        return value;
      },
    };
  }

  private async get(key: string, options?: RequestOptions): Promise<unknown> {
    checkOptions("cache.get", options, requestOptions);
    const text = this.find(key, options)?.value?.text;
    if (text === undefined) return (await this.fetch(key, options))?.value;
    return this.served(text);
  }

  private async read(key: string, options?: RequestOptions): Promise<CacheEntry<unknown> | undefined> {
    checkOptions("cache.read", options, requestOptions);
    const copy = this.find(key, options);
    if (copy?.value === undefined) return this.fetch(key, options);
    const { text, version, expiresInMs } = copy.value;
    const { clock } = this.caller;
    const restMs = expiresInMs && Math.max(1, Math.ceil(leftMs(copy, clock.monotonicMs(), clock.wallMs())));
    return { value: await this.served(text), text, version, expiresInMs: restMs };
  }

  private find(key: string, options: RequestOptions | undefined): NearCopy | undefined {
    const { clock } = this.caller;
    const nowMs = clock.monotonicMs();
    // The request reports an abort.
    const copy = options?.signal?.aborted === true ? undefined : this.copies.find(key, nowMs, clock.wallMs());
    if (copy === undefined) this.misses++;
    else if (this.run === undefined) this.beginRun(nowMs);
    else if (nowMs - this.run.sinceMs >= YIELD_MS) this.pause = this.run.ended;
    return copy;
  }

  private beginRun(sinceMs: number): void {
    const ended = new Promise<void>((resolve) =>
      this.caller.clock.defer(() => {
        this.run = this.pause = undefined;
        resolve();
      }),
    );
    this.run = { sinceMs, ended };
  }

  /** Each caller gets its own parsed value, so it may change that. */
  private served(text: string): unknown {
    const json = new RawJson(text);
    return this.pause === undefined ? this.caller.parse(json) : this.pause.then(() => this.caller.parse(json));
  }

  private async fetch(key: string, options?: RequestOptions): Promise<CacheEntry<unknown> | undefined> {
    const borrowed = this.borrow(key, options);
    const reply = await borrowed;
    if (borrowed !== undefined && reply === undefined) return undefined;
    // The ordinary read explains a value that is not JSON.
    if (reply?.data === undefined) return this.plain(key).read(options);
    const { data, version, expires_in_ms: expiresInMs } = reply;
    return { value: this.caller.parse(data), text: data.text, version, expiresInMs };
  }

  /** @returns undefined if no loan is to be had. The promise resolves to undefined if the key has no value. */
  private borrow(key: string, options?: RequestOptions): Promise<Output<"cache.borrow"> | undefined> | undefined {
    const { caller, copies } = this;
    const now = momentOf(caller.clock);
    const lender = this.lenders.choose(key, now);
    if (lender === undefined || !copies.borrow(key, lender, now)) return undefined;
    return caller.call("cache.borrow", { key, borrower: lender.borrower }, options).then(
      (reply) => {
        const { data, lent, version, expires_in_ms: expiresInMs } = reply;
        // A slice of the reply would keep the whole frame in memory.
        const text = lent && data ? decoder.decode(encoder.encode(data.text)) : undefined;
        copies.borrowed(key, text === undefined ? undefined : { text, version, expiresInMs });
        return reply;
      },
      (error: MufakatError) => {
        copies.borrowed(key, undefined);
        if (error.code === "absent" || error.code === "lost") return undefined;
        throw error;
      },
    );
  }
}
