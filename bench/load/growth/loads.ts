/** The loads of `growth`. Each keeps enough work in flight that the processor bounds it, and not the latency. */
import { type ConnectionOptions, Queue, Worker } from "bullmq";
import { backend } from "../../../src/library/bullmq/index.ts";
import type { Cluster as Client } from "../../../src/library/client/index.ts";
import { repeat } from "../clients/closed-loop.ts";
import { Credits } from "../clients/credits.ts";
import { JOB_OPTIONS } from "../drivers/bullmq.ts";
import { DATA, QUEUE } from "../workloads/messages/pass.ts";

const OUTSTANDING = 256;
/** Enough to reach all eight shards. */
const QUEUES = 32;
const KEYS = 1_000;
/** Jobs are added in bulks, so that the worker has a backlog. */
const BULK = 100;
const BULKS_OUTSTANDING = 10;

export interface GrowthLoad {
  readonly name: string;
  readonly title: string;
  /** @returns a function that runs the load, and resolves with the number of operations */
  prepare(client: Client, opened: AsyncDisposableStack, nodes: number): Promise<(seconds: number) => Promise<number>>;
}

const locks: GrowthLoad = {
  name: "locks",
  title: "lock + unlock",
  async prepare(client) {
    const pair = async (id: number): Promise<void> => {
      const lock = await client.lock(`bench-${id}`, { ttlMs: 60_000, waitMs: 0 });
      await lock.release();
    };
    return async (seconds) => (await repeat(OUTSTANDING, seconds, pair)).operations;
  },
};

const messages: GrowthLoad = {
  name: "messages",
  title: `messages in ${QUEUES} queues`,
  async prepare(client, opened) {
    const passes = Array.from({ length: QUEUES }, (_, index) => {
      const queue = client.queue(`${QUEUE}-${index}`);
      const completed = new Credits();
      const worker = queue.work(() => {}, { concurrency: OUTSTANDING / QUEUES, onCompleted: () => completed.give() });
      opened.defer(() => worker.stop());
      return async (): Promise<void> => {
        await queue.publish(DATA);
        await completed.take(1);
      };
    });
    return async (seconds) => (await repeat(OUTSTANDING, seconds, async (id) => passes[id % QUEUES]?.())).operations;
  },
};

const jobs: GrowthLoad = {
  name: "jobs",
  title: "jobs of one prefix",
  async prepare(client, opened) {
    const connection = {} as ConnectionOptions;
    const queue = new Queue(QUEUE, { connection, defaultJobOptions: JOB_OPTIONS }, backend(client)) as Queue;
    const worker = new Worker(QUEUE, async () => {}, { connection, concurrency: OUTSTANDING }, backend(client));
    opened.defer(() => queue.close());
    opened.defer(() => worker.close());
    const completed = new Credits();
    worker.on("completed", () => completed.give());
    await worker.waitUntilReady();
    const pass = async (): Promise<void> => {
      await queue.addBulk(Array.from({ length: BULK }, () => ({ name: "job", data: DATA })));
      await completed.take(BULK);
    };
    return async (seconds) => BULK * (await repeat(BULKS_OUTSTANDING, seconds, pass)).operations;
  },
};

const cacheReads: GrowthLoad = {
  name: "cache",
  title: "cache reads",
  async prepare(client, _opened, nodes) {
    const keys = Array.from({ length: KEYS }, (_, index) => client.cache(`key-${index}`));
    await Promise.all(keys.map((key) => key.set(DATA)));
    let next = 0;
    let misses = 0;
    // A cache may drop values, as when a capped node answers late. Only hits count, and the refill costs time.
    const read = async (): Promise<void> => {
      const key = keys[next++ % KEYS];
      if ((await key?.get()) !== undefined) return;
      misses += 1;
      await key?.set(DATA);
    };
    return async (seconds) => {
      misses = 0;
      const { operations } = await repeat(nodes * OUTSTANDING, seconds, read);
      return operations - misses;
    };
  },
};

export const growthLoads: readonly GrowthLoad[] = [locks, messages, jobs, cacheReads];
