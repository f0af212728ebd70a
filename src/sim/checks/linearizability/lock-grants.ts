import { holdOf, isDue } from "./holds.ts";
import type { LockAcquire, LockGranted } from "./lock-operation.ts";
import { type LockState, withHold, withToken } from "./lock-state.ts";

/** The states after an answered grant. There may be two if the current token is not known yet. */
export function grant(state: LockState, input: LockAcquire, output: LockGranted, nowUs: number): readonly LockState[] {
  const { principal, shown, untilUs } = input;
  const hold = { principal, shown, untilUs };
  const own = holdOf(state, principal);
  const known = withToken(state, output.token);
  const states: LockState[] = [];
  const sameMode = state.mode === output.mode;
  // Re-entry keeps mode and token; an exclusive holder that requests shared stays exclusive (rule L5).
  const reenters = own !== undefined && sameMode && (output.mode === "exclusive" || input.mode === "shared");
  const joins = own === undefined && sameMode && output.mode === "shared" && input.mode === "shared";
  if (known !== undefined && (reenters || joins)) states.push(withHold(known, hold));
  if (input.mode === output.mode) states.push(...newPhase(state, input, output.token, untilUs, nowUs));
  return states;
}

/**
 * The states after a grant whose answer was lost. The client may have disconnected, so the grant may be released at any
 * time (rule L7). A renewal matters only if it shortens the lease.
 */
export function grantUnknown(state: LockState, input: LockAcquire, nowUs: number): readonly LockState[] {
  const { principal, mode, shown, untilUs } = input;
  const own = holdOf(state, principal);
  const states: LockState[] = [];
  if (own === undefined && mode === "shared" && state.mode === "shared") {
    states.push(withHold(state, { principal, shown, untilUs: Number.NEGATIVE_INFINITY }));
  }
  if (own !== undefined && (mode === "shared" || state.mode === "exclusive") && untilUs < own.untilUs) {
    states.push(withHold(state, { ...own, untilUs }));
  }
  const leaseUs = own === undefined ? Number.NEGATIVE_INFINITY : Math.min(own.untilUs, untilUs);
  states.push(...newPhase(state, input, undefined, leaseUs, nowUs));
  return states;
}

/**
 * Grants the lock to a single holder with a new highest token. Also covers upgrades.
 *
 * @param token undefined if not known yet
 */
function newPhase(
  state: LockState,
  { principal, mode, shown }: LockAcquire,
  token: number | undefined,
  untilUs: number,
  nowUs: number,
): readonly LockState[] {
  if (token !== undefined && token <= state.highest) return [];
  const upgrades = mode === "exclusive" && state.mode === "shared";
  const free = state.holds.every((hold) => isDue(hold, nowUs) || (upgrades && hold.principal === principal));
  if (!free) return [];
  return [{ mode, token, highest: token ?? state.highest, holds: [{ principal, shown, untilUs }] }];
}
