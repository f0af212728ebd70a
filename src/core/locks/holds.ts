import { assert } from "../kernel/assert.ts";
import { findUpgradeDeadlock } from "./deadlock.ts";
import { detachAll, leaveQueues, linkGrant, linkGrants, unlinkGrant } from "./operations.ts";
import { grantPermits } from "./permits.ts";
import {
  type MultiLockWait,
  type Claimant,
  Hold,
  Lock,
  type QueuePosition,
  type Waiter,
  type ResolvedRequest,
} from "./records.ts";
import type { LockState } from "./state.ts";
import { changes } from "./transitions.ts";
import type { LockError, LockGrant } from "./results.ts";
import type { LockMode } from "./types.ts";
import { endOf, refusingHolders } from "./views.ts";

/**
 * Creates a hold. An exclusive grant always gets a new token. A shared phase, which lasts from its first reader until
 * none is left, has one token for all readers (rule L2), and gets a new token if the phase continues in a cluster
 * restored from a backup. Otherwise a new reader would get the backup's token, and a resource that saw a writer's token
 * after the backup would refuse that reader.
 */
export function addHold(
  state: LockState,
  lock: Lock,
  holder: Claimant,
  mode: LockMode,
  ttlMs: number,
  value: string | undefined,
): Hold {
  assert(lock.admits(mode), "holders must not conflict");
  // Ending a session removes its waiters in the same step (rule L8).
  assert(
    holder.kind !== "session" || state.sessions.find(holder.id) !== undefined,
    "a lock must not be granted to an ended session",
  );
  if (lock.mode === undefined || state.predatesRestore(lock.token)) lock.token = state.nextToken();
  lock.mode = mode;
  lock.value = value;
  state.touch(lock);
  const hold = new Hold(lock, holder, state.nextSerial(), state.nowMs);
  state.transitions.note(changes.held, lock.hash, holder.hash, hold.serial);
  lock.holders.push(hold);
  holder.addHold(hold);
  state.holds += 1;
  if (holder.kind !== "session") state.deadlines.schedule(hold, state.nowMs + ttlMs);
  return hold;
}

/** Ends a hold. The caller must then serve the lock's waiters: see {@link grantFreed}. */
export function removeHold(state: LockState, hold: Hold): void {
  const { lock, holder } = hold;
  state.transitions.note(changes.unheld, lock.hash, holder.hash, hold.serial);
  lock.holders.remove(hold);
  if (lock.mode === "exclusive") lock.sharedDue = true;
  if (lock.holders.size === 0) {
    lock.mode = undefined;
    lock.value = undefined;
  }
  state.touch(lock);
  holder.removeHold(hold);
  state.holds -= 1;
  state.deadlines.cancel(hold);
  unlinkGrant(state, hold);
  state.claimants.dropIfIdle(holder);
}

/**
 * Answers an acquire by a current holder immediately, ahead of all waiters (rule L5).
 *
 * @param value replaces the lock's value; undefined keeps it
 */
export function reenter(
  state: LockState,
  hold: Hold,
  mode: LockMode,
  ttlMs: number,
  value: string | undefined,
): LockGrant | LockError {
  const { lock, holder } = hold;
  if (mode === "exclusive" && lock.mode === "shared") {
    if (lock.holders.size > 1) return upgradeConflict(state, hold);
    const cycle = findUpgradeDeadlock(holder, [lock]);
    if (cycle !== undefined) return { type: "error", code: "deadlock", cycle };
  }
  renew(state, hold, mode, ttlMs, value);
  return grantOf(state, hold);
}

/**
 * Grants all the locks to the claimant. The caller has checked that they are available.
 *
 * @param ownTtlMs returns the new lease for a hold that the claimant already has
 * @returns the new holds, and a grant for each lock
 */
export function holdAll(
  state: LockState,
  claimant: Claimant,
  requests: readonly ResolvedRequest[],
  ttlMs: number,
  ownTtlMs: (own: Hold) => number,
): { readonly made: readonly Hold[]; readonly grants: readonly LockGrant[] } {
  const made: Hold[] = [];
  const grants = requests.map(({ lock, mode }) => {
    const own = claimant.hold(lock.name);
    if (own === undefined) made.push(addHold(state, lock, claimant, mode, ttlMs, undefined));
    else {
      renew(state, own, mode, ownTtlMs(own), undefined);
      unlinkGrant(state, own);
    }
    return grantOf(state, own ?? (made.at(-1) as Hold));
  });
  return { made, grants };
}

/** Applies a re-entry to a hold. The caller has checked that any upgrade is allowed. */
function renew(state: LockState, hold: Hold, mode: LockMode, ttlMs: number, value: string | undefined): void {
  const { lock, holder } = hold;
  if (mode === "exclusive" && lock.mode === "shared") {
    assert(lock.holders.size === 1, "only a sole reader can upgrade");
    lock.mode = "exclusive";
    lock.token = state.nextToken();
    state.touch(lock);
  } else renewLockToken(state, lock);
  if (value !== undefined && value !== lock.value) {
    lock.value = value;
    state.touch(lock);
  }
  if (holder.kind !== "session") state.deadlines.schedule(hold, state.nowMs + ttlMs);
}

/** If the lock's token predates the last restore from a backup, replaces it with one above all earlier tokens. */
export function renewLockToken(state: LockState, lock: Lock): void {
  if (!state.predatesRestore(lock.token)) return;
  lock.token = state.nextToken();
  state.touch(lock);
}

export function upgradeConflict(state: LockState, { lock, holder }: Hold): LockError {
  return { type: "error", code: "upgrade_conflict", lock: lock.name, holders: refusingHolders(state, lock, holder) };
}

export function grantOf(state: LockState, hold: Hold): LockGrant {
  const { lock, holder } = hold;
  assert(lock.mode !== undefined, "a held lock must have a mode");
  return {
    type: "granted",
    lock: lock.name,
    mode: lock.mode,
    owner: holder.publicName,
    fencingToken: lock.token,
    principalId: holder.kind === "owner" ? `owner:${holder.id}` : holder.id,
    // An overdue lease stays valid until a log entry that advances time expires it (rule T2).
    expiresInMs: Math.max(0, endOf(state, hold) - state.nowMs),
  };
}

type Granted = Waiter | MultiLockWait;

/** Grants to the waiters of each lock and semaphore in {@link LockState.freed}, in insertion order. */
export function grantFreed(state: LockState): void {
  const { freed } = state;
  // Granting a multi-lock adds its other locks to the set, and the iteration visits those too.
  for (const resource of freed) {
    freed.delete(resource);
    if (resource instanceof Lock) grantWaiting(state, resource);
    else grantPermits(state, resource);
  }
}

/**
 * Grants as much as possible from the head of the queue, and drops the lock if it is idle. Call it after removing a
 * hold or a position, and then call {@link grantFreed}.
 *
 * @returns the public names of the new holders, at most `maxShownHolders`
 */
export function grantWaiting(state: LockState, lock: Lock): string[] {
  const names: string[] = [];
  for (let step = grantFront(state, lock, names); step.length > 0; step = grantFront(state, lock, names)) {
    for (const wait of step) {
      if (wait.kind === "waiter") answerOtherWaits(state, wait, lock);
      else for (const position of wait.positions) answerOtherWaits(state, wait, position.lock);
    }
  }
  state.locks.dropIfIdle(lock);
  return names;
}

/** Grants one exclusive position, or the shared positions ahead of the first exclusive one (rules L5, L6). */
function grantFront(state: LockState, lock: Lock, names: string[]): Granted[] {
  const granted: Granted[] = [];
  const { sharedDue } = lock;
  lock.sharedDue = false;
  const head = lock.queue.first;
  if (head === undefined) return granted;
  if (head.mode === "exclusive") {
    if (lock.canGrant(head)) grantPosition(state, head, granted, names);
    return granted;
  }
  // Shared positions left at the front belong to multi-locks blocked elsewhere. Skip them unless they may have become
  // grantable.
  if (!sharedDue && state.freed.size === 0) return granted;
  for (let position: QueuePosition | undefined = head; position !== undefined && position !== lock.firstExclusive;) {
    const { next }: QueuePosition = position;
    if (lock.canGrant(position)) grantPosition(state, position, granted, names);
    // An exclusive hold blocks every shared position except those of the holder's own multi-locks.
    else if (lock.holders.first?.holder.hasMultiLocks !== true) break;
    position = next;
  }
  return granted;
}

/** Grants a waiter, or a multi-lock if all of its positions can be granted (rule L6). */
function grantPosition(state: LockState, position: QueuePosition, granted: Granted[], names: string[]): void {
  if (position.kind === "position") {
    const { multiLock } = position;
    if (!multiLock.positions.every((other) => other.lock.canGrant(other))) return;
    if (multiLock.claimant.hold(position.lock.name) === undefined) listHolder(state, names, multiLock);
    grantMultiLock(state, multiLock, position.lock);
    granted.push(multiLock);
    return;
  }
  // A multi-lock of the same claimant was granted in this step, so `answerOtherWaits` treats this wait as a re-entry.
  if (position.claimant.hold(position.lock.name) !== undefined) return;
  listHolder(state, names, position);
  leaveQueues(state, position);
  const hold = addHold(state, position.lock, position.claimant, position.mode, position.ttlMs, position.value);
  const only = detachAll(state, position, grantOf(state, hold));
  if (only !== undefined) linkGrant(state, hold, only);
  granted.push(position);
}

function listHolder(state: LockState, names: string[], { claimant }: Granted): void {
  if (names.length < state.limits.maxShownHolders) names.push(claimant.publicName);
}

function grantMultiLock(state: LockState, multiLock: MultiLockWait, current: Lock): void {
  const { claimant, positions } = multiLock;
  leaveQueues(state, multiLock);
  for (const { lock } of positions) if (lock !== current) state.freed.add(lock);
  const ownTtlMs = (own: Hold): number => longerOf(state, own, multiLock.ttlMs);
  const { made, grants } = holdAll(state, claimant, positions, multiLock.ttlMs, ownTtlMs);
  const only = detachAll(state, multiLock, { type: "grantedAll", grants });
  if (only !== undefined) linkGrants(state, made, only);
}

/** Answers the new holder's other waits for the same lock as re-entries or upgrades. */
function answerOtherWaits(state: LockState, { claimant }: Granted, lock: Lock): void {
  if (claimant.waiterCount === 0) return;
  for (const mode of ["exclusive", "shared"] as const) {
    const waiter = claimant.waiter(lock.name, mode);
    const hold = claimant.hold(lock.name);
    if (waiter !== undefined && hold !== undefined) answerAsReentry(state, waiter, hold);
  }
}

function answerAsReentry(state: LockState, waiter: Waiter, hold: Hold): void {
  leaveQueues(state, waiter);
  const result = reenter(state, hold, waiter.mode, longerOf(state, hold, waiter.ttlMs), waiter.value);
  detachAll(state, waiter, result);
  if (result.type === "granted") unlinkGrant(state, hold);
}

/**
 * The longer of `ttlMs` and the hold's remaining lease, so that no request answered in the same step gets less than it
 * asked for.
 */
function longerOf(state: LockState, hold: Hold, ttlMs: number): number {
  return Math.max(ttlMs, hold.deadlineMs - state.nowMs);
}
