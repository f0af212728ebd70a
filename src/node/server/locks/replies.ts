import { ApiError } from "../../../api/errors.ts";
import { shownName } from "../../../api/names.ts";
import { assert, unreachable } from "../../../core/kernel/assert.ts";
import type { ControlResult } from "../../../core/control/types.ts";
import type { LockError, LockGrant, PermitGrant } from "../../../core/locks/results.ts";
import type { LockView, RefusingHolder, SemaphoreView, WaitEdge } from "../../../core/locks/types.ts";
import { nodeLimits } from "../../limits.ts";
import type { Leadership } from "../cluster/control-group.ts";

type Result<Type extends ControlResult["type"]> = Extract<ControlResult, { readonly type: Type }>;

export function grantOutput(grant: LockGrant, leadership: Leadership) {
  return {
    status: "acquired" as const,
    lock_name: grant.lock,
    lock_type: grant.mode,
    owner: grant.owner,
    fencing_token: grant.fencingToken,
    session: grant.principalId,
    expires_in_ms: grant.expiresInMs,
    leader: leadership.leader ?? null,
    term: leadership.term,
  };
}

export function grantsOutput({ grants }: Result<"grantedAll">, leadership: Leadership) {
  const [first] = grants;
  assert(first !== undefined, "a multi-lock has at least one grant");
  return {
    status: "acquired" as const,
    locks: grants.map((grant) => ({
      lock_name: grant.lock,
      lock_type: grant.mode,
      fencing_token: grant.fencingToken,
      expires_in_ms: grant.expiresInMs,
    })),
    owner: first.owner,
    session: first.principalId,
    leader: leadership.leader ?? null,
    term: leadership.term,
  };
}

export function permitsOutput(grant: PermitGrant, leadership: Leadership) {
  return {
    status: "acquired" as const,
    semaphore: grant.semaphore,
    permits: grant.permits,
    limit: grant.limit,
    slots: grant.slots,
    owner: grant.owner,
    fencing_token: grant.fencingToken,
    session: grant.principalId,
    expires_in_ms: grant.expiresInMs,
    leader: leadership.leader ?? null,
    term: leadership.term,
  };
}

export function releasedOutput(released: Result<"released">) {
  return { status: "released" as const, lock_name: released.lock, ...releaseOutput(released) };
}

export function permitsReleasedOutput(released: Result<"permitsReleased">) {
  return { status: "released" as const, semaphore: released.semaphore, ...releaseOutput(released) };
}

function releaseOutput({ releasedBy, fencingToken, grantedTo }: Result<"released" | "permitsReleased">) {
  const token = fencingToken === undefined ? {} : { fencing_token: fencingToken };
  return { released_by: releasedBy, ...token, granted_to: grantedTo ?? null };
}

export function sessionClosedOutput(session: string, { released, releasedSemaphores }: Result<"sessionClosed">) {
  return { status: "released" as const, session, released, released_semaphores: releasedSemaphores };
}

/** A lock's state with its value. @param nowMs the current lease time, for computing ages */
export function lockOutput(view: LockView, nowMs: number, index: number) {
  const { lock, value } = view;
  return {
    lock_name: lock,
    ...lockState(view, nowMs),
    ...(value === undefined ? {} : { value }),
    as_of_index: index,
  };
}

export function listedLock(view: LockView, nowMs: number) {
  return { ...lockState(view, nowMs), ...(view.value !== undefined && { election: true as const }) };
}

/** Omits the value, which can be long and would multiply the size of a page of locks. */
function lockState(view: LockView, nowMs: number) {
  const { mode, holders, waiters, fencingToken, revision, holderTimes, waiterTimes } = view;
  return {
    status: mode === undefined ? ("available" as const) : ("held" as const),
    ...(mode === undefined ? {} : { type: mode }),
    owners: holders.map((holder) => holder.owner),
    waiters: waiters.map((waiter): [string, LockView["waiters"][number]["mode"]] => [waiter.owner, waiter.mode]),
    fencing_token: fencingToken ?? null,
    holders: holderTimes.map(({ owner, mode: lockType, grantedAtMs, endsAtMs }) => ({
      owner,
      lock_type: lockType,
      held_for_ms: since(grantedAtMs, nowMs),
      expires_in_ms: since(nowMs, endsAtMs),
    })),
    queue: waiterTimes.map(({ owner, mode: lockType, enqueuedAtMs }) => ({
      owner,
      lock_type: lockType,
      waiting_for_ms: since(enqueuedAtMs, nowMs),
    })),
    revision,
  };
}

export function semaphoreOutput(view: SemaphoreView, nowMs: number, index: number) {
  return { ...semaphoreState(view, nowMs), as_of_index: index };
}

export function semaphoreState(view: SemaphoreView, nowMs: number) {
  return {
    semaphore: view.semaphore,
    limit: view.limit ?? null,
    available: view.available ?? null,
    holders: view.holders.map(({ owner, slots, fencingToken, grantedAtMs, endsAtMs }) => ({
      owner,
      permits: slots.length,
      slots,
      fencing_token: fencingToken,
      held_for_ms: since(grantedAtMs, nowMs),
      expires_in_ms: since(nowMs, endsAtMs),
    })),
    queue: view.waiters.map(({ owner, permits, enqueuedAtMs }) => ({
      owner,
      permits,
      waiting_for_ms: since(enqueuedAtMs, nowMs),
    })),
  };
}

/** The ms between two lease times, clamped at 0 because a node's lease clock may lag its applied entries. */
export function since(fromMs: number, toMs: number): number {
  return Math.max(0, toMs - fromMs);
}

/** Narrows a result to the command's success type. @throws {ApiError} if the result is an error */
export function expectResult<T extends Exclude<ControlResult["type"], "error">>(
  result: ControlResult,
  type: T,
): Extract<ControlResult, { type: T }> {
  if (result.type === "error") throw lockError(result);
  assert(result.type === type, `expected the result ${type}, got ${result.type}`);
  return result as Extract<ControlResult, { type: T }>;
}

/**
 * {@link expectResult} for an acquire. A retry with an idempotency key gets the stored outcome, although the grant may
 * have ended or the lock may be free by now, so the error advises a new key.
 *
 * @param key the request's idempotency key, if any
 */
export function expectGrant<T extends "granted" | "grantedAll" | "permitsGranted">(
  result: ControlResult,
  type: T,
  key: string | undefined,
): Extract<ControlResult, { type: T }> {
  if (result.type !== "error") return expectResult(result, type);
  if (result.code === "not_held") throw new ApiError("not_held", { message: GRANT_OVER });
  const error = type === "permitsGranted" ? permitError(result) : lockError(result);
  if (key === undefined || result.code !== "lock_held") throw error;
  const { details = {} } = error;
  throw new ApiError(error.code, { message: `${error.message} ${NEW_KEY}`, details });
}

const NEW_KEY = "An Idempotency-Key always returns its first outcome: retry with a new key.";
const GRANT_OVER = `The grant for this request has expired or was released. ${NEW_KEY}`;

/** {@link expectResult} for a release. If the request misidentifies the holder, the error explains how to name it. */
export function expectRelease<T extends "released" | "permitsReleased">(
  result: ControlResult,
  type: T,
  { owner, session, fencing_token: token }: ReleaseInput,
): Extract<ControlResult, { type: T }> {
  if (result.type !== "error") return expectResult(result, type);
  const error = type === "permitsReleased" ? permitError(result) : lockError(result);
  if (result.code !== "not_owner") throw error;
  const isShown = result.holders.some((holder) => holder.owner === owner);
  const isShared = owner === undefined && session === undefined && token !== undefined && result.holders.length > 1;
  if (!isShown && !isShared) throw error;
  const { details = {} } = error;
  throw new ApiError("not_owner", { message: isShown ? NO_OWNER : SHARED_TOKEN, details });
}

interface ReleaseInput {
  readonly owner?: string | undefined;
  readonly session?: string | undefined;
  readonly fencing_token?: number | undefined;
}

const NO_OWNER =
  "This is the holder's display name, not an owner name: pass session-N as `session`, or identify any other holder by its `fencing_token`.";
const SHARED_TOKEN = "Several readers share this token: name one of them as `owner` or `session`.";

export function permitError(error: LockError): ApiError {
  switch (error.code) {
    case "lock_held":
      return new ApiError("lock_held", {
        message:
          "Not enough permits are free, or other waiters are ahead of you: wait longer with `timeout`, or retry later.",
        details: { semaphore: error.lock, holders: error.holders.map(permitHolder) },
      });
    case "not_owner":
      return new ApiError("not_owner", {
        message: "You hold no permits of this semaphore; others do.",
        details: { holders: error.holders.map(permitHolder) },
      });
    case "not_held":
      return new ApiError("not_held", { message: "No permits of this semaphore are held." });
    default:
      return lockError(error);
  }
}

export function lockError(error: LockError): ApiError {
  switch (error.code) {
    case "lock_held":
      return new ApiError("lock_held", {
        message: heldMessage(error.lock, error.holders.length > 0),
        details: { lock_name: error.lock, holders: error.holders.map(holder) },
      });
    case "upgrade_conflict":
      return new ApiError("upgrade_conflict", {
        details: { lock_name: error.lock, holders: error.holders.map(holder) },
      });
    case "not_owner":
      return new ApiError("not_owner", { details: { holders: error.holders.map(holder) } });
    case "deadlock":
      return new ApiError("deadlock", { details: shownCycle(error.cycle) });
    case "not_held":
    case "session_expired":
    case "cancelled":
      return new ApiError(error.code);
    case "semaphore_limit":
      return new ApiError("semaphore_limit", {
        message: `The semaphore is in use with limit=${error.limit}: use that limit, or wait until it has no holders or waiters.`,
        details: { limit: error.limit },
      });
    case "permits_conflict":
      return new ApiError("permits_conflict", {
        message: `You already hold permits: send permits=${error.permits} to renew them, or release them first.`,
        details: { permits: error.permits },
      });
    case "stale_token":
      return new ApiError("stale_token", { details: { highest: error.highest } });
    // This entry had no effect, but an earlier proposal of the same request may have had one.
    case "stale_operation":
      return new ApiError("outcome_unknown");
    case "idempotency_key_reused":
      return new ApiError("bad_request", {
        message: "This Idempotency-Key was used for another request: each request needs its own.",
        details: { reason: "idempotency_key_reused" },
      });
    case "limit":
      return new ApiError("limit", { details: { limit: error.limit } });
    default:
      return unreachable(error);
  }
}

/** A free lock can still block a request, if a multi-lock waiter is queued on it while waiting for another lock. */
function heldMessage(lock: string, isHeld: boolean): string {
  const inTheWay = isHeld ? "is held" : "is free now, but has waiters ahead of you or was held when you asked";
  return `The lock ${shownName(lock)} ${inTheWay}: wait longer with \`timeout\`, or retry later.`;
}

function holder({ owner, mode, heldForMs, expiresInMs }: RefusingHolder) {
  return { owner, lock_type: mode, held_for_ms: heldForMs, expires_in_ms: expiresInMs };
}

function permitHolder({ owner, heldForMs, expiresInMs }: RefusingHolder) {
  return { owner, held_for_ms: heldForMs, expires_in_ms: expiresInMs };
}

/** Omits the middle of a long cycle. Both ends are adjacent to the rejected request. */
function shownCycle(cycle: readonly WaitEdge[]): Readonly<Record<string, unknown>> {
  if (cycle.length <= nodeLimits.maxShownWaits) return { cycle: cycle.map(edge) };
  const half = nodeLimits.maxShownWaits / 2;
  const ends = [...cycle.slice(0, half), ...cycle.slice(-half)];
  return { cycle: ends.map(edge), cycle_length: cycle.length };
}

function edge({ owner, lock, mode, blockedBy }: WaitEdge) {
  if (mode === "semaphore") return { owner, semaphore: lock, blocked_by: blockedBy };
  return { owner, lock_name: lock, lock_type: mode, blocked_by: blockedBy };
}
