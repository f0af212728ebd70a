import { afterAll } from "bun:test";
import { openRedisQueues } from "../../support/redis/redis-queues.ts";
import { RedisCluster, SentinelSet } from "../../support/redis/redis-topologies.ts";
import { describeQueues } from "./describe-queues.ts";
import { has } from "../../support/needs.ts";

/** These timeouts are long, so that a busy machine does not make a server look dead or a replica look late. */
const downAfterMs = 60_000;
const timings = { waitMs: 4_000 };

if (has("redis-server")) {
  const started = new AsyncDisposableStack();
  describeQueues({
    name: "queues in Redis under Sentinel, confirmed by a replica",
    async open() {
      const { url } = started.use(await SentinelSet.start({ replicas: 1, sentinels: 1, downAfterMs }));
      return (await openRedisQueues(url, { address: { wait: 1 }, timings })).queues;
    },
  });
  describeQueues({
    name: "queues in a Redis Cluster",
    async open() {
      const { url } = started.use(await RedisCluster.start({ downAfterMs }));
      return (await openRedisQueues(url)).queues;
    },
  });
  afterAll(() => started.disposeAsync());
}
