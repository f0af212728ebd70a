import { ChurnMap } from "../../core/kernel/churn.ts";
import { kindOfKey } from "../../core/kernel/namespace-keys.ts";
import { leftMs, type TrackedValue, type Moment, type NearCopy, NearCopies } from "../../core/cache/near-copies.ts";
import { limits } from "./api/limits.ts";
import type { CacheEntry, CacheKey } from "./cache.ts";
import type { Loader } from "./cache/fill.ts";
import { freezeDeeply } from "./cache/freeze.ts";
import { readLastOptions } from "./cache/last-options.ts";
import { type LoadOptions, loadOptions } from "./cache/loads.ts";
import { requireJsonValue, unlessMiss } from "./cache/replies.ts";
import { Trackers, momentOf, noteRead } from "./cache/trackers.ts";
import type { Caller, CallOptions, RequestOptions } from "./caller.ts";
import { inRange, type MufakatError } from "./errors.ts";
import type { Output } from "./operations.ts";
import { readOptions, requestOptions } from "./options.ts";
import { isServerRuntime } from "./runtime.ts";
import { readFlag, readNumber, readObject } from "./values.ts";

export interface NearCacheOptions {
  /** The memory for the copies and their frozen values. Defaults to 64 MiB. */
  readonly maxBytes?: number | undefined;
  /** Reads return deeply frozen values. All hits of a key then share one object, instead of each parsing the JSON. */
  readonly freeze?: boolean | undefined;
}

/** Statistics of a client's near cache, counted since the client was created. */
export interface NearCacheStats {
  readonly hits: number;
  readonly misses: number;
  /** Copies that a node has recalled, mostly because of a write. */
  readonly invalidations: number;
  /** Copies dropped to stay within `maxBytes`. */
  readonly evictions: number;
  /** How often this client was too slow to drop a recalled copy, so that a node gave it no copies for a minute. */
  readonly slowPeriods: number;
  readonly entries: number;
  readonly bytes: number;
}

type Found = (TrackedValue & { readonly onChecked?: (isCurrent: boolean) => void }) | undefined;
type HandleFactory = (key: string) => CacheKey<unknown>;
type Json = Pick<TrackedValue, "text">;

const DEFAULT_MAX_BYTES = 64 * 1024 * 1024;
/**
 * After this long, consecutive hits yield to the event loop. Otherwise a loop of reads would keep the client from
 * receiving the nodes' invalidations.
 */
const YIELD_MS = 4;

/**
 * Browsers and edge runtimes get no near cache. A hidden tab confirms invalidations late, which would delay writes, and
 * on Cloudflare Workers the clocks stand still between I/O.
 */
export function nearCache(
  caller: Caller,
  remoteHandle: HandleFactory,
  options?: NearCacheOptions,
): NearCache | undefined {
  if (!options || !isServerRuntime) return undefined;
  readObject(options, "nearCache");
  const known = { maxBytes: readNumber, freeze: readFlag };
  const { maxBytes = DEFAULT_MAX_BYTES, freeze = false } = readOptions("nearCache", options, known);
  inRange("nearCache.maxBytes", maxBytes, 1, limits.maxNearCacheBytes);
  return new NearCache(caller, remoteHandle, maxBytes, freeze);
}

/**
 * Answers a client's cache reads from its own memory. On a miss it fetches a *tracked copy*: the node remembers that
 * this client has the value, and recalls it when it changes (rule C8).
 */
export class NearCache {
  private readonly copies: NearCopies;
  private readonly trackers: Trackers;
  /** The request under way for each key. */
  private readonly requests = new ChurnMap<string, Promise<TrackedValue | undefined>>();
  /** Each read counts once, when it begins. A read that has missed may still use a copy that arrives later. */
  private hits = 0;
  private misses = 0;
  /** The current run of consecutive hits. It ends when the event loop turns. */
  private run: { readonly sinceMs: number; readonly ended: Promise<void> } | undefined;
  /** Set once a run of hits has lasted `YIELD_MS`. Further hits await it, so that the event loop can turn. */
  private pause: Promise<void> | undefined;

  /** @param remoteHandle makes a handle that bypasses the near cache */
  constructor(
    private readonly caller: Caller,
    private readonly remoteHandle: HandleFactory,
    maxBytes: number,
    private readonly freezes: boolean,
  ) {
    this.copies = new NearCopies(maxBytes);
    this.trackers = new Trackers(caller, this.copies);
  }

  stats(): NearCacheStats {
    const { counts, entries, bytes } = this.copies;
    return { ...counts, hits: this.hits, misses: this.misses, slowPeriods: this.trackers.slowPeriods, entries, bytes };
  }

  handle(key: string): CacheKey<unknown> {
    return {
      get: (options, surplus?: unknown) => this.get(key, options, surplus),
      read: (options, surplus?: unknown) => this.read(key, options, surplus),
      set: (...args) => this.remoteHandle(key).set(...args),
      delete: (...args) => this.remoteHandle(key).delete(...args),
      getOrLoad: (loader, options, surplus?: unknown) => this.getOrLoad(key, loader, options, surplus),
    };
  }

  /**
   * Reads several keys of a namespace, without parsing their values.
   *
   * @param send makes the request for a key that has no copy
   */
  async readAll(
    keys: readonly string[],
    options: RequestOptions,
    send: (key: string, request: (options: CallOptions) => Promise<Found>) => Promise<Found>,
  ): Promise<Found[]> {
    const hits = keys.map((key) => this.findUnchecked(key, options));
    if (!hits.includes(undefined)) return this.pause?.then(() => hits) ?? hits;
    return Promise.all(keys.map(async (key, at) => hits[at] ?? send(key, (each) => this.request(key, each))));
  }

  /** Returns the copy if it may be served now. Unlike a read, this counts neither a hit nor a miss. */
  peek(key: string, { monotonicMs, wallMs }: Moment): NearCopy | undefined {
    return this.copies.find(key, monotonicMs, wallMs);
  }

  /**
   * Returns the value of a namespace's entry, from copies that {@link peek} has returned.
   *
   * @param copies the entry, and then the keys that it depends on
   * @param counted the one copy that counts as a hit
   * @returns undefined unless all of them may still be served
   */
  serve(
    copies: readonly [NearCopy, ...NearCopy[]],
    { monotonicMs, wallMs }: Moment,
    json: Json,
    counted: NearCopy | undefined,
  ): Promise<unknown> | undefined {
    for (const copy of copies) if (!this.copies.serves(copy, monotonicMs, wallMs)) return undefined;
    for (const copy of copies) this.use(copy, monotonicMs);
    if (counted !== undefined) this.count(counted);
    return this.afterPause(json, copies[0]) ?? Promise.resolve(this.parse(json, copies[0]));
  }

  /**
   * With `freeze`, the value that a miss returns is frozen too. Otherwise code that changes a value would fail only on
   * a hit.
   */
  likeHit(miss: Promise<unknown>): Promise<unknown> {
    if (!this.freezes) return miss;
    return miss.then((value) => {
      freezeDeeply(value, !this.caller.hasParser);
      return value;
    });
  }

  private async get(key: string, given: RequestOptions | undefined, surplus: unknown): Promise<unknown> {
    const options =
      (given ?? surplus) === undefined ? undefined : readLastOptions("cache.get", given, requestOptions, surplus);
    const copy = this.find(key, options);
    // This hot path uses `then`, because an `await` slows a function down even when it is not reached.
    if (copy?.value === undefined) return this.fetch(key, options).then((found) => found && this.parse(found));
    return this.afterPause(copy.value, copy) ?? this.parse(copy.value, copy);
  }

  private async read(
    key: string,
    given: RequestOptions | undefined,
    surplus: unknown,
  ): Promise<CacheEntry<unknown> | undefined> {
    const options =
      (given ?? surplus) === undefined ? undefined : readLastOptions("cache.read", given, requestOptions, surplus);
    const copy = this.find(key, options);
    const hit = this.withRemainingTtl(copy);
    if (hit !== undefined && this.pause !== undefined) await this.pause;
    const found = hit ?? (await this.fetch(key, options));
    return found && { value: this.parse(found, copy), ...found };
  }

  private async getOrLoad(
    key: string,
    loader: Loader<unknown>,
    options: LoadOptions | undefined,
    surplus: unknown,
  ): Promise<unknown> {
    // A hit uses no option but `signal`, so it checks only their names. Reading them all would double its cost.
    if (surplus !== undefined || !hasOnlyKnown(options))
      readLastOptions("cache.getOrLoad", options, loadOptions, surplus);
    const copy = this.find(key, options);
    if (copy?.value !== undefined) return this.afterPause(copy.value, copy) ?? this.parse(copy.value, copy);
    const value = await this.likeHit(this.remoteHandle(key).getOrLoad(loader, options));
    this.keep(key, value);
    return value;
  }

  private afterPause(json: Json, copy: NearCopy): Promise<unknown> | undefined {
    return this.pause?.then(() => this.parse(json, copy));
  }

  /** @param copy the copy that the JSON comes from, if the read is a hit */
  private parse(json: Json, copy?: NearCopy): unknown {
    const { length } = json.text;
    if (copy?.shared?.length === length) return copy.shared.value;
    const value = this.caller.parse(json);
    const bytes = this.freezes ? freezeDeeply(value, !this.caller.hasParser) : undefined;
    // The value's strings have at most as many characters as its JSON.
    if (copy && bytes !== undefined) this.copies.share(copy, { length, value, bytes: bytes + 2 * length });
    return value;
  }

  /**
   * Fetches a tracked copy of a value that `getOrLoad` has returned, in the background. That takes an extra request,
   * because the node hands out no tracked copy during a load.
   */
  private keep(key: string, value: unknown): void {
    const now = momentOf(this.caller.clock);
    const isLeased = this.trackers.choose(key, now)?.lease.isAlive(now.monotonicMs, now.wallMs);
    // If this client has no lease from the node, the cache may be down, and such requests would pile up.
    if (value === undefined || isLeased !== true) return;
    this.fetchTracked("cache.keep", key)?.catch(() => {});
  }

  private find(key: string, options: RequestOptions | undefined): NearCopy | undefined {
    const copy = this.findUncounted(key, options);
    this.count(copy);
    return copy;
  }

  /**
   * Finds one of a namespace's keys. Only entries count in the statistics, not the keys of tags, and an entry's copy
   * counts as a hit only after the caller has checked its tags.
   */
  private findUnchecked(key: string, options: RequestOptions): Found {
    const copy = this.findUncounted(key, options);
    const value = this.withRemainingTtl(copy);
    if (kindOfKey(key) !== "entry") return value;
    if (value === undefined) this.misses++;
    return value && { ...value, onChecked: (isCurrent) => this.count(isCurrent ? copy : undefined) };
  }

  private findUncounted(key: string, options: RequestOptions | undefined): NearCopy | undefined {
    const { clock } = this.caller;
    const nowMs = clock.monotonicMs();
    // An aborted read counts as a miss, so that the request to the cluster throws the abort error.
    const copy = options?.signal?.aborted === true ? undefined : this.copies.find(key, nowMs, clock.wallMs());
    if (copy !== undefined) this.use(copy, nowMs);
    return copy;
  }

  private count(hit: NearCopy | undefined): void {
    if (hit === undefined) this.misses++;
    else {
      this.hits++;
      hit.tracker.hits++;
    }
  }

  private use(copy: NearCopy, nowMs: number): void {
    noteRead(copy);
    if (this.run === undefined) this.beginRun(nowMs);
    else if (nowMs - this.run.sinceMs >= YIELD_MS) this.pause = this.run.ended;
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

  /** The copy's value, with what is left of its TTL. */
  private withRemainingTtl(copy: NearCopy | undefined): TrackedValue | undefined {
    if (copy?.value?.expiresInMs === undefined) return copy?.value;
    const { monotonicMs, wallMs } = momentOf(this.caller.clock);
    return { ...copy.value, expiresInMs: Math.max(1, Math.ceil(leftMs(copy, monotonicMs, wallMs))) };
  }

  /**
   * Reads a key that the near cache has missed. After a write, all readers of a hot key miss at once, so reads without
   * options wait for the request in flight. They may use the tracked copy that this request leaves in the near cache,
   * since a write would invalidate the copy. They must not use the request's reply, which the node may have sent before
   * they began (rule C1). If it leaves no copy, they share a second request.
   */
  private async fetch(key: string, options: RequestOptions | undefined): Promise<TrackedValue | undefined> {
    if (options !== undefined) return this.request(key, options);
    const { caller, requests } = this;
    const earlier = requests.get(key);
    if (earlier === undefined) return this.startSharedRequest(key, undefined);
    const dueMs = caller.clock.monotonicMs() + caller.timeoutMs;
    const remainingTimeout = (): RequestOptions => ({ timeoutMs: Math.max(1, dueMs - caller.clock.monotonicMs()) });
    await earlier.catch(() => {});
    const { monotonicMs, wallMs } = momentOf(caller.clock);
    const hit = this.withRemainingTtl(this.copies.find(key, monotonicMs, wallMs));
    if (hit !== undefined) return hit;
    const later = requests.get(key);
    if (later === undefined) return this.startSharedRequest(key, remainingTimeout());
    return later.catch((error: MufakatError) => {
      // The shared request had an earlier reader's deadline, so this reader may still have time for a request of its
      // own.
      if (error.retryable && caller.clock.monotonicMs() < dueMs) return this.request(key, remainingTimeout());
      throw error;
    });
  }

  private startSharedRequest(key: string, options: RequestOptions | undefined): Promise<TrackedValue | undefined> {
    const request = this.request(key, options).finally(() => this.requests.delete(key));
    this.requests.set(key, request);
    return request;
  }

  private async request(key: string, options: RequestOptions | undefined): Promise<TrackedValue | undefined> {
    const reply = await (
      this.fetchTracked("cache.borrow", key, options) ?? this.caller.call("cache.read", { key }, options)
    ).catch(unlessMiss);
    return reply && { text: requireJsonValue(reply).text, version: reply.version, expiresInMs: reply.expires_in_ms };
  }

  /** @returns undefined, without sending a request, if the client cannot get a tracked copy of the key at the moment */
  private fetchTracked(
    operation: "cache.borrow" | "cache.keep",
    key: string,
    options?: RequestOptions,
  ): Promise<Output<"cache.borrow">> | undefined {
    const { caller, copies } = this;
    const now = momentOf(caller.clock);
    const tracker = this.trackers.choose(key, now);
    if (tracker === undefined || !copies.fetchTracked(key, tracker, now)) return undefined;
    return caller.call(operation, { key, borrower: tracker.clientId }, options).then(
      (reply) => {
        const { data, lent, version, expires_in_ms: expiresInMs } = reply;
        copies.fetched(key, lent && data ? { text: data.text, version, expiresInMs } : undefined);
        return reply;
      },
      (error: unknown) => {
        copies.fetched(key, undefined);
        throw error;
      },
    );
  }
}

function hasOnlyKnown(options: LoadOptions | undefined): boolean {
  if (typeof options !== "object") return options === undefined;
  for (const name in options) if (!(name in loadOptions)) return false;
  return true;
}
