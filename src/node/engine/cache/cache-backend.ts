import type { CancelSignal, Sender } from "../../../core/kernel/interrupt.ts";
import type { DurationHistogram } from "../duration-histogram.ts";

/** A value as the client supplied it. It is opaque to the cache. */
export interface CachedValue {
  readonly body: Uint8Array;
  /** "application/json" for a value sent as JSON, otherwise the type that the client gave. */
  readonly contentType: string;
}

/**
 * The MESI states (Papamarcos & Patel, ISCA 1984). M: modified, the only copy. E: unmodified, the only copy. S: other
 * nodes may have copies. I: no copy here.
 */
export type LineState = "M" | "E" | "S" | "I";

/**
 * The source of a value: this node's copy, the node that owns the value, the key's home (its directory node), or the
 * backing store or origin.
 */
export type ServedBy = "local" | "owner" | "home" | "store" | "origin";

export interface CacheHit {
  readonly value: CachedValue;
  /** Opaque. A later version of a key sorts after an earlier one as a string (rule C6). */
  readonly version: string;
  readonly servedBy: ServedBy;
  /** The MESI state of this node's copy of the value after the read. */
  readonly lineState: LineState;
  /** The remaining TTL, or undefined if the value does not expire. */
  readonly expiresInMs: number | undefined;
}

/**
 * Why a read found no value (rule C6). `absent`: never written, deleted or expired. `lost`: its owner crashed with the
 * only copy. `unreachable`: a value may exist, but the nodes that know cannot be reached.
 */
export type CacheMiss = "absent" | "lost" | "unreachable";

/** The condition for a change: an exact version, `none` (absent or lost, never unreachable), or no condition. */
export type Precondition = { readonly version: string } | "none" | undefined;

export interface RemoveOptions {
  readonly condition?: Precondition;
  /**
   * Tells whether the client may have timed out and written again. A change that is still waiting is then refused,
   * because it could overwrite the newer value (rule Q5).
   */
  readonly sender?: Sender | undefined;
}

export interface WriteOptions extends RemoveOptions {
  /** 1…`maxCacheTtlMs`. Without a TTL the value stays until it is evicted. */
  readonly ttlMs?: number | undefined;
}

export interface Written {
  readonly version: string;
  readonly lineState: LineState;
}

/**
 * Why a change failed. `unreachable`: a required node did not answer. `store_unavailable`: the backing store did not.
 * Every code is definite except `outcome_unknown`, after which the change may have happened or may still happen.
 */
export type CacheFailure =
  | "version_mismatch"
  | "read_only_origin"
  | "limit"
  | "unreachable"
  | "store_unavailable"
  | "outcome_unknown";

export class CacheError extends Error {
  override name = "CacheError";

  constructor(
    readonly code: CacheFailure,
    /** For `version_mismatch`, the current version, or undefined if there is no value. */
    readonly current?: string,
    message: string = code,
  ) {
    super(message);
  }
}

export function lateChange(): CacheError {
  const message = "The write waited on this node for too long, and could have undone a later one. It had no effect.";
  return new CacheError("unreachable", undefined, message);
}

/** The latencies measured here, in ms. Callers of `peek` time local hits: two clock reads cost more than the hit. */
export type CacheLatency = "remoteFill" | "ownershipTransfer" | "invalidationRound";

/** This node's figures since it started. */
export interface CacheStatistics {
  readonly hits: number;
  readonly misses: number;
  /** The local copies that other nodes' writes have invalidated. */
  readonly invalidations: number;
  readonly evictions: number;
  readonly writeBacks: number;
  /** Messages dropped because they were sent under an earlier membership (epoch) of the cache. */
  readonly staleMessages: number;
  readonly entries: number;
  readonly bytes: number;
  readonly maxEntries: number;
  readonly maxBytes: number;
  readonly states: Readonly<Record<LineState, number>>;
  /** Whether the node holds a lease, and so may serve reads from its own copies (rule C2). */
  readonly hasLease: boolean;
  readonly epoch: number;
  readonly latenciesMs: Readonly<Record<CacheLatency, DurationHistogram>>;
}

/**
 * One node's interface to the coherent cache. A read that starts after a write has returned never sees an older value,
 * on any node (rule C1). A miss is allowed at any time. Promises reject only with {@link CacheError}.
 */
export interface CacheBackend {
  /**
   * Returns the value synchronously if a local line may serve it, and counts a hit. Otherwise counts nothing; call
   * {@link read}. Use the result before any `await`, because its value is fetched lazily.
   */
  peek(key: string): CacheHit | undefined;

  /**
   * Returns the object stored by {@link remember} while `peek` would still return the same hit, and counts a hit.
   * Otherwise counts nothing; call `peek`.
   */
  recall(key: string): object | undefined;

  /**
   * Caches an object that the caller built from the hit that `peek` just returned. Values with a TTL are skipped.
   *
   * @param bytes the object's approximate size
   */
  remember(key: string, made: object, bytes: number): void;

  read(key: string, options?: { readonly signal?: CancelSignal | undefined }): Promise<CacheHit | CacheMiss>;

  /** Completes once no node serves an older value. Synchronous if this node already owns the line exclusively. */
  write(key: string, value: CachedValue, options?: WriteOptions): Written | Promise<Written>;

  /** @returns whether there was a value */
  remove(key: string, options?: RemoveOptions): Promise<boolean>;

  /**
   * Drops this node's copy of the value. A modified copy is first written back to the key's home node.
   *
   * @returns whether this node had a copy
   */
  invalidate(key: string): Promise<boolean>;

  statistics(): CacheStatistics;

  /** Up to `limit` of the keys that this node has cached, most recently used first. */
  lines(limit: number): readonly { readonly key: string; readonly state: LineState }[];
}
