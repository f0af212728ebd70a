import { unreachable } from "../../../core/kernel/assert.ts";
import type { RefusalCode } from "./client-operation.ts";
import { ownOf, some } from "./holds.ts";
import type { LockAcquire, LockRelease, SessionEnd } from "./lock-operation.ts";
import { afterLeases, type LockState, withToken } from "./lock-state.ts";

type IsOwn = (hold: LockState["holds"][number]) => boolean;

/** The states consistent with a refusal. @param highest the holders' token, if the refusal shows it */
export function refuse(
  state: LockState,
  input: LockAcquire | LockRelease | SessionEnd,
  code: RefusalCode,
  highest: number | undefined,
  nowUs: number,
): readonly LockState[] {
  const isOwn = ownOf(input);
  switch (code) {
    case "deadlock":
      if (mayNotUpgrade(state, input, isOwn)) return [state];
      return someoneElse(state, input, isOwn, nowUs);
    case "lock_held":
    case "not_owner":
      return someoneElse(state, input, isOwn, nowUs);
    case "session_expired":
      return some(afterLeases(state, nowUs, isOwn));
    case "not_held":
      return some(afterLeases(state, nowUs, () => true));
    case "upgrade_conflict":
      return state.mode === "shared" && state.holds.length > 1 && state.holds.some(isOwn) ? [state] : [];
    case "stale_token":
      // Only a release that names a token can be refused with `stale_token`.
      if (input.type !== "release" || input.token === undefined || input.token === highest) return [];
      // The token of a release without a principal may have been compared with any existing hold.
      if (!state.holds.some((hold) => input.principal === undefined || isOwn(hold))) return [];
      return some(withToken(state, highest ?? state.token));
    case "semaphore_limit":
    case "permits_conflict":
      return [];
    default:
      return unreachable(code);
  }
}

/** A sole reader's upgrade may be refused as a deadlock if another client's multi-lock waits to share the lock. */
function mayNotUpgrade(state: LockState, input: LockAcquire | LockRelease | SessionEnd, isOwn: IsOwn): boolean {
  const upgrade = input.type === "acquire" && input.mode === "exclusive" && state.mode === "shared";
  return upgrade && input.behindJoint && state.holds.some(isOwn);
}

function someoneElse(
  state: LockState,
  input: LockAcquire | LockRelease | SessionEnd,
  isOwn: IsOwn,
  nowUs: number,
): readonly LockState[] {
  const left = afterLeases(state, nowUs, isOwn);
  const mayBeFree = input.type === "acquire" && input.behindJoint;
  return left !== undefined && (mayBeFree || left.holds.length > 0) ? [left] : [];
}
