import { onAbort } from "./abort.ts";
import { limits } from "./api/limits.ts";
import { abortError } from "./errors.ts";

/** The client's source of time and jitter. Tests replace it to simulate drift, jumps and pauses. */
export interface Clock {
  /** Never runs backwards, but may stop while the machine sleeps. */
  monotonicMs(): number;
  /** Keeps running while the machine sleeps, but may jump. */
  wallMs(): number;
  /**
   * @param isRoutine marks a timer that repeats while nothing happens, such as a health check. A clock that skips time
   * stops at every other timer, but may run a routine one late.
   * @returns a function that cancels the timer
   */
  after(delayMs: number, run: () => void, isRoutine?: boolean): () => void;
  /** Calls `run` at the end of this turn of the event loop, so that the calls of one turn can share a frame. */
  defer(run: () => void): void;
  /** In [0, 1). Only for jitter. */
  random(): number;
}

/** The clock of the client that has made a topic's listener. */
export const listenerClocks = new WeakMap<object, Clock>();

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

/** A clock that captures the global timers as they are, so that fake timers installed later do not affect it. */
function captureSystemClock(): Clock {
  const { setTimeout, clearTimeout, performance, Date } = globalThis;
  // Do not capture a fake timer, which would never fire again after its test. Sinon's fake has a `clock` property, and
  // other fakes have a different function name.
  if ("clock" in setTimeout || setTimeout.name !== "setTimeout") return systemClock;
  return {
    ...systemClock,
    monotonicMs: () => performance.now(),
    wallMs: Date.now,
    after(delayMs, run) {
      const timer = setTimeout(run, Math.max(0, delayMs));
      return () => clearTimeout(timer);
    },
  };
}

const realClock = captureSystemClock();
const firstSetTimeout = setTimeout;

/**
 * The clock for links and requests. By default it follows an application's fake timers, so that a test can make a call
 * time out during an outage.
 */
export interface NetworkClock extends Clock {
  /**
   * Switches to the real timers, so that a jump of a fake clock does not look like an outage. BullMQ needs that: it
   * pauses after an outage, and under fake timers that pause would never end.
   */
  useRealTime(): void;
}

export function networkClockOf(given: Clock): NetworkClock {
  let clock = given;
  // Calls may be in flight when `useRealTime` switches clocks. The shifts keep the readings continuous, and each
  // pending timer is restarted on the new clock.
  let [monotonicShiftMs, wallShiftMs] = [0, 0];
  const restarts = new Set<() => void>();
  return {
    monotonicMs: () => clock.monotonicMs() + monotonicShiftMs,
    wallMs: () => clock.wallMs() + wallShiftMs,
    after(delayMs, run, isRoutine) {
      if (clock !== systemClock || setTimeout === firstSetTimeout) return clock.after(delayMs, run, isRoutine);
      let stop = clock.after(delayMs, () => restarts.delete(restart) && run());
      const restart = (): void => {
        stop();
        stop = clock.after(delayMs, run);
      };
      restarts.add(restart);
      return () => {
        restarts.delete(restart);
        stop();
      };
    },
    defer: (run) => clock.defer(run),
    random: () => clock.random(),
    useRealTime() {
      if (clock !== systemClock || clock === realClock) return;
      monotonicShiftMs = clock.monotonicMs() - realClock.monotonicMs();
      wallShiftMs = clock.wallMs() - realClock.wallMs();
      clock = realClock;
      for (const restart of restarts) restart();
      restarts.clear();
    },
  };
}

/** @throws {MufakatError} `aborted` */
export function sleep(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) throw abortError(signal);
    const end = (): void => {
      cancel();
      stopListening();
      if (signal?.aborted) reject(abortError(signal));
      else resolve();
    };
    const cancel = clock.after(delayMs, end);
    const stopListening = onAbort(signal, end);
  });
}

/** @returns whether the work ended before the time was up or the signal aborted */
export function settles(clock: Clock, work: Promise<unknown>, ms: number, signal?: AbortSignal): Promise<boolean> {
  return new Promise((resolve) => {
    const end = (isSettled: boolean): void => {
      stopTimer();
      stopListening();
      resolve(isSettled);
    };
    // A timer of more than 24 days would fire at once.
    const stopTimer = clock.after(Math.min(ms, limits.maxTtlMs), () => end(false));
    const stopListening = onAbort(signal, () => end(false));
    const settled = (): void => end(true);
    work.then(settled, settled);
    if (signal?.aborted) end(false);
  });
}

/** A cryptographically random integer in 1…2⁵². */
export function randomId(): number {
  const [high = 0, low = 0] = crypto.getRandomValues(new Uint32Array(2));
  return (high >>> 12) * 2 ** 32 + low + 1;
}
