import { limits } from "../api/limits.ts";
import type { Caller } from "../caller.ts";
import { abortError, closedError, inRange, MufakatError } from "../errors.ts";
import { type OptionReaders, readOptions } from "../options.ts";
import { readNumber } from "../values.ts";
import type { Job } from "./delivery.ts";
import type { WorkOptions } from "./worker-types.ts";
import { QueueWorker, workOptions } from "./worker.ts";

export interface DrainOptions<Data = unknown> extends Omit<WorkOptions<Data>, "prefetch"> {
  /**
   * The time for the whole call. No handler starts in the last fifth of it, and handlers that are still running just
   * before the end are aborted. A slow cluster can make the call take up to two seconds longer. Defaults to 25,000.
   * `handlerTimeoutMs` defaults to four fifths of this value.
   */
  readonly timeoutMs?: number | undefined;
}

export interface Drained {
  /** The messages whose acks the cluster has confirmed. */
  readonly completed: number;
  /** The queue had nothing more to deliver. False if the time ran out first. */
  readonly isEmpty: boolean;
}

// A drain has no `prefetch`. Returning a prefetched message raises its `attempt`, and a later drain would mistake that
// for a handler that was cut off (see `EXCUSED_RETURNS`).
const { prefetch: _, ...sharedOptions } = workOptions;
const drainOptions: OptionReaders<DrainOptions> = { ...sharedOptions, timeoutMs: readNumber };
const DEFAULT_TIMEOUT_MS = 25_000;
/** The fractions of `timeoutMs` in which handlers may start, and may run. The rest is for returning their messages. */
const STARTING_FRACTION = 0.8;
const RUNNING_FRACTION = 0.95;

/** Runs a worker whose requests never wait, until it finds nothing or the time is over. */
export async function drain<Data>(
  caller: Caller,
  queue: string,
  handler: (data: Data, job: Job) => unknown,
  given: DrainOptions<Data> | undefined,
): Promise<Drained> {
  const { timeoutMs = DEFAULT_TIMEOUT_MS, ...options } = readOptions("queue.drain", given, drainOptions);
  const startingMs = inRange("timeoutMs", timeoutMs, 1, limits.maxVisibilityMs) * STARTING_FRACTION;
  const { handlerTimeoutMs = Math.ceil(startingMs) } = options;
  let completed = 0;
  let isEmpty = false;
  const onCompleted = (data: Data, job: Job): unknown => {
    completed++;
    return options.onCompleted?.call(given, data, job);
  };
  const { concurrency, visibilityMs, signal, onError } = options;
  const onDeadLetter = options.onDeadLetter?.bind(given);
  const known = { concurrency, visibilityMs, handlerTimeoutMs, signal, onCompleted, onDeadLetter, onError };
  const { clock } = caller;
  const runningMs = timeoutMs * RUNNING_FRACTION;
  const beganMs = clock.monotonicMs();
  const endMs = beganMs + runningMs;
  const worker = new QueueWorker(caller, queue, handler, known, {
    lastStartMs: beganMs + startingMs,
    endMs,
    onEmpty: () => void (isEmpty = true),
    onSucceeded(tookMs) {
      // Start no more handlers if one as slow as the last would not finish in time. Being cut off wastes its work, or
      // makes it run twice.
      if (clock.monotonicMs() + tookMs > endMs) worker.finishRunning();
    },
  });
  let outage: MufakatError | undefined;
  const stopTimers = [
    clock.after(startingMs, () => {
      // Record an outage, or a cluster that is down would look like a queue without work.
      const { state, error } = worker.health();
      if (state === "connecting") outage = error ?? caller.nodes.failure();
      worker.finishRunning();
    }),
    // Allow at least `drainConfirmMs` for the last acks. With a short `timeoutMs`, the remainder may be less than a
    // round trip, and an abandoned ack makes finished work run again.
    clock.after(Math.max(timeoutMs, runningMs + limits.drainConfirmMs), () => void worker.stop({ timeoutMs: 0 })),
  ];
  await worker.done.finally(() => stopTimers.forEach((stop) => stop()));
  if (isEmpty) return { completed, isEmpty };
  if (signal?.aborted === true) throw abortError(signal, "unknown");
  if (caller.isClosing) throw closedError("unknown");
  if (outage === undefined || completed > 0) return { completed, isEmpty };
  const { code, message, outcome, retryable, status, details, url } = outage;
  const cause = `The cluster gave no messages in time for a drain with a timeoutMs of ${timeoutMs}. ${message}`;
  throw new MufakatError(code, cause, { outcome, retryable, status, details, url });
}
