import { median } from "./summary.ts";

/** The median of this many turns ignores one that a snapshot or a busy machine has disturbed. */
const WINDOW = 3;
/** A smaller fall is within the noise of a shared machine. */
const MIN_FALL = 0.05;

/**
 * Whether a system's CPU time per operation has stopped falling.
 *
 * @param costs that of each turn so far. They are 0 where CPU time cannot be read, and then only the count decides.
 */
export function isSteady(costs: readonly number[]): boolean {
  if (costs.length > 0 && costs.every((cost) => cost === 0)) return true;
  if (costs.length < 2 * WINDOW) return false;
  return median(costs.slice(-WINDOW)) >= (1 - MIN_FALL) * median(costs.slice(-2 * WINDOW, -WINDOW));
}
