import { onAbort } from "./abort.ts";
import { abortError } from "./errors.ts";

/** The client's source of time and jitter. Tests replace it to simulate drift, jumps and pauses. */
export interface Clock {
  /** Never runs backwards, but may stop while the machine sleeps. */
  monotonicMs(): number;
  /** Keeps running while the machine sleeps, but may jump. */
  wallMs(): number;
  /** @returns a function that cancels the timer */
  after(delayMs: number, run: () => void): () => void;
  /** Runs at the end of this turn of the event loop, so that the calls of one turn can share a frame. */
  defer(run: () => void): void;
  /** In [0, 1). Only for jitter. */
  random(): number;
}

let { setImmediate: immediately } = globalThis as { setImmediate?: (run: () => void) => unknown };

export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  after(delayMs, run) {
    const timer = setTimeout(run, Math.max(0, delayMs));
    return () => clearTimeout(timer);
  },
  defer(run) {
    try {
      (immediately ?? queueMicrotask)(run);
    } catch {
      // The Edge runtime of Next.js has a `setImmediate` that throws.
      immediately = undefined;
      queueMicrotask(run);
    }
  },
  random: () => Math.random(),
};

/** @throws {MufakatError} `aborted` */
export function sleep(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted === true) throw abortError(signal);
    const end = (): void => {
      cancel();
      stopListening();
      if (signal?.aborted === true) reject(abortError(signal));
      else resolve();
    };
    const cancel = clock.after(delayMs, end);
    const stopListening = onAbort(signal, end);
  });
}

/** A cryptographically random integer in 1…2⁵². */
export function randomId(): number {
  const [high = 0, low = 0] = crypto.getRandomValues(new Uint32Array(2));
  return (high >>> 12) * 2 ** 32 + low + 1;
}
