import { describe, expect, test } from "bun:test";
import { eventually } from "../../support/eventually.ts";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { QueueLoad } from "../../support/queues/queue-load.ts";
import { startFaultyRedis } from "../../support/redis/redis-container.ts";
import { has } from "../../support/needs.ts";

function inRedis(url: string): readonly string[] {
  return ["--queue-store", "redis", "--redis", url];
}

describe.if(has("docker or redis-server"))("queues in Redis", () => {
  test("lose no confirmed message when Redis is killed or paused, or a node is killed with messages in flight", async () => {
    await using redis = await startFaultyRedis("--appendonly", "yes", "--appendfsync", "always");
    await using cluster = await ProcessCluster.start({ size: 3, flags: inRedis(redis.url) });
    const urls = cluster.ids.map((id) => cluster.url(id));
    const load = new QueueLoad({ urls, queue: "load", producers: 6, consumers: 6 });
    const flows = (when: string) => {
      const before = load.deliveredAtMs.length;
      return eventually(() => load.deliveredAtMs.length > before + 100, {
        deadlineMs: 40_000,
        what: () => `messages flow ${when}; ${load.surprises.join("\n")}\n${cluster.outputs()}`,
      });
    };
    await flows("at first");
    await redis.kill();
    await redis.start();
    await flows("after Redis was killed");
    await cluster.kill("node2");
    await flows("without a node");
    cluster.startNode("node2");
    await redis.pause();
    // Keep Redis paused until the node times out and reports it as unavailable.
    const refused = () => cluster.client("node1").call("GET", "/queue/load/stats", { timeoutMs: 10_000 });
    await eventually(async () => (await refused()).status === 503, { deadlineMs: 30_000, what: "a 503 from node1" });
    expect((await cluster.client("node1").call("POST", "/lock/a?owner=x")).status).toBe(200);
    await redis.resume();
    await flows("after Redis was paused");
    await load.stop(40_000);
    console.log(`    ${load.published.size} messages confirmed, ${load.unsure.size} acks without an answer`);
    expect(load.surprises).toEqual([]);
    expect(load.missing).toEqual([]);
    expect(load.repeated).toEqual([]);
  }, 180_000);

  test("refuse publishes with 507 when Redis is full, and accept them again once memory is freed", async () => {
    await using redis = await startFaultyRedis("--maxmemory", "8mb");
    await using cluster = await ProcessCluster.start({ size: 1, flags: inRedis(redis.url) });
    const node = cluster.client("node1");
    const body = "x".repeat(100_000);
    const full = await eventually(
      async () => {
        const reply = await node.call("POST", "/queue/q?echo=0", { body });
        return reply.status === 200 ? undefined : reply;
      },
      { intervalMs: 0, what: "Redis is full" },
    );
    expect(full).toMatchObject({ status: 507, body: { error: { code: "store_full" } } });
    success(await node.call("POST", "/queue/q/purge"));
    const produced = success(await node.call("POST", "/queue/q?echo=0", { body }));
    expect(produced).toMatchObject({ durability: "redis_memory" });
  }, 120_000);

  test("are unavailable while one node uses the embedded store, because the nodes would see different messages", async () => {
    await using redis = await startFaultyRedis();
    const stores = new Map([["node2", "embedded"]]);
    const environment = (id: string) => ({
      MUFAKAT_QUEUE_STORE: stores.get(id) ?? "redis",
      MUFAKAT_REDIS: redis.url,
    });
    await using cluster = await ProcessCluster.start({ size: 2, environment });
    for (const id of cluster.ids) await cluster.ready(id);
    const reply = await cluster.client("node1").call("POST", "/queue/q", { body: 1 });
    expect(reply).toMatchObject({ status: 503, body: { error: { code: "store_unavailable" } } });
    expect((await cluster.client("node1").call("POST", "/lock/a?owner=x")).status).toBe(200);
    await cluster.stop("node2");
    stores.clear();
    cluster.startNode("node2");
    await cluster.ready("node2");
    expect((await cluster.client("node1").call("POST", "/queue/q", { body: 1 })).status).toBe(200);
  }, 120_000);
});
