import { ApiError } from "../../../../api/errors.ts";
import type { CancelSignal, Interrupt } from "../../../../core/kernel/interrupt.ts";

const NODE_STOPS = Symbol("the node stops");

/** Cancels the HTTP requests that still wait, so that they get a reply before a stopping node closes its port. */
export function endWaits(waits: Iterable<Interrupt>): void {
  for (const wait of waits) wait.abort(NODE_STOPS);
}

/** Whether {@link endWaits} has cancelled the request. Its client is then still there. */
export function isEndedByStop(signal: CancelSignal | undefined): boolean {
  return signal?.reason === NODE_STOPS;
}

/** Awaits work that cannot be cancelled, but only until {@link endWaits}. The work itself goes on. */
export function untilStop(work: unknown, signal: CancelSignal): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => {
      if (isEndedByStop(signal)) reject(new ApiError("outcome_unknown"));
    };
    signal.addEventListener("abort", onAbort);
    // The signal can outlive its request by a collection, and the listener would keep the result alive with it.
    Promise.resolve(work)
      .finally(() => signal.removeEventListener("abort", onAbort))
      .then(resolve, reject);
  });
}
