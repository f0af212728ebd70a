import { ChurnSet } from "../../core/kernel/churn.ts";
import { Interrupt } from "../../core/kernel/interrupt.ts";

/** Node warns about the eleventh listener of a signal, so all calls on one signal share a listener. */
class Listeners extends ChurnSet<() => void> {
  readonly run = (): void => {
    for (const listener of this) listener();
  };
}

const shared = new WeakMap<AbortSignal, Listeners>();
const nothing = (): void => {};

/**
 * Calls the listener when the signal aborts. Like `addEventListener`, it ignores a signal that has already aborted.
 *
 * @returns a function that stops listening
 */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (!signal || signal.aborted) return nothing;
  if (signal instanceof Interrupt) {
    signal.addEventListener("abort", listener);
    return () => signal.removeEventListener("abort", listener);
  }
  const listeners = shared.get(signal) ?? new Listeners();
  if (listeners.size === 0) {
    shared.set(signal, listeners);
    signal.addEventListener("abort", listeners.run);
  }
  listeners.add(listener);
  return () => {
    if (listeners.delete(listener) && listeners.size === 0) signal.removeEventListener("abort", listeners.run);
  };
}
