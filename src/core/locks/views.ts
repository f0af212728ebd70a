import { limits } from "../kernel/limits.ts";
import { edge } from "./deadlock.ts";
import { type Claimant, conflicts, type Hold, type Lock, type QueuePosition } from "./records.ts";
import type { PermitHold, PermitWaiter, Semaphore } from "./semaphores.ts";
import type { Session } from "./sessions.ts";
import type { LockState } from "./state.ts";
import type {
  HolderTimes,
  LockView,
  PermitHolder,
  PermitWaiterView,
  PublicPrincipal,
  RefusingHolder,
  SemaphoreView,
  SessionView,
  ShownMode,
  WaitEdge,
  WaiterTimes,
} from "./types.ts";

/** The hold's deadline in lease time. A session's hold has the session's deadline. */
export function endOf(state: LockState, { holder, deadlineMs }: Hold | PermitHold): number {
  return holder.kind === "session" ? (state.sessions.find(holder.id)?.deadlineMs ?? 0) : deadlineMs;
}

/** The oldest holders other than `except`, to list in the error that refuses a request. */
export function refusingHolders(state: LockState, lock: Lock, except?: Claimant): RefusingHolder[] {
  return oldestHolders(state, lock, except).map((holder) => asRefusing(state, holder, holder.mode));
}

/** Like {@link refusingHolders}, for a semaphore. */
export function refusingPermitHolders(state: LockState, semaphore: Semaphore): RefusingHolder[] {
  const shown = permitHolders(state, semaphore, state.limits.maxShownHolders);
  return shown.map((holder) => asRefusing(state, holder, "semaphore"));
}

function asRefusing(
  { nowMs }: LockState,
  { owner, grantedAtMs, endsAtMs }: HolderTimes | PermitHolder,
  mode: ShownMode,
): RefusingHolder {
  // An overdue lease stays valid until a log entry that advances time expires it (rule T2).
  return { owner, mode, heldForMs: nowMs - grantedAtMs, expiresInMs: Math.max(0, endsAtMs - nowMs) };
}

/** Lists all holders (at most `maxPermits`) and the head of the queue. */
export function viewSemaphore(state: LockState, name: string): SemaphoreView {
  const semaphore = state.semaphores.find(name);
  if (semaphore === undefined) {
    return { semaphore: name, limit: undefined, available: undefined, holders: [], waiters: [] };
  }
  const { limit, available, queue } = semaphore;
  const waiters: PermitWaiterView[] = [];
  for (let waiter = queue.first; waiter !== undefined && waiters.length < limits.maxListedNames; waiter = waiter.next) {
    const { claimant, permits, enqueuedAtMs } = waiter;
    waiters.push({ owner: claimant.publicName, permits, enqueuedAtMs });
  }
  return { semaphore: name, limit, available, holders: permitHolders(state, semaphore, limit), waiters };
}

function permitHolders(state: LockState, { holders }: Semaphore, count: number): PermitHolder[] {
  const shown: PermitHolder[] = [];
  for (let hold = holders.first; hold !== undefined && shown.length < count; hold = hold.next) {
    const { holder, slots, token, grantedAtMs } = hold;
    shown.push({ owner: holder.publicName, slots, fencingToken: token, grantedAtMs, endsAtMs: endOf(state, hold) });
  }
  return shown;
}

export function viewLock(state: LockState, name: string): LockView {
  const lock = state.locks.find(name);
  if (lock !== undefined) return viewOf(state, lock);
  const none = { holders: [], waiters: [], holderTimes: [], waiterTimes: [] };
  return { lock: name, mode: undefined, fencingToken: undefined, value: undefined, revision: 0, ...none };
}

/** See {@link LockView.revision}. */
export function revisionOf(lock: Lock | undefined): number {
  return lock?.mode === undefined ? 0 : lock.revision;
}

/** Lists at most `maxListedNames` holders and waiters; more would block the loop for too long (rule D10). */
export function viewOf(state: LockState, lock: Lock): LockView {
  const { mode } = lock;
  const holders: PublicPrincipal[] = [];
  if (mode !== undefined) {
    for (let hold = lock.holders.first; hold !== undefined; hold = hold.next) {
      if (holders.length >= limits.maxListedNames) break;
      holders.push({ owner: hold.holder.publicName, mode });
    }
  }
  const waiters: PublicPrincipal[] = [];
  const waiterTimes: WaiterTimes[] = [];
  for (let waiter = lock.queue.first; waiter !== undefined; waiter = waiter.next) {
    if (waiters.length >= limits.maxListedNames) break;
    const shown = { owner: waiter.claimant.publicName, mode: waiter.mode };
    waiters.push(shown);
    if (waiterTimes.length >= state.limits.maxShownHolders) continue;
    waiterTimes.push({ ...shown, enqueuedAtMs: waiter.enqueuedAtMs });
  }
  return {
    lock: lock.name,
    mode,
    holders,
    waiters,
    fencingToken: mode === undefined ? undefined : lock.token,
    value: lock.value,
    revision: revisionOf(lock),
    holderTimes: oldestHolders(state, lock),
    waiterTimes,
  };
}

export function viewSessions(state: LockState, afterNumber: number, limit: number): SessionView[] {
  return state.sessions.page(afterNumber, limit).map((session) => viewSession(state, session));
}

function viewSession(state: LockState, { id, name, ttlMs, deadlineMs }: Session): SessionView {
  const claimant = state.claimants.find("session", id);
  return {
    name,
    ttlMs,
    endsAtMs: deadlineMs,
    holds: claimant?.holdCount ?? 0,
    waiters: claimant?.waiterCount ?? 0,
  };
}

function oldestHolders(state: LockState, lock: Lock, except?: Claimant): HolderTimes[] {
  const { mode } = lock;
  const shown: HolderTimes[] = [];
  if (mode === undefined) return shown;
  const count = state.limits.maxShownHolders;
  for (let hold = lock.holders.first; hold !== undefined && shown.length < count; hold = hold.next) {
    const { holder, grantedAtMs } = hold;
    if (holder === except) continue;
    shown.push({ owner: holder.publicName, mode, grantedAtMs, endsAtMs: endOf(state, hold) });
  }
  return shown;
}

/**
 * Lists up to `limit` wait-for edges, locks before semaphores. Each position has edges to its incompatible holders,
 * then to earlier positions. A cycle through a semaphore need not be a deadlock, because not every holder has to
 * release.
 */
export function waitForEdges(state: LockState, limit: number): WaitEdge[] {
  const edges: WaitEdge[] = [];
  for (const position of allPositions(state)) {
    for (const blocker of blockers(position)) {
      if (edges.length >= limit) return edges;
      edges.push(edge(position, blocker));
    }
  }
  return edges;
}

export function* allPositions({ locks, semaphores }: LockState): Generator<QueuePosition | PermitWaiter> {
  for (let lock = locks.contested.first; lock !== undefined; lock = lock.next) {
    for (let position = lock.queue.first; position !== undefined; position = position.next) yield position;
  }
  for (let semaphore = semaphores.contested.first; semaphore !== undefined; semaphore = semaphore.next) {
    for (let waiter = semaphore.queue.first; waiter !== undefined; waiter = waiter.next) yield waiter;
  }
}

function* blockers(position: QueuePosition | PermitWaiter): Generator<Claimant> {
  const { mode, claimant } = position;
  const { mode: held, holders, queue } = position.kind === "permitWaiter" ? position.semaphore : position.lock;
  if (held !== undefined && conflicts(mode, held)) {
    for (
      let hold: { holder: Claimant; next: typeof holders.first } | undefined = holders.first;
      hold !== undefined;
      hold = hold.next
    ) {
      if (hold.holder !== claimant) yield hold.holder;
    }
  }
  let ahead: QueuePosition | PermitWaiter | undefined = queue.first;
  for (; ahead !== undefined && ahead !== position; ahead = ahead.next) {
    if (conflicts(mode, ahead.mode) && ahead.claimant !== claimant) yield ahead.claimant;
  }
}
