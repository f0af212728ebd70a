/** BullMQ's own Queue and Worker. The contenders differ only in the backend. */
import { type BackendFactory, type ConnectionOptions, createPostgresBackend, Queue, Worker } from "bullmq";
import { backend } from "../../../src/bullmq/index.ts";
import { Credits } from "../clients/credits.ts";
import { JOB_OPTIONS } from "../peers/bullmq.ts";
import { startPostgres } from "../peers/postgres.ts";
import { startRedis } from "../peers/redis.ts";
import type { Stage } from "../rounds/stage.ts";
import { type Contender, type Load, ours, peer, type Sample, type Workload } from "../rounds/workload.ts";
import { HOST } from "../servers/cluster.ts";
import { sharedClient } from "../servers/mufakat.ts";
import { DATA, OUTSTANDING, QUEUE, repeatPasses } from "./messages/pass.ts";

const BACKLOG = 5_000;
const BULK = 500;

interface Store {
  readonly connection: object;
  readonly factory?: unknown;
}

/** @param work starts the worker, which gives a credit when the store has confirmed a completion */
type Drive = (queue: Queue, work: () => Promise<Credits>, stage: Stage, seconds: number) => Promise<Sample>;

const circulate: Drive = async (queue, work, _stage, seconds) => {
  const completed = await work();
  return repeatPasses(1, seconds, async () => {
    await queue.add("job", DATA);
    await completed.take(1);
  });
};

const drain: Drive = async (queue, work, stage) => {
  const operations = stage.sized(BACKLOG);
  const jobs = Array.from({ length: operations }, () => ({ name: "job", data: DATA }));
  while (jobs.length > 0) await queue.addBulk(jobs.splice(0, BULK));
  const completed = await work();
  const startMs = performance.now();
  await completed.take(operations);
  return { value: (1000 * operations) / (performance.now() - startMs), operations };
};

function jobLoad(drive: Drive, storeOf: (stage: Stage) => Promise<Store>): Load {
  return async (stage, seconds) => {
    const { connection, factory } = (await storeOf(stage)) as {
      connection: ConnectionOptions;
      factory: BackendFactory;
    };
    await using opened = new AsyncDisposableStack();
    const queue = new Queue(QUEUE, { connection, defaultJobOptions: JOB_OPTIONS }, factory);
    opened.defer(() => queue.close());
    await queue.waitUntilReady();
    const work = async (): Promise<Credits> => {
      const completed = new Credits();
      const worker = new Worker(
        QUEUE,
        async () => {},
        { connection, concurrency: OUTSTANDING, autorun: false },
        factory,
      );
      opened.defer(() => worker.close());
      worker.on("completed", () => completed.give());
      worker.on("error", (error) => console.log(`BullMQ: ${error.message}`));
      await worker.waitUntilReady();
      void worker.run();
      return completed;
    };
    return await drive(queue as Queue, work, stage, seconds);
  };
}

async function onMufakat(stage: Stage): Promise<Store> {
  return { connection: {}, factory: backend(await sharedClient(stage)) };
}

async function onRedis(stage: Stage): Promise<Store> {
  return { connection: { host: HOST, port: await stage.once("Redis", () => startRedis(stage, "always")) } };
}

async function onPostgres(stage: Stage): Promise<Store> {
  const connectionString = await stage.once("PostgreSQL", () => startPostgres(stage));
  return { connection: { connectionString, migrate: true }, factory: createPostgresBackend };
}

function contenders(drive: Drive): Contender[] {
  return [
    ours("", jobLoad(drive, onMufakat), { since: "0.3.0" }),
    peer("Redis, appendfsync always", jobLoad(drive, onRedis), { needs: ["redis-server"] }),
    peer("PostgreSQL, synchronous_commit", jobLoad(drive, onPostgres), { needs: ["postgres"] }),
  ];
}

export const jobWorkloads: readonly Workload[] = [
  { name: "jobs", title: "64 jobs circulating", unit: "/s", contenders: contenders(circulate) },
  { name: "job-backlog", title: "draining 5,000 jobs", unit: "/s", contenders: contenders(drain) },
];
