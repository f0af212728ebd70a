import { endingsOf, type Held, holdsWith } from "./holds.ts";

export interface PermitHeld extends Held {
  readonly permits: number;
  /** The slots held, in ascending order. Undefined if no answer has shown them. */
  readonly slots: readonly number[] | undefined;
  /** The fencing token. Undefined if no answer has shown it. */
  readonly token: number | undefined;
}

/** One semaphore with every hold that may still exist; compare `LockState`. */
export interface SemaphoreState {
  /** Undefined if there is no holder. */
  readonly limit: number | undefined;
  /** The highest token known to have been granted for each slot. Missing slots count as 0. */
  readonly highest: readonly number[];
  /** Sorted by principal. */
  readonly holds: readonly PermitHeld[];
}

export const neverHeld: SemaphoreState = { limit: undefined, highest: [], holds: [] };

export const { keepOnly, without, afterLeases, afterSession } = endingsOf<PermitHeld, SemaphoreState>(neverHeld);

export function sumOf(holds: readonly PermitHeld[]): number {
  return holds.reduce((sum, { permits }) => sum + permits, 0);
}

/** Adds the hold, replacing the principal's previous one, and raises the tokens of its slots. */
export function withHold(state: SemaphoreState, limit: number, hold: PermitHeld): SemaphoreState {
  return { limit, highest: raised(state.highest, hold), holds: holdsWith(state, hold) };
}

/** Whether `token` exceeds every earlier token of these slots (rule L2). */
export function rises({ highest }: SemaphoreState, slots: readonly number[], token: number): boolean {
  return slots.every((slot) => token > (highest[slot] ?? 0));
}

export function areSame(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((slot, i) => slot === b[i]);
}

export function areSlots(slots: readonly number[], limit: number): boolean {
  return slots.every((slot, i) => slot >= 0 && slot < limit && (i === 0 || slot > (slots[i - 1] ?? 0)));
}

function raised(highest: readonly number[], { slots, token }: PermitHeld): readonly number[] {
  if (slots === undefined || token === undefined) return highest;
  if (slots.every((slot) => highest[slot] === token)) return highest;
  const known = [...highest];
  for (const slot of slots) {
    while (known.length <= slot) known.push(0);
    known[slot] = Math.max(known[slot] ?? 0, token);
  }
  return known;
}
