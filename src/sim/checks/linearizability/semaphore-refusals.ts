import { unreachable } from "../../../core/kernel/assert.ts";
import type { Refused } from "./client-operation.ts";
import { ownOf, some } from "./holds.ts";
import type { SessionEnd } from "./lock-operation.ts";
import type { PermitAcquire, PermitRelease } from "./semaphore-operation.ts";
import { afterLeases, type PermitHeld, rises, type SemaphoreState, sumOf, withHold } from "./semaphore-state.ts";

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
      return otherToken(state, input, refusal.highest, nowUs);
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

/**
 * The states after a `stale_token` refusal, which only a release with a token can get. @param token the hold's token,
 * as the refusal shows it
 */
function otherToken(
  state: SemaphoreState,
  input: Refusable,
  token: number | undefined,
  nowUs: number,
): readonly SemaphoreState[] {
  if (input.type !== "releasePermits" || input.token === undefined || input.token === token) return [];
  return state.holds.filter(ownOf(input)).flatMap((hold) => {
    if (hold.token === token || token === undefined) return [state];
    return hold.token === undefined ? withToken(state, hold, token, nowUs) : [];
  });
}

/** For a hold whose grant was never answered: one state for each set of slots that it may have got with `token`. */
function withToken(state: SemaphoreState, hold: PermitHeld, token: number, nowUs: number): readonly SemaphoreState[] {
  const { limit = 0 } = state;
  const possible = Array.from({ length: limit }, (_, slot) => slot).filter((slot) => rises(state, [slot], token));
  return subsetsOf(possible, hold.permits).flatMap((slots) => {
    const free = afterLeases(state, nowUs, (other) => other.slots?.some((slot) => slots.includes(slot)) === true);
    return free === undefined ? [] : [withHold(free, limit, { ...hold, slots, token })];
  });
}

/** All subsets of this size. There are few, because the workloads' semaphores have only a few slots. */
function subsetsOf(slots: readonly number[], size: number): number[][] {
  if (size === 0) return [[]];
  return slots.flatMap((slot, i) => subsetsOf(slots.slice(i + 1), size - 1).map((rest) => [slot, ...rest]));
}
