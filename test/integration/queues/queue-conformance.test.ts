import { afterAll, beforeAll } from "bun:test";
import type { Durability } from "../../../src/node/server/features/queues/backend.ts";
import { describeQueues } from "../../conformance/queue-backend/describe-queues.ts";
import type { QueueSubject } from "../../conformance/queue-backend/subject.ts";
import { HttpQueues } from "../../support/queues/http-queues.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { type ClusterOptions, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { has } from "../../support/needs.ts";

/** Runs the queue conformance suite through routes, forwarding and the real store, rotating over the nodes. */
function threeNodes(durability: Durability, options: Omit<ClusterOptions, "size"> = {}): QueueSubject {
  return {
    name: `three nodes over HTTP with durability ${durability}`,
    open: async () => {
      const cluster = await ProcessCluster.start({ size: 3, ...options });
      await cluster.featureLevelRaised();
      const urls = cluster.ids.map((id) => cluster.url(id));
      const queues = new HttpQueues(urls, durability);
      queues.close = () => cluster[Symbol.asyncDispose]();
      return queues;
    },
    lacks: ["any_bytes", "certain_hand_over", "waiting_notices"],
  };
}

describeQueues(threeNodes("majority_disk"));

if (has("redis-server")) {
  let server: RedisServer | undefined;
  beforeAll(async () => {
    server = await RedisServer.start("--appendonly", "yes");
  });
  afterAll(async () => server?.[Symbol.asyncDispose]());
  const environment = () => ({ MUFAKAT_QUEUE_STORE: "redis", MUFAKAT_REDIS: server?.url ?? "" });
  describeQueues(threeNodes("redis_everysec", { environment }));
}
