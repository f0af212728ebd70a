import { limitReached } from "../machine/types.ts";
import { admitPrincipal } from "./acquire.ts";
import type { AcquirePermits, ReleasePermits } from "./commands.ts";
import { findDeadlock } from "./deadlock.ts";
import { attach, enterSemaphore, linkGrant, SESSION_EXPIRED, unlinkGrant, waiterLimit } from "./operations.ts";
import {
  addPermitHold,
  grantPermits,
  permitGrantOf,
  permitsConflict,
  removePermitHold,
  renewToken,
} from "./permits.ts";
import type { Claimant, LockOperation } from "./records.ts";
import { type PermitHold, PermitWaiter, type Semaphore } from "./semaphores.ts";
import { findSession } from "./session-commands.ts";
import type { LockState } from "./state.ts";
import type { LockError, PermitGrant, ResultOf } from "./results.ts";
import type { Holder } from "./types.ts";
import { refusingPermitHolders } from "./views.ts";

/** @returns undefined when the operation waits */
export function acquirePermits(
  state: LockState,
  command: AcquirePermits,
  operation: LockOperation,
): PermitGrant | LockError | undefined {
  const { principal, permits, waitMs, ttlMs } = command;
  const publicName = admitPrincipal(state, principal);
  if (publicName === undefined) return SESSION_EXPIRED;

  const semaphore = state.semaphores.find(command.semaphore);
  if (semaphore === undefined) return grantAtOnce(state, operation, command, semaphore, publicName);
  if (semaphore.limit !== command.limit) return { type: "error", code: "semaphore_limit", limit: semaphore.limit };
  const known = state.claimants.findPrincipal(principal);
  const hold = known?.permitHold(semaphore.name);
  if (hold !== undefined) return reenter(state, hold, command);
  if (semaphore.queue.size === 0 && permits <= semaphore.available) {
    return grantAtOnce(state, operation, command, semaphore, publicName);
  }
  if (waitMs === 0) return permitsHeld(state, semaphore);

  const position = known?.others.permitWaiters(semaphore).find((other) => other.permits === permits);
  const refusal = refuseWait(state, semaphore, permits, known, position);
  if (refusal !== undefined) return refusal;
  if (position !== undefined) {
    attach(state, position, operation, waitMs, ttlMs);
    return undefined;
  }
  const claimant = known ?? state.claimants.findOrAdd(principal, publicName);
  const waiter = new PermitWaiter(semaphore, claimant, permits, state.nextSerial(), state.nowMs);
  enterSemaphore(state, waiter);
  attach(state, waiter, operation, waitMs, ttlMs);
  return undefined;
}

export function releasePermits(
  state: LockState,
  { semaphore: name, holder, fencingToken }: ReleasePermits,
): ResultOf<"permitsReleased"> {
  const session = holder.kind === "session" ? findSession(state, holder.id) : undefined;
  if (holder.kind === "session" && session === undefined) return SESSION_EXPIRED;
  const semaphore = state.semaphores.find(name);
  if (semaphore === undefined || semaphore.holders.size === 0) return { type: "error", code: "not_held" };
  const known = findHold(state, semaphore, session === undefined ? holder : { kind: "session", id: session.id });
  const isByToken = state.rules.releasesByToken && holder.kind === "anonymous" && fencingToken !== undefined;
  const hold = (isByToken ? holdWith(semaphore, fencingToken) : undefined) ?? known;
  if (hold === undefined) {
    return { type: "error", code: "not_owner", holders: refusingPermitHolders(state, semaphore) };
  }
  if (fencingToken !== undefined && fencingToken !== hold.token) {
    return { type: "error", code: "stale_token", highest: hold.token };
  }
  removePermitHold(state, hold);
  const names = grantPermits(state, semaphore);
  const grantedTo = names.length > 0 ? names : undefined;
  const token = state.rules.releasesByToken ? hold.token : undefined;
  return {
    type: "permitsReleased",
    fencingToken: token,
    semaphore: name,
    releasedBy: hold.holder.publicName,
    grantedTo,
  };
}

/** Finds a hold by its token, which is unique among grants of permits. */
function holdWith({ holders }: Semaphore, token: number): PermitHold | undefined {
  let hold = holders.first;
  while (hold !== undefined && hold.token !== token) hold = hold.next;
  return hold;
}

export function permitsHeld(state: LockState, semaphore: Semaphore): LockError {
  const holders = refusingPermitHolders(state, semaphore);
  return { type: "error", code: "lock_held", lock: semaphore.name, holders };
}

function reenter(state: LockState, hold: PermitHold, { permits, ttlMs }: AcquirePermits): PermitGrant | LockError {
  if (hold.slots.length !== permits) return permitsConflict(hold);
  if (hold.holder.kind !== "session") state.deadlines.schedule(hold, state.nowMs + ttlMs);
  renewToken(state, hold);
  unlinkGrant(state, hold);
  return permitGrantOf(state, hold);
}

function grantAtOnce(
  state: LockState,
  operation: LockOperation,
  { semaphore: name, limit, permits, principal, ttlMs }: AcquirePermits,
  existing: Semaphore | undefined,
  publicName: string,
): PermitGrant | LockError {
  if (state.holds >= state.limits.maxHolds) return limitReached("maxHolds");
  if (existing === undefined && state.names >= state.limits.maxLocks) {
    return limitReached("maxLocks");
  }
  const semaphore = existing ?? state.semaphores.add(name, limit);
  const claimant = state.claimants.findOrAdd(principal, publicName);
  const hold = addPermitHold(state, semaphore, claimant, permits, ttlMs);
  linkGrant(state, hold, operation);
  return permitGrantOf(state, hold);
}

function refuseWait(
  state: LockState,
  semaphore: Semaphore,
  permits: number,
  claimant: Claimant | undefined,
  position: PermitWaiter | undefined,
): LockError | undefined {
  const full = waiterLimit(state, 1);
  if (full !== undefined) return limitReached(full);
  if (position !== undefined) return undefined;
  if (semaphore.queue.size >= state.limits.maxWaitersPerLock) {
    return limitReached("maxWaitersPerLock");
  }
  if (claimant === undefined) return undefined;
  const serial = Number.POSITIVE_INFINITY;
  const cycle = findDeadlock(claimant, [{ claimant, semaphore, mode: "semaphore", permits, serial }]);
  return cycle === undefined ? undefined : { type: "error", code: "deadlock", cycle };
}

function findHold(state: LockState, semaphore: Semaphore, holder: Holder): PermitHold | undefined {
  if (holder.kind === "onceId") return state.claimants.find("once", holder.id)?.permitHold(semaphore.name);
  if (holder.kind !== "anonymous") return state.claimants.findPrincipal(holder)?.permitHold(semaphore.name);
  for (let hold = semaphore.holders.first; hold !== undefined; hold = hold.next) {
    if (hold.holder.kind === "once" && hold.holder.publicName === holder.node) return hold;
  }
  return undefined;
}
