/** The servers of the table of interfaces, and a view of their contents that does not rely on the measured client. */
import { Queue } from "bullmq";
import { Redis } from "ioredis";
import { type Cluster, connect } from "../../../src/library/client/index.ts";
import type { Order } from "../clients/body.ts";
import { forEachNumber } from "../clients/closed-loop.ts";
import { JOB_OPTIONS } from "../drivers/bullmq.ts";
import type { CallSetup } from "../drivers/setups.ts";
import { startCometBft } from "../peers/cometbft.ts";
import { sharedEtcd } from "../peers/etcd.ts";
import type { PeerProgram } from "../peers/installed.ts";
import { type Persistence, redisPorts } from "../peers/redis.ts";
import type { Stage } from "../rounds/stage.ts";
import { HOST, loopbackUrl } from "../servers/loopback.ts";
import { ourPorts } from "../servers/mufakat.ts";
import { genesisOf, sharedValidators } from "../workloads/ledger.ts";
import { ETCD_QUOTA } from "../workloads/stores/systems.ts";

/** What an operation works on. */
export type Kind = "messages" | "jobs" | "events" | "cached" | "stored";

/** The items of one queue or topic, or the keys NAME-0, NAME-1 and so on. */
export interface Contents {
  fill(count: number): Promise<unknown>;
  /** Removes everything, and resolves with the number of unfinished items, or of keys that had the cell's data. */
  empty(): Promise<number>;
}

export interface System {
  readonly needs: readonly PeerProgram[];
  /** Starts the servers if necessary. */
  start(stage: Stage): Promise<Pick<CallSetup, "ports" | "lease" | "genesis" | "scripts">>;
  contents?(stage: Stage, setup: CallSetup, kind: Kind): Contents;
}

/** A request that fills stays below the limits of all systems. */
const FILL_BYTES = 500_000;
const FILL_ITEMS = 100;

/** Calls `add` with the numbers from 0 to count−1, in batches. */
function inBatches(data: Order, count: number, add: (numbers: number[]) => Promise<unknown>): Promise<void> {
  const size = Math.min(FILL_ITEMS, Math.floor(FILL_BYTES / JSON.stringify(data).length));
  return forEachNumber(4, Math.ceil(count / size), (batch) =>
    add(Array.from({ length: Math.min(size, count - batch * size) }, (_, at) => batch * size + at)),
  );
}

interface Key {
  set(data: Order): Promise<unknown>;
  get(): Promise<unknown>;
  delete(): Promise<unknown>;
}

function keys({ name, data, callers }: CallSetup, keyOf: (key: string) => Key): Contents {
  return {
    fill: (count) => forEachNumber(4, count, (number) => keyOf(`${name}-${number}`).set(data)),
    async empty() {
      let found = 0;
      await forEachNumber(callers, callers, async (number) => {
        const key = keyOf(`${name}-${number}`);
        if (Bun.deepEquals(await key.get(), data)) found++;
        await key.delete();
      });
      return found;
    },
  };
}

function ourContents(cluster: Cluster, setup: CallSetup, kind: Kind): Contents {
  const { name, data } = setup;
  const [queue, jobs, topic, store] = [
    cluster.queue(name),
    cluster.jobQueue(name),
    cluster.topic(name),
    cluster.store(name),
  ];
  // A topic cannot be emptied, but it drops its oldest events by itself.
  let counted = 0;
  const all: Record<Kind, Contents> = {
    messages: {
      fill: (count) => inBatches(data, count, (batch) => queue.publishBatch(batch.map(() => ({ data })))),
      empty: () => queue.purge(),
    },
    jobs: {
      fill: (count) =>
        inBatches(data, count, (batch) => jobs.addBatch(batch.map(() => ({ name: "job", data, ...JOB_OPTIONS })))),
      empty: async () =>
        (await jobs.stats()).active + (await jobs.removeMatches({ state: "waiting", all: true })).count,
    },
    events: {
      fill: (count) => inBatches(data, count, (batch) => topic.publishBatch(batch.map(() => ({ data })))),
      async empty() {
        const before = counted;
        counted = (await topic.stats()).published;
        return counted - before;
      },
    },
    cached: keys(setup, (key) => cluster.cache(key)),
    stored: keys(setup, (key) => ({
      set: (value) => store.set(key, value),
      get: () => store.get(key),
      delete: () => store.delete(key),
    })),
  };
  return all[kind];
}

export const mufakat: System = {
  needs: [],
  start: async (stage) => ({ ports: await ourPorts(stage) }),
  contents: (stage, setup, kind) =>
    ourContents(stage.clients.use(connect(setup.ports.map(loopbackUrl), { transport: "http" })), setup, kind),
};

export const validators: System = {
  needs: [],
  start: async (stage) => ({ ports: (await sharedValidators(stage)).ports, genesis: await genesisOf(stage) }),
};

const SCRIPTS: NonNullable<CallSetup["scripts"]> = {
  /** The usual semaphore: a sorted set of the holders, by the ends of their leases. */
  acquire: `
    local now = tonumber(redis.call("TIME")[1])
    redis.call("ZREMRANGEBYSCORE", KEYS[1], 0, now)
    if redis.call("ZCARD", KEYS[1]) >= tonumber(ARGV[2]) then return 0 end
    return redis.call("ZADD", KEYS[1], now + ARGV[3], ARGV[1])`,
  /** A fixed window, which is the cheapest rate limit. */
  take: `
    local count = redis.call("INCR", KEYS[1])
    if count == 1 then redis.call("EXPIRE", KEYS[1], ARGV[1]) end
    return count`,
};

/** Messages, jobs and events are entries of a stream, whose consumer group is `workers`. */
function redisContents(stage: Stage, setup: CallSetup, kind: Kind): Contents {
  const {
    ports: [port = 0],
    name,
    data,
  } = setup;
  const redis = stage.clients.adopt(new Redis({ host: HOST, port }), (client) => client.disconnect());
  if (kind === "cached" || kind === "stored") {
    return keys(setup, (key) => ({
      set: (value) => redis.set(key, JSON.stringify(value)),
      get: async () => JSON.parse((await redis.get(key)) ?? "null") as unknown,
      delete: () => redis.del(key),
    }));
  }
  let hasGroup = false;
  return {
    async fill(count) {
      await redis.xgroup("CREATE", name, "workers", "0", "MKSTREAM");
      hasGroup = true;
      const entry = ["xadd", name, "*", "data", JSON.stringify(data)];
      await inBatches(data, count, (batch) => redis.pipeline(batch.map(() => entry)).exec());
    },
    async empty() {
      // A read makes the unread entries pending too.
      if (hasGroup) await redis.xreadgroup("GROUP", "workers", "counter", "STREAMS", name, ">");
      const count = hasGroup ? Number((await redis.xpending(name, "workers"))[0]) : await redis.xlen(name);
      await redis.del(name);
      return count;
    },
  };
}

function redisSystem(persistence: Persistence): System {
  return {
    needs: ["redis-server"],
    start: async (stage) => ({ ports: await redisPorts(stage, persistence), scripts: SCRIPTS }),
    contents: redisContents,
  };
}

export const syncedRedis: System = redisSystem("always");
export const memoryRedis: System = redisSystem("nothing");

export const bullmqRedis: System = {
  ...syncedRedis,
  contents(stage, { ports: [port = 0], name, data }) {
    const options = { connection: { host: HOST, port }, defaultJobOptions: JOB_OPTIONS };
    const queue = stage.clients.adopt(new Queue(name, options), (each) => each.close());
    return {
      fill: (count) => inBatches(data, count, (batch) => queue.addBulk(batch.map(() => ({ name: "job", data })))),
      async empty() {
        const count = await queue.getJobCountByTypes("waiting", "active");
        await queue.drain();
        return count;
      },
    };
  },
};

export const etcd: System = {
  needs: ["etcd"],
  async start(stage) {
    const { cluster, lease } = await sharedEtcd(stage, [ETCD_QUOTA]);
    return { ports: cluster.ports, lease };
  },
  contents(_, { ports: [port = 0], name, data }, kind) {
    const call = async <Reply>(route: string, body: object): Promise<Reply> => {
      const response = await fetch(`${loopbackUrl(port)}/v3/kv/${route}`, {
        method: "POST",
        body: JSON.stringify(body),
      });
      if (!response.ok) throw new Error(`etcd refused ${route}: ${await response.text()}`);
      return (await response.json()) as Reply;
    };
    const value = Buffer.from(JSON.stringify(data)).toString("base64");
    const put = (number: number): object => ({ request_put: { key: btoa(`${name}-${number}`), value } });
    return {
      fill: (count) => inBatches(data, count, (batch) => call("txn", { success: batch.map(put) })),
      async empty() {
        type Reply = { deleted?: string; prev_kvs?: { value: string }[] };
        const range = { key: btoa(`${name}-`), range_end: btoa(`${name}.`), prev_kv: kind === "stored" };
        const { deleted = "0", prev_kvs: removed } = await call<Reply>("deleterange", range);
        return removed?.filter((each) => each.value === value).length ?? Number(deleted);
      },
    };
  },
};

export const cometbft: System = {
  needs: ["cometbft"],
  start: async (stage) => ({ ports: await stage.once("CometBFT", () => startCometBft(stage, true)) }),
};
