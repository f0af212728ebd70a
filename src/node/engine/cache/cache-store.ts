import { type CachedValue, CacheError } from "./cache-backend.ts";

/** A value in the backing store or origin. */
export interface StoredValue {
  readonly value: CachedValue;
  /** The version it was saved with. Undefined if the source keeps no versions; each load then gets a new one. */
  readonly version: string | undefined;
  /** The remaining TTL, or undefined if the value does not expire. */
  readonly expiresInMs: number | undefined;
  /** How long after expiry the value may be served while the origin fails. Defaults to 0. */
  readonly staleMs?: number;
}

/** A miss that may be cached for `absentMs`. */
export interface NoValue {
  readonly absentMs: number;
}

/** The origin answered but refused the value. A stale copy must not be served instead. */
export class RefusedError extends CacheError {
  constructor(message: string) {
    super("store_unavailable", undefined, message);
  }
}

/**
 * The store or origin that backs the cache (rule C7). It is read when no node has a value, and written before the
 * client gets its reply. Versions come from the cache: a later version of a key sorts after an earlier one, even across
 * a restart of all nodes. Versions of different clusters are not comparable, so each cluster needs its own keys.
 *
 * Promises settle within a bounded time and reject only with `CacheError`: `store_unavailable` if the call definitely
 * had no effect, otherwise `outcome_unknown` (a timeout, or a connection lost after sending).
 */
export interface CacheStore {
  /** The source reported to clients for values loaded from here. */
  readonly servedBy: "store" | "origin";

  /**
   * Reads and fences the key in one atomic step: afterwards, a `save` with a version below `fence` has no effect.
   * Otherwise the delayed write of an excluded owner could arrive after the next owner has loaded and cached the older
   * value.
   *
   * @param fence a version above all those issued for the key so far
   * @returns undefined if there is no value
   */
  load(key: string, fence: string): Promise<StoredValue | NoValue | undefined>;

  /**
   * Replaces the value if `version` is above every version and fence that the store has seen for the key. Repeating a
   * save succeeds without effect. A removed or expired value leaves its version behind for at least a minute. Read-only
   * origins omit this method.
   *
   * @param value undefined removes the value
   * @returns "superseded" if a higher version was present and nothing changed
   */
  save?(
    key: string,
    value: CachedValue | undefined,
    version: string,
    ttlMs: number | undefined,
  ): Promise<"saved" | "superseded">;
}
