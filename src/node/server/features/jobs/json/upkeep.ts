/**
 * The maintenance commands that a BullMQ Worker sends on timers. For a worker of the JSON API, the node sends them
 * while that worker polls for jobs (rule J13).
 */
import type { AnswerOf } from "../../../../../core/jobs/queries.ts";
import type { JobQueue } from "./job-queue.ts";
import { encodeText } from "./options.ts";

/** A worker stays listed for at most this long after its last request, and for at least half as long. */
const LISTED_MS = 60_000;

/** Lists the worker as BullMQ's `getWorkers` expects it. Workers with one name share an entry. */
export async function stayListed(queue: JobQueue, worker: string): Promise<AnswerOf<"upkeep">> {
  // `mufakat/bullmq` shows the second word of an id as the address.
  const id = `${encodeURIComponent(worker.slice(0, 100).toWellFormed())} http`;
  const upkeep = await queue.peek({ type: "upkeep", client: id });
  if (upkeep.listedMs < LISTED_MS / 2) {
    const name = `${queue.prefix}:${encodeText(queue.name).toBase64()}:w:${worker}`;
    // Ignore a failure: a worker can run without being listed, as in BullMQ. If there is an outage, its next command
    // reports it.
    await queue.run({ type: "announce", id, name, forMs: LISTED_MS }).catch(() => {});
  }
  return upkeep;
}

/**
 * Requeues stalled jobs. The interval is 0, because any other value would make BullMQ's Workers skip their own checks
 * for that long.
 */
export async function recoverStalled(queue: JobQueue, maxStalls: number): Promise<void> {
  await queue.run({ type: "recoverStalled", maxStalls, intervalMs: 0 });
}
