// `queue.workBatch` is the ordinary worker, whose handlers take several of the waiting deliveries at once.
import { limits } from "../api/limits.ts";
import type { Caller } from "../caller.ts";
import type { Clock } from "../clock.ts";
import { inRange, MufakatError } from "../errors.ts";
import { type OptionReaders, readOptions } from "../options.ts";
import { integerInRange, readNumber } from "../values.ts";
import { DeliveredJob, type Delivery, instant, type Job } from "./delivery.ts";
import type { Worker, WorkOptions } from "./worker-types.ts";
import { type AnyHandler, type Batching, QueueWorker, workOptions } from "./worker.ts";

/** `concurrency` counts batches, and `handlerTimeoutMs` limits a whole batch. The callbacks get single messages. */
export interface WorkBatchOptions<Data = unknown> extends WorkOptions<Data> {
  /** The most messages in a batch. `size` × `concurrency` + `prefetch` may be up to 1,000. */
  readonly size: number;
  /**
   * How long a message waits in the worker for its batch to fill. Defaults to 0, which takes the messages that are
   * ready.
   */
  readonly waitMs?: number | undefined;
}

/** One message of a batch. */
export interface BatchDelivery<Data = unknown> extends Job {
  readonly data: Data;
  /**
   * Fails this message alone when the handler ends, as if a handler of `work` had thrown the error. It throws if the
   * handler has already returned and so acked the message.
   */
  readonly fail: (error: unknown) => void;
}

type BatchHandler<Data> = (batch: BatchDelivery<Data>[]) => unknown;

const batchOptions: OptionReaders<WorkBatchOptions> = { ...workOptions, size: readNumber, waitMs: readNumber };

export function workBatch<Data>(
  caller: Caller,
  queue: string,
  handler: BatchHandler<Data>,
  given: WorkBatchOptions<Data>,
): Worker {
  const { size, waitMs = 0, ...options } = readOptions("queue.workBatch", given, batchOptions);
  const { concurrency = 1, prefetch, visibilityMs, handlerTimeoutMs, signal, onError } = options;
  const { maxWorkerMessages } = limits;
  integerInRange("size", size, 1, maxWorkerMessages);
  inRange("waitMs", waitMs, 0, limits.maxBatchWaitMs);
  if (size * concurrency > maxWorkerMessages) {
    const message = `size × concurrency may be at most ${maxWorkerMessages}, not ${size} × ${concurrency}. Lower one of them, or start several workers.`;
    throw new MufakatError("bad_request", message);
  }
  const onCompleted = options.onCompleted?.bind(given);
  const onDeadLetter = options.onDeadLetter?.bind(given);
  const known = { concurrency, prefetch, visibilityMs, handlerTimeoutMs, signal, onCompleted, onDeadLetter, onError };
  return new QueueWorker(caller, queue, handler, known, undefined, new Batches(caller, size, waitMs));
}

class Batches implements Batching {
  private readonly clock: Clock;
  private timer: { readonly dueMs: number; readonly stop: () => void } | undefined;
  /** The due time of the last timer that fired. A timer may fire just before the monotonic clock reaches that time. */
  private reachedMs = -Infinity;

  constructor(
    private readonly caller: Caller,
    readonly size: number,
    private readonly waitMs: number,
  ) {
    this.clock = caller.clock;
  }

  arrived(deliveries: readonly Delivery[]): void {
    const dueMs = this.clock.monotonicMs() + this.waitMs;
    for (const delivery of deliveries) delivery.batchDueMs = dueMs;
  }

  take(waiting: Delivery[], mode: "flush" | "refilling" | "idle", wake: () => void): Delivery[] {
    const now = instant(this.clock);
    const batch: Delivery[] = [];
    let scanned = 0;
    for (const delivery of waiting) {
      const isLost = delivery.loss !== undefined;
      if (batch.length === this.size || (!isLost && !delivery.canStart(now))) break;
      if (!isLost) batch.push(delivery);
      scanned++;
    }
    const [oldest] = batch;
    if (oldest !== undefined && batch.length < this.size && mode !== "flush") {
      // Wait for the reply that may fill the batch. Otherwise, once a failure has split a batch, its parts would finish
      // at different times, and batches would stay small for the whole backlog.
      if (mode === "refilling") return [];
      if (oldest.batchDueMs > Math.max(now[0], this.reachedMs)) {
        this.wakeAt(oldest.batchDueMs, wake);
        return [];
      }
    }
    this.stopTimer();
    waiting.splice(0, scanned);
    return batch;
  }

  /** It is async, so that a handler that throws at once does not start the next batch from within its own call. */
  async call(handler: AnyHandler, deliveries: readonly Delivery[]): Promise<void> {
    const batch: BatchDelivery[] = [];
    for (const delivery of deliveries) {
      try {
        delivery.data = this.caller.parse(delivery.message.data);
        batch.push(new DeliveredItem(delivery));
      } catch (error) {
        delivery.failure = { error };
      }
    }
    if (batch.length > 0) await (handler as BatchHandler<unknown>)(batch);
  }

  stopTimer(): void {
    this.timer?.stop();
    this.timer = undefined;
  }

  private wakeAt(dueMs: number, wake: () => void): void {
    if (this.timer?.dueMs === dueMs) return;
    this.stopTimer();
    const stop = this.clock.after(Math.ceil(dueMs - this.clock.monotonicMs()), () => {
      this.timer = undefined;
      this.reachedMs = dueMs;
      wake();
    });
    this.timer = { dueMs, stop };
  }
}

class DeliveredItem<Data> extends DeliveredJob implements BatchDelivery<Data> {
  readonly data: Data;
  /** A property, so that a handler can destructure it. */
  readonly fail: (error: unknown) => void;

  constructor(delivery: Delivery) {
    super(delivery);
    this.data = delivery.data as Data;
    this.fail = (error) => {
      if (delivery.state === "running") delivery.failure ??= { error };
      if (delivery.state !== "succeeded") return;
      const message = `fail() came after the batch handler had returned, so message ${this.id} is acked. Await the handler's work.`;
      throw new MufakatError("bad_request", message, { cause: error });
    };
  }
}
