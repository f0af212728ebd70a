/** Push and rate limits. The endpoint runs in the benchmark's process, as the publishers and BullMQ's worker do. */
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import { repeat, summarizeLatencies } from "../clients/closed-loop.ts";
import { Credits } from "../clients/credits.ts";
import { JOB_OPTIONS } from "../peers/bullmq.ts";
import { startRedis } from "../peers/redis.ts";
import { type Load, ours, peer, type Sample, type Workload } from "../rounds/workload.ts";
import { HOST } from "../servers/cluster.ts";
import { sharedClient } from "../servers/mufakat.ts";
import { DATA, OUTSTANDING, repeatPasses } from "./messages/pass.ts";

export const SECRET = `whsec_${btoa("the secret of the benchmark")}`;
const KEYS = 10_000;
/** No key reaches it, because rate-limiter-flexible reports a refusal by throwing, which would slow it down. */
const RATE = { limit: 1_000_000, windowMs: 60_000 };
/** Long enough for the previous message's ack to end, so that the queue is idle. */
const GAP_MS = 20;

/** Gives a credit for each request. It does not verify them, because BullMQ's are not signed. */
function endpoint(arrived: Credits): Bun.Server<undefined> {
  const fetch = async (request: Request): Promise<Response> => {
    await request.json();
    arrived.give();
    return new Response(null, { status: 204 });
  };
  return Bun.serve({ hostname: HOST, port: 0, fetch });
}

/** Measures with a function that publishes one message, and the credits of its arrivals. */
type Drive = (publish: () => Promise<unknown>, arrived: Credits, seconds: number) => Promise<Sample>;

const circulate: Drive = (publish, arrived, seconds) =>
  repeatPasses(1, seconds, async () => {
    await publish();
    await arrived.take(1);
  });

const oneByOne: Drive = async (publish, arrived, seconds) => {
  const latencies: number[] = [];
  const endMs = performance.now() + seconds * 1000;
  for (; latencies.length === 0 || performance.now() < endMs; await Bun.sleep(GAP_MS)) {
    const startMs = performance.now();
    await Promise.all([publish(), arrived.take(1).then(() => latencies.push(performance.now() - startMs))]);
  }
  const summary = summarizeLatencies(latencies, seconds);
  return { ...summary, value: summary.p50Ms };
};

function pushed(drive: Drive): Load {
  return async (stage, seconds) => {
    const queue = (await sharedClient(stage)).queue("pushed");
    const arrived = new Credits();
    await using server = endpoint(arrived);
    await queue.push({ url: server.url, secret: SECRET, concurrency: OUTSTANDING });
    const sample = await drive(() => queue.publish(DATA), arrived, seconds);
    await queue.stopPush();
    return sample;
  };
}

const worked: Load = async (stage, seconds) => {
  const queue = (await sharedClient(stage)).queue("worked");
  const arrived = new Credits();
  await using _worker = queue.work(() => arrived.give(), { concurrency: OUTSTANDING });
  return await oneByOne(() => queue.publish(DATA), arrived, seconds);
};

const postedByBullmq: Load = async (stage, seconds) => {
  const connection = { host: HOST, port: await stage.once("Redis of BullMQ", () => startRedis(stage, "always")) };
  const arrived = new Credits();
  await using server = endpoint(arrived);
  await using opened = new AsyncDisposableStack();
  const post = async ({ data }: { data: unknown }): Promise<void> => {
    await fetch(server.url, { method: "POST", body: JSON.stringify(data) });
  };
  const queue = new Queue("posted", { connection, defaultJobOptions: JOB_OPTIONS });
  opened.defer(() => queue.close());
  opened.defer(() => queue.obliterate({ force: true }));
  // BullMQ fetches one job at a time after its queue was empty, so it gets a backlog, which favours it.
  await queue.addBulk(Array.from({ length: 4 * OUTSTANDING }, () => ({ name: "post", data: DATA })));
  const allowed = new Credits();
  const worker = new Worker("posted", (job) => allowed.take(1).then(() => post(job)), {
    connection,
    concurrency: OUTSTANDING,
  });
  opened.defer(async () => {
    const closed = worker.close();
    for (let left = 2 * OUTSTANDING; left > 0; left--) allowed.give();
    await closed;
  });
  await worker.waitUntilReady();
  return await circulate(() => queue.add("post", DATA).then(() => allowed.give()), arrived, seconds);
};

function takes(open: (...stage: Parameters<Load>) => Promise<(key: string) => Promise<unknown>>): Load {
  let count = 0;
  return async (stage, seconds) => {
    const take = await open(stage, seconds);
    return repeat(OUTSTANDING, seconds, () => take(`user-${count++ % KEYS}`));
  };
}

const ourTakes = takes(async (stage) => {
  const limit = (await sharedClient(stage)).rateLimit("bench", RATE);
  return (key) => limit.take(key);
});

const redisTakes = takes((stage) =>
  stage.once("rate-limiter-flexible", async () => {
    const storeClient = new Redis({ host: HOST, port: await startRedis(stage, "nothing"), enableAutoPipelining: true });
    stage.clients.defer(() => storeClient.disconnect());
    const limiter = new RateLimiterRedis({ storeClient, points: RATE.limit, duration: RATE.windowMs / 1000 });
    return (key: string) => limiter.consume(key);
  }),
);

const since = "0.4.0";

export const serverlessWorkloads: readonly Workload[] = [
  {
    name: "push",
    title: "publish and push, 64 at once",
    unit: "/s",
    contenders: [
      ours("", pushed(circulate), { since }),
      peer("BullMQ, appendfsync always", postedByBullmq, { needs: ["redis-server"] }),
    ],
  },
  {
    name: "push-latency",
    title: "from publish to the handler, on an idle queue",
    unit: "ms",
    contenders: [ours("push", pushed(oneByOne), { since }), ours("a worker", worked, { since })],
  },
  {
    name: "rate-limit",
    title: "takes of 10,000 keys, 64 at once",
    unit: "/s",
    contenders: [
      ours("", ourTakes, { since }),
      peer("rate-limiter-flexible, one Redis", redisTakes, { needs: ["redis-server"] }),
    ],
  },
];
