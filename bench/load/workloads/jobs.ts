/** BullMQ's own Queue and Worker. The contenders differ only in the backend. */
import { type BackendFactory, type ConnectionOptions, createPostgresBackend, type Job, Queue, Worker } from "bullmq";
import { backend } from "../../../src/library/bullmq/index.ts";
import { summarizeLatencies } from "../clients/closed-loop.ts";
import { Credits } from "../clients/credits.ts";
import { arrive } from "../clients/open-loop.ts";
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
const BURST = 300;
const TRICKLE_PER_SECOND = 20;

interface Store {
  readonly connection: object;
  readonly factory?: unknown;
}

/** What the workers of a turn do. By default one Worker with 64 slots ends each job at once. */
interface Crew {
  readonly workers?: number;
  readonly concurrency?: number;
  readonly processor?: (job: Job) => Promise<void>;
}

/** @param work starts the workers, which give a credit when the store has confirmed a completion */
type Drive = (queue: Queue, work: (crew?: Crew) => Promise<Credits>, stage: Stage, seconds: number) => Promise<Sample>;

function circulate(workers: number): Drive {
  return async (queue, work, _stage, seconds) => {
    const completed = await work({ workers, concurrency: OUTSTANDING / workers });
    return repeatPasses(1, seconds, async () => {
      await queue.add("job", DATA);
      await completed.take(1);
    });
  };
}

async function fill(queue: Queue, count: number): Promise<void> {
  const jobs = Array.from({ length: count }, () => ({ name: "job", data: DATA }));
  while (jobs.length > 0) await queue.addBulk(jobs.splice(0, BULK));
}

const drain: Drive = async (queue, work, stage) => {
  const operations = stage.sized(BACKLOG);
  await fill(queue, operations);
  const completed = await work();
  const startMs = performance.now();
  await completed.take(operations);
  return { value: (1000 * operations) / (performance.now() - startMs), operations };
};

/** No job ends before the last has started, so each needs a slot of its own. */
const burst: Drive = async (queue, work, stage) => {
  const operations = stage.sized(BURST);
  await fill(queue, operations);
  const started = new Credits();
  const allStarted = started.take(operations);
  const processor = (): Promise<void> => {
    started.give();
    return allStarted;
  };
  const endMs = allStarted.then(() => performance.now());
  const completed = await work({ concurrency: operations, processor });
  const startMs = performance.now();
  await completed.take(operations);
  return { value: (await endMs) - startMs, operations };
};

const trickle: Drive = async (queue, work, _stage, seconds) => {
  const latencies: number[] = [];
  const completed = await work({
    processor: async ({ data }) => void latencies.push(performance.now() - data.addedMs),
  });
  await arrive(TRICKLE_PER_SECOND, seconds, async () => {
    await queue.add("job", { addedMs: performance.now() });
    await completed.take(1);
  });
  const sample = summarizeLatencies(latencies, seconds);
  return { ...sample, value: sample.p50Ms };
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
    const work = async (crew: Crew = {}): Promise<Credits> => {
      const { workers: length = 1, concurrency = OUTSTANDING, processor = async () => {} } = crew;
      const completed = new Credits();
      const options = { connection, concurrency, autorun: false };
      const workers = Array.from({ length }, () => new Worker(QUEUE, processor, options, factory));
      for (const worker of workers) {
        opened.defer(() => worker.close());
        worker.on("completed", () => completed.give());
        worker.on("error", (error) => console.log(`BullMQ: ${error.message}`));
      }
      await Promise.all(workers.map((worker) => worker.waitUntilReady()));
      for (const worker of workers) void worker.run();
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
  { name: "jobs", title: "64 jobs circulating", unit: "/s", contenders: contenders(circulate(1)) },
  { name: "job-workers", title: "64 jobs circulating, four Workers", unit: "/s", contenders: contenders(circulate(4)) },
  { name: "job-backlog", title: "draining 5,000 jobs", unit: "/s", contenders: contenders(drain) },
  { name: "job-burst", title: "starting 300 jobs in 300 free slots", unit: "ms", contenders: contenders(burst) },
  { name: "job-latency", title: "from add to start, at 20 jobs a second", unit: "ms", contenders: contenders(trickle) },
];
