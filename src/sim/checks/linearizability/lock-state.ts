import type { LockMode } from "../../../core/locks/types.ts";
import { endingsOf, type Held, holdsWith } from "./holds.ts";

/** One lock with every hold that may still exist. A hold past its lease stays until an answer shows it is gone. */
export interface LockState {
  /** Undefined if there is no holder. */
  readonly mode: LockMode | undefined;
  /** The token that all holders share. Undefined if no answer has shown it, in which case it exceeds `highest`. */
  readonly token: number | undefined;
  /** The highest token known to have been granted. */
  readonly highest: number;
  /** Sorted by principal. */
  readonly holds: readonly Held[];
}

export const neverHeld: LockState = { mode: undefined, token: undefined, highest: 0, holds: [] };

export const { keepOnly, without, afterLeases, afterSession } = endingsOf<Held, LockState>(neverHeld);

export function withHold(state: LockState, hold: Held): LockState {
  return { ...state, holds: holdsWith(state, hold) };
}

/** The state in which the holders have `token`, or undefined if that is impossible. */
export function withToken(state: LockState, token: number | undefined): LockState | undefined {
  if (state.token === token) return state;
  if (token === undefined || state.token !== undefined || token <= state.highest) return undefined;
  return { ...state, token, highest: token };
}
