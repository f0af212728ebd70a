import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";
import { backend } from "../../../src/library/bullmq/index.ts";
import { JobLink } from "../../../src/library/bullmq/link.ts";
import { type Cluster as Client, connect } from "../../../src/library/client/index.ts";
import { jsonBodyOfSize } from "../clients/body.ts";
import { Credits } from "../clients/credits.ts";
import { startRedis } from "../peers/redis.ts";
import { figure } from "../report/markdown.ts";
import type { Stage } from "../rounds/stage.ts";
import type { Cluster } from "../servers/cluster.ts";
import { HOST, loopbackUrl } from "../servers/loopback.ts";
import { threeNodes } from "../servers/mufakat.ts";
import { MIB, peakMiBOf, untilQuiet } from "../servers/usage.ts";
import { OUTSTANDING, QUEUE, repeatPasses } from "../workloads/messages/pass.ts";
import { restartAll, type Sizer, measureSize } from "./sizer.ts";

const JOBS = 1_000_000;
const FEW_JOBS = 1_000;
const DATA: unknown = JSON.parse(jsonBodyOfSize(1_000));
const BULK = 500;
/** These two prefixes map to different shards. */
const MANY_PREFIX = "bull";
const FEW_PREFIX = "shop";

/** Keeps a million completed jobs. Compares the rate with that of a queue that keeps a thousand, and the memory with Redis's. */
export const sizeJobs: Sizer = async (stage, { seconds, warmSeconds }) => {
  const cluster = await threeNodes(stage);
  const few = stage.sized(FEW_JOBS);
  const jobs = stage.sized(JOBS);
  await using client = connect(cluster.ports.map(loopbackUrl), { timeoutMs: 300_000 });
  const rateBeside = async (prefix: string, kept: number): Promise<number> => {
    const queue = openJobQueue(client, prefix);
    await keep(queue, client, kept);
    await untilQuiet(cluster.pids, 60);
    await circulate(queue, client, kept, warmSeconds);
    const rate = await circulate(queue, client, kept, seconds);
    await queue.close();
    return rate;
  };
  // The small queue runs twice: first with a smaller heap, then with warmer code. Its better rate is the baseline.
  const first = await rateBeside(FEW_PREFIX, few);
  const many = await rateBeside(MANY_PREFIX, jobs);
  const last = await rateBeside(FEW_PREFIX, few);
  const slowdown = Math.max(first, last) / many;
  const size = measureSize(`${figure(jobs)} completed jobs of 1 kB`, cluster);
  const fillMiB = peakMiBOf(cluster.pids);

  const restartSeconds = await restartAll(cluster, (port) => fetch(`${loopbackUrl(port)}/jobs`));
  const queue = openJobQueue(client, MANY_PREFIX);
  const count = await queue.getCompletedCount();
  if (count !== jobs) throw new Error(`${count} of ${jobs} jobs are kept`);
  await queue.close();
  const notes = [
    `peak ${figure(Math.max(fillMiB, peakMiBOf(cluster.pids)))} MiB`,
    `a job takes ${figure(slowdown, 2)} times as long as beside ${figure(few)}`,
    ...(await redisNote(stage, cluster, jobs)),
  ];
  return [{ ...size, restartSeconds, note: notes.join("; ") }];
};

function openJobQueue(client: Client, prefix: string): Queue {
  return new Queue(QUEUE, { connection: {}, prefix }, backend(client)) as Queue;
}

async function addBulk(queue: Queue, count: number): Promise<void> {
  await queue.addBulk(Array.from({ length: count }, () => ({ name: "job", data: DATA })));
}

/** Adds and completes jobs until the queue has `kept`. It leaves out BullMQ's Worker, which would take minutes more. */
async function keep(queue: Queue, client: Client, kept: number): Promise<void> {
  const link = new JobLink(client, queue.opts.prefix ?? "");
  const token = "sizing";
  const unset = {
    stacktrace: undefined,
    keepCount: undefined,
    keepMs: undefined,
    keepLimit: undefined,
    next: undefined,
  };
  const outcome = { ...unset, state: "completed", value: Buffer.from("null"), attempts: 1, metricsPoints: 0 } as const;
  const tokens = Array.from({ length: BULK }, () => token);
  const claim = { tokens, lockMs: 600_000, worker: undefined, limiter: undefined, groups: undefined };
  for (let left = kept - (await queue.getCompletedCount()); left > 0;) {
    await addBulk(queue, Math.min(left, BULK));
    const common = { queue: QUEUE, wallMs: Date.now() };
    const claimed = await link.execute({ type: "claim", ...common, claim });
    if (claimed.type !== "claimed") throw new Error(`a claim returns ${JSON.stringify(claimed)}`);
    await Promise.all(claimed.jobs.map(({ id }) => link.execute({ type: "finish", ...common, ...outcome, id, token })));
    left -= claimed.jobs.length;
  }
}

/** Each job that completes replaces the oldest of the `kept`. @returns jobs per second */
async function circulate(queue: Queue, client: Client, kept: number, seconds: number): Promise<number> {
  const completed = new Credits();
  const { prefix = "" } = queue.opts;
  const options = { connection: {}, prefix, concurrency: OUTSTANDING, removeOnComplete: { count: kept } };
  const worker = new Worker(QUEUE, async () => {}, options, backend(client));
  worker.on("completed", () => completed.give());
  const { value } = await repeatPasses(1, seconds, async () => {
    await queue.add("job", DATA);
    await completed.take(1);
  });
  await worker.close();
  return value;
}

/** Redis gets waiting jobs, which are smaller than completed ones, so the comparison favours Redis. */
async function redisNote(stage: Stage, cluster: Cluster, jobs: number): Promise<string[]> {
  if (Bun.which("redis-server") === null) return [];
  await cluster.killAll();
  const connection = { host: HOST, port: await startRedis(stage, "nothing") };
  const queue = new Queue(QUEUE, { connection });
  for (let left = jobs; left > 0; left -= BULK) await addBulk(queue, Math.min(left, BULK));
  await queue.close();
  const redis = new Redis(connection);
  const bytes = Number(/used_memory_rss:(\d+)/.exec(await redis.info("memory"))?.[1]);
  redis.disconnect();
  return [`Redis needs ${figure(bytes / MIB)} MiB`];
}
