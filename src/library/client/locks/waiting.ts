import { Interrupt } from "../../../core/kernel/interrupt.ts";
import { limits } from "../api/limits.ts";
import type { Clock } from "../clock.ts";
import { abortError, type MufakatError } from "../errors.ts";

/**
 * A lightweight stand-in for `AbortController`, since every acquire needs a signal. The cast is safe, because `Caller`
 * uses only the members that an {@link Interrupt} has.
 */
export class Withdrawal extends Interrupt {
  get signal(): AbortSignal {
    return this as unknown as AbortSignal;
  }
}

const JOIN_AFTER_MS = limits.maxWaitMs * 0.6;
const WITHDRAW_AFTER_MS = limits.maxWaitMs * 0.9;

/**
 * Waits in a lock's queue for longer than one request may last. All requests of one owner share a position in the
 * queue, so overlapping them keeps it: each new request is sent before the previous one is withdrawn.
 */
export function waitInQueue<Result>(
  clock: Clock,
  waitMs: number,
  signal: AbortSignal,
  submit: (waitMs: number, signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  if (waitMs <= limits.maxWaitMs || signal.aborted) return submit(waitMs, signal);
  const endMs = clock.monotonicMs() + waitMs;
  const cleanUps = new Set<() => void>();
  return new Promise<Result>((resolve, reject) => {
    const aborted = (): void => reject(abortError(signal, "unknown"));
    signal.addEventListener("abort", aborted);
    cleanUps.add(() => signal.removeEventListener("abort", aborted));
    const join = (): void => {
      const restMs = Math.max(0, endMs - clock.monotonicMs());
      const isLast = restMs <= limits.maxWaitMs;
      const request = new Withdrawal();
      const withdraw = (): void => {
        cleanUps.delete(withdraw);
        stopTimer?.();
        request.abort();
      };
      const handOver = (): void => {
        stopTimer = clock.after(WITHDRAW_AFTER_MS - JOIN_AFTER_MS, withdraw);
        join();
      };
      let stopTimer = isLast ? undefined : clock.after(JOIN_AFTER_MS, handOver);
      cleanUps.add(withdraw);
      submit(Math.min(restMs, limits.maxWaitMs), request.signal).then(resolve, (error: MufakatError) => {
        if (!request.aborted) reject(error);
      });
    };
    join();
  }).finally(() => cleanUps.forEach((cleanUp) => cleanUp()));
}
