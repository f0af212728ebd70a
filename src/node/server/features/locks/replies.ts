import { ApiError } from "../../../../api/errors.ts";
import { assert } from "../../../../core/kernel/assert.ts";
import type { ControlResult } from "../../../../core/control/types.ts";
import type { LockError, LockGrant, PermitGrant } from "../../../../core/locks/results.ts";
import type { LockView, RefusingHolder, SemaphoreView } from "../../../../core/locks/types.ts";
import { expectResult, lockError } from "../../plumbing/groups/control-errors.ts";
import type { Leadership } from "../../plumbing/groups/control-group.ts";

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

/** A lock's state without its value, which can be long and would multiply the size of a page of locks. */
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

function permitHolder({ owner, heldForMs, expiresInMs }: RefusingHolder) {
  return { owner, held_for_ms: heldForMs, expires_in_ms: expiresInMs };
}
