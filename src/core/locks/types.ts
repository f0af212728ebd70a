// The terms and views of locks. Their snake_case wire forms are in `api/`.

export type LockMode = "exclusive" | "shared";

/** The mode reported to clients, which also covers semaphores. */
export type ShownMode = LockMode | "semaphore";

/**
 * The identity that holds or waits (rule L1).
 * - `session`: an explicit session, whose TTL covers all its holds.
 * - `owner`: a cluster-wide name. Each hold has its own TTL.
 * - `once`: one anonymous request, identified by a secret that the receiving node generates. Other clients see `node`.
 */
export type Principal =
  | { readonly kind: "session"; readonly id: string }
  | { readonly kind: "owner"; readonly name: string }
  | { readonly kind: "once"; readonly id: string; readonly node: string };

/**
 * Selects the hold to release. `anonymous` selects the oldest `once` hold taken through that node. With a
 * token, it selects any holder's hold with that token, and a session may
 * be given by its public name.
 */
export type Holder =
  | Principal
  | { readonly kind: "anonymous"; readonly node: string }
  | { readonly kind: "onceId"; readonly id: string };

/** One lock in a request for several locks at once. */
export interface LockRequest {
  readonly lock: string;
  readonly mode: LockMode;
}

/** A holder or waiter as other clients see it. It never contains a session's secret id. */
export interface PublicPrincipal {
  /** `owner` name, `session-N`, or the node of an anonymous request. */
  readonly owner: string;
  readonly mode: LockMode;
}

/** A holder listed in a refusal, as of the log entry that refused the request. */
export interface RefusingHolder {
  readonly owner: string;
  readonly mode: ShownMode;
  /** Time since the first grant. A re-entry or upgrade does not reset it. */
  readonly heldForMs: number;
  /** The remaining lease. */
  readonly expiresInMs: number;
}

/** A wait-for edge: `owner` waits for the lock or semaphore `lock`, where `blockedBy` is a holder or earlier waiter. */
export interface WaitEdge {
  readonly owner: string;
  readonly lock: string;
  readonly mode: ShownMode;
  readonly blockedBy: string;
}

/** `GET /lock/:name`, read from one replica's state. */
export interface LockView {
  readonly lock: string;
  /** Undefined if the lock is free. */
  readonly mode: LockMode | undefined;
  readonly holders: readonly PublicPrincipal[];
  readonly waiters: readonly PublicPrincipal[];
  readonly fencingToken: number | undefined;
  /** The value published by the holder, if any. */
  readonly value: string | undefined;
  /**
   * Identifies the log entry that last changed the holders, mode or value; 0 if the lock is free. Equal on all
   * replicas.
   */
  readonly revision: number;
  /** The oldest holders with their times, at most `maxShownHolders`. */
  readonly holderTimes: readonly HolderTimes[];
  /** The first waiters with their times, at most `maxShownHolders`. */
  readonly waiterTimes: readonly WaiterTimes[];
}

/**
 * Times are absolute, on the leader's lease clock. That clock keeps advancing between log entries, so the caller
 * computes durations.
 */
export interface HolderTimes extends PublicPrincipal {
  readonly grantedAtMs: number;
  /** For a session's hold, this is the session's deadline. */
  readonly endsAtMs: number;
}

export interface WaiterTimes extends PublicPrincipal {
  readonly enqueuedAtMs: number;
}

/** `GET /semaphore/:name`, read from one replica's state. */
export interface SemaphoreView {
  readonly semaphore: string;
  /** Total and free permits; undefined if there is no holder or waiter. */
  readonly limit: number | undefined;
  readonly available: number | undefined;
  readonly holders: readonly PermitHolder[];
  readonly waiters: readonly PermitWaiterView[];
}

/** Times are as in {@link HolderTimes}. */
export interface PermitHolder {
  readonly owner: string;
  readonly slots: readonly number[];
  readonly fencingToken: number;
  readonly grantedAtMs: number;
  readonly endsAtMs: number;
}

export interface PermitWaiterView {
  readonly owner: string;
  readonly permits: number;
  readonly enqueuedAtMs: number;
}

/** A session as other clients see it, without its secret id. */
export interface SessionView {
  /** `session-N` */
  readonly name: string;
  readonly ttlMs: number;
  /** In lease time. */
  readonly endsAtMs: number;
  readonly holds: number;
  readonly waiters: number;
}
