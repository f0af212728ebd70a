import type { MufakatError } from "../errors.ts";
import type { Job } from "./delivery.ts";

export interface WorkOptions<Data = unknown> {
  /** How many handlers may run at once. Defaults to 1. */
  readonly concurrency?: number | undefined;
  /** How many messages the worker holds in addition to the running ones. Defaults to 0. */
  readonly prefetch?: number | undefined;
  /** How long a message stays invisible to other workers if this worker dies. Defaults to the queue's setting. */
  readonly visibilityMs?: number | undefined;
  /**
   * After this long, `delivery.signal` aborts with `job_timeout` and the delivery fails. If the handler keeps running,
   * it no longer counts towards `concurrency` or blocks its message group, and its result is ignored. By default a
   * handler may take any time.
   */
  readonly handlerTimeoutMs?: number | undefined;
  /** Stops the worker, as `stop()` does. */
  readonly signal?: AbortSignal | undefined;
  /** Called when the cluster has confirmed the ack of a message. */
  readonly onCompleted?: ((data: Data, delivery: Job) => unknown) | undefined;
  /**
   * Called when the cluster has confirmed that a failure in this worker made a message a dead letter. It does not see
   * messages that expire, or whose last delivery times out. `data` is undefined if the message cannot be parsed.
   */
  readonly onDeadLetter?: ((data: Data | undefined, delivery: Job, error: unknown) => unknown) | undefined;
  /** Receives the errors of handlers and requests, and lost deliveries. Defaults to `console.error`. */
  readonly onError?: ((error: unknown, delivery?: Job) => unknown) | undefined;
}

export interface StopOptions {
  /**
   * After this long, `delivery.signal` aborts, and `stop` waits up to 250 ms more for the handlers. When a handler
   * ends, its message returns to the queue without counting as a failure. If it keeps running, the message is left to
   * time out.
   */
  readonly timeoutMs?: number | undefined;
}

export interface WorkerHealth {
  /** `connecting`: the cluster has not answered this worker yet, or not since a failure. */
  readonly state: "connecting" | "working" | "stopping" | "stopped";
  /** How many handlers count towards `concurrency` at the moment. */
  readonly running: number;
  /** The last failure of a request, until the cluster answers again. */
  readonly error: MufakatError | undefined;
}

export interface Worker extends AsyncDisposable {
  /** Resolves when the worker has stopped. Rejects if a permanent error, such as an invalid queue name, ended it. */
  readonly done: Promise<void>;

  /**
   * Says at once whether the worker can get messages, for a readiness check.
   *
   * @example
   * ```ts
   * const worker = cluster.queue("mails").work((mail) => console.log(mail));
   * console.log(worker.health().state === "working" ? 200 : 503);
   * ```
   */
  health(): WorkerHealth;

  /**
   * Returns the messages that have not started, aborts each `delivery.stopSignal`, and waits for the running handlers
   * and their acks. A handler must not await it.
   *
   * @example
   * ```ts
   * const worker = cluster.queue("mails").work((mail) => console.log(mail));
   * await worker.stop({ timeoutMs: 10_000 });
   * ```
   */
  stop(options?: StopOptions): Promise<void>;
}
