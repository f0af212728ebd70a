import { eventually } from "../../../../test/support/eventually.ts";
import { bodyOf } from "../../clients/body.ts";
import { HttpClients } from "../../clients/http-clients.ts";
import { startRedis } from "../../peers/redis.ts";
import { startRoutes } from "../../peers/routes.ts";
import type { Stage } from "../../rounds/stage.ts";
import { type Load, ours, peer, type Workload } from "../../rounds/workload.ts";
import { type Cluster, urlOf } from "../../servers/cluster.ts";
import { threeNodes } from "../../servers/mufakat.ts";
import { Mix, OUTSTANDING } from "./mix.ts";

const KEYS = 10_000;
const HOT_PATH = "/cache/hot";

/** Writes one key through each node until all have joined the cache. Resolves with their ports. */
export async function untilCacheServes({ ports }: Cluster): Promise<number[]> {
  const write = { method: "POST", body: `{"data":${bodyOf(100)}}` };
  for (const port of ports) {
    await eventually(async () => (await fetch(`${urlOf(port)}${HOT_PATH}`, write)).ok, { what: "a cache write" });
  }
  return ports;
}

function ourNodes(stage: Stage): Promise<number[]> {
  return stage.once("mufakat's cache", async () => untilCacheServes(await threeNodes(stage)));
}

/** Three HTTP processes that share one in-memory Redis. */
async function redisRoutes(stage: Stage, mode: string): Promise<number[]> {
  const redis = await startRedis(stage, "nothing");
  return Promise.all(Array.from({ length: 3 }, () => startRoutes(stage, "redis-routes.ts", redis, mode)));
}

/** One HTTP process that repeats mufakat's reply. */
function constantRoutes(stage: Stage): Promise<number[]> {
  return stage.once("a constant route", async () => {
    const [port = 0] = await ourNodes(stage);
    const reply = await (await fetch(`${urlOf(port)}${HOT_PATH}`)).text();
    return [await startRoutes(stage, "constant-routes.ts", reply)];
  });
}

function mixOn(system: string, start: (stage: Stage, system: string) => Promise<number[]>): Load {
  return async (stage, seconds) => {
    const mix = await stage.once(`mix on ${system}`, async () =>
      Mix.fill(await start(stage, system), stage.sized(KEYS)),
    );
    return mix.run(seconds);
  };
}

/** Reads one key at one process. In mufakat, the HTTP fast path answers these. */
function hitsOn(portsOf: (stage: Stage) => Promise<number[]>): Load {
  return async (stage, seconds) => {
    using clients = await HttpClients.open((await portsOf(stage)).slice(0, 1), OUTSTANDING);
    return await clients.repeat(seconds, (connection) => connection.call("GET", HOT_PATH));
  };
}

export const cacheWorkloads: readonly Workload[] = [
  {
    name: "cache",
    title: "cache, 95 reads to 5 writes",
    unit: "/s",
    contenders: [
      ours("HTTP", mixOn("mufakat", ourNodes)),
      peer("Redis GET, auto-pipelining", mixOn("pipelined", redisRoutes), { needs: ["redis-server"] }),
      peer("Redis, client-side caching", mixOn("tracking", redisRoutes), { needs: ["redis-server"] }),
    ],
  },
  {
    name: "cache-hits",
    title: "cache, local hits",
    unit: "/s",
    contenders: [ours("HTTP", hitsOn(ourNodes)), peer("a constant Hono route", hitsOn(constantRoutes), { needs: [] })],
  },
];
