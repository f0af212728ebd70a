import { ChurnSet } from "../../../core/kernel/churn.ts";
import { onAbort } from "../abort.ts";
import { limits } from "../api/limits.ts";
import type { Caller } from "../caller.ts";
import { bindContext } from "../context.ts";
import { closedError, inRange, MufakatError } from "../errors.ts";
import type { Input } from "../operations.ts";
import { type OptionReaders, readClosingOptions, readOptions } from "../options.ts";
import { isPermanent } from "../retries.ts";
import { integerInRange, readHook, readNumber, readSignal, refuseGenerator } from "../values.ts";
import { type Delivery, instant, type Job, type Thrown, tokensOf } from "./delivery.ts";
import { toHandlerFailure } from "./failures.ts";
import { HeldDeliveries } from "./held-deliveries.ts";
import { seconds } from "./messages.ts";
import { backOffMs, STOP_ATTEMPT_MS, Subscription } from "./subscription.ts";
import { forgottenCommit } from "./transactional-ack.ts";
import type { StopOptions, Worker, WorkerHealth, WorkOptions } from "./worker-types.ts";

export const workOptions: OptionReaders<WorkOptions> = {
  concurrency: readNumber,
  prefetch: readNumber,
  visibilityMs: readNumber,
  handlerTimeoutMs: readNumber,
  signal: readSignal,
  onCompleted: readHook,
  onDeadLetter: readHook,
  onError: readHook,
};

/** After the time limit of `stop`, the aborted handlers get this long to end and return their messages. */
const STOP_GRACE_MS = 250;
const STOPPED = "its worker has stopped";
/**
 * How often a message may be cut off by the end of a drain without counting as a failure. Without a bound, a slow
 * message that always starts late would never fail.
 */
const EXCUSED_RETURNS = 3;

type Handler<Data> = (data: Data, job: Job) => unknown;
export type AnyHandler = (...args: never[]) => unknown;

/** Makes a worker give each handler several messages. */
export interface Batching {
  readonly size: number;
  arrived(deliveries: readonly Delivery[]): void;
  /**
   * Removes the next batch from `waiting`, or returns an empty one if it is not ready.
   *
   * @param mode `flush` takes even a partial batch. While `refilling`, a reply that may fill the batch is on its way.
   * @param wake is called when a partial batch has waited long enough
   */
  take(waiting: Delivery[], mode: "flush" | "refilling" | "idle", wake: () => void): Delivery[];
  call(handler: AnyHandler, deliveries: readonly Delivery[]): Promise<void>;
  stopTimer(): void;
}

/** Makes a worker stop, instead of waiting, when the queue has nothing for it and no handler runs. */
interface DrainHooks {
  /** No handler starts after this time on the monotonic clock. */
  readonly lastStartMs: number;
  /** When the running handlers are cut off, on the monotonic clock. */
  readonly endMs: number;
  onEmpty(): void;
  /** Called before the next message is requested. */
  onSucceeded(tookMs: number): void;
}

/**
 * Runs the handlers of one worker. {@link Subscription} fetches and acks its messages, and {@link HeldDeliveries}
 * extends them.
 */
export class QueueWorker<Data> implements Worker {
  readonly done: Promise<void>;
  private state: "working" | "stopping" | "stopped" = "working";
  private readonly handler: AnyHandler;
  private readonly options: WorkOptions<Data>;
  private readonly concurrency: number;
  private readonly held: HeldDeliveries;
  private readonly subscription: Subscription;
  private readonly waiting: Delivery[] = [];
  private running = 0;
  private isConfirming = false;
  /** The worker no longer waits for its handlers, so it cannot tell whether one that returns has finished its work. */
  private isCutOff = false;
  private readonly cleanUps: ((error?: MufakatError) => void)[] = [];
  /** Each cancels the time limit of a running handler. */
  private readonly limitTimers = new ChurnSet<() => void>();
  private readonly stopWatchingCluster: () => void;

  constructor(
    private readonly caller: Caller,
    private readonly queue: string,
    handler: AnyHandler,
    given?: WorkOptions<Data>,
    private readonly drain?: DrainHooks,
    private readonly batching?: Batching,
  ) {
    const options = readOptions("queue.work", given, workOptions);
    const { concurrency = 1, prefetch = 0, handlerTimeoutMs, signal } = options;
    if (caller.isClosing) throw closedError();
    if (typeof handler !== "function") throw new MufakatError("bad_request", "The handler must be a function.");
    refuseGenerator(handler, "The handler");
    seconds("handlerTimeoutMs", handlerTimeoutMs, 1, limits.maxVisibilityMs);
    this.handler = bindContext(handler);
    this.options = {
      handlerTimeoutMs,
      signal,
      onCompleted: bindContext(options.onCompleted?.bind(given)),
      onDeadLetter: bindContext(options.onDeadLetter?.bind(given)),
      onError: bindContext(options.onError),
    };
    this.concurrency = integerInRange("concurrency", concurrency, 1, limits.maxWorkerMessages);
    const slots = concurrency * (batching?.size ?? 1);
    this.held = new HeldDeliveries(caller, queue, this.report, () => this.advance());
    this.subscription = new Subscription(caller, this.held, {
      queue,
      capacity: slots + integerInRange("prefetch", prefetch, 0, limits.maxWorkerMessages - slots),
      visibility: seconds("visibilityMs", options.visibilityMs, limits.minVisibilityMs, limits.maxVisibilityMs),
      waits: drain === undefined,
      onReply: (deliveries) => this.accept(deliveries),
      onWaiting: batching && (() => this.advance()),
      onAcked: ({ data, job }) => {
        const { onCompleted } = this.options;
        if (onCompleted !== undefined) void this.callBack(() => onCompleted(data as Data, job), job);
      },
      onError: (error) => this.requestFailed(error),
    });
    const stop = (): Promise<void> => this.stop();
    this.done = new Promise((resolve, reject) => {
      this.cleanUps.push((error) => (error === undefined ? resolve() : reject(error)));
    });
    // With `onError`, the error has been reported. Without it, an ignored `done` is deliberately left as an unhandled
    // rejection, so that the process does not keep running with a dead worker.
    if (options.onError !== undefined) this.done.catch(() => {});
    caller.closers.workers.add(stop);
    this.cleanUps.push(
      () => caller.closers.workers.delete(stop),
      onAbort(signal, () => void stop()),
      caller.on("closeTimedOut", () => this.cutOff()),
    );
    this.stopWatchingCluster = caller.on("replaced", () => {
      this.waiting.length = 0;
      this.held.clusterReplaced();
      if (this.state !== "stopped") this.subscription.restart();
    });
    if (signal?.aborted === true) this.end();
    this.advance();
  }

  health(): WorkerHealth {
    const { state, running, subscription } = this;
    // A worker whose slots are all busy sends too few requests to notice an outage.
    const error = this.caller.outage ?? subscription.error;
    const isConnecting = state === "working" && (error !== undefined || !subscription.isConfirmed);
    return { state: isConnecting ? "connecting" : state, running, error };
  }

  async stop(options: StopOptions = {}): Promise<void> {
    const { timeoutMs } = readClosingOptions("worker.stop", options, { timeoutMs: readNumber });
    if (timeoutMs !== undefined) {
      this.after(inRange("timeoutMs", timeoutMs, 0, limits.maxVisibilityMs), () => this.cutOff());
    }
    this.finishRunning();
    const reason = new MufakatError("aborted", `The worker of queue ${this.queue} is stopping.`);
    for (const delivery of this.held.all) if (delivery.state === "running") delivery.requestStop(reason);
    await this.done.catch(() => {});
  }

  /**
   * Stops the worker once its running handlers end. It starts no new ones, except partial batches that have a free
   * slot.
   */
  finishRunning(): void {
    if (this.state !== "working") return;
    this.state = "stopping";
    this.startBatches();
    for (const delivery of this.waiting.splice(0)) this.held.all.delete(delivery);
    this.subscription.stop();
    this.advance();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  private accept(deliveries: readonly Delivery[]): void {
    this.held.add(deliveries);
    this.batching?.arrived(deliveries);
    this.waiting.push(...deliveries);
    this.advance();
  }

  private advance(): void {
    const { waiting, subscription, caller } = this;
    if (this.state === "working") this.startBatches();
    while (!this.batching && this.state === "working" && this.running < this.concurrency && waiting[0] !== undefined) {
      const [next] = waiting;
      // Read the clock each time: the previous handler may have blocked the event loop, and so delayed the timers.
      if (this.drain !== undefined && caller.clock.monotonicMs() > this.drain.lastStartMs) return this.finishRunning();
      if (next.loss === undefined && !next.canStart(instant(caller.clock))) break;
      waiting.shift();
      if (next.loss === undefined) void this.run([next]);
    }
    if (this.state === "working" && subscription.isExhausted) {
      this.drain?.onEmpty();
      return void this.stop();
    }
    if (this.state !== "stopped") subscription.flushSoon();
    if (this.state === "working" || this.running > 0) return;
    if (this.state === "stopped") return this.stopWatchingCluster();
    if (this.held.all.size === 0 && !subscription.mustResume) return this.end();
    if (this.isConfirming) return;
    this.isConfirming = true;
    this.after(caller.timeoutMs, () => this.end());
    // A nack that went to an unresponsive node would delay the stop by seconds.
    this.after(STOP_ATTEMPT_MS, () => {
      for (const { nackAgain } of this.held.all) nackAgain?.();
    });
  }

  private startBatches(): void {
    const { batching, waiting } = this;
    if (batching === undefined) return;
    while (this.state !== "stopped" && this.running < this.concurrency && waiting.length > 0) {
      const mode = this.state === "stopping" ? "flush" : this.subscription.isRefilling ? "refilling" : "idle";
      const batch = batching.take(waiting, mode, () => this.advance());
      if (batch.length === 0) break;
      void this.run(batch);
    }
  }

  /** Runs one handler. @param deliveries has one element, unless the worker takes batches */
  private async run(deliveries: readonly Delivery[]): Promise<void> {
    const { handler, caller } = this;
    const { handlerTimeoutMs } = this.options;
    const first = deliveries[0] as Delivery;
    const startMs = this.drain === undefined ? 0 : caller.clock.monotonicMs();
    const leftMs = Math.max(0, Math.floor((this.drain?.endMs ?? Infinity) - startMs));
    const limitMs = Math.min(handlerTimeoutMs ?? Infinity, leftMs);
    const cluster = this.held.signal;
    let stopTimer: (() => void) | undefined;
    const end = (thrown?: Thrown): void => {
      if (stopTimer !== undefined && this.limitTimers.delete(stopTimer)) stopTimer();
      if (first.state !== "running") return;
      this.running--;
      const stale = deliveries.find(({ staleCommit, isHandled }) => staleCommit !== undefined && !isHandled);
      if (stale !== undefined) this.held.lose(stale, "its delivery had ended before its transaction");
      for (const delivery of deliveries) this.finish(delivery, cluster, delivery.failure ?? thrown, stale?.staleCommit);
      this.advance();
    };
    this.running++;
    for (const delivery of deliveries) delivery.state = "running";
    if (limitMs !== Infinity) {
      stopTimer = caller.clock.after(limitMs, () => {
        for (const delivery of deliveries) this.timeOut(delivery, limitMs);
        end();
      });
      this.limitTimers.add(stopTimer);
    }
    try {
      if (this.batching === undefined) {
        first.data = caller.parse(first.message.data);
        await (handler as Handler<Data>)(first.data as Data, first.job);
      } else await this.batching.call(handler, deliveries);
      // If the handler has not awaited its transaction, the worker's ack could overtake it and make it fail.
      for (const { commit } of deliveries) if (commit !== undefined) await commit;
    } catch (error) {
      return end({ error });
    }
    for (const delivery of deliveries) {
      const error = forgottenCommit(delivery);
      if (error !== undefined) delivery.failure ??= { error };
    }
    this.drain?.onSucceeded(caller.clock.monotonicMs() - startMs);
    end();
  }

  private timeOut(delivery: Delivery, limitMs: number): void {
    const { job } = delivery;
    const isCutShort = limitMs !== this.options.handlerTimeoutMs;
    const isExcused = isCutShort && job.attempt - job.failures <= EXCUSED_RETURNS;
    const what = isCutShort ? "still ran when the time of drain ended, after" : "took longer than";
    const message = `Message ${job.id} of queue ${this.queue} ${what} ${limitMs} ms.`;
    const error = new MufakatError(isExcused ? "aborted" : "job_timeout", message);
    delivery.failure ??= { error };
    delivery.abort(error);
    if (!isExcused) this.report(error, job);
  }

  /**
   * Acks, nacks or returns the message.
   *
   * @param cluster aborts when its cluster is replaced
   * @param staleCommit the error of a transaction that found one of the handler's deliveries ended. It is no failure of
   * the others.
   */
  private finish(delivery: Delivery, cluster: AbortSignal, thrown?: Thrown, staleCommit?: MufakatError): void {
    const { loss } = delivery;
    if (thrown === undefined && !this.isCutOff) return this.ack(delivery, cluster);
    delivery.state = "failed";
    const error = thrown?.error;
    const { reason, isAbort, isFinal, delay } = toHandlerFailure(error, this.options.signal);
    const isStopped = isAbort === true && this.state !== "working";
    const isReported = loss !== undefined && error === loss;
    const isExcused = isStopped || (staleCommit !== undefined && error === staleCommit);
    if (thrown !== undefined && !isExcused && !isReported) this.report(error, delivery.job);
    if (delivery.isHandled) return this.ack(delivery, cluster);
    const fields = isExcused || this.isCutOff ? { unstarted: true } : { reason, delay, dead_letter: isFinal };
    const input = { ack_tokens: tokensOf([delivery]), ...fields };
    delivery.nackAgain = () => void this.nack(delivery, input, error, cluster, STOP_ATTEMPT_MS);
    void this.nack(delivery, input, error, cluster);
  }

  private ack(delivery: Delivery, cluster: AbortSignal): void {
    delivery.state = "succeeded";
    if (!cluster.aborted) this.subscription.ack(delivery);
  }

  private async nack(
    delivery: Delivery,
    input: Input<"queues.nack">,
    error: unknown,
    signal: AbortSignal,
    attemptMs?: number,
  ): Promise<void> {
    const { caller, held, queue } = this;
    const { data, job } = delivery;
    for (let failures = 0; failures === 0 || held.all.has(delivery); failures++) {
      try {
        const reply = await caller.call("queues.nack", input, { queue, signal, attemptMs });
        if (input.unstarted !== true && "results" in reply && reply.results[0] === "dead_lettered") {
          void this.callBack(() => this.options.onDeadLetter?.(data as Data, job, error), job);
        }
        held.all.delete(delivery);
        this.subscription.expectMore();
        return this.advance();
      } catch (refusal) {
        if (!held.all.has(delivery)) return;
        this.requestFailed(refusal as MufakatError);
        await new Promise<void>((resolve) => this.after(backOffMs(caller.clock, failures), resolve));
      }
    }
  }

  private async callBack(run: () => unknown, job: Job): Promise<void> {
    try {
      await run();
    } catch (error) {
      this.report(error, job);
    }
  }

  private requestFailed(error: MufakatError): void {
    if (isPermanent(error)) this.end(error);
    this.report(error);
  }

  private readonly report = (error: unknown, job?: Job): void => {
    // oxlint-disable-next-line no-console -- without `onError`, the error has no other place to go
    const log = (thrown: unknown): void => console.error("mufakat: worker of queue %s:", this.queue, thrown);
    const { onError = log } = this.options;
    // A callback that throws or rejects must not break the worker.
    new Promise((resolve) => resolve(onError(error, job))).catch(log);
  };

  /** Sets a timer that ends with the worker. */
  private after(delayMs: number, run: () => void): void {
    if (this.state !== "stopped") this.cleanUps.push(this.caller.clock.after(delayMs, run));
  }

  private cutOff(): void {
    if (this.running === 0) return this.end();
    this.giveUpHandlers();
    this.after(STOP_GRACE_MS, () => this.end());
  }

  private giveUpHandlers(): void {
    this.isCutOff = true;
    // The timer of a handler that hangs would keep the process alive.
    for (const stopTimer of this.limitTimers) stopTimer();
    for (const delivery of this.held.all) if (delivery.state === "running") this.held.lose(delivery, STOPPED);
  }

  private end(error?: MufakatError): void {
    if (this.drain !== undefined && error === undefined && this.subscription.mustResume) {
      const message = `The cluster has not confirmed the end of a drain of queue ${this.queue}. If it has delivered more messages, they fail after their visibility.`;
      this.report(new MufakatError("delivery_lost", message, { outcome: "unknown" }));
    }
    this.state = "stopped";
    this.batching?.stopTimer();
    this.giveUpHandlers();
    this.subscription.error = error;
    this.subscription.close();
    this.held.abandon(STOPPED);
    for (const cleanUp of this.cleanUps.splice(0)) cleanUp(error);
    this.advance();
  }
}
