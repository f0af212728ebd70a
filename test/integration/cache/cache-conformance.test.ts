import { describeCache } from "../../conformance/cache-backend/describe-cache.ts";
import type { CacheSubject } from "../../conformance/cache-backend/subject.ts";
import { HttpCache } from "../../support/cache/http-cache.ts";
import { type ClusterOptions, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { RedisCluster, SentinelSet } from "../../support/redis/redis-topologies.ts";
import { has } from "../../support/needs.ts";
import { fetchUnlessLate } from "../../support/late-refusals.ts";

/** Runs the cache conformance suite against three real nodes over HTTP. */
function threeNodes(
  name: string,
  options: () => Promise<Omit<ClusterOptions, "size"> & AsyncDisposable>,
): CacheSubject {
  return {
    name,
    open: async () => {
      const backing = await options();
      const cluster = await ProcessCluster.start({ size: 3, ...backing });
      const nodes = cluster.ids.map(
        (id) => new HttpCache((path, init) => fetchUnlessLate(cluster.url(id) + path, init)),
      );
      return {
        nodes,
        async [Symbol.asyncDispose]() {
          await cluster[Symbol.asyncDispose]();
          await backing[Symbol.asyncDispose]();
        },
      };
    },
  };
}

describeCache(threeNodes("three nodes", async () => ({ [Symbol.asyncDispose]: async () => undefined })));

const downAfterMs = 60_000;
const stores = [
  ["Redis", () => RedisServer.start(), {}],
  [
    "Redis under Sentinel",
    () => SentinelSet.start({ replicas: 1, sentinels: 1, downAfterMs }),
    { MUFAKAT_REDIS_WAIT: "1" },
  ],
  ["a Redis Cluster", () => RedisCluster.start({ downAfterMs }), { MUFAKAT_REDIS_WAIT: "0" }],
] as const;

for (const [name, start, variables] of has("redis-server") ? stores : []) {
  describeCache(
    threeNodes(`three nodes backed by ${name}`, async () => {
      const redis = await start();
      return {
        environment: () => ({ MUFAKAT_CACHE_STORE: "redis", MUFAKAT_REDIS: redis.url, ...variables }),
        [Symbol.asyncDispose]: () => redis[Symbol.asyncDispose](),
      };
    }),
  );
}
