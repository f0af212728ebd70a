import { eventually } from "../../../../test/support/eventually.ts";
import { jsonBodyOfSize } from "../../clients/body.ts";
import { HttpClients } from "../../clients/http-clients.ts";
import { startRedis } from "../../peers/redis.ts";
import { startRoutes } from "../../peers/routes.ts";
import type { Stage } from "../../rounds/stage.ts";
import { type Contender, halved, type Load, ours, peer, type Workload } from "../../rounds/workload.ts";
import { type Cluster, loopbackUrl } from "../../servers/cluster.ts";
import { CONNECTION_SINCE, threeNodes } from "../../servers/mufakat.ts";
import { Applications, type Mix, OUTSTANDING, PROCESSES } from "./applications.ts";
import type { StoreName } from "./stores.ts";

const KEYS = 10_000;
const HOT_PATH = "/cache/hot";

/** Writes one key through each node until all have joined the cache. Resolves with their ports. */
export async function untilCacheServes({ ports }: Cluster): Promise<number[]> {
  const write = { method: "POST", body: `{"data":${jsonBodyOfSize(100)}}` };
  for (const port of ports) {
    await eventually(async () => (await fetch(`${loopbackUrl(port)}${HOT_PATH}`, write)).ok, { what: "a cache write" });
  }
  return ports;
}

function ourNodes(stage: Stage): Promise<number[]> {
  return stage.once("mufakat's cache", async () => untilCacheServes(await threeNodes(stage)));
}

/** One HTTP process that repeats mufakat's reply. */
function constantRoutes(stage: Stage): Promise<number[]> {
  return stage.once("a constant route", async () => {
    const [port = 0] = await ourNodes(stage);
    const reply = await (await fetch(`${loopbackUrl(port)}${HOT_PATH}`)).text();
    return [await startRoutes(stage, "constant-routes.ts", reply)];
  });
}

function mixOn(store: StoreName, mix: Mix): Load {
  const start = async (stage: Stage): Promise<Applications> => {
    const ports = store === "near" || store === "plain" ? await ourNodes(stage) : [await startRedis(stage, "nothing")];
    return Applications.start(stage, store, ports, stage.sized(KEYS));
  };
  return async (stage, seconds) => (await stage.once(`applications on ${store}`, () => start(stage))).run(mix, seconds);
}

function plainClient(mix: Mix, options: Pick<Contender, "against"> = {}): Contender {
  return ours("no near cache", mixOn("plain", mix), { since: CONNECTION_SINCE, ...options });
}

function redisGet(mix: Mix): Contender {
  return peer("Redis GET, auto-pipelining", mixOn("redis", mix), { needs: ["redis-server"] });
}

function withWrites(name: string, share: string, writeEvery: number): Workload {
  const mix = { processes: PROCESSES, writeEvery };
  const near = ours("near cache", mixOn("near", mix), { since: "0.3.0" });
  const contenders = [
    near,
    plainClient(mix, { against: near.name }),
    redisGet(mix),
    peer("Redis, client-side caching", mixOn("tracking", mix), { needs: ["redis-server"] }),
  ];
  return { name, title: `cache, 3 processes, ${share}`, unit: "/s", contenders: contenders.map(halved) };
}

/** Reads one key at one process. In mufakat, the HTTP fast path answers these. */
function hitsOn(portsOf: (stage: Stage) => Promise<number[]>): Load {
  return async (stage, seconds) => {
    using clients = await HttpClients.open((await portsOf(stage)).slice(0, 1), OUTSTANDING);
    return await clients.repeat(seconds, (connection) => connection.call("GET", HOT_PATH));
  };
}

export const cacheWorkloads: readonly Workload[] = [
  withWrites("cache-1000", "1 write in 1,000", 1_000),
  withWrites("cache-100", "1 write in 100", 100),
  withWrites("cache-20", "5 writes in 100", 20),
  {
    name: "cache-get",
    title: "cache, 1 process, only reads",
    unit: "/s",
    contenders: [plainClient({ processes: 1 }), redisGet({ processes: 1 })].map(halved),
  },
  {
    name: "cache-hits",
    title: "cache, local hits",
    unit: "/s",
    contenders: [ours("HTTP", hitsOn(ourNodes)), peer("a constant Hono route", hitsOn(constantRoutes), { needs: [] })],
  },
];
