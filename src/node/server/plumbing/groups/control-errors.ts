/** Turns the results of the control group's state machine into values or API errors. */
import { ApiError } from "../../../../api/errors.ts";
import { shownName } from "../../../../api/names.ts";
import type { ControlResult } from "../../../../core/control/types.ts";
import { assert, unreachable } from "../../../../core/kernel/assert.ts";
import type { LockError } from "../../../../core/locks/results.ts";
import type { RefusingHolder, WaitEdge } from "../../../../core/locks/types.ts";
import { nodeLimits } from "../../../limits.ts";

/** Narrows a result to the command's success type. @throws {ApiError} if the result is an error */
export function expectResult<T extends Exclude<ControlResult["type"], "error">>(
  result: ControlResult,
  type: T,
): Extract<ControlResult, { type: T }> {
  if (result.type === "error") throw lockError(result);
  assert(result.type === type, `expected the result ${type}, got ${result.type}`);
  return result as Extract<ControlResult, { type: T }>;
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

/**
 * Omits the middle of a long deadlock cycle. The first and last edges are kept, because they are closest to the
 * rejected request.
 */
function shownCycle(cycle: readonly WaitEdge[]): Readonly<Record<string, unknown>> {
  if (cycle.length <= nodeLimits.maxShownWaits) return { cycle: cycle.map(edge) };
  const half = nodeLimits.maxShownWaits / 2;
  const ends = [...cycle.slice(0, half), ...cycle.slice(-half)];
  return { cycle: ends.map(edge), cycle_length: cycle.length };
}

export function edge({ owner, lock, mode, blockedBy }: WaitEdge) {
  if (mode === "semaphore") return { owner, semaphore: lock, blocked_by: blockedBy };
  return { owner, lock_name: lock, lock_type: mode, blocked_by: blockedBy };
}
