import type { LockState } from "./state.ts";
import type { LockView, SemaphoreView, SessionView, WaitEdge } from "./types.ts";
import { revisionOf, viewLock, viewOf, viewSemaphore, viewSessions, waitForEdges } from "./views.ts";

/** Reads the locks, semaphores and sessions of one replica of the control machine. */
export class LockReader {
  /** @param currentState a function, because restoring a snapshot replaces the state */
  constructor(private readonly currentState: () => LockState) {}

  /**
   * @param listener called after each log entry that changes the lock's holders, mode or value, and after a restore. It
   *   must not throw or apply entries.
   * @returns a function that removes the listener
   */
  observe(lock: string, listener: () => void): () => void {
    return this.state.observers.observe(lock, listener);
  }

  isClaimedBy(owner: string, target: ClaimTarget): boolean {
    return isClaimedBy(this.state, owner, target);
  }

  view(lock: string): LockView {
    return viewLock(this.state, lock);
  }

  /** The lock's revision, without building a view. */
  revision(lock: string): number {
    return revisionOf(this.state.locks.find(lock));
  }

  semaphore(name: string): SemaphoreView {
    return viewSemaphore(this.state, name);
  }

  /** The names of the semaphores in use, in code-unit order. Finish iterating before the next entry is applied. */
  semaphoreNames(prefix: string, after: string): Iterable<string> {
    return this.state.semaphores.namesFrom(prefix, after);
  }

  /**
   * Returns up to `limit` locks that have holders or waiters and whose names sort after `after`, in code-unit order.
   */
  page(options: { readonly prefix: string; readonly after: string; readonly limit: number }): LockView[] {
    return this.state.locks.page(options).map((lock) => viewOf(this.state, lock));
  }

  /** Up to `limit` sessions with a number above `afterNumber`, oldest first. */
  sessions(afterNumber: number, limit: number): SessionView[] {
    return viewSessions(this.state, afterNumber, limit);
  }

  /** The fencing token under which the session holds the lock, if it does. */
  lockToken(session: string, lock: string): number | undefined {
    return this.state.claimants.find("session", session)?.hold(lock)?.lock.token;
  }

  /** The fencing token under which the session holds permits of the semaphore, if it does. */
  permitToken(session: string, semaphore: string): number | undefined {
    return this.state.claimants.find("session", session)?.permitHold(semaphore)?.token;
  }

  /** Up to `limit` wait-for edges: first those of locks, then those of semaphores. */
  waitForGraph(limit: number): WaitEdge[] {
    return waitForEdges(this.state, limit);
  }

  /** `holds` and `waiters` cover both locks and semaphores. */
  get counts(): {
    locks: number;
    semaphores: number;
    holds: number;
    waiters: number;
    sessions: number;
    fences: number;
  } {
    const { locks, semaphores, holds, waiters, sessions, fences } = this.state;
    return {
      locks: locks.size,
      semaphores: semaphores.size,
      holds,
      waiters,
      sessions: sessions.size,
      fences: fences.size,
    };
  }

  private get state(): LockState {
    return this.currentState();
  }
}

/** Locks and semaphores have separate fields here, because a lock and a semaphore may have the same name. */
export interface ClaimTarget {
  readonly locks: readonly string[];
  readonly semaphore: string | undefined;
}

/** Whether the owner holds or waits for the semaphore, or for any of the locks. */
function isClaimedBy(state: LockState, owner: string, { locks, semaphore }: ClaimTarget): boolean {
  const claimant = state.claimants.find("owner", owner);
  if (claimant === undefined) return false;
  if (locks.some((lock) => claimant.hold(lock) !== undefined)) return true;
  if (semaphore !== undefined && claimant.permitHold(semaphore) !== undefined) return true;
  for (const position of claimant.positions()) {
    if (position.kind === "permitWaiter" ? position.semaphore.name === semaphore : locks.includes(position.lock.name))
      return true;
  }
  return false;
}
