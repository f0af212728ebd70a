import { assert } from "../kernel/assert.ts";
import { type CommonCommand, limitReached } from "../machine/types.ts";
import type { LockCommand } from "./commands.ts";
import { removeHold, renewLockToken } from "./holds.ts";
import { LockKey } from "./idempotency.ts";
import { attach, SESSION_EXPIRED, unlinkGrant } from "./operations.ts";
import { removePermitHold, renewToken } from "./permits.ts";
import type { Claimant, Hold, LockOperation } from "./records.ts";
import type { PermitHold } from "./semaphores.ts";
import type { LockState } from "./state.ts";
import type { LockError, LockGrant, StoredResult } from "./results.ts";
import type { LockMode, Principal } from "./types.ts";
import { endOf, refusingHolders, refusingPermitHolders } from "./views.ts";

/*
 * A request with an idempotency key gets at most one grant (rules Q1, L7).
 *
 * The key tracks the attempts that were answered with the grant: the first operation and its retries. An attempt is
 * cancelled when its client disconnects. After the last one is cancelled, the grant is kept for `unheardGrantKeepMs`,
 * so that a retry can find it, and is then released. The key keeps its result, and a later retry learns that the grant
 * has ended. If the key were dropped with the grant, the retry would get a second grant with another token.
 *
 * Once a request without the key has been answered with the same hold, no cancel releases it.
 */

/** Any command of the control machine. */
type Submitted = LockCommand | CommonCommand | { readonly type: "access" | "recordBackup" | "claimLedgerKey" };

export function claimKey(state: LockState, key: string, fingerprint: number, command: Submitted): LockKey {
  const record = new LockKey(key, fingerprint, isAcquire(command) ? command.principal : undefined, state.nextSerial());
  state.keys.add(record);
  return record;
}

/** A retry of a finished request gets its result. A retry of a waiting request joins its wait. */
export function retry(state: LockState, keyless: LockOperation, known: LockKey, command: Submitted): void {
  const operation = { ...keyless, key: known };
  const { result, wait, principal } = known;
  if (result !== undefined && state.rules.tracksRetries) {
    state.finish(operation, answerRetry(state, known, result, operation, command));
  } else if (result !== undefined) {
    // Either reply may have arrived, so a late cancel of the first attempt or of this retry must not release the lock.
    if (principal !== undefined) unlinkResult(state, state.claimants.findPrincipal(principal), result);
    state.finish(operation, result);
  } else if (wait !== undefined && isAcquire(command)) {
    if (state.waitingOperations < state.limits.maxWaiters)
      attach(state, wait, operation, command.waitMs, command.ttlMs);
    else state.finish(keyless, limitReached("maxWaiters"));
  }
}

/** Stops any cancel from releasing the holds that the result granted, if they still exist. */
function unlinkResult(state: LockState, claimant: Claimant | undefined, result: StoredResult): void {
  if (claimant === undefined) return;
  if (result.type === "permitsGranted") {
    const hold = claimant.permitHold(result.semaphore);
    if (hold?.token === result.fencingToken) unlinkGrant(state, hold);
  }
  for (const { lock, fencingToken } of grantsOf(result)) {
    const hold = claimant.hold(lock);
    if (hold?.lock.token === fencingToken) unlinkGrant(state, hold);
  }
}

type AnyAcquire = Extract<LockCommand, { type: "acquire" | "acquireAll" | "acquirePermits" }>;

function isAcquire(command: Submitted): command is AnyAcquire {
  return command.type === "acquire" || command.type === "acquireAll" || command.type === "acquirePermits";
}

/**
 * Returns the up-to-date result for a retry of a finished request.
 *
 * @param first the stored result
 */
function answerRetry(
  state: LockState,
  key: LockKey,
  first: StoredResult,
  operation: LockOperation,
  command: Submitted,
): StoredResult {
  const result = refreshResult(state, key.principal, first, command);
  if (!isGrant(result)) return result;
  state.keys.setResult(key, result);
  trackRetry(state, key, operation);
  return result;
}

/** Records that a retry was answered with the key's grant. */
function trackRetry(state: LockState, key: LockKey, operation: LockOperation): void {
  const holds = ownHolds(state, key);
  if (holds.length === 0) return;
  if (key.retries.length < state.limits.maxToldRetries) state.keys.addRetry(key, operation);
  else for (const hold of holds) unlinkGrant(state, hold);
  if (!key.isKept) return;
  key.isKept = false;
  state.retainKey(key);
}

/** Handles the cancellation of the operation that first got the grant. */
export function cancelFirst(state: LockState, key: LockKey): void {
  key.isFirstGone = true;
  keepIfUnheard(state, key);
}

/** Handles the cancellation of a retry. */
export function cancelRetry(state: LockState, key: LockKey, ingress: number, sequence: number): void {
  state.keys.removeRetry(key, ingress, sequence);
  keepIfUnheard(state, key);
}

/** Releases a grant that was kept for a retry, after no retry came in time. The caller must then call `grantFreed`. */
export function releaseKept(state: LockState, key: LockKey): void {
  key.isKept = false;
  for (const hold of ownHolds(state, key)) giveBack(state, hold);
  state.retainKey(key);
}

export function giveBack(state: LockState, hold: Hold | PermitHold): void {
  if (hold.kind === "hold") {
    removeHold(state, hold);
    state.freed.add(hold.lock);
  } else {
    removePermitHold(state, hold);
    state.freed.add(hold.semaphore);
  }
}

function keepIfUnheard(state: LockState, key: LockKey): void {
  if (!key.isFirstGone || key.retries.length > 0 || ownHolds(state, key).length === 0) return;
  key.isKept = true;
  state.deadlines.schedule(key, state.nowMs + state.limits.unheardGrantKeepMs);
}

/** The holds of the key's grant that no other request was answered with. */
function ownHolds(state: LockState, key: LockKey): (Hold | PermitHold)[] {
  const { principal, result } = key;
  const claimant = principal === undefined ? undefined : state.claimants.findPrincipal(principal);
  if (claimant === undefined || result === undefined) return [];
  const holds: (Hold | PermitHold | undefined)[] =
    result.type === "permitsGranted"
      ? [claimant.permitHold(result.semaphore)]
      : grantsOf(result).map(({ lock }) => claimant.hold(lock));
  return holds.filter((hold) => hold !== undefined).filter((hold) => hold.soleOperation?.key === key);
}

type Result<Type extends StoredResult["type"]> = Extract<StoredResult, { type: Type }>;
type Grant = Result<"granted" | "grantedAll" | "permitsGranted">;

const NOT_HELD: LockError = { type: "error", code: "not_held" };

/**
 * Brings a stored result up to date for a retry: it reports the remaining lease, or that the hold has ended. Otherwise
 * a retry would report the original lease even after that lease had expired and another holder had written.
 *
 * @param principal the principal of the original request, if that was an acquire
 */
function refreshResult(
  state: LockState,
  principal: Principal | undefined,
  result: StoredResult,
  command: Submitted,
): StoredResult {
  const claimant = principal === undefined ? undefined : state.claimants.findPrincipal(principal);
  switch (result.type) {
    case "granted":
    case "grantedAll":
    case "permitsGranted": {
      if (claimant !== undefined && stillHolds(claimant, result)) return refreshGrant(state, claimant, result);
      const isOver = principal?.kind === "session" && state.sessions.find(principal.id) === undefined;
      return isOver ? SESSION_EXPIRED : NOT_HELD;
    }
    case "sessionOpened": {
      const session = state.sessions.find(result.session);
      if (session === undefined) return SESSION_EXPIRED;
      return { ...result, expiresInMs: Math.max(0, session.deadlineMs - state.nowMs) };
    }
    case "fenceAccepted": {
      // If the fence has since seen a newer token, this holder must not write.
      const highest = command.type === "fence" ? (state.fences.find(command.resource) ?? 0) : 0;
      return highest > result.highest ? { type: "error", code: "stale_token", highest } : result;
    }
    case "error":
      return refreshError(state, claimant, result, command);
    default:
      return result;
  }
}

function isGrant(result: StoredResult): result is Grant {
  return result.type === "granted" || result.type === "grantedAll" || result.type === "permitsGranted";
}

/** The lock grants in a result, excluding permits. */
function grantsOf(result: StoredResult): readonly LockGrant[] {
  if (result.type === "granted") return [result];
  return result.type === "grantedAll" ? result.grants : [];
}

/** Whether the claimant still holds everything that the result granted. */
function stillHolds(claimant: Claimant | undefined, result: StoredResult): boolean {
  if (claimant === undefined || !isGrant(result)) return false;
  if (result.type === "permitsGranted") return claimant.permitHold(result.semaphore)?.token === result.fencingToken;
  return grantsOf(result).every(({ lock, fencingToken }) => claimant.hold(lock)?.lock.token === fencingToken);
}

/** @param claimant must still hold the whole grant */
function refreshGrant(state: LockState, claimant: Claimant, result: Grant): StoredResult {
  if (result.type === "permitsGranted") {
    const hold = claimant.permitHold(result.semaphore);
    assert(hold !== undefined, "the granted permits must still be held");
    renewToken(state, hold);
    return { ...result, fencingToken: hold.token, expiresInMs: remainingMs(state, hold) };
  }
  const grants = grantsOf(result).map((grant): LockGrant => {
    const hold = claimant.hold(grant.lock);
    assert(hold !== undefined, "the granted locks must still be held");
    renewLockToken(state, hold.lock);
    return { ...grant, fencingToken: hold.lock.token, expiresInMs: remainingMs(state, hold) };
  });
  const [first] = grants;
  return result.type === "granted" && first !== undefined ? first : { type: "grantedAll", grants };
}

function remainingMs(state: LockState, hold: Hold | PermitHold): number {
  return Math.max(0, endOf(state, hold) - state.nowMs);
}

/** A refusal stays a refusal even if the lock is now free, but it lists the current holders. */
function refreshError(
  state: LockState,
  claimant: Claimant | undefined,
  error: LockError,
  command: Submitted,
): LockError {
  switch (error.code) {
    case "lock_held":
    case "upgrade_conflict":
      return { ...error, holders: currentHolders(state, command, error.lock, claimant) };
    case "not_owner": {
      const name =
        command.type === "release" ? command.lock : command.type === "releasePermits" ? command.semaphore : "";
      const holders = currentHolders(state, command, name, undefined);
      return holders.length === 0 ? NOT_HELD : { ...error, holders };
    }
    case "stale_token": {
      const seen = command.type === "fence" ? state.fences.find(command.resource) : undefined;
      return seen === undefined ? error : { ...error, highest: seen };
    }
    default:
      return error;
  }
}

function currentHolders(state: LockState, command: Submitted, name: string, except: Claimant | undefined) {
  if (command.type === "acquirePermits" || command.type === "releasePermits") {
    const semaphore = state.semaphores.find(name);
    return semaphore === undefined ? [] : refusingPermitHolders(state, semaphore);
  }
  const lock = state.locks.find(name);
  return lock === undefined ? [] : refusingHolders(state, lock, except);
}

/**
 * Whether the command requests only what its principal already holds. Such a command renews a lease and may use the
 * reserved capacity (rule R9). Otherwise, on a full disk, sessions could still be renewed but the locks of named owners
 * would expire while in use.
 */
export function isRenewal(state: LockState, command: Submitted): boolean {
  if (!isAcquire(command)) return false;
  const claimant = state.claimants.findPrincipal(command.principal);
  if (claimant === undefined) return false;
  if (command.type === "acquirePermits") {
    return claimant.permitHold(command.semaphore)?.slots.length === command.permits;
  }
  const requests = command.type === "acquire" ? [command] : command.locks;
  return requests.every(({ lock, mode }) => holdsInMode(claimant, lock, mode));
}

/** Whether the request with this key was granted and the grant is still held. */
export function isRetryOfHold(state: LockState, key: string): boolean {
  const { principal, result } = state.keys.find(key) ?? {};
  if (principal === undefined || result === undefined) return false;
  return stillHolds(state.claimants.findPrincipal(principal), result);
}

/** Whether the claimant holds the lock in this mode or a stronger one. A shared hold does not cover `exclusive`. */
function holdsInMode(claimant: Claimant, lock: string, mode: LockMode): boolean {
  const held = claimant.hold(lock)?.lock.mode;
  return held !== undefined && (held === "exclusive" || mode === "shared");
}
