import { join } from "node:path";
import { eventually } from "../../../../test/support/eventually.ts";
import { jsonBodyOfSize, structuredBody } from "../../clients/body.ts";
import { driven } from "../../clients/driven.ts";
import type { StoreName } from "../../drivers/cache-stores.ts";
import type { CacheSetup } from "../../drivers/cache.ts";
import { redisPorts } from "../../peers/redis.ts";
import type { Stage } from "../../rounds/stage.ts";
import { type Contender, type Load, ours, peer, type Workload } from "../../rounds/workload.ts";
import type { Cluster } from "../../servers/cluster.ts";
import { loopbackUrl } from "../../servers/loopback.ts";
import { threeNodes } from "../../servers/mufakat.ts";
import { StaleReads } from "./stale-reads.ts";

type Mix = Pick<CacheSetup, "keys" | "data" | "processes" | "writeEvery">;

const SMALL = { keys: 10_000, data: structuredBody(100) };
const READS: Mix = { keys: 1_000, data: structuredBody(1_000), processes: 1 };
const WARM_OPERATIONS = 1_000_000;

/** Writes one key through each node until all have joined the cache. Resolves with their ports. */
export async function untilCacheServes({ ports }: Cluster): Promise<number[]> {
  const write = { method: "POST", body: `{"data":${jsonBodyOfSize(100)}}` };
  for (const port of ports) {
    await eventually(async () => (await fetch(`${loopbackUrl(port)}/cache/hot`, write)).ok, { what: "a cache write" });
  }
  return ports;
}

function portsOf(stage: Stage, store: StoreName): Promise<number[]> {
  if (store.startsWith("redis")) return redisPorts(stage, "nothing");
  return stage.once("mufakat's cache", async () => untilCacheServes(await threeNodes(stage)));
}

function mixOn(store: StoreName, mix: Mix): Load {
  const { processes, keys, writeEvery } = mix;
  const key = Symbol(store);
  return async (stage, seconds) => {
    const { directory, stale } = await stage.once(key, async () => ({
      directory: stage.newDirectory(),
      stale: new StaleReads(),
    }));
    const setup = async (): Promise<CacheSetup> => ({
      ...mix,
      store,
      directory,
      keys: stage.sized(keys),
      ports: await portsOf(stage, store),
    });
    const sample = await driven({ driver: "cache.mix", variant: store, processes, setup })(stage, seconds);
    if (writeEvery === undefined) return sample;
    stale.addWrites(await takeRecords(join(directory, "writes"), processes));
    const reads = await takeRecords(join(directory, "reads"), processes);
    return { ...sample, staleReads: reads.reduce((sum, each) => sum + stale.countIn(each), 0) };
  };
}

/** Deletes the files before the system writes them out, which would delay the servers' syncs. */
function takeRecords(prefix: string, processes: number): Promise<Float64Array[]> {
  const take = async (index: number): Promise<Float64Array> => {
    const file = Bun.file(`${prefix}-${index}`);
    const numbers = new Float64Array(await file.arrayBuffer());
    await file.delete();
    return numbers;
  };
  return Promise.all(Array.from({ length: processes }, (_, index) => take(index)));
}

function redis(name: string, store: StoreName, mix: Mix, options: Pick<Contender, "against"> = {}): Contender {
  return peer(name, mixOn(store, mix), { needs: ["redis-server"], ...options });
}

function withWrites(name: string, share: string, writeEvery: number): Workload {
  const mix = { ...SMALL, processes: 3, writeEvery };
  const near = ours("near cache", mixOn("near", mix));
  const contenders = [
    near,
    ours("no near cache", mixOn("plain", mix), { against: near.name }),
    redis("Redis GET, auto-pipelining", "redis", mix),
    redis("Redis, client-side caching", "redisTracking", mix),
  ];
  return { name, title: `cache, 3 processes, ${share}`, unit: "/s", warmOperations: WARM_OPERATIONS, contenders };
}

const parsingHits = ours("near cache", mixOn("near", READS));

export const cacheWorkloads: readonly Workload[] = [
  withWrites("cache-1000", "1 write in 1,000", 1_000),
  withWrites("cache-20", "5 writes in 100", 20),
  {
    name: "cache-get",
    title: "cache, 1 process, reads of 1 kB",
    unit: "/s",
    warmOperations: WARM_OPERATIONS / 2,
    contenders: [ours("no near cache", mixOn("plain", READS)), redis("Redis GET, auto-pipelining", "redis", READS)],
  },
  {
    name: "near-hits",
    title: "cache, 1 process, local hits of 1 kB",
    unit: "/s",
    warmOperations: WARM_OPERATIONS,
    contenders: [
      ours("frozen near cache", mixOn("frozen", READS)),
      parsingHits,
      redis("Redis, frozen client-side caching", "redisFrozen", READS),
      redis("Redis, client-side caching", "redisTracking", READS, { against: parsingHits.name }),
    ],
  },
];
