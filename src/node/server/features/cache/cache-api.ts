import type { CancelSignal } from "../../../../core/kernel/interrupt.ts";
import { ApiError } from "../../../../api/errors.ts";
import {
  type CacheBackend,
  CacheError,
  type CacheHit,
  type CacheStatistics,
} from "../../../engine/cache/cache-backend.ts";
import type { CacheRing } from "../../../engine/cache/cache-host.ts";
import { DurationHistogram } from "../../../engine/duration-histogram.ts";
import { type NodeClock, systemClock } from "../../../io/clocks.ts";
import type { RedisRouter } from "../../../io/redis/router.ts";
import type { RedisDurability } from "../../../io/redis/server-checks.ts";
import { Fills } from "./fills.ts";
import { PlaceholderFilter } from "./placeholders.ts";

/** Finer than the default buckets, because a local hit takes microseconds. */
const LOCAL_HIT_BOUNDS_MS = [0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 5] as const;

export interface CacheApiDependencies {
  readonly clock?: NodeClock;
  /** The backend caches a read-only origin, so no key ever holds a placeholder for a client's load (see `Fills`). */
  readonly isReadOnly?: boolean;
  /** The hash ring, from which clients learn the home node of each key. */
  readonly ring?: () => CacheRing;
}

/**
 * The cache interface for routes and handlers. It translates cache errors to API errors. HTTP reads call it directly,
 * because dispatching an API operation would cost more than a local hit.
 */
export class CacheApi {
  /** Measured from the arrival of a request until its reply is built. */
  readonly localHits = new DurationHistogram(LOCAL_HIT_BOUNDS_MS);
  readonly backend: CacheBackend;
  readonly fills: Fills;
  readonly ring: CacheApiDependencies["ring"];
  private readonly filter: PlaceholderFilter;

  constructor(
    backend: CacheBackend,
    /** The durability of acknowledged writes (rule C7). Absent without a store. */
    private readonly store?: Pick<RedisRouter, "durability" | "replicas">,
    { clock = systemClock, isReadOnly = false, ring }: CacheApiDependencies = {},
  ) {
    this.filter = new PlaceholderFilter(backend);
    // With a read-only origin, bypass the `PlaceholderFilter`. The filter reads each key before deleting it, which
    // would send a request to the origin.
    this.backend = isReadOnly ? backend : this.filter;
    this.fills = new Fills(this.filter, clock);
    this.ring = ring;
  }

  /** The fields of a write's reply that say how durable the write is. Empty if the cache has no Redis store. */
  confirmed(): { readonly durability?: RedisDurability; readonly replicas?: number } {
    if (this.store === undefined) return {};
    const { durability, replicas } = this.store;
    return replicas === undefined ? { durability } : { durability, replicas };
  }

  /** Returns the value if this node has it cached. If the result is undefined, call {@link read}. */
  peek(key: string): CacheHit | undefined {
    return this.backend.peek(key);
  }

  /** Like {@link peek}, for a request that follows up a read which has already been counted. */
  peekUncounted(key: string): CacheHit | undefined {
    return this.filter.peekUncounted(key);
  }

  /** The backend's statistics, without the reads that the node makes for its own purposes. */
  statistics(): CacheStatistics {
    return this.filter.statistics();
  }

  /** @throws {ApiError} on failure, and on a miss: `absent`, `lost` or `unreachable` */
  async read(key: string, signal: CancelSignal | undefined): Promise<CacheHit> {
    const found = await this.explained(this.backend.read(key, { signal }));
    if (typeof found === "string") throw new ApiError(found, { details: { key } });
    return found;
  }

  /** Awaits a backend call and rethrows a `CacheError` as an {@link ApiError}. */
  async explained<Result>(pending: Result | Promise<Result>): Promise<Result> {
    try {
      return await pending;
    } catch (error) {
      throw error instanceof CacheError ? cacheApiError(error) : error;
    }
  }
}

function cacheApiError({ code, message, current }: CacheError): ApiError {
  // Keep the backend's message if it says more than the code.
  const told = message === code ? {} : { message };
  switch (code) {
    case "version_mismatch":
      return new ApiError(code, { ...told, details: { version: current ?? null } });
    // The API code `unreachable` is for reads and has a different HTTP status.
    case "unreachable":
      return new ApiError("home_unreachable", told);
    case "store_unavailable":
      return new ApiError(code, {
        message:
          "The cache's store or origin is unavailable, and the request had no effect. The node logs have the cause. " +
          "Values in memory are still served.",
        ...told,
      });
    case "limit":
      return new ApiError(code, { details: { limit: "maxCacheBytes" } });
    case "read_only_origin":
    case "outcome_unknown":
      return new ApiError(code, told);
  }
}
