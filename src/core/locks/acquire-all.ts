import { assert } from "../kernel/assert.ts";
import { limitReached } from "../machine/types.ts";
import { admitPrincipal, lockHeld } from "./acquire.ts";
import type { AcquireAll } from "./commands.ts";
import { findDeadlock, findUpgradeDeadlock, type WaitPosition } from "./deadlock.ts";
import { holdAll, upgradeConflict } from "./holds.ts";
import { attach, enterQueue, linkGrants, SESSION_EXPIRED, waiterLimit } from "./operations.ts";
import {
  MultiLockWait,
  type Claimant,
  type Lock,
  type LockOperation,
  type ResolvedRequest,
  requestKey,
} from "./records.ts";
import type { LockState } from "./state.ts";
import type { LockError, ResultOf } from "./results.ts";
import type { LockRequest } from "./types.ts";

/**
 * Grants all locks in this step, or grants none and takes a position in every queue (rule L6).
 *
 * The requester re-enters locks that it already holds, ahead of their waiters, only if the whole request can be granted
 * now. Otherwise the request queues for the held locks too, so that all its wait-for edges are known on arrival
 * (rule L4).
 *
 * @returns undefined if the operation waits
 */
export function acquireAll(
  state: LockState,
  command: AcquireAll,
  operation: LockOperation,
): ResultOf<"grantedAll"> | undefined {
  const { principal, waitMs, ttlMs } = command;
  const publicName = admitPrincipal(state, principal);
  if (publicName === undefined) return SESSION_EXPIRED;
  const known = state.claimants.findPrincipal(principal);

  let blocking: Lock | undefined;
  for (const { lock: name, mode } of command.locks) {
    const hold = known?.hold(name);
    const lock = hold?.lock ?? state.locks.find(name);
    if (lock === undefined) continue;
    if (hold === undefined) blocking ??= lock.isOpenTo(mode) ? undefined : lock;
    else if (mode === "exclusive" && !lock.admits(mode, hold.holder)) return upgradeConflict(state, hold);
  }
  if (blocking === undefined) return grantAtOnce(state, operation, command, publicName, known);
  if (waitMs === 0) return lockHeld(state, blocking, known);

  const key = requestKey(command.locks);
  const position = known?.multiLock(key);
  if (position !== undefined) {
    const full = waiterLimit(state, 0);
    if (full !== undefined) return limitReached(full);
    attach(state, position, operation, waitMs, ttlMs);
    return undefined;
  }
  const refusal = refuseWait(state, command, known);
  if (refusal !== undefined) return refusal;

  const claimant = known ?? state.claimants.findOrAdd(principal, publicName);
  const multiLock = new MultiLockWait(
    claimant,
    key,
    state.nextSerial(),
    state.nowMs,
    findOrAddAll(state, command.locks),
  );
  for (const entered of multiLock.positions) enterQueue(state, entered);
  claimant.others.addMultiLock(multiLock);
  attach(state, multiLock, operation, waitMs, ttlMs);
  return undefined;
}

/** The timeout error of a request for several locks. The error names the first lock that cannot be granted. */
export function multiLockHeld(state: LockState, { positions, claimant }: MultiLockWait): LockError {
  // Every lock may have become free in the same step in which the wait timed out.
  const blocking = positions.find((position) => !position.lock.canGrant(position)) ?? positions[0];
  assert(blocking !== undefined, "a multi-lock must have at least one position");
  return lockHeld(state, blocking.lock, claimant);
}

function refuseWait(state: LockState, { locks }: AcquireAll, known: Claimant | undefined): LockError | undefined {
  let unknown = 0;
  for (const { lock: name } of locks) {
    const lock = state.locks.find(name);
    if (lock === undefined) unknown += 1;
    else if (lock.queue.size >= state.limits.maxWaitersPerLock) return limitReached("maxWaitersPerLock");
  }
  const full = waiterLimit(state, locks.length);
  if (full !== undefined) return limitReached(full);
  if (state.names + unknown > state.limits.maxLocks) return limitReached("maxLocks");
  if (known === undefined) return undefined;
  const cycle = findDeadlock(known, nextPositions(state, known, locks));
  return cycle === undefined ? undefined : { type: "error", code: "deadlock", cycle };
}

/** The queue positions that the request would take, skipping locks that have no holder or waiter. */
function nextPositions(state: LockState, claimant: Claimant, requests: readonly LockRequest[]): WaitPosition[] {
  const serial = Number.POSITIVE_INFINITY;
  return requests.flatMap(({ lock: name, mode }) => {
    const lock = state.locks.find(name);
    return lock === undefined ? [] : [{ claimant, lock, mode, serial }];
  });
}

function findOrAddAll(state: LockState, requests: readonly LockRequest[]): ResolvedRequest[] {
  return requests.map(({ lock, mode }) => ({ lock: state.locks.find(lock) ?? state.locks.add(lock), mode }));
}

function grantAtOnce(
  state: LockState,
  operation: LockOperation,
  { locks, principal, ttlMs }: AcquireAll,
  publicName: string,
  known: Claimant | undefined,
): ResultOf<"grantedAll"> {
  const wanted = locks.filter(({ lock }) => known?.hold(lock) === undefined).length;
  // A re-entry adds no hold, so it needs no capacity. `state.holds` can already exceed `maxHolds`, because that limit
  // does not apply to grants to waiters.
  if ((wanted > 0 || !state.rules.renewsBeyondLimits) && state.holds + wanted > state.limits.maxHolds)
    return limitReached("maxHolds");
  const unknown = locks.filter(({ lock }) => state.locks.find(lock) === undefined).length;
  if (state.names + unknown > state.limits.maxLocks) return limitReached("maxLocks");
  const cycle = known === undefined ? undefined : findUpgradeDeadlock(known, upgraded(known, locks));
  if (cycle !== undefined) return { type: "error", code: "deadlock", cycle };

  const claimant = known ?? state.claimants.findOrAdd(principal, publicName);
  const { made, grants } = holdAll(state, claimant, findOrAddAll(state, locks), ttlMs, () => ttlMs);
  linkGrants(state, made, operation);
  return { type: "grantedAll", grants };
}

/** The locks that the claimant holds shared and now requests exclusively. */
function upgraded(claimant: Claimant, requests: readonly LockRequest[]): Lock[] {
  return requests.flatMap(({ lock: name, mode }) => {
    const lock = mode === "exclusive" ? claimant.hold(name)?.lock : undefined;
    return lock?.mode === "shared" ? [lock] : [];
  });
}
