/** The loads on the client library. They also run under Node 20. */
import type { Cluster as Client } from "../../../src/library/client/index.ts";
import { DATA, OUTSTANDING, QUEUE, repeatPasses } from "../workloads/messages/pass.ts";
import { type Rate, repeat } from "./closed-loop.ts";
import { Credits } from "./credits.ts";

export async function pair(client: Client, id: number): Promise<void> {
  const lock = await client.lock(`bench-${id}`, { ttlMs: 60_000, waitMs: 0 });
  await lock.release();
}

export function libraryPairs(client: Client, outstanding: number, seconds: number): Promise<Rate> {
  return repeat(outstanding, seconds, (id) => pair(client, id));
}

/** One caller takes the same lock again as soon as `withLock` has returned. */
export function backgroundPairs(client: Client, seconds: number): Promise<Rate> {
  const options = { ttlMs: 60_000, waitMs: 0, backgroundRelease: true };
  return repeat(1, seconds, () => client.withLock("bench-0", () => {}, options));
}

/** Publishes to a worker. A pass ends when the cluster has confirmed the acks, as it does for BullMQ. */
export async function libraryMessages(client: Client, batch: number, seconds: number): Promise<Rate> {
  const queue = client.queue(QUEUE);
  const messages = Array.from({ length: batch }, () => ({ data: DATA }));
  const completed = new Credits();
  const worker = queue.work(() => {}, { concurrency: OUTSTANDING * batch, onCompleted: () => completed.give() });
  try {
    return await repeatPasses(batch, seconds, async () => {
      await (batch === 1 ? queue.publish(DATA) : queue.publishBatch(messages));
      await completed.take(batch);
    });
  } finally {
    await worker.stop();
  }
}
