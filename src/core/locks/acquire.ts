import { limitReached } from "../machine/types.ts";
import type { Acquire } from "./commands.ts";
import { findDeadlock, type WaitPosition } from "./deadlock.ts";
import { addHold, grantOf, reenter } from "./holds.ts";
import { attach, enterQueue, linkGrant, SESSION_EXPIRED, unlinkGrant, waiterLimit } from "./operations.ts";
import { type Claimant, type Lock, type LockOperation, Waiter } from "./records.ts";
import type { LockState } from "./state.ts";
import type { LockError, LockGrant } from "./results.ts";
import type { Principal } from "./types.ts";
import { refusingHolders } from "./views.ts";

/**
 * Decides a request for one lock: re-enters, grants, refuses or queues it.
 *
 * @returns undefined if the operation waits; the entry that ends the wait answers it (rule L7)
 */
export function acquire(
  state: LockState,
  command: Acquire,
  operation: LockOperation,
): LockGrant | LockError | undefined {
  const { principal, mode, ttlMs, waitMs } = command;
  const publicName = admitPrincipal(state, principal);
  if (publicName === undefined) return SESSION_EXPIRED;

  const known = state.claimants.findPrincipal(principal);
  const hold = known?.hold(command.lock);
  if (hold !== undefined) {
    const result = reenter(state, hold, mode, ttlMs, command.value);
    if (result.type === "granted") unlinkGrant(state, hold);
    return result;
  }

  const lock = state.locks.find(command.lock);
  if (lock === undefined || lock.isOpenTo(mode)) {
    return grantAtOnce(state, operation, command, lock, publicName);
  }
  if (waitMs === 0) return lockHeld(state, lock);

  const full = waiterLimit(state, 1);
  const position = known?.waiter(lock.name, mode);
  if (position !== undefined) {
    // A claimant has one position per lock and mode. A repeated request joins that position.
    if (full !== undefined) return limitReached(full);
    if (command.value !== undefined) position.value = command.value;
    attach(state, position, operation, waitMs, ttlMs);
    return undefined;
  }
  if (full !== undefined) return limitReached(full);
  if (lock.queue.size >= state.limits.maxWaitersPerLock) {
    return limitReached("maxWaitersPerLock");
  }
  const cycle = known === undefined ? undefined : findDeadlock(known, [nextPosition(known, lock, mode)]);
  if (cycle !== undefined) return { type: "error", code: "deadlock", cycle };

  const claimant = known ?? state.claimants.findOrAdd(principal, publicName);
  const waiter = new Waiter(lock, claimant, mode, state.nextSerial(), state.nowMs);
  enterQueue(state, waiter);
  claimant.addWaiter(waiter);
  waiter.value = command.value;
  attach(state, waiter, operation, waitMs, ttlMs);
  return undefined;
}

function nextPosition(claimant: Claimant, lock: Lock, mode: Acquire["mode"]): WaitPosition {
  return { claimant, lock, mode, serial: Number.POSITIVE_INFINITY };
}

/**
 * Renews the principal's session, if it has one.
 *
 * @returns the principal's public name, or undefined if its session has ended
 */
export function admitPrincipal(state: LockState, principal: Principal): string | undefined {
  if (principal.kind === "owner") return principal.name;
  if (principal.kind === "once") return principal.node;
  const session = state.sessions.find(principal.id);
  if (session === undefined) return undefined;
  state.deadlines.schedule(session, state.nowMs + session.ttlMs);
  return session.name;
}

function grantAtOnce(
  state: LockState,
  operation: LockOperation,
  command: Acquire,
  existing: Lock | undefined,
  publicName: string,
): LockGrant | LockError {
  if (state.holds >= state.limits.maxHolds) return limitReached("maxHolds");
  if (existing === undefined && state.names >= state.limits.maxLocks) {
    return limitReached("maxLocks");
  }
  const lock = existing ?? state.locks.add(command.lock);
  const claimant = state.claimants.findOrAdd(command.principal, publicName);
  const hold = addHold(state, lock, claimant, command.mode, command.ttlMs, command.value);
  linkGrant(state, hold, operation);
  return grantOf(state, hold);
}

/** @param except a claimant to leave out of the listed holders */
export function lockHeld(state: LockState, lock: Lock, except?: Claimant): LockError {
  return { type: "error", code: "lock_held", lock: lock.name, holders: refusingHolders(state, lock, except) };
}
