import { assert, unreachable } from "../kernel/assert.ts";
import { hashText } from "../kernel/hash-table.ts";
import type { Hold, LockOperation, QueuePosition, Wait } from "./records.ts";
import type { PermitHold, PermitWaiter } from "./semaphores.ts";
import type { LockState } from "./state.ts";
import { changes, codeOfMode } from "./transitions.ts";
import type { LockError, LockResult } from "./results.ts";

// Ties operations to the lock table: the waits that they queue in, and the holds that cancelling them would release.

export const SESSION_EXPIRED: LockError = { type: "error", code: "session_expired" };

/** Adds an operation to a queued request (a `Wait`). The wait lasts until the latest deadline of its operations. */
export function attach(state: LockState, wait: Wait, operation: LockOperation, waitMs: number, ttlMs: number): void {
  wait.operations.push(operation);
  wait.ttlMs = Math.max(wait.ttlMs, ttlMs);
  state.deadlines.schedule(wait, Math.max(wait.deadlineMs, state.nowMs + waitMs));
  state.waitingOperations += 1;
  const { ingress: id, sequence, key } = operation;
  noteWait(state, wait, id, sequence);
  if (key !== undefined) {
    key.pending += 1;
    key.wait = wait;
  }
  state.suspend(operation, wait);
}

function noteWait({ transitions }: LockState, wait: Wait, ingress: number, sequence: number): void {
  const value = wait.kind === "waiter" ? wait.value : undefined;
  transitions.note(changes.attached, wait.serial, ingress, sequence);
  transitions.note(changes.waits, wait.claimant.hash, wait.ttlMs, value === undefined ? 0 : hashText(value));
}

/** Answers a waiting operation and removes it from its wait. The wait stays queued. */
export function detach(state: LockState, wait: Wait, operation: LockOperation, result: LockResult): void {
  const index = wait.operations.indexOf(operation);
  assert(index >= 0, "only an attached operation can be detached");
  wait.operations.splice(index, 1);
  finishDetached(state, operation, result);
}

/**
 * Answers all operations of the wait.
 *
 * @returns the first operation, if all the other operations are its retries
 */
export function detachAll(state: LockState, wait: Wait, result: LockResult): LockOperation | undefined {
  const operations = wait.operations.splice(0);
  for (const operation of operations) finishDetached(state, operation, result);
  const [first, ...others] = operations;
  if (others.length === 0) return first;
  const key = state.rules.tracksRetries ? first?.key : undefined;
  const areRetries = key !== undefined && others.every((other) => other.key === key);
  if (!areRetries || result.type === "error" || others.length > state.limits.maxToldRetries) return undefined;
  for (const retry of others) state.keys.addRetry(key, retry);
  return first;
}

function finishDetached(state: LockState, operation: LockOperation, result: LockResult): void {
  const { ingress, sequence, key } = operation;
  state.transitions.note(changes.detached, ingress, sequence);
  state.waitingOperations -= 1;
  if (key !== undefined) key.pending -= 1;
  state.finishWaiting(operation, result);
}

/**
 * Records that only this acquire and its retries were answered with the hold, so cancelling them can release the hold.
 */
export function linkGrant(state: LockState, hold: Hold | PermitHold, operation: LockOperation): void {
  noteLink(state, hold, operation);
  hold.soleOperation = operation;
  state.ingresses.find(operation.ingress)?.granted.set(operation.sequence, hold);
}

/** Like {@link linkGrant}, for the holds of a multi-lock. */
export function linkGrants(state: LockState, holds: readonly Hold[], operation: LockOperation): void {
  if (holds.length === 0) return;
  for (const hold of holds) {
    noteLink(state, hold, operation);
    hold.soleOperation = operation;
  }
  state.ingresses.find(operation.ingress)?.granted.set(operation.sequence, new Set(holds));
}

function noteLink({ transitions }: LockState, { serial }: Hold | PermitHold, operation: LockOperation): void {
  transitions.note(changes.answered, serial, operation.ingress, operation.sequence);
}

/**
 * Stops any cancel from releasing the hold. Call it when the hold ends, or when a second request is answered with it.
 * Cancelling one of the two requests must not release the hold: the other's reply may have arrived, and a client that
 * disconnects during a renewal still relies on its earlier grant.
 */
export function unlinkGrant(state: LockState, hold: Hold | PermitHold): void {
  const operation = hold.soleOperation;
  if (operation === undefined) return;
  state.transitions.note(changes.unanswered, hold.serial);
  hold.soleOperation = undefined;
  const granted = state.ingresses.find(operation.ingress)?.granted;
  const holds = granted?.get(operation.sequence);
  if (holds === hold) granted?.delete(operation.sequence);
  else if (holds instanceof Set && hold.kind === "hold") {
    holds.delete(hold);
    if (holds.size === 0) granted?.delete(operation.sequence);
  }
}

/** Whether the hold has so far been reported only to this operation and its retries. See {@link linkGrant}. */
export function isLinkedTo(hold: Hold | PermitHold, ingress: number, sequence: number): boolean {
  return hold.soleOperation?.ingress === ingress && hold.soleOperation.sequence === sequence;
}

/** The name of the limit that would be exceeded by adding this many queue positions, or undefined. */
export function waiterLimit(state: LockState, positions: number): string | undefined {
  const waiting = Math.max(state.waiters + positions, state.waitingOperations + 1);
  return waiting > state.limits.maxWaiters ? "maxWaiters" : undefined;
}

export function enterQueue(state: LockState, position: QueuePosition): void {
  const { lock } = position;
  if (lock.queue.size === 0) state.locks.contested.push(lock);
  state.transitions.note(changes.entered, lock.hash, position.serial, codeOfMode(position.mode));
  lock.enter(position);
  state.waiters += 1;
}

export function enterSemaphore(state: LockState, waiter: PermitWaiter): void {
  const { semaphore, claimant } = waiter;
  if (semaphore.queue.size === 0) state.semaphores.contested.push(semaphore);
  state.transitions.note(changes.entered, semaphore.hash, waiter.serial, waiter.permits);
  semaphore.queue.push(waiter);
  claimant.others.addPermitWaiter(waiter);
  state.waiters += 1;
}

/** Removes a wait from its queues. The caller must still answer its operations. */
export function leaveQueues(state: LockState, wait: Wait): void {
  const { claimant } = wait;
  state.deadlines.cancel(wait);
  switch (wait.kind) {
    case "waiter":
      claimant.removeWaiter(wait);
      leaveQueue(state, wait);
      return;
    case "multiLock":
      claimant.others.removeMultiLock(wait);
      for (const position of wait.positions) leaveQueue(state, position);
      return;
    case "permitWaiter":
      claimant.others.removePermitWaiter(wait);
      leaveSemaphore(state, wait);
      return;
    default:
      unreachable(wait);
  }
}

/** Ends a wait and answers its operations with `result`. The caller must then call `grantFreed`. */
export function removeWait(state: LockState, wait: Wait, result: LockResult): LockOperation | undefined {
  leaveQueues(state, wait);
  if (wait.kind === "waiter") state.freed.add(wait.lock);
  else if (wait.kind === "permitWaiter") state.freed.add(wait.semaphore);
  else for (const { lock } of wait.positions) state.freed.add(lock);
  const only = detachAll(state, wait, result);
  state.claimants.dropIfIdle(wait.claimant);
  return only;
}

function leaveSemaphore(state: LockState, waiter: PermitWaiter): void {
  const { semaphore } = waiter;
  state.transitions.note(changes.left, semaphore.hash, waiter.serial);
  semaphore.queue.remove(waiter);
  if (semaphore.queue.size === 0) state.semaphores.contested.remove(semaphore);
  state.waiters -= 1;
}

function leaveQueue(state: LockState, position: QueuePosition): void {
  const { lock } = position;
  state.transitions.note(changes.left, lock.hash, position.serial);
  lock.leave(position);
  if (lock.queue.size === 0) state.locks.contested.remove(lock);
  state.waiters -= 1;
}
