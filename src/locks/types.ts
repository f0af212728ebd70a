import type { CommandTraits, CommonCommand, Envelope, Refusal } from "../machine/types.ts";
import type { AccessChange } from "../control/access/table.ts";

/** Commands, results and views of the lock machine. Their snake_case wire forms are in `api/`. */

export type LockMode = "exclusive" | "shared";

/** The mode reported to clients, which also covers semaphores. */
export type ShownMode = LockMode | "semaphore";

/**
 * The identity that holds or waits (rule L1).
 * - `session`: an explicit session, whose TTL covers all its holds.
 * - `owner`: a cluster-wide name. Each hold has its own TTL.
 * - `once`: one anonymous request, identified by a secret from the ingress. Other clients see `node`.
 */
export type Principal =
  | { readonly kind: "session"; readonly id: string }
  | { readonly kind: "owner"; readonly name: string }
  | { readonly kind: "once"; readonly id: string; readonly node: string };

/** A decoded command. Durations are integer ms of lease time. */
export type LockCommand = CommonCommand | OwnLockCommand;

/** The commands that this subsystem executes. */
export type OwnLockCommand =
  | { readonly type: "openSession"; readonly session: string; readonly ttlMs: number }
  /** Renews many sessions at once, so that one entry per loop turn is enough (rule T2). */
  | { readonly type: "keepalive"; readonly sessions: readonly string[] }
  /** Takes the session id or, from CORRECTIONS_LEVEL on, its public name. */
  | { readonly type: "closeSession"; readonly session: string }
  | {
      readonly type: "acquire";
      readonly lock: string;
      readonly mode: LockMode;
      readonly principal: Principal;
      /** 0 for a session, whose own TTL applies. */
      readonly ttlMs: number;
      /** 0: do not wait. */
      readonly waitMs: number;
      /** Published with the hold; exclusive mode only. A re-entry without a value keeps the current one. */
      readonly value?: string | undefined;
    }
  /** Acquires all the locks in one step, or none (rule L6). */
  | {
      readonly type: "acquireAll";
      /** 1 to `maxLocksPerRequest` distinct names. */
      readonly locks: readonly LockRequest[];
      readonly principal: Principal;
      /** As in `acquire`. */
      readonly ttlMs: number;
      readonly waitMs: number;
    }
  | ({ readonly type: "release"; readonly lock: string } & ReleasedHold)
  /** Acquires permits. Semaphores and locks have separate namespaces. */
  | {
      readonly type: "acquirePermits";
      readonly semaphore: string;
      /** 1…`limit` */
      readonly permits: number;
      /** The total number of permits, 1…`maxPermits`. The first request fixes it while the semaphore exists. */
      readonly limit: number;
      readonly principal: Principal;
      /** As in `acquire`. */
      readonly ttlMs: number;
      readonly waitMs: number;
    }
  /** Releases all of the holder's permits. */
  | ({ readonly type: "releasePermits"; readonly semaphore: string } & ReleasedHold)
  | { readonly type: "fence"; readonly resource: string; readonly token: number }
  /** Changes the bearer tokens. From CLIENT_LEVEL on. */
  | { readonly type: "access"; readonly change: AccessChange };

export interface LockRequest {
  readonly lock: string;
  readonly mode: LockMode;
}

interface ReleasedHold {
  /**
   * `anonymous` selects the oldest `once` hold taken through that node. From CORRECTIONS_LEVEL on, `anonymous` with a
   * token selects any holder's hold with that token, and a session may be given by its public name.
   */
  readonly holder:
    | Principal
    | { readonly kind: "anonymous"; readonly node: string }
    | { readonly kind: "onceId"; readonly id: string };
  /** If set, only the grant with this token is released. */
  readonly fencingToken: number | undefined;
}

export type CommandEnvelope = Envelope<LockCommand>;

/** A keepalive takes no key because nodes batch it. An acquire that renews a hold is reserved too: see `isRenewal`. */
export const LOCK_TRAITS: CommandTraits<OwnLockCommand> = {
  openSession: { keyed: true, reserved: false },
  keepalive: { keyed: false, reserved: true },
  closeSession: { keyed: true, reserved: true },
  acquire: { keyed: true, reserved: false },
  acquireAll: { keyed: true, reserved: false },
  acquirePermits: { keyed: true, reserved: false },
  release: { keyed: true, reserved: true },
  releasePermits: { keyed: true, reserved: true },
  fence: { keyed: true, reserved: false },
  access: { keyed: false, reserved: true },
};

/** A holder or waiter as other clients see it. It never contains a session's secret id. */
export interface PublicPrincipal {
  /** `owner` name, `session-N`, or the node of an anonymous request. */
  readonly owner: string;
  readonly mode: LockMode;
}

/** A holder listed in a refusal, as of the refusing entry. */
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

export interface LockGrant {
  readonly type: "granted";
  readonly lock: string;
  /** The mode held. It stays `exclusive` if an exclusive holder requests shared. */
  readonly mode: LockMode;
  readonly owner: string;
  readonly fencingToken: number;
  /** Identifies the holder: the session id, `owner:NAME`, or the once-id. */
  readonly principalId: string;
  readonly expiresInMs: number;
}

export interface PermitGrant {
  readonly type: "permitsGranted";
  readonly semaphore: string;
  readonly permits: number;
  readonly limit: number;
  /** The granted slots, 0…`limit`−1, in ascending order. */
  readonly slots: readonly number[];
  readonly owner: string;
  /** Shared by all slots, and larger than the token of any earlier grant of each. */
  readonly fencingToken: number;
  /** As in {@link LockGrant}. */
  readonly principalId: string;
  readonly expiresInMs: number;
}

/** The result of a command. Errors are values, and each is definite (rule Q2). */
export type LockResult =
  | { readonly type: "registered" }
  | { readonly type: "sessionOpened"; readonly session: string; readonly name: string; readonly expiresInMs: number }
  /** In the order of the command's sessions: remaining ms, or undefined for an unknown session. */
  | { readonly type: "keptAlive"; readonly expiresInMs: readonly (number | undefined)[] }
  | {
      readonly type: "sessionClosed";
      readonly released: readonly string[];
      readonly releasedSemaphores: readonly string[];
    }
  | LockGrant
  /** Grants are in the order of the request that first queued. */
  | { readonly type: "grantedAll"; readonly grants: readonly LockGrant[] }
  | PermitGrant
  | {
      readonly type: "released";
      readonly lock: string;
      readonly releasedBy: string;
      /** The token of the released grant. Absent below CORRECTIONS_LEVEL. */
      readonly fencingToken?: number;
      /** The owners that were granted the lock in the same step, if any. */
      readonly grantedTo: readonly string[] | undefined;
    }
  | {
      readonly type: "permitsReleased";
      readonly semaphore: string;
      readonly releasedBy: string;
      /** As in `released`. */
      readonly fencingToken?: number;
      /** As in `released`. */
      readonly grantedTo: readonly string[] | undefined;
    }
  | { readonly type: "cancelled" }
  | { readonly type: "fenceAccepted"; readonly highest: number }
  /** The revision of the access table, or 0 if the command changed nothing. */
  | { readonly type: "accessChanged"; readonly revision: number }
  | LockError;

export type LockError =
  /** `lock` is the first unavailable lock, or the semaphore. `holders` is empty if a waiting multi-lock is ahead. */
  | {
      readonly type: "error";
      readonly code: "lock_held";
      readonly lock: string;
      readonly holders: readonly RefusingHolder[];
    }
  | { readonly type: "error"; readonly code: "deadlock"; readonly cycle: readonly WaitEdge[] }
  | {
      readonly type: "error";
      readonly code: "upgrade_conflict";
      readonly lock: string;
      readonly holders: readonly RefusingHolder[];
    }
  /** The semaphore already exists with this different limit. */
  | { readonly type: "error"; readonly code: "semaphore_limit"; readonly limit: number }
  /** The principal already holds `permits` permits and requested a different number. */
  | { readonly type: "error"; readonly code: "permits_conflict"; readonly permits: number }
  | { readonly type: "error"; readonly code: "not_owner"; readonly holders: readonly RefusingHolder[] }
  | { readonly type: "error"; readonly code: "not_held" }
  | { readonly type: "error"; readonly code: "session_expired" }
  /** `highest` is the fence's highest token, or the hold's actual token. */
  | { readonly type: "error"; readonly code: "stale_token"; readonly highest: number }
  | Refusal;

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
  /** Index of the entry that last changed holders, mode or value; 0 if the lock is free. Equal on all replicas. */
  readonly revision: number;
  /** The oldest holders with their times, at most `maxShownHolders`. */
  readonly holderTimes: readonly HolderTimes[];
  /** The head of the queue with its times, at most `maxShownHolders`. */
  readonly waiterTimes: readonly WaiterTimes[];
}

/** Times are absolute lease times. Lease time advances between entries, so the caller computes durations. */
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
