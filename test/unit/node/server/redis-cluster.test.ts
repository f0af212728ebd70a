import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import type { RedisAddress } from "../../../../src/node/io/redis/address.ts";
import { slotOf } from "../../../../src/node/io/redis/cluster-slots.ts";
import { RedisCacheStore } from "../../../../src/node/server/features/cache/redis-store.ts";
import { probeRedis } from "../../../../src/node/server/features/queues/redis/probe.ts";
import { parseRedisUrl } from "../../../../src/node/server/plumbing/redis/redis-url.ts";
import { eventually } from "../../../support/eventually.ts";
import { has } from "../../../support/needs.ts";
import { makeCertificate } from "../../../support/peers/certificate.ts";
import { openRedisQueues } from "../../../support/redis/redis-queues.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";
import { RedisCluster, replicated } from "../../../support/redis/redis-topologies.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";
import { bodyOf, message } from "../../core/queue/harness.ts";

const NOW = { max: 10, waitMs: 0, visibilityMs: undefined };
const LONG = { ...NOW, waitMs: 60_000 };
const ALL = { prefix: "", after: "", limit: 100 };
const TICK = { id: "tick", cron: "* * * * * *", zone: "UTC", missed: "once", message: message("tick") } as const;

const check = (url: string, more: Partial<RedisAddress> = {}) =>
  probeRedis({ ...parseRedisUrl(url)!, allowsLoss: true, ...more }, "test", "queues");
const refusal = (text: string) => ({ code: "store_unavailable", message: expect.stringContaining(text) });

/** Finds a name with this prefix whose key is on `primary`, or on another primary if `isOn` is false. */
async function nameOn(cluster: RedisCluster, primary: RedisServer, prefix: string, isOn = true): Promise<string> {
  for (let n = 0; ; n++) {
    if (((await cluster.placeOf(`${prefix}${n}`)).primary === primary) === isOn) return `${prefix}${n}`;
  }
}

describe.if(has("redis-server"))("a Redis Cluster", () => {
  let cluster: RedisCluster;
  beforeAll(async () => {
    cluster = await RedisCluster.start({ downAfterMs: 60_000, settings: ["--appendonly", "yes"] });
  }, 60_000);
  afterAll(() => cluster?.[Symbol.asyncDispose]());

  async function openMove(key: string) {
    const { slot, primary } = await cluster.placeOf(key);
    return cluster.openMove(
      slot,
      primary,
      cluster.servers.find((server) => server !== primary)!,
    );
  }

  test("has the slots that the node computes", async () => {
    for (const key of ["", "a", "test:{q}:state", "{}{a}", "a{{b}}c", "}a{", "x{é😀}y", "\ud800"]) {
      expect(slotOf(key)).toBe(Number(await cluster.servers[0]!.ask("CLUSTER", "KEYSLOT", key)));
    }
  });

  test("refuses a queue definitely while its migration stalls, and then serves it and its receiver", async () => {
    await using node = await openRedisQueues(cluster.url, { clusterName: "stall", timings: { outageGraceMs: 500 } });
    const { queues } = node;
    await queues.publish("stuck", [message("later", { delayMs: 600_000 })]);
    await queues.publish("free", [message("a")]);
    const waiting = queues.receive("stuck", LONG);
    await eventually(async () => (await queues.statistics("stuck")).receivers === 1, { what: "it waits" });
    const move = await openMove("stuck");
    await expect(queues.publish("stuck", [message("x")])).rejects.toMatchObject(refusal("until the migration ends"));
    await move.moveKeys();
    await expect(queues.publish("stuck", [message("x")])).rejects.toMatchObject(refusal("until the migration ends"));
    expect((await queues.list(ALL)).map(({ queue }) => queue)).toEqual(["free"]);

    await move.finish();
    await queues.publish("stuck", [message("b")]);
    expect((await waiting).map(bodyOf)).toEqual(["b"]);
    expect(await queues.statistics("stuck")).toMatchObject({ published: 2 });
  }, 60_000);

  test("serves a cached value in the middle of its migration, from a server that lacks the script", async () => {
    await using node = await openRedisQueues(cluster.url, { clusterName: "ask" });
    const store = new RedisCacheStore(node.parts.router, "ask");
    const value = { body: new Uint8Array([1]), contentType: "a/b" };
    await store.save("k", value, "1", undefined);
    const move = await openMove("ask:cache:k");
    await move.moveKeys();
    expect(await store.load("k", "2")).toMatchObject({ value, version: "1" });
    expect(await store.save("k", value, "3", undefined)).toBe("saved");
    await move.finish();
    expect(await store.load("k", "4")).toMatchObject({ version: "3" });
  }, 60_000);

  // Rule Q2.
  test("does not get a publish again whose reply was lost", async () => {
    await using node = await openRedisQueues(cluster.url, { clusterName: "lost" });
    await node.queues.publish("once", [message("a")]);
    const { primary } = await cluster.placeOf("once");
    const { redis } = node.parts.router.primaries.find(({ server }) => server.port === primary.port)!;
    redis.stream.pause();
    const lost = node.queues.publish("once", [message("b")]).catch((error: unknown) => error);
    await eventually(async () => (await primary.ask("HLEN", "lost:{once}:records")) === 2, { what: "it has run" });
    redis.stream.destroy();
    expect(await lost).toMatchObject({ code: "outcome_unknown" });
    expect(await node.queues.statistics("once")).toMatchObject({ published: 2 });
  }, 60_000);

  test("gets back the entries that its indexes have lost", async () => {
    const timings = { outageGraceMs: 30_000 };
    await using before = await openRedisQueues(cluster.url, { clusterName: "index", timings });
    await before.queues.setSchedule("yearly", { ...TICK, cron: "0 0 1 1 *" });
    await before.queues.publish("yearly", [message("a")]);
    await before.queues.close();
    for (const key of ["index:queues", "index:scheduled"]) await (await cluster.placeOf(key)).primary.ask("DEL", key);

    await using node = await openRedisQueues(cluster.url, { clusterName: "index", timings });
    await node.queues.statistics("yearly");
    await eventually(async () => (await node.queues.list(ALL)).length === 1, { what: "it is listed" });
    await eventually(() => [...node.parts.schedules.machine.queues.allSchedules()].length === 1, {
      what: "it is loaded",
    });
  }, 60_000);

  test("names a missing permission, uncovered slots, and a server that is not one of a Cluster", async () => {
    const everywhere = (...command: [string, ...string[]]) =>
      Promise.all(cluster.servers.map((server) => server.ask(...command)));
    const url = cluster.url.replace("//", "//u:p@");
    await everywhere("ACL", "SETUSER", "u", "on", ">p", "~other:*", "&*", "+@all", "-cluster", "-asking");
    await expect(openRedisQueues(url)).rejects.toThrow("ACL SETUSER u +cluster|slots");
    await everywhere("ACL", "SETUSER", "u", "+cluster|slots");
    await expect(openRedisQueues(url)).rejects.toThrow(/ACL SETUSER u .*\+asking '~test:\*'/);
    await everywhere("ACL", "SETUSER", "u", "+asking", "~test:*");
    expect(await check(url)).toMatchObject({ state: "healthy", detail: "redis_everysec", found: { warnings: [] } });
    await expect(openRedisQueues(url.replace(":p@", ":x@"))).rejects.toThrow("rejects the user name or password");

    await using alone = await RedisServer.start();
    await expect(openRedisQueues(alone.url.replace(":", "+cluster:"))).rejects.toThrow("not part of a Cluster");
    await using partial = await RedisServer.start("--cluster-enabled", "yes");
    const partialUrl = partial.url.replace(":", "+cluster:");
    expect((await check(partialUrl)).detail).toContain("knows no slots");
    await partial.ask("CLUSTER", "ADDSLOTS", 0);
    const { state, detail, found } = await check(partialUrl);
    expect([state, detail]).toEqual(["unhealthy", expect.stringContaining("16383 slots without a primary")]);
    expect(found?.warnings.join()).toContain("cluster-require-full-coverage no");
    await using node = await openRedisQueues(partialUrl, { timings: { outageGraceMs: 50 } });
    await expect(node.queues.publish("q", [message("a")])).rejects.toMatchObject(refusal("no primary for slot"));
  }, 60_000);

  test("serves a waiting receiver when its slot has a primary again", async () => {
    await using node = await openRedisQueues(cluster.url, { clusterName: "gap", timings: { examineMs: 100 } });
    const { queues, parts } = node;
    const { slot, primary } = await cluster.placeOf("gap");
    const waiting = queues.receive("gap", { ...NOW, waitMs: 20_000 });
    await eventually(async () => (await queues.statistics("gap")).receivers === 1, { what: "it waits" });
    // A repair gives the slot back, without the registration of the receiver.
    await primary.ask("DEL", "gap:{gap}:receivers");
    const uncover = () =>
      Promise.all(cluster.servers.map((each) => each.ask("CLUSTER", "DELSLOTS", slot).catch(String)));
    await eventually(() => uncover().then(() => !parts.calls.isUsable("gap")), { what: "the slot is uncovered" });
    await primary.ask("CLUSTER", "ADDSLOTS", slot);

    await eventually(() => queues.publish("gap", [message("a", { dedupeId: "a" })]), { what: "it publishes" });
    expect((await waiting).map(bodyOf)).toEqual(["a"]);
  }, 60_000);

  test("without the shard of its indexes serves other queues, new ones too, and lists them afterwards", async () => {
    const { primary: victim } = await cluster.placeOf("both0:queues");
    let clusterName = "";
    for (let n = 0; clusterName === ""; n++) {
      const places = await Promise.all(["queues", "scheduled"].map((key) => cluster.placeOf(`both${n}:${key}`)));
      if (places.every(({ primary }) => primary === victim)) clusterName = `both${n}`;
    }
    await using node = await openRedisQueues(cluster.url, { clusterName, timings: { outageGraceMs: 500 } });
    const { queues, parts } = node;
    const known = await nameOn(cluster, victim, "known", false);
    const fresh = await nameOn(cluster, victim, "new", false);
    await queues.setSchedule(known, TICK);
    await eventually(() => [...parts.schedules.machine.queues.allSchedules()].length === 1, { what: "it is loaded" });
    await victim.kill();
    await eventually(() => !parts.router.isUsable(parts.keys.queues), { what: "the shard is missed" });

    const waiting = queues.receive(fresh, LONG);
    await queues.publish(fresh, [message("a")]);
    const [delivery] = await waiting;
    expect(await queues.settle(fresh, [delivery!.receipt], { type: "ack" })).toEqual(["done"]);
    await queues.purge(known, "live");
    expect((await queues.receive(known, LONG)).map(bodyOf)).toContain("tick");
    await expect(queues.list(ALL)).rejects.toMatchObject(refusal("is unreachable"));
    await expect(queues.setSchedule(fresh, TICK)).rejects.toMatchObject(refusal("is unreachable"));
    expect(await queues.schedules(fresh)).toEqual([]);

    await victim.start();
    await eventually(async () => (await queues.list(ALL)).length === 2, { what: "both are listed" });
  }, 60_000);

  test("with one dead shard fails only the queues of that shard", async () => {
    await using node = await openRedisQueues(cluster.url, { clusterName: "dead", timings: { outageGraceMs: 500 } });
    const { queues, parts } = node;
    const needed = await Promise.all(["dead:queues", "dead:scheduled"].map((key) => cluster.placeOf(key)));
    const victim = cluster.servers.find((server) => needed.every(({ primary }) => primary !== server))!;
    const down = await nameOn(cluster, victim, "a");
    const up = await nameOn(cluster, victim, "b", false);
    await queues.setSchedule(down, { ...TICK, cron: "0 0 1 1 *" });
    await queues.publish(down, [message("a")]);
    await victim.kill();
    await eventually(() => !parts.calls.isUsable(down), { what: "the shard is missed" });

    await expect(queues.publish(down, [message("x")])).rejects.toMatchObject(
      refusal(`127.0.0.1:${victim.port} is unreachable`),
    );
    await queues.setSchedule(up, TICK);
    expect((await queues.receive(up, LONG)).map(bodyOf)).toContain("tick");
    expect((await queues.list({ ...ALL, limit: 1 })).map(({ queue }) => queue)).toEqual([up]);
    expect(queues.durability).toBe("redis_everysec");
    expect(await check(cluster.url)).toMatchObject({ state: "away" });
    await victim.start();
    await eventually(async () => (await queues.list(ALL)).length === 2, { what: "both are listed" });
  }, 60_000);
});

test.if(has("redis-server") && has("openssl"))(
  "a Redis Cluster with TLS serves a waiting receiver and fires schedules after its first seed is killed",
  async () => {
    using folder = temporaryDirectory();
    const tls = makeCertificate(folder.path, "IP:127.0.0.1");
    await using cluster = await RedisCluster.start({ replicas: 1, tls });
    const victim = cluster.servers[0]!;
    const url = `rediss+cluster://127.0.0.1:${victim.port}`;
    const address = { options: { ...parseRedisUrl(url)!.options, tls: { ca: tls.certificate } } };
    await using node = await openRedisQueues(url, { address: address as Partial<RedisAddress> });
    const { queues } = node;
    const work = await nameOn(cluster, victim, "work");
    const ticks = await nameOn(cluster, victim, "ticks");
    await queues.setSchedule(ticks, TICK);
    const waiting = queues.receive(work, LONG);
    await eventually(async () => (await queues.statistics(work)).receivers === 1, { what: "it waits" });
    await victim.ask("DEL", `test:{${work}}:receivers`);
    await replicated(victim, 1);
    await victim.kill();

    await eventually(() => queues.publish(work, [message("a", { dedupeId: "a" })]), { what: "it publishes" });
    expect((await waiting).map(bodyOf)).toEqual(["a"]);
    await queues.purge(ticks, "live");
    expect((await queues.receive(ticks, LONG)).map(bodyOf)).toContain("tick");
  },
  120_000,
);
