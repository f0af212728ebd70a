/** A node whose address leads to another Redis than its peers' is refused, and stops no other node (rule U7). */
import { describe, expect, test } from "bun:test";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { replicated } from "../../support/redis/redis-topologies.ts";

function clusterOn(redis: RedisServer, otherUrls = new Map<string, string>()): Promise<ProcessCluster> {
  const environment = (id: string) => ({ MUFAKAT_REDIS: otherUrls.get(id) ?? redis.url });
  return ProcessCluster.start({ size: 3, flags: ["--queue-store", "redis"], environment });
}

const publish = async (cluster: ProcessCluster, id: string): Promise<number> =>
  (await cluster.client(id).call("POST", "/queue/orders", { body: { order: 1 } })).status;

const publishes = (cluster: ProcessCluster, id: string) =>
  eventually(async () => (await publish(cluster, id)) === 200, { what: () => `${id} publishes\n${cluster.outputs()}` });

describe.if(has("redis-server"))("a cluster with queues in Redis", () => {
  test("refuses a node on a copy of its Redis, and goes on although a third node is down", async () => {
    await using redis = await RedisServer.start("--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "1");
    const otherUrls = new Map<string, string>();
    await using cluster = await clusterOn(redis, otherUrls);
    for (const id of cluster.ids) await publishes(cluster, id);
    await using copy = await RedisServer.start("--replicaof", "127.0.0.1", String(redis.port));
    await replicated(redis, 1);
    await copy.ask("REPLICAOF", "NO", "ONE");
    await cluster.kill("node3");
    await cluster.kill("node2");
    otherUrls.set("node2", copy.url);
    cluster.startNode("node2");
    await cluster.ready("node2");
    expect(await publish(cluster, "node2")).toBe(503);
    expect(await publish(cluster, "node1")).toBe(200);
    expect(cluster.outputs()).not.toContain("is not the Redis of node2");
  }, 120_000);

  test("blames no peer after Redis has restarted empty", async () => {
    await using redis = await RedisServer.start();
    await using cluster = await clusterOn(redis);
    for (const id of cluster.ids) await publishes(cluster, id);
    // Nodes that start later learn each peer's Redis in the handshake.
    await cluster.kill("node3");
    cluster.startNode("node3");
    await cluster.ready("node3");
    await publishes(cluster, "node3");
    await redis.startFresh();
    for (const id of cluster.ids) await publishes(cluster, id);
    expect(cluster.outputs()).not.toContain("is not the Redis of");
  }, 120_000);
});
