import { Queue, Worker } from "bullmq";
import { eventually } from "../../../test/support/eventually.ts";
import { bodyOf, type QueueContender, type QueueLoad, queueNames, queueTurns, type Shape } from "./contender.ts";
import { Credits } from "./credits.ts";
import type { RedisServer } from "./redis-server.ts";

/**
 * Total concurrency of all workers. This value with one worker per queue was the fastest of 32…256 with 1…16 workers,
 * with and without `enableAutoPipelining`.
 */
const MAX_CONCURRENCY = 128;

/** Removes finished jobs, which would otherwise accumulate in Redis and distort the measurement. */
export const JOB_OPTIONS = { removeOnComplete: true, removeOnFail: true } as const;

/** BullMQ as it is normally used: `add` or `addBulk`, and an in-process `Worker` with an empty handler. */
export function bullmqContender(row: "BullMQ, always" | "BullMQ, everysec", redis: RedisServer): QueueContender {
  return {
    row,
    open: (shape) => openLoad(redis.port, shape),
    [Symbol.asyncDispose]: () => redis[Symbol.asyncDispose](),
  };
}

async function openLoad(port: number, shape: Shape): Promise<QueueLoad> {
  const names = queueNames(shape);
  const concurrency = Math.ceil(Math.min(shape.outstanding * shape.batch, MAX_CONCURRENCY) / names.length);
  const data: unknown = JSON.parse(bodyOf(shape.bodyBytes));
  const queues = new Map<string, WorkedQueue>();
  for (const name of names) queues.set(name, await WorkedQueue.open(port, name, concurrency, data));
  const turn = queueTurns(shape);
  return {
    async pass(client) {
      const own = queues.get(turn(client));
      if (own === undefined) throw new Error(`no queue for client ${client}`);
      await own.publish(data, shape.batch);
      await own.process(shape.batch);
    },
    async close() {
      await Promise.all([...queues.values()].map((queue) => queue.close()));
    },
  };
}

/**
 * A queue that never runs empty, with a worker that finishes jobs only as the benchmark allows.
 *
 * ↯ After its queue was empty, a worker fetches jobs one at a time, up to its concurrency, before processing any. With
 * `appendfsync always` each fetch is a sync, and BullMQ looks ten times slower than under steady load, where finishing
 * a job fetches the next. The queue is therefore prefilled with a spare job for each active one.
 */
class WorkedQueue {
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

  static async open(port: number, name: string, concurrency: number, data: unknown): Promise<WorkedQueue> {
    const connection = { host: "127.0.0.1", port };
    const queue = new Queue(name, { connection, defaultJobOptions: JOB_OPTIONS });
    await queue.addBulk(Array.from({ length: 2 * concurrency }, () => ({ name: "message", data })));
    const worked = new WorkedQueue(queue, connection, concurrency);
    // The first fetches cost a sync each, which would distort a short run.
    await eventually(async () => (await queue.getActiveCount()) >= concurrency, { what: "a busy BullMQ worker" });
    return worked;
  }

  async publish(data: unknown, batch: number): Promise<void> {
    if (batch === 1) await this.queue.add("message", data);
    else await this.queue.addBulk(Array.from({ length: batch }, () => ({ name: "message", data })));
  }

  /** Resolves when `count` more jobs have completed. */
  process(count: number): Promise<void> {
    for (let i = 0; i < count; i++) this.allowed.give();
    return this.processed.take(count);
  }

  async close(): Promise<void> {
    const closed = this.worker.close();
    // Let the active jobs finish. Waiting jobs are deleted with the queue.
    for (let i = 0; i < 2 * this.concurrency; i++) this.allowed.give();
    await closed;
    await this.queue.obliterate({ force: true });
    await this.queue.close();
  }
}
