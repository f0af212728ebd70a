/** Real nodes with default settings refuse each way in which Redis could lose confirmed data (rules U2 and U7). */
import { describe, expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "../../support/cli/run-command.ts";
import { startThatEnds } from "../../support/cluster/failed-start.ts";
import { type ClusterOptions, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { RedisCluster, replicated, SentinelSet } from "../../support/redis/redis-topologies.ts";

const DURABLE = ["--appendonly", "yes"];

function clusterOn(url: string, options: Partial<ClusterOptions> = {}): Promise<ProcessCluster> {
  const flags = ["--queue-store", "redis", "--redis", url, ...(options.flags ?? [])];
  return ProcessCluster.start({ size: 1, checksRedis: true, ...options, flags });
}

const check = (cluster: ProcessCluster, id = "node1", ...flags: string[]) =>
  runCommand([...cluster.command(id), "--check", ...flags]);

const run = (cluster: ProcessCluster, ...inputs: string[]) => runCommand([...cluster.program, ...inputs]);

const publish = async (cluster: ProcessCluster, id = "node1"): Promise<number> =>
  (await cluster.client(id).call("POST", "/queue/orders", { body: { order: 1 } })).status;

const publishes = (cluster: ProcessCluster, id = "node1") =>
  eventually(async () => (await publish(cluster, id)) === 200, { what: () => `${id} publishes\n${cluster.outputs()}` });

/** Expects that both the check and the start fail with this remedy. @returns the message */
async function expectRefusal(cluster: ProcessCluster, remedy: string): Promise<string> {
  expect(await check(cluster)).toMatchObject({ code: 78, stderr: expect.stringContaining(remedy) });
  const { code, sentence } = await startThatEnds(cluster.command("node1"));
  expect(code).toBe(78);
  expect(sentence).toContain(remedy);
  return sentence;
}

/** Runs the Redis command that a message quotes. */
function follow(message: string, server: RedisServer): Promise<unknown> {
  const [command = "", ...inputs] = /"((?:CONFIG|HSET) [^"]+)"/.exec(message)![1]!.split(" ");
  return server.ask(command, ...inputs);
}

describe.if(has("redis-server"))("a Redis without an append-only file", () => {
  test.each(["--queue-store", "--cache-store"])("is refused for %s, until its remedy is followed", async (store) => {
    await using redis = await RedisServer.start();
    const flags = [store, "redis", "--redis", redis.url];
    await using cluster = await ProcessCluster.start({ size: 1, checksRedis: true, startOnly: [], flags });
    const message = await expectRefusal(cluster, "--redis-allow-loss");
    expect((await check(cluster, "node1", "--redis-allow-loss")).code).toBe(0);
    await follow(message, redis);
    expect((await check(cluster)).code).toBe(0);
  });

  test("is not used if it appears only after the node has started", async () => {
    await using redis = await RedisServer.start();
    await redis.kill();
    await using cluster = await clusterOn(redis.url);
    await redis.start();
    await eventually(() => cluster.outputs().includes("--redis-allow-loss"), { what: "the refusal is logged" });
    expect(await publish(cluster)).toBe(503);
    await redis.ask("CONFIG", "SET", "appendonly", "yes");
    await publishes(cluster);
  });

  test("is only reported by a node that already uses it", async () => {
    await using redis = await RedisServer.start(...DURABLE);
    await using cluster = await clusterOn(redis.url);
    await redis.ask("CONFIG", "SET", "appendonly", "no");
    await eventually(() => cluster.outputs().includes("appendonly yes"), { what: "the change is logged" });
    expect((await run(cluster, "status", "--url", cluster.url("node1"))).stdout).toMatch(/Redis problem.*appendonly/);
    expect(await publish(cluster)).toBe(200);
  });

  test("is used if it hides its settings", async () => {
    await using redis = await RedisServer.start("--rename-command", "CONFIG", "");
    await using cluster = await clusterOn(redis.url);
    expect(await publish(cluster)).toBe(200);
    expect(cluster.outputs()).toContain("has no append-only file");
  });
});

describe.if(has("redis-server"))("a Redis that can fail over", () => {
  async function withReplica() {
    const stack = new AsyncDisposableStack();
    const primary = stack.use(await RedisServer.start(...DURABLE, "--repl-diskless-sync-delay", "0"));
    stack.use(await RedisServer.start("--replicaof", "127.0.0.1", String(primary.port)));
    await primary.ask("SET", "offset", "1");
    await replicated(primary, 1);
    return Object.assign(stack, { url: primary.url });
  }

  test.each([
    ["a primary with a replica", withReplica],
    ["Sentinel", () => SentinelSet.start({ replicas: 1, sentinels: 1, settings: DURABLE, downAfterMs: 60_000 })],
    ["a Cluster", () => RedisCluster.start({ primaries: 2, settings: DURABLE, downAfterMs: 60_000 })],
  ])("needs --redis-wait: %s", async (_name, start) => {
    await using redis = await start();
    await using cluster = await clusterOn(redis.url, { startOnly: [] });
    await expectRefusal(cluster, "--redis-wait");
    cluster.startNode("node1", { "--redis-wait": "0" });
    await publishes(cluster);
  });
});

describe.if(has("redis-server"))("two clusters with the same name", () => {
  test("cannot share a Redis, but can each have a database", async () => {
    await using redis = await RedisServer.start(...DURABLE);
    await using production = await clusterOn(redis.url, { size: 2 });
    expect(await publish(production)).toBe(200);
    await using staging = await clusterOn(redis.url, { size: 2, startOnly: [] });
    await expectRefusal(staging, "another cluster");
    await using separate = await clusterOn(`${redis.url}/1`);
    expect((await separate.client("node1").call("GET", "/queue/orders/stats")).body).toMatchObject({ ready: 0 });
  });

  test("cannot share a Redis Cluster", async () => {
    await using redis = await RedisCluster.start({ primaries: 2, settings: DURABLE, downAfterMs: 60_000 });
    const flags = ["--redis-wait", "0"];
    await using production = await clusterOn(redis.url, { flags });
    await publishes(production);
    await using staging = await clusterOn(redis.url, { flags, startOnly: [] });
    await expectRefusal(staging, "another cluster");
  });

  test("that start together on an empty Redis leave it to the first whose members all run", async () => {
    await using redis = await RedisServer.start(...DURABLE);
    await using second = await clusterOn(redis.url, { size: 2, startOnly: ["node1"] });
    await eventually(() => second.outputs().includes("listening"), { what: "it waits for node2" });
    await using first = await clusterOn(redis.url, { size: 2 });
    expect(await publish(first)).toBe(200);
    expect(await publish(second)).toBe(503);
  });
});

describe.if(has("redis-server"))("a cluster with queues in Redis", () => {
  test("is backed up only with --without-redis, and takes over its data after a restore", async () => {
    await using redis = await RedisServer.start(...DURABLE);
    await using old = await clusterOn(redis.url);
    expect(await publish(old)).toBe(200);
    const file = join(old.directory, "cluster.backup");
    const backup = ["backup", file, "--json", "--url", old.url("node1")];
    expect(await run(old, ...backup)).toMatchObject({ code: 1, stderr: expect.stringContaining("--without-redis") });
    expect(existsSync(file)).toBe(false);
    const saved = await run(old, ...backup, "--without-redis");
    expect(JSON.parse(saved.stdout).warnings).toEqual([expect.stringContaining("Redis")]);
    await old.kill("node1");

    await using restored = await clusterOn(redis.url, { size: 2, initialMembers: 1, startOnly: [] });
    await run(restored, "restore", file, "--data", restored.node("node1").dataDirectory);
    await follow(await expectRefusal(restored, "after a restore"), redis);
    for (const id of restored.ids) restored.startNode(id);
    await publishes(restored, "node2");
    expect((await restored.client("node1").call("GET", "/queue/orders/stats")).body).toMatchObject({ ready: 2 });
    expect((await startThatEnds(old.command("node1"))).sentence).toContain("another cluster");
  });

  test("does not let a node use another Redis than its peers, and the others go on", async () => {
    await using shared = await RedisServer.start(...DURABLE);
    await using other = await RedisServer.start(...DURABLE);
    const urls = new Map([["node3", other.url]]);
    const environment = (id: string) => ({ MUFAKAT_REDIS: urls.get(id) ?? shared.url });
    const flags = ["--queue-store", "redis", "--cache-store", "redis"];
    await using cluster = await ProcessCluster.start({
      size: 4,
      initialMembers: 3,
      checksRedis: true,
      flags,
      environment,
    });
    expect(await publish(cluster, "node3")).toBe(503);
    expect(await publish(cluster, "node1")).toBe(200);
    const { stdout } = await run(cluster, "status", "--url", cluster.url("node1"));
    expect(stdout).toMatch(/Redis problem: .* is not the Redis of node1, node2/);
    expect((await check(cluster, "node4", "--redis", `${shared.url}/1`)).code).toBe(78);

    await cluster.stop("node3");
    urls.set("node3", shared.url.replace("127.0.0.1", "localhost"));
    cluster.startNode("node3");
    await publishes(cluster, "node3");
  });

  test("goes on after FLUSHALL, and after Redis has restarted empty", async () => {
    await using redis = await RedisServer.start();
    await using cluster = await clusterOn(redis.url, { size: 3, flags: ["--redis-allow-loss"] });
    for (const id of cluster.ids) await publishes(cluster, id);
    await redis.ask("FLUSHALL");
    await eventually(() => redis.ask("HGET", "test:cache:", "instance").then(Boolean), { what: "a new mark" });
    for (const id of cluster.ids) expect(await publish(cluster, id)).toBe(200);
    expect(cluster.outputs()).not.toContain("is not the Redis of");
    await redis.startFresh();
    for (const id of cluster.ids) await publishes(cluster, id);
  });
});
