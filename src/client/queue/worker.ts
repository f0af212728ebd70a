import { limits } from "../api/limits.ts";
import type { Caller } from "../caller.ts";
import { sleep } from "../clock.ts";
import { asyncDispose } from "../dispose.ts";
import { closedError, inRange, messageOf, MufakatError } from "../errors.ts";
import { type Delivery, instant, type Job, tokensOf } from "./delivery.ts";
import { HeldDeliveries } from "./held-deliveries.ts";
import { seconds } from "./messages.ts";
import { backOffMs, Subscription } from "./subscription.ts";

export interface WorkOptions<Data = unknown> {
  /** The handlers that may run at once. Defaults to 1. */
  readonly concurrency?: number | undefined;
  /** The messages to hold beyond the running ones. Defaults to 0. */
  readonly prefetch?: number | undefined;
  /** How long a message stays with a worker that has died. Defaults to the queue's setting. */
  readonly visibilityMs?: number | undefined;
  /** Stops the worker, as `stop()` does. */
  readonly signal?: AbortSignal | undefined;
  /** Called when the cluster has confirmed the ack of a message. */
  readonly onCompleted?: ((data: Data, job: Job) => unknown) | undefined;
  /** Receives the errors of handlers and requests, and lost deliveries. Defaults to `console.error`. */
  readonly onError?: ((error: unknown, job?: Job) => unknown) | undefined;
}

interface StopOptions {
  /** After this long, the signals of the running jobs abort and their messages are left to time out. */
  readonly timeoutMs?: number | undefined;
}

export interface Worker extends AsyncDisposable {
  /** Resolves when the worker has stopped. Rejects if a permanent error, such as an invalid queue name, ended it. */
  readonly done: Promise<void>;

  /**
   * Returns the messages that have not started, and waits for the running handlers and their acks. A handler must not
   * await it.
   *
   * @example
   * ```ts
   * const worker = cluster.queue("mails").work((mail) => console.log(mail));
   * await worker.stop({ timeoutMs: 10_000 });
   * ```
   */
  stop(options?: StopOptions): Promise<void>;
}

/** The core does not retry these, but a full shard or a proxy's error page can pass. */
const MAY_PASS = /^(limit|bad_reply|wrong_cluster)$/;

/** Runs the handlers of one worker. {@link Subscription} fetches and acks its messages, and {@link HeldDeliveries} extends them. */
export class QueueWorker<Data> implements Worker {
  readonly done: Promise<void>;
  private state: "working" | "stopping" | "stopped" = "working";
  private readonly concurrency: number;
  private readonly held: HeldDeliveries;
  private readonly subscription: Subscription;
  private readonly waiting: Delivery[] = [];
  private running = 0;
  private isConfirming = false;
  private readonly cleanUps: ((error?: MufakatError) => void)[] = [];

  constructor(
    private readonly caller: Caller,
    private readonly queue: string,
    private readonly handler: (data: Data, job: Job) => unknown,
    private readonly options: WorkOptions<Data> = {},
  ) {
    const { concurrency = 1, prefetch = 0, signal } = options;
    if (caller.isClosing) throw closedError();
    if (typeof handler !== "function") throw new MufakatError("bad_request", "The handler must be a function.");
    this.concurrency = count("concurrency", concurrency, 1, limits.maxWorkerMessages);
    const capacity = concurrency + count("prefetch", prefetch, 0, limits.maxWorkerMessages - concurrency);
    this.held = new HeldDeliveries(caller, this.report, () => this.advance());
    this.subscription = new Subscription(caller, this.held, capacity, {
      queue,
      visibility: seconds("visibilityMs", options.visibilityMs, limits.minVisibilityMs, limits.maxVisibilityMs),
      onReply: (deliveries) => {
        this.held.add(deliveries);
        this.waiting.push(...deliveries);
        this.advance();
      },
      onAcked: (delivery) => {
        if (options.onCompleted !== undefined) void this.completed(delivery);
      },
      onError: (error) => this.requestFailed(error),
    });
    const stop = (): Promise<void> => this.stop();
    const aborted = (): void => void stop();
    this.done = new Promise((resolve, reject) => {
      this.cleanUps.push((error) => {
        caller.closers.workers.delete(stop);
        signal?.removeEventListener("abort", aborted);
        if (error === undefined) resolve();
        else reject(error);
      });
    });
    // Without `onError`, an ignored `done` is an unhandled rejection, so that a process does not idle without its worker.
    if (options.onError !== undefined) this.done.catch(() => {});
    caller.closers.workers.add(stop);
    signal?.addEventListener("abort", aborted);
    if (signal?.aborted === true) this.end();
    this.advance();
  }

  async stop({ timeoutMs }: StopOptions = {}): Promise<void> {
    if (timeoutMs !== undefined) this.endAfter(inRange("timeoutMs", timeoutMs, 0, limits.maxVisibilityMs));
    if (this.state === "working") {
      this.state = "stopping";
      for (const delivery of this.waiting.splice(0)) this.held.all.delete(delivery);
      this.subscription.drain();
      this.advance();
    }
    await this.done.catch(() => {});
  }

  [asyncDispose](): Promise<void> {
    return this.stop();
  }

  private advance(): void {
    const { waiting, subscription, caller } = this;
    while (this.state === "working" && this.running < this.concurrency && waiting[0] !== undefined) {
      const [next] = waiting;
      // Read the clock each time: the previous handler may have blocked the event loop.
      if (next.loss === undefined && !next.canStart(instant(caller.clock))) break;
      waiting.shift();
      if (next.loss === undefined) void this.run(next);
    }
    if (this.state !== "stopped") subscription.flushSoon();
    if (this.state !== "stopping" || this.running > 0) return;
    if (this.held.all.size === 0 && !subscription.mustResume) return this.end();
    if (!this.isConfirming) this.endAfter(caller.timeoutMs);
    this.isConfirming = true;
  }

  private async run(delivery: Delivery): Promise<void> {
    const { handler } = this;
    this.running++;
    delivery.state = "running";
    try {
      delivery.data = this.caller.parse(delivery.message.data);
      await handler(delivery.data as Data, delivery.job);
      delivery.state = "succeeded";
      this.subscription.ack(delivery);
    } catch (error) {
      delivery.state = "failed";
      if (delivery.loss === undefined || error !== delivery.loss) this.report(error, delivery.job);
      void this.nack(delivery, reasonOf(error));
    }
    this.running--;
    this.advance();
  }

  private async completed({ data, job }: Delivery): Promise<void> {
    try {
      await this.options.onCompleted?.(data as Data, job);
    } catch (error) {
      this.report(error, job);
    }
  }

  private async nack(delivery: Delivery, reason: string): Promise<void> {
    const { caller, held } = this;
    for (let failures = 0; held.all.has(delivery); failures++) {
      try {
        await caller.call("queues.nack", { ack_tokens: tokensOf([delivery]), reason });
        held.all.delete(delivery);
        this.advance();
      } catch (error) {
        if (this.state === "stopped") return;
        this.requestFailed(error as MufakatError);
        await sleep(caller.clock, backOffMs(caller.clock, failures));
      }
    }
  }

  private requestFailed(error: MufakatError): void {
    if (!error.retryable && !MAY_PASS.test(error.code)) this.end(error);
    this.report(error);
  }

  private readonly report = (error: unknown, job?: Job): void => {
    // oxlint-disable-next-line no-console -- without `onError`, the error has no other place to go
    const log = (thrown: unknown): void => console.error("mufakat: worker of queue %s:", this.queue, thrown);
    const { onError = log } = this.options;
    // A callback that throws or rejects must not break the worker.
    new Promise((resolve) => resolve(onError(error, job))).catch(log);
  };

  private endAfter(delayMs: number): void {
    if (this.state !== "stopped") this.cleanUps.push(this.caller.clock.after(delayMs, () => this.end()));
  }

  private end(error?: MufakatError): void {
    this.state = "stopped";
    this.subscription.close();
    this.held.abandon();
    for (const cleanUp of this.cleanUps.splice(0)) cleanUp(error);
  }
}

function count(name: string, value: number, min: number, max: number): number {
  if (Number.isInteger(inRange(name, value, min, max))) return value;
  throw new MufakatError("bad_request", `${name} must be an integer, not ${value}.`);
}

function reasonOf(error: unknown): string {
  try {
    return messageOf(error).slice(0, limits.maxReasonBytes);
  } catch {
    // A handler can throw a value that has no text, such as an object without a prototype.
    return "";
  }
}
