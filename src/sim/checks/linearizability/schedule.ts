import type { ModelOperation } from "./model.ts";

/** A history, indexed for the search. */
export interface Schedule<Op> {
  /**
   * The answered operations, sorted by return time. "Operation n" is the one at index n, and "event n" is its return.
   */
  readonly answered: readonly Op[];
  /** Operations with unknown outcome, sorted by invocation time and numbered separately. */
  readonly unknown: readonly Op[];
  /** At index n: the operations that were invoked before operation n returned, and that return after it. */
  readonly pending: readonly (readonly number[])[];
  /** At index n: among operation n and `pending[n]`, those that only observe the state (`Model.observes`). */
  readonly observers: readonly (readonly number[])[];
  /** At index n: those of `observers[n]` that were invoked after operation n - 1 returned. */
  readonly arrivals: readonly (readonly number[])[];
  /** At index n: how many operations with unknown outcome were invoked before operation n returned. */
  readonly unknownBefore: readonly number[];
}

export function schedule<Op extends ModelOperation<unknown, unknown>>(
  operations: readonly Op[],
  observes: (operation: Op) => boolean,
): Schedule<Op> {
  const isAnswered = ({ returnedUs }: Op): boolean => returnedUs !== Number.POSITIVE_INFINITY;
  const answered = operations.filter(isAnswered).sort((a, b) => a.returnedUs - b.returnedUs);
  const unknown = operations.filter((op) => !isAnswered(op)).sort((a, b) => a.invokedUs - b.invokedUs);
  const byInvocation = answered.map((_, number) => number);
  const invokedUs = (number: number): number => answered[number]?.invokedUs ?? 0;
  byInvocation.sort((a, b) => invokedUs(a) - invokedUs(b));
  const looks = (number: number): boolean => observes(answered[number] as Op);

  const pending: number[][] = [];
  const arrivals: number[][] = [];
  const observers: number[][] = [];
  const unknownBefore: number[] = [];
  const invoked = { next: 0 };
  const begun = { next: 0 };
  let open: number[] = [];
  for (const [event, { returnedUs }] of answered.entries()) {
    const arrived: number[] = [];
    for (; invoked.next < byInvocation.length; invoked.next++) {
      const number = byInvocation[invoked.next] ?? 0;
      // An invocation at the same instant as a return overlaps with it.
      if (invokedUs(number) > returnedUs) break;
      arrived.push(number);
    }
    while ((unknown[begun.next]?.invokedUs ?? Number.POSITIVE_INFINITY) <= returnedUs) begun.next++;
    open = [...open, ...arrived].filter((number) => number >= event).sort((a, b) => a - b);
    arrivals.push(arrived.filter(looks));
    observers.push(open.filter(looks));
    pending.push(open.filter((number) => number !== event));
    unknownBefore.push(begun.next);
  }
  return { answered, unknown, pending, arrivals, observers, unknownBefore };
}
