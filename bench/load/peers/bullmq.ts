import { Queue, Worker } from "bullmq";
import { eventually } from "../../../test/support/eventually.ts";
import { Credits } from "../clients/credits.ts";
import type { Load } from "../rounds/workload.ts";
import { DATA, OUTSTANDING, QUEUE, repeatPasses } from "../workloads/messages/pass.ts";
import { startRedis } from "./redis.ts";

/**
 * The worker's concurrency. This value with one worker was the fastest of 32…256 with 1…16 workers,
 * with and without `enableAutoPipelining`.
 */
const MAX_CONCURRENCY = 128;

/** Removes finished jobs, which would otherwise accumulate in Redis and distort the measurement. */
export const JOB_OPTIONS = { removeOnComplete: true, removeOnFail: true } as const;

/** BullMQ as it is normally used: `add` or `addBulk`, and an in-process `Worker` with an empty handler. */
export function bullmqMessages(batch: number): Load {
  return async (stage, seconds) => {
    const port = await stage.once("Redis of BullMQ", () => startRedis(stage, "always"));
    await using queue = await WorkedQueue.open(port, Math.min(OUTSTANDING * batch, MAX_CONCURRENCY));
    return await repeatPasses(batch, seconds, async () => {
      await queue.publish(batch);
      await queue.process(batch);
    });
  };
}

/**
 * A queue that never runs empty, with a worker that finishes jobs only as the benchmark allows.
 *
 * The queue is prefilled with a spare job for each active one. Otherwise BullMQ would look ten times slower than under
 * steady load: after its queue was empty, a worker fetches jobs one at a time, and each fetch costs a sync.
 */
class WorkedQueue implements AsyncDisposable {
  private readonly allowed = new Credits();
  private readonly processed = new Credits();
  private readonly worker: Worker;

  private constructor(
    private readonly queue: Queue,
    connection: { readonly host: string; readonly port: number },
    private readonly concurrency: number,
  ) {
    this.worker = new Worker(queue.name, () => this.allowed.take(1), { connection, concurrency });
    // Fires after Redis has confirmed the completion.
    this.worker.on("completed", () => this.processed.give());
    this.worker.on("error", (error) => console.log(`BullMQ: ${error.message}`));
  }

  static async open(port: number, concurrency: number): Promise<WorkedQueue> {
    const connection = { host: "127.0.0.1", port };
    const queue = new Queue(QUEUE, { connection, defaultJobOptions: JOB_OPTIONS });
    await queue.addBulk(Array.from({ length: 2 * concurrency }, () => ({ name: "message", data: DATA })));
    const worked = new WorkedQueue(queue, connection, concurrency);
    // The first fetches cost a sync each, which would distort a short run.
    await eventually(async () => (await queue.getActiveCount()) >= concurrency, { what: "a busy BullMQ worker" });
    return worked;
  }

  async publish(batch: number): Promise<void> {
    if (batch === 1) await this.queue.add("message", DATA);
    else await this.queue.addBulk(Array.from({ length: batch }, () => ({ name: "message", data: DATA })));
  }

  /** Resolves when `count` more jobs have completed. */
  process(count: number): Promise<void> {
    for (let i = 0; i < count; i++) this.allowed.give();
    return this.processed.take(count);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = this.worker.close();
    // Let the active jobs finish. Waiting jobs are deleted with the queue.
    for (let i = 0; i < 2 * this.concurrency; i++) this.allowed.give();
    await closed;
    await this.queue.obliterate({ force: true });
    await this.queue.close();
  }
}
