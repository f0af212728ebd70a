/** Each operation through mufakat's package, and through the libraries that applications use with Redis. */
import { type BackendFactory, type ConnectionOptions, createRedisBackend, Queue, Worker } from "bullmq";
import { Redis } from "ioredis";
import { type Cluster, connect } from "mufakat";
import { backend } from "mufakat/bullmq";
import { RateLimiterRedis } from "rate-limiter-flexible";
// @ts-expect-error The package's `exports` omit its type declarations.
import Redlock from "redlock";
import { checkBody } from "../clients/body.ts";
import { Credits } from "../clients/credits.ts";
import { HOST, loopbackUrl } from "../servers/loopback.ts";
import { JOB_OPTIONS } from "./bullmq.ts";
import { confirm, driverOf, newEntry, PERMITS, RATE, type Step, TTL_SECONDS } from "./calls.ts";
import { connectTo } from "./mufakat.ts";
import type { Locker } from "./redlock.ts";
import type { CallSetup, Run } from "./setups.ts";

type Driver = (setup: CallSetup) => Run;

const TTL_MS = 1000 * TTL_SECONDS;
const HOLD = { ttlMs: TTL_MS, waitMs: 0 };

export const mufakat: Driver = driverOf<Cluster>({
  open: ({ via, ports }) => (via === "function" ? connect(ports.map(loopbackUrl)) : connectTo(ports)),
  close: (cluster) => cluster.close(),
  steps: {
    async lock(cluster, _, key) {
      const lock = await cluster.lock(key, HOLD);
      confirm(lock.fencingToken > 0, lock.fencingToken);
      await lock.release();
    },
    async acquire(cluster, { name }) {
      const permits = await cluster.semaphore(name, PERMITS).acquire(HOLD);
      confirm(permits.slots.length === 1, permits.slots);
      await permits.release();
    },
    async take(cluster, { name }, key) {
      const decision = await cluster.rateLimit(name, { limit: RATE, windowMs: TTL_MS }).take(key);
      confirm(decision.allowed && decision.remaining < RATE, decision);
    },
    publish: (cluster, { name, data }) => cluster.queue(name).publish(data),
    async consume(cluster, { via, name, data, callers: concurrency, backlog = 0 }) {
      const handler = (received: unknown): void => checkBody(received, data);
      if (via === "function") return void (await cluster.queue(name).drain(handler, { concurrency }));
      const completed = new Credits();
      const worker = cluster.queue(name).work(handler, { concurrency, onCompleted: () => completed.give() });
      await completed.take(backlog);
      await worker.stop();
    },
    addJob: (cluster, { name, data }) => cluster.jobQueue(name).add("job", data, JOB_OPTIONS),
    emit: (cluster, { name, data }) => cluster.topic(name).publish(data),
    async listen(cluster, { name, data, backlog = 0 }) {
      const received = new Credits();
      const handler = (event: unknown): void => {
        checkBody(event, data);
        received.give();
      };
      const listener = await cluster.topic(name).listen(handler, { after: "start" });
      await received.take(backlog);
      await listener.close();
    },
    cacheSet: (cluster, { data }, key) => cluster.cache(key).set(data),
    cacheGet: async (cluster, { data }, key) => checkBody(await cluster.cache(key).get(), data),
    async submit({ ledger }, setup) {
      const receipt = await ledger.submit(newEntry(setup));
      confirm(receipt.sequence > 0, receipt.sequence);
    },
    storeSet: (cluster, { name, data }, key) => cluster.store(name).set(key, data),
    storeGet: async (cluster, { name, data }, key) => checkBody(await cluster.store(name).get(key), data),
  },
});

interface RedisClient {
  readonly redis: Redis & { acquire(...words: (string | number)[]): Promise<number> };
  locker?: Locker;
  limiter?: RateLimiterRedis;
}

type StreamReply = [stream: string, entries: [id: string, fields: string[]][]][] | null;

/** Checks each entry, and returns their ids. */
function idsIn(reply: unknown, { data }: CallSetup): string[] {
  const entries = (reply as StreamReply)?.[0]?.[1] ?? [];
  confirm(entries.length > 0, reply);
  for (const [, [, text = ""]] of entries) checkBody(JSON.parse(text), data);
  return entries.map(([id]) => id);
}

const append: Step<RedisClient> = ({ redis }, { name, data }) => redis.xadd(name, "*", "data", JSON.stringify(data));
const set: Step<RedisClient> = ({ redis }, { data }, key) => redis.set(key, JSON.stringify(data));
const get: Step<RedisClient> = async ({ redis }, { data }, key) =>
  checkBody(JSON.parse((await redis.get(key)) ?? ""), data);

export const ioredis: Driver = driverOf<RedisClient>({
  open({ via, ports: [port = 0], callers, scripts }) {
    // Pipelining only delays a client that has one caller.
    const redis = new Redis({ host: HOST, port, enableAutoPipelining: callers > 1 && via !== "function" });
    redis.defineCommand("acquire", { numberOfKeys: 1, lua: scripts?.acquire ?? "" });
    return { redis: redis as RedisClient["redis"] };
  },
  close: ({ redis }) => redis.disconnect(),
  steps: {
    async lock(client, _, key) {
      const locker: Locker = (client.locker ??= new Redlock([client.redis], { retryCount: 0 }));
      await (await locker.acquire([key], TTL_MS)).release();
    },
    async acquire({ redis }, { name }, key) {
      const granted = await redis.acquire(name, key, PERMITS, TTL_SECONDS);
      confirm(granted === 1 && (await redis.zrem(name, key)) === 1, granted);
    },
    async take(client, _, key) {
      client.limiter ??= new RateLimiterRedis({ storeClient: client.redis, points: RATE, duration: TTL_SECONDS });
      const { remainingPoints } = await client.limiter.consume(key);
      confirm(remainingPoints < RATE, remainingPoints);
    },
    publish: append,
    async consume({ redis }, setup) {
      const { name, callers, backlog = 0 } = setup;
      for (let left = backlog; left > 0;) {
        const ids = idsIn(
          await redis.xreadgroup("GROUP", "workers", "one", "COUNT", callers, "STREAMS", name, ">"),
          setup,
        );
        await Promise.all(ids.map((id) => redis.xack(name, "workers", id)));
        left -= ids.length;
      }
    },
    emit: append,
    async listen({ redis }, setup) {
      const ids = idsIn(await redis.xread("STREAMS", setup.name, "0"), setup);
      confirm(ids.length === setup.backlog, ids.length);
    },
    cacheSet: set,
    cacheGet: get,
    storeSet: set,
    storeGet: get,
  },
});

interface BullClient {
  readonly queue: Queue;
  readonly connection: ConnectionOptions;
  readonly factory: BackendFactory;
}

/** BullMQ's own Queue and Worker. Only the backend differs between the two systems. */
function bullmq(backendOf: (setup: CallSetup) => Omit<BullClient, "queue">): Driver {
  const add: Step<BullClient> = ({ queue }, { data }) => queue.add("job", data);
  const work: Step<BullClient> = async ({ connection, factory }, { name, data, callers: concurrency, backlog = 0 }) => {
    const completed = new Credits();
    const worker = new Worker(name, async (job) => checkBody(job.data, data), { connection, concurrency }, factory);
    worker.on("completed", () => completed.give());
    worker.on("failed", (_, error) => void Promise.reject(error));
    await completed.take(backlog);
    await worker.close();
  };
  return driverOf<BullClient>({
    open(setup) {
      const { connection, factory } = backendOf(setup);
      const queue = new Queue(setup.name, { connection, defaultJobOptions: JOB_OPTIONS }, factory) as Queue;
      return { connection, factory, queue };
    },
    close: ({ queue }) => queue.close(),
    steps: { publish: add, consume: work, addJob: add, runJobs: work },
  });
}

export const bullmqOnRedis: Driver = bullmq(({ ports: [port = 0] }) => ({
  connection: { host: HOST, port },
  factory: createRedisBackend as BackendFactory,
}));
export const bullmqOnMufakat: Driver = bullmq(({ ports }) => ({
  connection: {},
  factory: backend(connectTo(ports)) as BackendFactory,
}));
