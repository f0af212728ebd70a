import type { SeenLine } from "../../../core/cache/line.ts";
import type { CancelSignal } from "../../../core/kernel/interrupt.ts";
import { nodeLimits } from "../../limits.ts";
import {
  type CacheMiss,
  type CacheBackend,
  type CachedValue,
  CacheError,
  type CacheHit,
  type CacheStatistics,
  type LineState,
  type Precondition,
} from "./cache-backend.ts";
import type { CacheHost } from "./cache-host.ts";
import { type CacheStore, type NoValue, RefusedError, type StoredValue } from "./cache-store.ts";
import { EngineCache, type EngineCacheOptions } from "./engine-cache.ts";
import { keptReply, readReply } from "./origin-replies.ts";

export interface OriginCacheOptions extends EngineCacheOptions {
  readonly origin: CacheStore;
  readonly nowMs: () => number;
}

/** The minimum interval between attempts to refresh a key while the origin fails. */
const RETRY_MS = 1_000;

/**
 * The cache in front of a read-only origin. A value that may be served stale while the origin fails stays in an
 * ordinary line, so `DELETE` invalidates it on all nodes like any other. Once it is stale, the node that reads it asks
 * the origin itself and stores the reply, provided that the version has not changed meanwhile.
 */
export class OriginCache implements CacheBackend {
  private readonly inner: EngineCache;
  private readonly renewals = new Map<string, Promise<CacheHit | CacheMiss>>();
  /** When each failing key may be retried, oldest failure first. */
  private readonly failed = new Map<string, number>();

  constructor(
    private readonly host: CacheHost,
    private readonly options: OriginCacheOptions,
  ) {
    this.inner = new EngineCache(host, { ...options, mayServe: (line) => this.isFresh(line) });
  }

  peek(key: string): CacheHit | undefined {
    const hit = this.inner.peek(key);
    return hit?.expiresInMs === undefined ? hit : shown(hit);
  }

  recall(key: string): object | undefined {
    return this.inner.recall(key);
  }

  remember(key: string, made: object, bytes: number): void {
    this.inner.remember(key, made, bytes);
  }

  async read(key: string, options?: { readonly signal?: CancelSignal | undefined }): Promise<CacheHit | CacheMiss> {
    const found = await this.inner.read(key, options);
    if (typeof found === "string") return found;
    const hit = shown(found);
    if (hit === undefined) return "absent";
    // If the origin's reply was uncacheable, the cache stored nothing that could be refreshed.
    const isStale = hit.expiresInMs === 0 && found.expiresInMs !== 0 && found.servedBy !== "origin";
    return isStale ? this.renewed(key, hit) : hit;
  }

  write(): Promise<never> {
    return Promise.reject(new CacheError("read_only_origin"));
  }

  async remove(key: string, options?: { readonly condition?: Precondition }): Promise<boolean> {
    const line = this.host.peek(key);
    const isAbsent = line !== undefined && this.replyIn(line).type === "absent";
    return (await this.inner.remove(key, options)) && !isAbsent;
  }

  invalidate(key: string): Promise<boolean> {
    return this.inner.invalidate(key);
  }

  statistics(): CacheStatistics {
    return this.inner.statistics();
  }

  lines(limit: number): readonly { readonly key: string; readonly state: LineState }[] {
    return this.inner.lines(limit);
  }

  private isFresh(line: SeenLine): boolean {
    if (line.expiresAtMs === Number.POSITIVE_INFINITY) return true;
    const reply = this.replyIn(line);
    return reply.type === "value" && reply.expiresInMs !== 0;
  }

  private replyIn({ copy, expiresAtMs }: SeenLine) {
    return readReply({ value: copy.value, expiresInMs: this.host.leftMs(expiresAtMs) });
  }

  /** Returns the origin's current value, or the stale one while the origin fails. */
  private async renewed(key: string, stale: CacheHit): Promise<CacheHit | CacheMiss> {
    const isFailing = this.failed.has(key);
    if (isFailing && this.options.nowMs() < (this.failed.get(key) ?? 0)) return stale;
    let renewal = this.renewals.get(key);
    if (renewal === undefined) {
      renewal = this.renew(key, stale).finally(() => this.renewals.delete(key));
      this.renewals.set(key, renewal);
    }
    if (!isFailing) return renewal;
    // Readers do not wait for an origin that failed a moment ago.
    renewal.catch(() => undefined);
    return stale;
  }

  private async renew(key: string, stale: CacheHit): Promise<CacheHit | CacheMiss> {
    const condition = { version: stale.version };
    let found: StoredValue | NoValue | undefined;
    try {
      found = await this.options.origin.load(key, "");
    } catch (error) {
      if (error instanceof RefusedError) {
        this.failed.delete(key);
        await this.replace(key, undefined, condition);
        throw error;
      }
      this.hasFailed(key);
      return stale;
    }
    this.failed.delete(key);
    return (await this.replace(key, found, condition)) ?? this.inner.read(key).then((now) => this.settled(now));
  }

  /** @returns undefined if another change came first or the reply is uncacheable; the caller then reads again */
  private async replace(
    key: string,
    found: StoredValue | NoValue | undefined,
    condition: Precondition,
  ): Promise<CacheHit | CacheMiss | undefined> {
    const kept = found && keptReply(found);
    try {
      if (kept === undefined || kept.expiresInMs === 0) {
        await this.inner.remove(key, { condition });
        return found === undefined ? "absent" : undefined;
      }
      const written = await this.inner.write(key, kept.value, { condition, ttlMs: kept.expiresInMs });
      const reply = readReply(kept);
      return reply.type === "absent" ? "absent" : { ...reply, ...written, servedBy: "origin" };
    } catch (error) {
      if (error instanceof CacheError) return undefined;
      throw error;
    }
  }

  private settled(found: CacheHit | CacheMiss): CacheHit | CacheMiss {
    return typeof found === "string" ? found : (shown(found) ?? "absent");
  }

  private hasFailed(key: string): void {
    this.failed.delete(key);
    this.failed.set(key, this.options.nowMs() + RETRY_MS);
    const [oldest] = this.failed.keys();
    if (this.failed.size > nodeLimits.maxFailingKeys && oldest !== undefined) this.failed.delete(oldest);
  }
}

/** @returns undefined if the cached entry records that the origin has no value */
function shown(hit: CacheHit): CacheHit | undefined {
  const { version, servedBy, lineState, expiresInMs } = hit;
  const reply = readReply({ value: hit.value as CachedValue, expiresInMs });
  if (reply.type === "absent") return undefined;
  return { value: reply.value, expiresInMs: reply.expiresInMs, version, servedBy, lineState };
}
