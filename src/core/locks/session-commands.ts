import { bySerial } from "../machine/deadlines.ts";
import { limitReached } from "../machine/types.ts";
import { grantFreed, removeHold } from "./holds.ts";
import { removeWait, SESSION_EXPIRED } from "./operations.ts";
import { removePermitHold } from "./permits.ts";
import type { Session } from "./sessions.ts";
import type { LockState } from "./state.ts";
import { changes } from "./transitions.ts";
import type { ResultOf } from "./results.ts";

export function openSession(state: LockState, id: string, ttlMs: number): ResultOf<"sessionOpened"> {
  let session = state.sessions.find(id);
  if (session === undefined) {
    if (state.sessions.size >= state.limits.maxSessions) return limitReached("maxSessions");
    session = state.sessions.add(id, state.nextSerial(), ttlMs);
  }
  session.ttlMs = ttlMs;
  state.transitions.note(changes.sessionTtl, session.serial, ttlMs);
  state.deadlines.schedule(session, state.nowMs + ttlMs);
  return { type: "sessionOpened", session: id, name: session.name, expiresInMs: ttlMs };
}

/** Also renews sessions past their deadline: only a log entry that advances time expires a session (rule T2). */
export function keepalive(state: LockState, ids: readonly string[]): ResultOf<"keptAlive"> {
  const expiresInMs = ids.map((id) => {
    const session = state.sessions.find(id);
    if (session === undefined) return undefined;
    state.deadlines.schedule(session, state.nowMs + session.ttlMs);
    return session.ttlMs;
  });
  return { type: "keptAlive", expiresInMs };
}

export function closeSession(state: LockState, id: string): ResultOf<"sessionClosed"> {
  const session = findSession(state, id);
  if (session === undefined) return SESSION_EXPIRED;
  const released = endSession(state, session);
  grantFreed(state);
  return { type: "sessionClosed", ...released };
}

/**
 * Finds a session by its secret id or by its public name, which is all that an operator knows of a hung session. Anyone
 * can learn the name, so use this function only to release holds or close the session.
 */
export function findSession(state: LockState, idOrName: string): Session | undefined {
  return (
    state.sessions.find(idOrName) ?? (state.rules.acceptsSessionNames ? state.sessions.findNamed(idOrName) : undefined)
  );
}

/**
 * Ends a session with its holds and waits. Its waiters leave in the same step, so an ended session is never granted
 * anything (rule L8). The caller must then call {@link grantFreed}.
 *
 * @returns the names of the locks and semaphores that the session held
 */
export function endSession(
  state: LockState,
  session: Session,
): { readonly released: string[]; readonly releasedSemaphores: string[] } {
  state.sessions.remove(session);
  state.deadlines.cancel(session);
  const claimant = state.claimants.find("session", session.id);
  const released: string[] = [];
  const releasedSemaphores: string[] = [];
  if (claimant === undefined) return { released, releasedSemaphores };
  for (const wait of [...claimant.waits()].sort(bySerial)) removeWait(state, wait, SESSION_EXPIRED);
  for (const hold of [...claimant.holds()].sort(bySerial)) {
    removeHold(state, hold);
    state.freed.add(hold.lock);
    released.push(hold.lock.name);
  }
  for (const hold of [...claimant.permitHolds()].sort(bySerial)) {
    removePermitHold(state, hold);
    state.freed.add(hold.semaphore);
    releasedSemaphores.push(hold.semaphore.name);
  }
  return { released, releasedSemaphores };
}
