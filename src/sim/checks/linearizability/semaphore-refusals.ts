import { unreachable } from "../../../core/kernel/assert.ts";
import type { Refused } from "./client-operation.ts";
import { ownOf, some } from "./holds.ts";
import type { SessionEnd } from "./lock-operation.ts";
import type { PermitAcquire, PermitRelease } from "./semaphore-operation.ts";
import { afterLeases, type PermitHeld, type SemaphoreState, sumOf } from "./semaphore-state.ts";

type Refusable = PermitAcquire | PermitRelease | SessionEnd;

/** The states consistent with a refusal. */
export function refuse(
  state: SemaphoreState,
  input: Refusable,
  refusal: Refused,
  nowUs: number,
): readonly SemaphoreState[] {
  const isOwn = ownOf(input);
  switch (refusal.code) {
    case "deadlock":
    case "lock_held":
      return tooFew(state, input, isOwn, nowUs);
    case "not_owner":
      return some(afterLeases(state, nowUs, isOwn)).filter(({ holds }) => holds.length > 0);
    case "session_expired":
      return some(afterLeases(state, nowUs, isOwn));
    case "not_held":
      return some(afterLeases(state, nowUs, () => true));
    case "stale_token":
      return otherToken(state, input, isOwn, refusal.highest);
    case "semaphore_limit": {
      const { limit } = state;
      const differs = input.type === "acquirePermits" && limit !== undefined && limit !== input.limit;
      return differs && limit === refusal.limit ? [state] : [];
    }
    case "permits_conflict": {
      if (input.type !== "acquirePermits" || state.limit !== input.limit) return [];
      const has = state.holds.find(isOwn)?.permits;
      return has !== undefined && has !== input.permits && has === refusal.permits ? [state] : [];
    }
    case "upgrade_conflict":
      return [];
    default:
      return unreachable(refusal.code);
  }
}

/** Either too few permits are free or an earlier waiter blocks the request. */
function tooFew(
  state: SemaphoreState,
  input: Refusable,
  isOwn: (hold: PermitHeld) => boolean,
  nowUs: number,
): readonly SemaphoreState[] {
  if (input.type !== "acquirePermits" || state.limit !== input.limit) return [];
  const left = afterLeases(state, nowUs, isOwn);
  if (left === undefined || left.holds.length === 0) return [];
  return input.behind || sumOf(left.holds) + input.permits > input.limit ? [left] : [];
}

/** Only a release with a token can have a stale one. @param token the hold's token, as the refusal shows it */
function otherToken(
  state: SemaphoreState,
  input: Refusable,
  isOwn: (hold: PermitHeld) => boolean,
  token: number | undefined,
): readonly SemaphoreState[] {
  if (input.type !== "releasePermits" || input.token === undefined || input.token === token) return [];
  return state.holds.flatMap((hold) => {
    if (!isOwn(hold)) return [];
    if (hold.token === token || token === undefined) return [state];
    // The slots of a grant whose answer was lost are unknown, but its token must have risen in enough of them.
    const passed = state.highest.slice(0, state.limit).filter((highest) => highest >= token).length;
    if (hold.token !== undefined || hold.permits + passed > (state.limit ?? 0)) return [];
    return [{ ...state, holds: state.holds.map((other) => (other === hold ? { ...hold, token } : other)) }];
  });
}
