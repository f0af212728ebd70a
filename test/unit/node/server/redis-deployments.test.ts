/** A node uses only its own Redis deployment (rule U7). */
import { describe, expect, spyOn, test } from "bun:test";
import { connect, createServer, type Socket } from "node:net";
import { pipeline } from "node:stream";
import { Redis } from "ioredis";
import { RedisHealth } from "../../../../src/node/io/redis/health.ts";
import { ProbeConnections } from "../../../../src/node/io/redis/probe-connections.ts";
import { Recognizer } from "../../../../src/node/io/redis/recognizer.ts";
import { RedisRouter } from "../../../../src/node/io/redis/router.ts";
import { RedisCacheStore } from "../../../../src/node/server/features/cache/redis-store.ts";
import { probeRedis } from "../../../../src/node/server/features/queues/redis/probe.ts";
import { parseRedisUrl } from "../../../../src/node/server/plumbing/redis/redis-url.ts";
import { eventually } from "../../../support/eventually.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { has } from "../../../support/needs.ts";
import { openRedisQueues } from "../../../support/redis/redis-queues.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";
import { RedisCluster, SentinelSet, takeAllSlots } from "../../../support/redis/redis-topologies.ts";
import { message } from "../../core/queue/harness.ts";

type Node = Awaited<ReturnType<typeof openRedisQueues>>;

const QUICK = { timings: { examineMs: 100, beatMs: 50, recheckDelayMs: 50, maxBackOffMs: 50, outageGraceMs: 1_000 } };
const CALM = { downAfterMs: 60_000 };
const VALUE = { body: new Uint8Array([1]), contentType: "a/b" };
const QUEUES = Array.from({ length: 20 }, (_, at) => `q${at}`);

const check = (url: string) => probeRedis({ ...parseRedisUrl(url)!, allowsLoss: true }, "test", "queues");
const publish = ({ queues }: Node, queue = "q") => queues.publish(queue, [message("a")]);
const publishes = (node: Node, queue?: string) => eventually(() => publish(node, queue), { what: "it publishes" });
const problemsOf = ({ parts }: Node): string => new RedisHealth(parts.router).report().problems.join("\n");
const reports = (node: Node, text: string) =>
  eventually(() => problemsOf(node).includes(text), { what: () => `"${text}" among: ${problemsOf(node)}` });
const hostsOf = (...servers: RedisServer[]): string => servers.map(({ port }) => `127.0.0.1:${port}`).join(",");
const monitoring = ({ port }: RedisServer): string => `sentinel monitor main 127.0.0.1 ${port} 2`;

/** One address that passes connections on to a server, as a Kubernetes service does. */
class Service implements Disposable {
  readonly port = freePorts(1)[0]!;
  private readonly sockets: Socket[] = [];
  private readonly listener = createServer((client) => {
    const server = connect(this.target.port, "127.0.0.1");
    this.sockets.push(client, server);
    pipeline(client, server, client, () => {});
  }).listen(this.port, "127.0.0.1");

  constructor(private target: RedisServer) {}

  leadTo(target: RedisServer): void {
    this.target = target;
    for (const socket of this.sockets.splice(0)) socket.destroy();
  }

  [Symbol.dispose](): void {
    this.listener.close();
    for (const socket of this.sockets) socket.destroy();
  }
}

/** Runs the command that the node's message names. */
async function acceptAsTold(node: Node, server: RedisServer): Promise<void> {
  await server.ask("HSET", .../HSET (\S+) (\S+) (1)/.exec(problemsOf(node))!.slice(1));
}

async function askHidden({ port }: RedisServer, commands: string): Promise<void> {
  await Bun.$`redis-cli -h 127.0.0.1 -p ${port} -a hidden < ${Buffer.from(`${commands}\n`)}`.quiet();
}

/** Restarts the server with one key of another program on its disk. No client sees it before that. */
async function reuse(server: RedisServer): Promise<void> {
  await server.kill();
  await server.start("--requirepass", "hidden");
  await askHidden(server, "SET other 1\nSAVE");
  await server.kill();
  await server.start();
}

describe.if(has("redis-server"))("a node with one Redis server", () => {
  test("refuses another program's server at that address, until the operator accepts it", async () => {
    await using server = await RedisServer.start();
    await using node = await openRedisQueues(server.url, QUICK);
    await publish(node);
    await reuse(server);
    await reports(node, "is not the Redis that this node has used");
    await expect(publish(node)).rejects.toMatchObject({ code: "store_unavailable" });
    await expect(new RedisCacheStore(node.parts.router, "test").save("k", VALUE, "1", undefined)).rejects.toThrow(
      "HSET",
    );
    expect(await server.ask("KEYS", "*")).toEqual(["other"]);

    await acceptAsTold(node, server);
    await publishes(node);
  }, 60_000);

  test("accepts its first server for the queues although the cache's store has marked it meanwhile", async () => {
    await using server = await RedisServer.start();
    const address = parseRedisUrl(server.url)!;
    const warnings: unknown[] = [];
    const log = { debug() {}, info() {}, warn: (...line: unknown[]) => warnings.push(line), error() {} };
    const options = { address, name: "test", log, keeps: "queues", clusterName: "test" } as const;
    const recognizer = new Recognizer(options, new ProbeConnections("test"));
    using opened = new DisposableStack();
    const open = () => opened.adopt(new Redis(address.options), (redis) => redis.disconnect());
    const [slow, quick] = [open(), open()];
    const blocked = slow.blpop("go", 0);
    const admitted = recognizer.admit(slow, address.options, "Redis", false);
    expect(await recognizer.admit(quick, address.options, "Redis", false)).toBeUndefined();
    await Promise.all([quick.rpush("go", 1), blocked]);
    expect([await admitted, warnings]).toEqual([undefined, []]);
  });

  test("closes a probe's connection once, however many queries fail on it", async () => {
    await using server = await RedisServer.start();
    const { options } = parseRedisUrl(server.url)!;
    const probes = new ProbeConnections("test");
    // Each call adds a listener to the socket, and the eleventh prints a warning into the JSON log.
    const disconnect = await probes.query(options, async (redis) => spyOn(redis, "disconnect"));
    await Promise.allSettled(QUEUES.map(() => probes.query(options, (redis) => redis.call("UNKNOWN"))));
    expect(disconnect).toHaveBeenCalledTimes(1);
  });

  test("refuses the server of another cluster with the same name", async () => {
    await using server = await RedisServer.start();
    await using theirs = await RedisServer.start("--repl-diskless-sync-delay", "0");
    await using node = await openRedisQueues(server.url, QUICK);
    await using _other = await openRedisQueues(theirs.url);
    await server.ask("REPLICAOF", "127.0.0.1", theirs.port);
    const isCopied = async () => String(await server.ask("INFO", "replication")).includes("master_link_status:up");
    await eventually(isCopied, { what: "the server has the other's data" });
    await server.ask("REPLICAOF", "NO", "ONE");
    await reports(node, "is not the Redis that this node has used");
  }, 60_000);

  test("carries on after an empty restart or a flush, also if another program writes first", async () => {
    await using server = await RedisServer.start();
    await using one = await openRedisQueues(server.url, QUICK);
    await using other = await openRedisQueues(server.url, QUICK);
    await server.kill();
    // The permissions keep the nodes out until the other program has written.
    await server.start("--user", "default", "on", "nopass", "~other", "+@all");
    await server.ask("SET", "other", 1);
    await server.ask("ACL", "SETUSER", "default", "~*", "&*", "+@all");
    for (const node of [one, other]) await publishes(node);

    await server.ask("EVAL", "redis.call('FLUSHALL') redis.call('SET', 'other', 1)", 0);
    await eventually(async () => (await server.ask("EXISTS", "test:cache:")) === 1, { what: "it is marked again" });
    await server.ask("SAVE");
    await server.kill();
    await server.start();
    for (const node of [one, other]) await publishes(node);
  }, 60_000);

  test("tells an append-only file that started empty from one with another program's data", async () => {
    await using server = await RedisServer.start("--appendonly", "yes", "--appendfsync", "always");
    await using node = await openRedisQueues(server.url, QUICK);
    const restartWithOneKey = async (): Promise<void> => {
      // The password keeps the node out until the other program has written.
      await server.startFresh("requirepass hidden");
      await askHidden(server, "SET other 1");
    };
    await restartWithOneKey();
    await askHidden(server, "ACL SETUSER default nopass");
    await publishes(node);

    await restartWithOneKey();
    await server.kill();
    await server.start("--requirepass", "");
    await reports(node, "is not the Redis that this node has used");
    expect(await server.ask("KEYS", "*")).toEqual(["other"]);
  }, 60_000);

  test("needs no permission beyond the least that the cache's store needs", async () => {
    await using server = await RedisServer.start();
    const commands = ["eval", "evalsha", "time", "hdel", "hmget", "hset", "persist", "pexpire", "pttl"];
    await server.ask("ACL", "SETUSER", "u", "on", ">p", "~test:cache:*", ...commands.map((name) => `+${name}`));
    const address = { ...parseRedisUrl(server.url.replace("//", "//u:p@"))!, allowsLoss: true };
    const log = { debug() {}, info() {}, warn() {}, error() {} };
    const router = new RedisRouter({ address, name: "n", log, keeps: "cached values", clusterName: "test", ...QUICK });
    await using _closing = { [Symbol.asyncDispose]: () => router.close() };
    await router.start();
    const save = () => new RedisCacheStore(router, "test").save("k", VALUE, "1", undefined);
    expect(await save()).toBe("saved");
    expect(await server.ask("HSET", "test:cache:", "id", "another")).toBe(0);
    await eventually(() => !router.isUsable("k"), { what: "it notices the other mark" });
    await expect(save()).rejects.toThrow("is not the Redis that this node has used");
  }, 60_000);

  test("works if its user may not read the mark, or if Redis is too full to store it", async () => {
    await using server = await RedisServer.start();
    await server.ask("ACL", "SETUSER", "u", "on", ">p", "~test:{*", "~test:queues", "~test:scheduled", "&*", "+@all");
    await using narrow = await openRedisQueues(server.url.replace("//", "//u:p@"), QUICK);
    await publish(narrow);
    expect(new RedisHealth(narrow.parts.router).report().warnings.join()).toContain("ACL SETUSER u '~test:cache:'");

    await server.ask("CONFIG", "SET", "maxmemory", "1");
    await using full = await openRedisQueues(server.url, QUICK);
    expect(await full.queues.purge("q", "live")).toBe(1);
  }, 60_000);
});

describe.if(has("redis-server"))("a node with a Redis Cluster", () => {
  test("stays in it when a server of the URL is reused in another, and follows no redirection there", async () => {
    await using cluster = await RedisCluster.start(CALM);
    const [heir, , reused] = cluster.servers as [RedisServer, RedisServer, RedisServer];
    await using node = await openRedisQueues(cluster.url, QUICK);
    // This node reads the slots only at its start, so it can detect the reused server only when it reconnects.
    await using unaware = await openRedisQueues(cluster.url, { timings: { examineMs: 600_000 } });
    await cluster.remove(reused, heir);
    await takeAllSlots(reused);
    await reused.ask("CLIENT", "KILL", "TYPE", "normal");

    await reports(node, `127.0.0.1:${reused.port} belongs to another Redis Cluster`);
    for (const queue of QUEUES) for (const each of [node, unaware]) await publishes(each, queue);
    expect(await reused.ask("DBSIZE")).toBe(0);
    for (const queue of QUEUES) expect(await node.queues.statistics(queue)).toMatchObject({ ready: 2 });

    // A server of the node's own Redis Cluster still has the old address on record, and redirects there.
    const { primary } = await cluster.placeOf("q0");
    const redirect = `return redis.error_reply('MOVED 1 127.0.0.1:${reused.port}')`;
    const ports = new Set<number | undefined>();
    const redirected = node.parts.router.query("{q0}", async (redis) => {
      const isFirst = ports.size === 0;
      ports.add(redis.options.port);
      return isFirst ? redis.eval(redirect, 0) : redis.ping();
    });
    expect(await redirected).toBe("PONG");
    expect([...ports]).toEqual([primary.port]);
  }, 120_000);

  test("uses neither of two Clusters in the URL if it has used none before", async () => {
    await using one = await RedisCluster.start({ ...CALM, primaries: 1 });
    await using other = await RedisCluster.start({ ...CALM, primaries: 1 });
    const url = `redis+cluster://${hostsOf(...one.servers, ...other.servers)}`;
    expect(await check(url)).toMatchObject({ state: "unhealthy", detail: expect.stringContaining("cannot tell") });
    await using node = await openRedisQueues(url, QUICK);
    await expect(publish(node)).rejects.toThrow("cannot tell");
  }, 60_000);

  test("carries on if it is created again, empty, at the same address", async () => {
    await using cluster = await RedisCluster.start({ ...CALM, primaries: 1 });
    await using node = await openRedisQueues(cluster.url, QUICK);
    await publish(node);
    await cluster.servers[0]!.startFresh();
    await takeAllSlots(cluster.servers[0]!);
    await publishes(node);
    expect(await node.queues.statistics("q")).toMatchObject({ ready: 1 });
  }, 60_000);

  test("carries on if the URL's only server leads to a new, empty Cluster, once its own is gone", async () => {
    await using old = await RedisCluster.start({ ...CALM, primaries: 1 });
    await using successor = await RedisCluster.start({ ...CALM, primaries: 1 });
    using service = new Service(old.servers[0]!);
    await using node = await openRedisQueues(`redis+cluster://127.0.0.1:${service.port}`, QUICK);
    service.leadTo(successor.servers[0]!);
    await reports(node, "belongs to another Redis Cluster");
    await publish(node);
    expect(await successor.servers[0]!.ask("DBSIZE")).toBe(0);

    await old.servers[0]!.kill();
    await publishes(node);
    expect(await node.queues.statistics("q")).toMatchObject({ ready: 1 });
  }, 60_000);

  test.each([
    ["hostname", [expect.stringContaining("cluster-announce-hostname")]],
    ["unknown-endpoint", []],
  ])(
    "reaches servers without a name if the preferred endpoint is %s",
    async (type, warnings) => {
      const settings = ["--cluster-preferred-endpoint-type", type, "--appendonly", "yes"];
      await using cluster = await RedisCluster.start({ ...CALM, primaries: 2, settings });
      expect(await check(cluster.url)).toMatchObject({ state: "healthy", found: { warnings } });
      await using node = await openRedisQueues(cluster.url, { timings: { examineMs: 600_000 } });
      await publish(node);
      const { slot, primary } = await cluster.placeOf("q");
      await (
        await cluster.openMove(
          slot,
          primary,
          cluster.servers.find((server) => server !== primary)!,
        )
      ).finish();
      await publish(node);
      expect(await node.queues.statistics("q")).toMatchObject({ ready: 2 });
    },
    60_000,
  );
});

describe.if(has("redis-server"))("a node with sentinels", () => {
  test("ignores one that is reused for another primary of the same name, whatever its epoch", async () => {
    await using set = await SentinelSet.start({ ...CALM, replicas: 1, sentinels: 2 });
    await using theirs = await RedisServer.start();
    await using node = await openRedisQueues(set.url, QUICK);
    await set.sentinels[1]!.startFresh(monitoring(theirs), "sentinel config-epoch main 9");
    await reports(node, `names 127.0.0.1:${theirs.port}, which belongs to another Redis deployment`);
    await publish(node);

    await set.sentinels[0]!.kill();
    await eventually(() => node.parts.router.reason.includes("is unreachable"), { what: "its own is missed" });
    await publish(node);
    expect(await theirs.ask("DBSIZE")).toBe(0);
  }, 60_000);

  test.each([2, 1])(
    "follows %d of three that restart from fresh files after a failover",
    async (count) => {
      await using set = await SentinelSet.start({ ...CALM, replicas: 1 });
      await using node = await openRedisQueues(set.url, QUICK);
      const [first, second] = set.servers as [RedisServer, RedisServer];
      await set.failOver();
      await eventually(() => node.parts.router.primaries[0]?.server.port === second.port, { what: "it follows" });
      for (const sentinel of set.sentinels) await sentinel.kill();
      await first.ask("REPLICAOF", "NO", "ONE");
      await second.ask("REPLICAOF", "127.0.0.1", first.port);
      for (const sentinel of set.sentinels.slice(0, count)) await sentinel.startFresh(monitoring(first));
      await publishes(node);
      expect(await first.ask("HLEN", "test:{q}:records")).toBe(1);
    },
    120_000,
  );

  test("reports their disagreement, and chooses as every other node does", async () => {
    await using set = await SentinelSet.start({ ...CALM, replicas: 1, sentinels: 2 });
    await using early = await openRedisQueues(set.url, QUICK);
    const [first, second] = set.servers as [RedisServer, RedisServer];
    await eventually(async () => (await second.ask("DBSIZE")) === 1, { what: "the replica has the mark" });
    for (const sentinel of set.sentinels) await sentinel.kill();
    await second.ask("REPLICAOF", "NO", "ONE");
    await set.sentinels[1]!.startFresh(monitoring(second));
    await using late = await openRedisQueues(set.url, QUICK);
    await set.sentinels[0]!.startFresh(monitoring(first));

    for (const node of [early, late]) await reports(node, "the sentinels disagree");
    expect(await check(set.url)).toMatchObject({ state: "unhealthy", detail: expect.stringContaining("disagree") });
    for (const node of [early, late]) await publishes(node);
    expect(await early.queues.statistics("q")).toMatchObject({ ready: 2 });
  }, 60_000);

  test("carries on if the only one names a new, empty primary, once its own servers are gone", async () => {
    await using old = await RedisServer.start();
    await using successor = await RedisServer.start();
    await using sentinel = await RedisServer.startWith({ lines: [monitoring(old)] }, "--sentinel");
    await using node = await openRedisQueues(`redis+sentinel://${hostsOf(sentinel)}/main`, QUICK);
    await sentinel.startFresh(monitoring(successor));
    await reports(node, "is not the Redis that this node has used");
    await publish(node);
    expect(await successor.ask("DBSIZE")).toBe(0);

    await old.kill();
    await publishes(node);
    expect(await successor.ask("HLEN", "test:{q}:records")).toBe(1);
  }, 60_000);

  test("carries on if most of them name a new, empty primary", async () => {
    await using set = await SentinelSet.start({ ...CALM, replicas: 1 });
    await using node = await openRedisQueues(set.url, QUICK);
    await using successor = await RedisServer.start();
    for (const server of [...set.sentinels, ...set.servers]) await server.kill();
    for (const sentinel of set.sentinels.slice(1)) await sentinel.startFresh(monitoring(successor));
    await publishes(node);
  }, 60_000);
});
