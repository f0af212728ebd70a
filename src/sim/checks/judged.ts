import type { LockMode } from "../../core/locks/types.ts";

/** The judge's record of a hold on a lock or on permits. */
export interface JudgedLease {
  readonly holder: string;
  /** The session, if the holder is one. */
  readonly session: string | undefined;
  /** When the hold expires, in lease time. A session's hold expires with the session instead. */
  deadlineMs: number;
  /** The acquire that was answered with this hold, if it was the only one, or 0. Cancelling it releases the hold. */
  operation: number;
  /** The idempotency key shared by all requests that were answered with this hold, if they share one. */
  key?: string | undefined;
  /**
   * The lock's name, if an orphaned waiter (see `JudgedSession.orphans`) was granted together with this hold. A cancel
   * releases the hold only if the operation had joined that same waiter; the judge looks this up in the lock table.
   */
  orphanOf?: string;
  /** When the entry that began or renewed the lease was appended, in real ms. */
  sinceMs: number;
  lengthMs: number;
}

export interface JudgedSession {
  /** The name that reads show for this session. */
  name: string;
  deadlineMs: number;
  ttlMs: number;
  sinceMs: number;
  /**
   * The session's *orphaned* waiters: the process that received their request has ended. They stay queued and are
   * granted without an outcome.
   */
  orphans: Orphan[];
}

interface Orphan {
  /** A lock name, or `semaphore NAME`. */
  readonly name: string;
  readonly mode: LockMode;
  /** Part of a multi-lock: granted only when all its locks are available, regardless of the session's other grants. */
  readonly isMultiLock: boolean;
}

/**
 * Removes the session's orphaned waiters that a grant of `name` in `mode` satisfies.
 *
 * @returns whether there were any
 */
export function takeOrphans(session: JudgedSession, name: string, mode: LockMode): boolean {
  const isTaken = (orphan: Orphan): boolean => orphan.name === name && (mode !== "shared" || orphan.mode === mode);
  const taken = session.orphans.some(isTaken);
  session.orphans = session.orphans.filter((orphan) => orphan.isMultiLock || !isTaken(orphan));
  return taken;
}

/**
 * Updates a hold after a second request has been answered with it. A cancel no longer releases the hold, unless both
 * requests have the same idempotency key.
 */
export function answeredToo(own: JudgedLease, lease: JudgedLease): Pick<JudgedLease, "operation" | "key"> {
  const isRetry = own.key !== undefined && own.key === lease.key;
  return isRetry ? { operation: own.operation, key: own.key } : { operation: 0, key: undefined };
}
