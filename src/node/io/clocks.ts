import type { Clock } from "../engine/ports.ts";

/**
 * The time and the timers of a node's subsystems. The in-memory cluster for tests has its own clock, which a test can
 * advance.
 */
export interface NodeClock extends Clock {
  /** @returns a function that cancels the timer */
  after(delayMs: number, run: () => void): () => void;
  /** Runs after the I/O that is ready now. */
  defer(run: () => void): void;
}

/** The operating system's clocks. Monotonic time does not run while the machine sleeps. */
export const systemClock: NodeClock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  after(delayMs, run) {
    const timer = setTimeout(run, delayMs);
    return () => clearTimeout(timer);
  },
  defer: (run) => void setImmediate(run),
};
