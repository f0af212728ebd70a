import { ApiError } from "../../../../api/errors.ts";
import type { CancelSignal, Interrupt } from "../../../../core/kernel/interrupt.ts";

const NODE_STOPS = Symbol("the node stops");

/** Cancels the HTTP requests that still wait, so that they get a reply before a stopping node closes its port. */
export function endWaits(waits: Iterable<Interrupt>): void {
  for (const wait of waits) wait.abort(NODE_STOPS);
}

/** Whether {@link endWaits} has cancelled the request. If so, the client is still connected and expects a reply. */
export function isEndedByStop(signal: CancelSignal | undefined): boolean {
  return signal?.reason === NODE_STOPS;
}

/**
 * Awaits work that cannot be cancelled. If {@link endWaits} is called first, this rejects with `outcome_unknown`, and
 * the work continues in the background.
 */
export function untilStop(work: unknown, signal: CancelSignal): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => {
      if (isEndedByStop(signal)) reject(new ApiError("outcome_unknown"));
    };
    signal.addEventListener("abort", onAbort);
    // Remove the listener: the signal can survive until a later garbage collection than its request, and the listener
    // would keep the result in memory for that long.
    Promise.resolve(work)
      .finally(() => signal.removeEventListener("abort", onAbort))
      .then(resolve, reject);
  });
}
