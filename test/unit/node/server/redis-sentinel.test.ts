import { describe, expect, test } from "bun:test";
import type { RedisAddress } from "../../../../src/node/io/redis/address.ts";
import { RedisHealth } from "../../../../src/node/io/redis/health.ts";
import { probeRedis } from "../../../../src/node/server/features/queues/redis/probe.ts";
import { parseRedisUrl } from "../../../../src/node/server/plumbing/redis/redis-url.ts";
import { openRedisAccess } from "../../../../src/node/server/plumbing/redis/redis-access.ts";
import { eventually } from "../../../support/eventually.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { has } from "../../../support/needs.ts";
import { makeCertificate } from "../../../support/peers/certificate.ts";
import { openRedisQueues } from "../../../support/redis/redis-queues.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";
import { replicated, SentinelSet } from "../../../support/redis/redis-topologies.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";
import { bodyOf, message } from "../../core/queue/harness.ts";

const NOW = { max: 10, waitMs: 0, visibilityMs: undefined };
const LONG = { ...NOW, waitMs: 60_000 };
/** No failover starts unless the test asks for one. */
const CALM = { replicas: 1, sentinels: 1, downAfterMs: 60_000 };

const check = (url: string, more: Partial<RedisAddress> = {}) =>
  probeRedis({ ...parseRedisUrl(url)!, allowsLoss: true, ...more }, "test", "queues");
const sentinelOf = (port: number, ...lines: string[]) =>
  RedisServer.startWith({ lines: [`sentinel monitor main 127.0.0.1 ${port} 1`, ...lines] }, "--sentinel");
const urlOf = (...sentinels: { port: number }[]) =>
  `redis+sentinel://${sentinels.map(({ port }) => `127.0.0.1:${port}`).join(",")}/main`;

describe.if(has("redis-server"))("Redis under Sentinel", () => {
  test("serves a waiting receiver and lists every queue after the primary is killed", async () => {
    await using set = await SentinelSet.start({ replicas: 1, sentinels: 1 });
    await using one = await openRedisQueues(set.url);
    await using other = await openRedisQueues(set.url, { nodeId: "node2" });
    const old = await set.primary();
    await one.queues.publish("idle", [message("kept")]);
    const waiting = other.queues.receive("work", LONG);
    await eventually(async () => (await one.queues.statistics("work")).receivers === 1, { what: "it waits" });
    // The replica lacks the receiver and the queue's entry in the index, as if it had lagged.
    await old.ask("DEL", "test:{work}:receivers", "test:queues");
    await replicated(old, 1);
    await old.kill();

    await set.successorOf(old);
    await eventually(() => one.queues.publish("work", [message("a", { dedupeId: "a" })]), { what: "it publishes" });
    expect((await waiting).map(bodyOf)).toEqual(["a"]);
    const listed = async () => (await other.queues.list({ prefix: "idle", after: "", limit: 9 }))[0];
    expect(await eventually(listed, { what: "the queue is listed" })).toMatchObject({ ready: 1 });
    expect(one.parts.router.replaced).toBe(1);
  }, 120_000);

  test("follows the highest epoch, and goes back once every sentinel has given up that primary", async () => {
    await using stale = await RedisServer.start();
    await using current = await RedisServer.start();
    for (const server of [stale, current])
      await server.ask("HSET", "test:cache:", "id", "one deployment", "owner", "none");
    await using behind = await sentinelOf(stale.port);
    await using ahead = await sentinelOf(current.port, "sentinel config-epoch main 5");
    await using node = await openRedisQueues(urlOf(behind, ahead), { timings: { beatMs: 50, recheckDelayMs: 50 } });
    await ahead.kill();
    await eventually(() => node.parts.router.reason.includes("is unreachable"), { what: "it misses a sentinel" });
    await node.queues.publish("q", [message("a")]);
    expect(await stale.ask("KEYS", "*{q}*")).toEqual([]);

    await ahead.start();
    await ahead.ask("SENTINEL", "REMOVE", "main");
    await ahead.ask("SENTINEL", "MONITOR", "main", "127.0.0.1", stale.port, 1);
    await eventually(async () => (await node.queues.statistics("q")).ready === 0, { what: "it goes back" });
  }, 60_000);

  test.each([
    ["two of three sentinels have missed the failover", 2],
    ["the URL's only address now leads to a sentinel that has missed the failover", 0],
  ])(
    "stays on a promoted primary until it is gone for long, if %s",
    async (_name, others) => {
      await using old = await RedisServer.start();
      await using promoted = await RedisServer.start();
      for (const server of [old, promoted])
        await server.ask("HSET", "test:cache:", "id", "one deployment", "owner", "none");
      // Without this command, no sentinel can demote the promoted server before the test is over.
      await promoted.ask("ACL", "SETUSER", "default", "-slaveof", "-replicaof");
      await using leader = await sentinelOf(promoted.port, "sentinel config-epoch main 1");
      await using stack = new AsyncDisposableStack();
      const behind: RedisServer[] = [];
      while (behind.length < others) behind.push(stack.use(await sentinelOf(old.port)));
      const timings = { examineMs: 100, lostPrimaryMs: others > 0 ? 8_000 : 100 };
      await using node = await openRedisQueues(urlOf(leader, ...behind), { timings });
      if (others > 0) await leader.kill();
      else {
        const replica = `sentinel known-replica main 127.0.0.1 ${promoted.port}`;
        await leader.startFresh(`sentinel monitor main 127.0.0.1 ${old.port} 1`, replica);
      }
      const { router } = node.parts;
      const isOn = ({ port }: RedisServer): boolean => router.primaries[0]?.server.port === port;
      const problems = (): string => new RedisHealth(router).report().problems.join();
      await eventually(() => isOn(old) || problems().includes("earlier answers"), { what: "it has decided" });
      await node.queues.publish("q", [message("a")]);
      expect(await old.ask("KEYS", "*{q}*")).toEqual([]);

      if (others > 0) {
        await promoted.ask("CLIENT", "PAUSE", 3_000, "ALL");
        // Wait for the end of the pause: Redis answers the PING only then.
        await promoted.ask("PING");
        expect(isOn(promoted)).toBe(true);
      }

      await promoted.kill();
      await eventually(() => isOn(old), { deadlineMs: 30_000, what: "it goes back" });
    },
    60_000,
  );

  describe("after a failover that the sentinels have forgotten", () => {
    async function failedOver({ listsOld = false } = {}) {
      const stack = new AsyncDisposableStack();
      const old = stack.use(await RedisServer.start());
      const promoted = stack.use(await RedisServer.start());
      for (const server of [old, promoted])
        await server.ask("HSET", "test:cache:", "id", "one deployment", "owner", "none");
      await promoted.ask("ACL", "SETUSER", "default", "-slaveof", "-replicaof");
      const lines = [
        "sentinel config-epoch main 1",
        ...(listsOld ? [`sentinel known-replica main 127.0.0.1 ${old.port}`] : []),
      ];
      const first = stack.use(await sentinelOf(promoted.port, ...lines));
      const second = stack.use(await sentinelOf(promoted.port, ...lines));
      const directory = stack.use(temporaryDirectory());
      const open = async () => {
        const url = urlOf(first, second);
        const configuration = { redis: parseRedisUrl(url), dataDirectory: directory.path };
        const alone = { redisInstance: undefined, redisView: () => ({ hasContact: true, peerInstances: new Map() }) };
        const { memory } = (await openRedisAccess(configuration as never, console, undefined, alone))!;
        const node = await openRedisQueues(url, {
          memory,
          timings: { beatMs: 50, recheckDelayMs: 50, examineMs: 100 },
        });
        const { router } = node.parts;
        const isOn = ({ port }: RedisServer): boolean => router.primaries[0]?.server.port === port;
        return { ...node, isOn, problems: (): string => new RedisHealth(router).report().problems.join() };
      };
      const forget = (sentinel: RedisServer, ...lines: string[]) =>
        sentinel.startFresh(`sentinel monitor main 127.0.0.1 ${old.port} 1`, ...lines);
      const forgetBoth = async (...lines: string[]) => {
        // Stop the second sentinel first. Otherwise it could tell the restarted one about the failover, or the node
        // could choose a primary between the two restarts.
        await second.kill();
        for (const sentinel of [first, second]) await forget(sentinel, ...lines);
      };
      return {
        old,
        promoted,
        first,
        second,
        open,
        forget,
        forgetBoth,
        [Symbol.asyncDispose]: () => stack.disposeAsync(),
      };
    }

    test("a node that restarts stays on the promoted primary, like those that run", async () => {
      await using redis = await failedOver();
      {
        await using before = await redis.open();
        await before.queues.publish("q", [message("a")]);
      }
      await redis.second.kill();
      await redis.forget(redis.first);
      await using node = await redis.open();
      expect((await node.queues.statistics("q")).ready).toBe(1);
      expect(node.problems()).toContain("earlier answers");
    }, 60_000);

    test("a node does not leave its primary for the replica that they name", async () => {
      await using redis = await failedOver();
      await using node = await redis.open();
      await node.queues.publish("q", [message("a")]);
      await redis.old.ask("REPLICAOF", "127.0.0.1", redis.promoted.port);
      await eventually(async () => String(await redis.old.ask("KEYS", "*{q}*")) !== "", { what: "the replica's copy" });
      await redis.forgetBoth();
      await eventually(
        () =>
          node.isOn(redis.old) ||
          (node.problems().includes("SENTINEL MONITOR") && node.problems().includes("earlier answers")),
        { what: "it has decided" },
      );
      expect(node.isOn(redis.promoted)).toBe(true);
    }, 60_000);

    test("a node does not leave its primary for the dead server that they name", async () => {
      await using redis = await failedOver({ listsOld: true });
      await using node = await redis.open();
      await node.queues.publish("q", [message("a")]);
      await redis.old.kill();
      await redis.forgetBoth();
      const hasHeardBoth = () =>
        [redis.first, redis.second].every(({ port }) => node.problems().includes(`${port} names`));
      await eventually(() => node.isOn(redis.old) || (hasHeardBoth() && node.problems().includes("earlier answers")), {
        what: "it has decided",
      });
      expect(node.isOn(redis.promoted)).toBe(true);
    }, 60_000);

    test("a node that restarts follows sentinels that all name one working primary", async () => {
      await using redis = await failedOver();
      {
        await using before = await redis.open();
        await before.queues.publish("q", [message("a")]);
      }
      await redis.promoted.kill();
      const replica = `sentinel known-replica main 127.0.0.1 ${redis.promoted.port}`;
      await redis.forgetBoth(replica);
      await using node = await redis.open();
      expect(node.isOn(redis.old)).toBe(true);
    }, 60_000);

    test("a node that restarts stays on a working primary that they all list as a replica", async () => {
      await using redis = await failedOver({ listsOld: true });
      {
        await using before = await redis.open();
        await before.queues.publish("q", [message("a")]);
      }
      const replica = `sentinel known-replica main 127.0.0.1 ${redis.promoted.port}`;
      await redis.forgetBoth(replica);
      await using node = await redis.open();
      expect((await node.queues.statistics("q")).ready).toBe(1);
    }, 60_000);

    test("a node that follows them says that its former primary still is one, until it is not", async () => {
      await using redis = await failedOver();
      await using node = await redis.open();
      await node.queues.publish("q", [message("a")]);
      await redis.forgetBoth();
      await eventually(() => node.isOn(redis.old) && node.problems().includes("still a primary"), {
        what: "the problem",
      });
      await redis.promoted.ask("SAVE");
      await redis.promoted.kill();
      await eventually(() => node.problems() === "", { what: "its absence" });
      await redis.promoted.start();
      await eventually(() => node.problems().includes("still a primary"), { what: "the problem again" });
      await redis.promoted.ask("REPLICAOF", "127.0.0.1", redis.old.port);
      await eventually(() => node.problems() === "", { what: "its end" });
    }, 60_000);
  });

  // Rules Q2 and U2.
  test("confirms a publish only with its replicas, and without them still delivers and acks", async () => {
    await using set = await SentinelSet.start(CALM);
    await using node = await openRedisQueues(set.url, { address: { wait: 1 } });
    const { queues } = node;
    const publish = (body: string) => queues.publish("q", [message(body)], { idempotencyKey: body });
    await eventually(() => publish("a"), { what: "a replica confirms" });
    await set.servers[1]!.signal("SIGSTOP");
    await expect(publish("b")).rejects.toMatchObject({ code: "outcome_unknown" });
    await expect(publish("b")).rejects.toThrow("replicas");

    await eventually(() => node.parts.router.primaries[0]!.shortage, { what: "the replica counts as missing" });
    const refusal = { code: "store_unavailable", message: expect.stringContaining("0 of the 1 replicas") };
    await expect(publish("c")).rejects.toMatchObject(refusal);
    const deliveries = await queues.receive("q", NOW);
    expect(deliveries.map(bodyOf)).toEqual(["a", "b"]);
    expect(await queues.settle("q", [deliveries[0]!.receipt], { type: "ack" })).toEqual(["done"]);

    await set.servers[1]!.signal("SIGCONT");
    await eventually(() => publish("b"), { what: "the replica is back" });
    expect(await queues.statistics("q")).toMatchObject({ published: 2 });
  }, 120_000);

  test("is checked together with its replicas and sentinels", async () => {
    await using set = await SentinelSet.start(CALM);
    const [primary, replica] = set.servers as [RedisServer, RedisServer];
    await primary.ask("CONFIG", "SET", "appendonly", "yes");
    const [dead = 0] = freePorts(1);
    expect(await check(urlOf(set.sentinels[0]!, { port: dead }))).toMatchObject({
      state: "healthy",
      found: {
        primaries: [{ address: `127.0.0.1:${primary.port}`, usable: true }],
        warnings: [
          expect.stringContaining(`the sentinel 127.0.0.1:${dead} is unreachable`),
          expect.stringContaining("would offer only redis_memory"),
        ],
      },
    });
    const unhealthy = (text: string) => ({ state: "unhealthy", detail: expect.stringContaining(text) });
    expect(await check(set.url, { wait: 2 })).toMatchObject(unhealthy("of the 2 replicas"));

    const url = set.url.replace("//", "//u:p@");
    await primary.ask("ACL", "SETUSER", "u", "on", ">p", "~*", "&*", "+@all", "-wait");
    expect(await check(url)).toMatchObject(unhealthy(`replica at 127.0.0.1:${replica.port} rejects the user`));
    await replica.ask("ACL", "SETUSER", "u", "on", ">p", "~*", "&*", "+@all", "-zadd");
    expect(await check(url)).toMatchObject(unhealthy("ACL SETUSER u +zadd"));
    expect(await check(url, { wait: 1 })).toMatchObject(unhealthy("ACL SETUSER u +wait"));
    await replica.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lru");
    expect(await check(set.url)).toMatchObject(unhealthy("would evict"));
  }, 60_000);

  test("names the cause if no primary is found", async () => {
    const [dead = 0] = freePorts(1);
    await using server = await RedisServer.start();
    await using sentinel = await sentinelOf(dead);
    const url = urlOf(sentinel);
    await expect(openRedisQueues(url.replace("main", "mian"))).rejects.toThrow('knows no master named "mian"');
    await expect(openRedisQueues(urlOf(server))).rejects.toThrow("is not a sentinel");
    await expect(openRedisQueues(sentinel.url)).rejects.toThrow("use redis+sentinel://");
    for (const [given, cause] of [
      [url, new RegExp(`127.0.0.1:${dead} .*unreachable.*replica-announce-ip`)],
      [urlOf({ port: dead }), new RegExp(`the sentinel 127.0.0.1:${dead} is unreachable: .*ECONNREFUSED`)],
    ] as const) {
      expect(await check(given)).toMatchObject({ state: "away", detail: expect.stringMatching(cause) });
      await using node = await openRedisQueues(given, { timings: { outageGraceMs: 50 } });
      const refusal = { code: "store_unavailable", message: expect.stringMatching(cause) };
      await expect(node.queues.publish("q", [message("a")])).rejects.toMatchObject(refusal);
    }
  }, 60_000);

  test.if(has("openssl"))(
    "works with TLS, a fixed certificate name, and a user of the sentinels",
    async () => {
      using folder = temporaryDirectory();
      const tls = makeCertificate(folder.path, "DNS:redis.test");
      await using set = await SentinelSet.start({ ...CALM, tls });
      const rules = ["+sentinel|master", "+sentinel|get-master-addr-by-name", "+sentinel|replicas"];
      await set.sentinels[0]!.ask("ACL", "SETUSER", "watcher", "on", ">secret", ...rules);
      const { options, topology } = parseRedisUrl(set.url)!;
      const trusting = { options: { ...options, tls: { ca: tls.certificate } } } as Partial<RedisAddress>;
      const as = (password: string) =>
        ({
          ...trusting,
          tlsName: "redis.test",
          topology: { ...topology, credentials: { username: "watcher", password } },
        }) as Partial<RedisAddress>;
      expect((await check(set.url, trusting)).detail).toContain("--redis-tls-name");
      expect((await check(set.url, as("wrong"))).detail).toContain("MUFAKAT_REDIS_SENTINEL_PASSWORD");
      await using node = await openRedisQueues(set.url, { address: as("secret") });
      await node.queues.publish("q", [message("a")]);
      expect((await node.queues.receive("q", NOW)).map(bodyOf)).toEqual(["a"]);
    },
    60_000,
  );
});
