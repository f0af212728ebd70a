/** BullMQ on Redis, as a peer of mufakat's own queues. */
import { type Job, Queue, Worker } from "bullmq";
import { checkBody } from "../clients/body.ts";
import { loop } from "../clients/closed-loop.ts";
import { Credits } from "../clients/credits.ts";
import { HOST } from "../servers/loopback.ts";
import { type MessageSetup, openClients, type Run } from "./setups.ts";

/** For batches, four workers with 64 slots were the fastest of 64…800 slots in 1…8 workers. `enableAutoPipelining` did not help. */
const MAX_CONCURRENCY = 256;
const WORKER_SLOTS = 64;

/** Removes finished jobs, which would otherwise accumulate and distort the measurement. */
export const JOB_OPTIONS = { removeOnComplete: true, removeOnFail: true } as const;

/**
 * Opens a queue that never runs empty, with workers that finish one job for each that is added.
 *
 * The queue is prefilled with a spare job for each active one. Otherwise BullMQ would look ten times slower than under
 * steady load: after its queue was empty, a worker fetches jobs one at a time, and each fetch costs a sync.
 */
export async function workedQueue(
  { ports: [port = 0], clients, callers, queue, data, batch }: MessageSetup,
  handle: (job: Job) => unknown,
): Promise<{ readonly add: (caller: number) => Promise<void>; readonly completed: Credits }> {
  const connection = { host: HOST, port };
  const concurrency = Math.min(callers * batch, MAX_CONCURRENCY);
  const jobs = (length: number): { name: string; data: unknown }[] =>
    Array.from({ length }, () => ({ name: "message", data }));
  const queueOf = await openClients(clients, () => new Queue(queue, { connection, defaultJobOptions: JOB_OPTIONS }));
  await queueOf(0).addBulk(jobs(2 * concurrency));
  const [active, allowed, completed] = [new Credits(), new Credits(), new Credits()];
  for (let left = concurrency; left > 0; left -= WORKER_SLOTS) {
    const options = { connection, concurrency: Math.min(left, WORKER_SLOTS) };
    const worker = new Worker(queue, (job) => allowed.take(1).then(() => handle(job)), options);
    worker.on("active", () => active.give());
    // Fires after Redis has confirmed the completion.
    worker.on("completed", () => completed.give());
  }
  await active.take(concurrency);
  const add = async (caller: number): Promise<void> => {
    await (batch === 1 ? queueOf(caller).add("message", data) : queueOf(caller).addBulk(jobs(batch)));
    for (let i = 0; i < batch; i++) allowed.give();
  };
  return { add, completed };
}

export async function messages(setup: MessageSetup): Promise<Run> {
  const { add, completed } = await workedQueue(setup, (job) => checkBody(job.data, setup.data));
  return (seconds) =>
    loop(setup.callers, seconds, async (caller) => {
      await add(caller);
      await completed.take(setup.batch);
    });
}
