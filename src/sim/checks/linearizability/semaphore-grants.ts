import type { PermitsGranted } from "./client-operation.ts";
import { holdOf, isDue } from "./holds.ts";
import type { PermitAcquire } from "./semaphore-operation.ts";
import {
  afterLeases,
  areSame,
  areSlots,
  rises,
  type PermitHeld,
  type SemaphoreState,
  sumOf,
  withHold,
} from "./semaphore-state.ts";

/** The states after an answered grant: a re-entry, or a grant of slots that may be free. */
export function grant(
  state: SemaphoreState,
  input: PermitAcquire,
  output: PermitsGranted,
  nowUs: number,
): readonly SemaphoreState[] {
  const { principal, shown, untilUs, permits, limit } = input;
  const { slots, token } = output;
  if (output.limit !== limit || slots.length !== permits || !areSlots(slots, limit)) return [];
  const hold: PermitHeld = { principal, shown, untilUs, permits, slots, token };
  const own = holdOf(state, principal);
  if (own?.slots !== undefined && own.token === token && areSame(own.slots, slots) && state.limit === limit) {
    return [withHold(state, limit, hold)];
  }
  const left = withoutOwn(state, input, nowUs);
  if (left === undefined || !rises(left, slots, token)) return [];
  const free = afterLeases(left, nowUs, (other) => other.slots?.some((slot) => slots.includes(slot)) === true);
  return free === undefined ? [] : [withHold(free, limit, hold)];
}

/**
 * The states after a grant whose answer was lost. Such a grant may be released at any time (rule L7). A renewal matters
 * only if it shortens the lease.
 */
export function grantUnknown(state: SemaphoreState, input: PermitAcquire, nowUs: number): readonly SemaphoreState[] {
  const { principal, shown, untilUs, permits, limit } = input;
  const own = holdOf(state, principal);
  const states: SemaphoreState[] = [];
  if (own !== undefined && own.permits === permits && state.limit === limit && untilUs < own.untilUs) {
    states.push(withHold(state, limit, { ...own, untilUs }));
  }
  const left = withoutOwn(state, input, nowUs);
  const standing = left?.holds.filter((hold) => !isDue(hold, nowUs)) ?? [];
  if (left !== undefined && sumOf(standing) + permits <= limit) {
    const lost = { principal, shown, untilUs: Number.NEGATIVE_INFINITY, permits, slots: undefined, token: undefined };
    states.push(withHold(left, limit, lost));
  }
  return states;
}

/** The state without the principal's hold and without holds under a different limit, if those may have expired. */
function withoutOwn(
  state: SemaphoreState,
  { principal, limit }: PermitAcquire,
  nowUs: number,
): SemaphoreState | undefined {
  return afterLeases(state, nowUs, (hold) => hold.principal === principal || state.limit !== limit);
}
