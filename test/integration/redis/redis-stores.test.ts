/** What the operators' commands say about stores, which stay in the shards when the queues are in Redis. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { cli, type CliRun } from "../../support/cli/cli-context.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";

describe.if(has("redis-server"))("with the queues in Redis", () => {
  let redis: RedisServer;
  let nodes: ProcessCluster;
  let queueStore = "redis";
  const run = (...words: string[]): Promise<CliRun> => cli([...words, "--url", nodes.url("node1")]);

  beforeAll(async () => {
    redis = await RedisServer.start();
    const environment = () => ({ MUFAKAT_QUEUE_STORE: queueStore, MUFAKAT_REDIS: redis.url });
    nodes = await ProcessCluster.start({ size: 1, environment });
    await nodes.featureLevelRaised();
    for (const key of ["a", "b"]) await run("store", "set", "flags", key, "true");
  });
  afterAll(async () => {
    await nodes?.[Symbol.asyncDispose]();
    await redis?.[Symbol.asyncDispose]();
  });

  test("the status counts the nodes that the stores can spare", async () => {
    const isCounted = async () => (await run("status")).stdout.includes("\nstores: no further node may fail\n");
    await eventually(isCounted, { what: "the line about stores" });
    expect(JSON.parse((await run("status", "--json")).stdout).spare_nodes).toMatchObject({ queues: null, stores: 0 });
  });

  test("the stores' replication factor can be changed", async () => {
    expect((await run("cluster", "replicas", "all")).stdout).toContain("replicas: all, so each store is kept");
  });

  test("a backup has the stores, and its check counts them", async () => {
    const file = join(nodes.directory, "backup");
    await run("backup", file, "--without-redis");
    expect((await cli(["restore", file, "--check"])).stdout).toContain("\nstores    1 store, 2 keys\n");
  });

  test("the stores keep their keys when the queues move to the nodes", async () => {
    await nodes.kill("node1");
    queueStore = "embedded";
    nodes.startNode("node1");
    await nodes.ready("node1");
    expect((await run("store", "keys", "flags")).stdout).toBe("a\nb\n");
  });
});
