import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { markKey } from "../../../../src/node/io/redis/mark.ts";
import type { QueueError } from "../../../../src/node/server/plumbing/shards/errors.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import type { Delivery } from "../../../../src/core/queue/types.ts";
import { eventually } from "../../../support/eventually.ts";
import { type OpenOptions, openRedisQueues } from "../../../support/redis/redis-queues.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";
import { TcpProxy } from "../../../support/cluster/tcp-proxy.ts";
import { bodyOf, message } from "../../core/queue/harness.ts";
import { has } from "../../../support/needs.ts";

const NOW = { max: 10, waitMs: 0, visibilityMs: undefined };
const SOON = { ...NOW, waitMs: 10_000 };
const WORKER = { ...NOW, subscription: 1, epoch: 1, acks: [], held: undefined };

const REPORTING = { ...WORKER, report: { name: "web-1", capacity: 10, isStopping: false } };

type Opened = Awaited<ReturnType<typeof openRedisQueues>>;

describe.if(has("redis-server"))("queues in Redis", () => {
  let server: RedisServer;
  const opened: Opened[] = [];
  let names = 0;

  beforeAll(async () => {
    server = await RedisServer.start("--appendonly", "yes");
  });
  afterAll(async () => {
    for (const { queues } of opened) await queues.close();
    await server?.[Symbol.asyncDispose]();
  });

  async function node(options: OpenOptions = {}, url = server.url) {
    const made = await openRedisQueues(url, options);
    opened.push(made);
    return made;
  }

  /** A node that connects through a proxy that can withhold replies. It sends no background commands. */
  async function farNode(outageGraceMs = 5_000) {
    const proxy = new TcpProxy("127.0.0.1", server.port);
    const timings = { outageGraceMs, beatMs: 60_000, examineMs: 60_000 };
    const { parts, queues } = await node({ timings }, `redis://127.0.0.1:${proxy.port}`);
    await eventually(() => parts.isHearing, { what: "it is subscribed" });
    await parts.schedules.load();
    // Load the scripts, so that later calls take one round trip.
    await queues.publish(name(), [message("x")]);
    await queues.receive(name(), NOW);
    return { proxy, far: queues };
  }

  const name = (): string => `queue-${(names += 1)}`;

  // Rule U4.
  test("end a worker's wait on one node when it resumes on another", async () => {
    const queue = name();
    const [one, other] = [await node(), await node()];
    await eventually(() => one.parts.isHearing, { what: "it is subscribed" });
    const waiting = one.queues.subscribe(queue, { ...WORKER, waitMs: 60_000 });
    const receivers = async () => (await other.queues.statistics(queue)).receivers;
    await eventually(async () => (await receivers()) === 1, { what: "it waits" });
    await other.queues.subscribe(queue, { ...WORKER, epoch: 2, held: [] });
    await eventually(async () => (await receivers()) === 0, { what: "its wait ends" });
    expect((await waiting).deliveries).toEqual([]);
  });

  test("report a subscribe's lost reply as unknown, and return its deliveries at the resume", async () => {
    const queue = name();
    const { queues: near } = await node();
    const { proxy, far } = await farNode();
    await near.publish(queue, [message("a"), message("b")]);
    const [first] = (await far.subscribe(queue, { ...WORKER, max: 1 })).deliveries;
    proxy.blockDirection("fromTarget");
    const lost = far.subscribe(queue, { ...WORKER, acks: [first!.receipt] }).catch((error: unknown) => error);
    await eventually(async () => (await near.statistics(queue)).acked === 1, { what: "it was applied" });
    proxy.cut();
    proxy.heal();
    expect(await lost).toMatchObject({ code: "outcome_unknown" });
    expect((await near.subscribe(queue, { ...WORKER, epoch: 2, held: [] })).deliveries.map(bodyOf)).toEqual(["b"]);
    proxy.close();
  });

  test("keep the records of a client and a subscription small, and let them expire", async () => {
    const queue = name();
    const { queues, parts } = await node();
    const messages = Array.from({ length: 10 }, () => message("a"));
    for (let sequence = 1; sequence <= 50; sequence++) {
      await queues.publish(queue, messages, { requestId: { client: 1, sequence, floor: sequence } });
      const receipts = (await queues.subscribe(queue, WORKER)).deliveries.map(({ receipt }) => receipt);
      await queues.settle(queue, receipts, { type: "ack" });
    }
    const [client, subscription] = [parts.keys.client(queue, 1), parts.keys.subscription(queue, 1)];
    expect(await server.ask("ZCARD", client)).toBe(2);
    expect(await server.ask("HLEN", subscription)).toBeLessThan(100);
    for (const key of [client, subscription]) expect(await server.ask("PTTL", key)).toBeGreaterThan(300_000);
  });

  test("list a worker on every node, and forget it when it has fallen silent", async () => {
    const queue = name();
    const [one, other] = [await node(), await node()];
    const key = one.parts.keys.workers(queue);
    await one.queues.subscribe(queue, REPORTING);
    expect(await other.queues.workers(queue)).toMatchObject([{ name: "web-1" }]);
    await server.ask("ZINCRBY", key, -limits.workerKeepMs, 1);
    expect(await other.queues.workers(queue)).toEqual([]);
    await one.queues.subscribe(queue, { ...REPORTING, subscription: 2 });
    expect(await server.ask("ZCARD", key)).toBe(1);
    expect(await server.ask("PTTL", key)).toBeWithin(1, limits.workerKeepMs + 1);
  });

  // Rules R9, U5.
  test("take reports, isolate suspects and dead-letter on request when Redis is full", async () => {
    await using full = await RedisServer.start();
    const { queues } = await openRedisQueues(full.url);
    await queues.configure("q", { maxDeliveries: 2 });
    await queues.publish("q", [message("a"), message("b")]);
    await full.ask("CONFIG", "SET", "maxmemory", 1);
    await queues.subscribe("q", { ...REPORTING, visibilityMs: limits.minVisibilityMs });
    await eventually(async () => (await queues.statistics("q")).ready === 2, { what: "both time out" });
    const { deliveries } = await queues.subscribe("q", { ...REPORTING, subscription: 2 });
    expect(deliveries.map(bodyOf)).toEqual(["a"]);
    expect(await queues.settle("q", [deliveries[0]!.receipt], { type: "deadLetter", reason: "bad" })).toEqual(["dead"]);
    expect(await queues.workers("q")).toHaveLength(2);
    await queues.close();
  });

  // Rule R9.
  test("serve workers and repeats, but no new publish, when Redis is full", async () => {
    await using full = await RedisServer.start();
    const { queues } = await openRedisQueues(full.url);
    const publish = (sequence: number) =>
      queues.publish("q", [message("a"), message("b")], { requestId: { client: 1, sequence, floor: sequence } });
    const first = await publish(1);
    await full.ask("CONFIG", "SET", "maxmemory", 1);
    expect(await publish(1)).toEqual(first);
    expect(await publish(2).catch((error: unknown) => error)).toMatchObject({ code: "store_full" });
    await queues.subscribe("q", WORKER);
    const [again] = (await queues.subscribe("q", { ...WORKER, epoch: 2, held: [], max: 1 })).deliveries;
    const { ends, deliveries } = await queues.subscribe("q", { ...WORKER, epoch: 2, acks: [again!.receipt] });
    expect([ends, deliveries.map(bodyOf)]).toEqual([["done"], ["b"]]);
    await queues.close();
  });

  // Rule U1.
  test("recover a receiver's deliveries after a lost reply", async () => {
    const queue = name();
    const { queues: near } = await node();
    const { proxy, far } = await farNode();
    await near.publish(queue, [message("a"), message("b")]);
    proxy.blockDirection("fromTarget");
    const receiving = far.receive(queue, { ...NOW, max: 1 });
    await eventually(async () => (await near.statistics(queue)).inFlight === 1, { what: "it was taken" });
    proxy.cut();
    proxy.heal();
    const taken = await receiving;
    expect(taken.map((each) => [bodyOf(each), each.attempt])).toEqual([["a", 1]]);
    expect(await near.statistics(queue)).toMatchObject({ ready: 1, inFlight: 1, delivered: 1 });
    expect(await far.settle(queue, [taken[0]!.receipt], { type: "ack" })).toEqual(["done"]);
    proxy.close();
  });

  // Rule U1.
  test("requeue lost deliveries after reconnecting, without counting a failure", async () => {
    const queue = name();
    const { queues: near } = await node();
    const { proxy, far } = await farNode(100);
    await near.publish(queue, [message("a")]);
    proxy.blockDirection("fromTarget");
    const receiving = far.receive(queue, NOW).catch((error: unknown) => error);
    await eventually(async () => (await near.statistics(queue)).inFlight === 1, { what: "it was taken" });
    proxy.cut();
    expect(await receiving).toMatchObject({ code: "outcome_unknown" });
    proxy.heal();
    const [again] = await near.receive(queue, SOON);
    expect(again).toMatchObject({ attempt: 2 });
    expect(await near.statistics(queue)).toMatchObject({ returned: 1, timedOut: 0 });
    proxy.close();
  });

  // Rule Q2.
  test("report an unknown outcome for a lost publish reply, and deduplicate the retry", async () => {
    const queue = name();
    const { queues: near } = await node();
    const { proxy, far } = await farNode();
    proxy.blockDirection("fromTarget");
    const once = [message("a", { dedupeId: "1" })];
    const publishing = far.publish(queue, once).catch((error: unknown) => error);
    await eventually(async () => (await near.statistics(queue)).ready === 1, { what: "it is there" });
    proxy.cut();
    expect(await publishing).toMatchObject({ name: "QueueError", code: "outcome_unknown" });
    proxy.heal();
    expect((await far.publish(queue, once))[0]!.duplicate).toBe(true);
    expect(await near.statistics(queue)).toMatchObject({ ready: 1, duplicates: 1 });
    proxy.close();
  });

  test("wake a receiver on another node, even after a reconnect", async () => {
    const queue = name();
    const { queues: near } = await node();
    const { proxy, far } = await farNode();
    for (const breaks of [false, true]) {
      // The wait outlasts the test, so only the publish can end it.
      const waiting = far.receive(queue, { ...NOW, waitMs: 3_600_000 });
      await eventually(async () => (await near.statistics(queue)).receivers === 1, { what: "it waits" });
      if (breaks) proxy.cut();
      await near.publish(queue, [message("a")]);
      const [taken] = await waiting;
      await near.settle(queue, [taken!.receipt], { type: "ack" });
    }
    proxy.close();
  });

  test("serve the oldest receiver on any node, or the next if that node has died", async () => {
    const queue = name();
    const { queues: near } = await node();
    const { proxy, far } = await farNode();
    const waits = (count: number) =>
      eventually(async () => (await near.statistics(queue)).receivers === count, { what: `${count} wait` });
    const first = far.receive(queue, { ...SOON, max: 1 });
    await waits(1);
    const second = near.receive(queue, { ...SOON, max: 1 });
    await waits(2);
    await near.publish(queue, [message("a")]);
    expect((await first).map(bodyOf)).toEqual(["a"]);

    await near.publish(queue, [message("b")]);
    expect((await second).map(bodyOf)).toEqual(["b"]);
    const gone = new AbortController();
    const dead = far.receive(queue, SOON, { signal: gone.signal }).catch(() => []);
    await waits(1);
    const alive = near.receive(queue, SOON);
    await waits(2);
    proxy.block();
    await near.publish(queue, [message("c")]);
    expect((await alive).map(bodyOf)).toEqual(["c"]);
    gone.abort();
    await dead;
    proxy.close();
  });

  test("keep working after the script cache is flushed", async () => {
    const queue = name();
    const { queues } = await node();
    await queues.publish(queue, [message("a")]);
    await server.ask("SCRIPT", "FLUSH");
    await queues.publish(queue, [message("b")]);
    expect((await queues.receive(queue, NOW)).map(bodyOf)).toEqual(["a", "b"]);
  });

  // Rule T3.
  test("fire each instant of a schedule once, however many nodes there are", async () => {
    const queue = name();
    const nodes = await Promise.all(["a", "b", "c"].map((nodeId) => node({ nodeId })));
    const { queues } = nodes[0]!;
    const { dedupeId: _, ...tick } = message("tick");
    await queues.setSchedule(queue, { id: "s", cron: "* * * * * *", zone: "UTC", missed: "skip", message: tick });
    // Every node has loaded the schedule and evaluates it.
    expect((await queues.receive(queue, { ...SOON, max: 1 })).map(bodyOf)).toEqual(["tick"]);
    const tomorrowMs = Date.now() + 86_400_000;
    const fire = (instantMs: number) =>
      Promise.all(
        nodes.map(({ parts }) => parts.schedules.client.submit({ type: "fireSchedule", queue, id: "s", instantMs })),
      );
    const counts = (await fire(tomorrowMs)).map((result) => (result.type === "counted" ? result.count : undefined));
    expect(counts.toSorted((a, b) => Number(a) - Number(b))).toEqual([0, 0, 1]);
    // Earlier instants can no longer fire.
    const { published } = await queues.statistics(queue);
    await fire(tomorrowMs - 1);
    expect((await queues.statistics(queue)).published).toBe(published);
  });

  test("report a reused idempotency key and the schedule limit like embedded queues", async () => {
    const queue = name();
    const { queues } = await node();
    const idempotencyKey = "k";
    const first = await queues.publish(queue, [message("a")], { idempotencyKey });
    expect(await queues.publish(queue, [message("a")], { idempotencyKey })).toEqual(first);
    const other = queues.publish(queue, [message("b")], { idempotencyKey });
    await expect(other).rejects.toMatchObject({ code: "bad_request" });
    const { dedupeId: _, ...tick } = message("tick");
    const schedule = (id: number) =>
      ({ id: `${id}`, cron: "0 0 1 1 *", zone: "UTC", missed: "once", message: tick }) as const;
    await Promise.all(Array.from({ length: 100 }, (_none, id) => queues.setSchedule(queue, schedule(id))));
    await expect(queues.setSchedule(queue, schedule(100))).rejects.toMatchObject({
      code: "limit",
      details: { limit: "maxSchedulesPerQueue" },
    });
  });

  test("stay separate under any name, each with a single Redis Cluster hash tag", async () => {
    const { queues, parts } = await node();
    const odd = ["}", "{", "{}", "a}b", "a%7Db", "%7D", "a b", "é"];
    await Promise.all(odd.map((queue) => queues.publish(queue, [message(queue)])));
    const received = await Promise.all(odd.map((queue) => queues.receive(queue, NOW)));
    expect(received.map((deliveries) => deliveries.map(bodyOf))).toEqual(odd.map((queue) => [queue]));
    const tags = odd.map((queue) => new Set(parts.keys.of(queue).map((key) => /\{(.*?)\}/.exec(key)?.[1])));
    expect(tags.map((tag) => tag.size)).toEqual(odd.map(() => 1));
    const all = tags.flatMap((tag) => [...tag]);
    expect(all).not.toContain("");
    expect(new Set(all).size).toBe(odd.length);
  });
});

describe.if(has("redis-server"))("a dedicated Redis", () => {
  test("keeps only its mark after idle queues are swept", async () => {
    await using server = await RedisServer.start();
    const { queues, parts } = await openRedisQueues(server.url);
    await queues.publish("a", [message("x", { groupKey: "g", expiresMs: 1_000 }), message("y", { delayMs: 1 })]);
    await queues.configure("a", { maxDeliveries: 3 });
    await queues.publish("b", [message("x")]);
    const taken: Delivery[] = [];
    while (taken.length < 2) taken.push(...(await queues.receive("a", SOON)));
    const receipts = taken.map(({ receipt }) => receipt);
    expect(await queues.settle("a", receipts, { type: "ack" })).toEqual(["done", "done"]);
    const keys = async () => String(await server.ask("KEYS", "*"));
    const listed = async () => (await queues.list({ prefix: "", after: "", limit: 9 })).map(({ queue }) => queue);

    expect(await parts.index.sweep()).toBe(0);
    await Bun.sleep(1);
    expect(await parts.index.sweep(0)).toBe(0);
    expect(await listed()).toEqual(["a", "b"]);
    await queues.configure("a", { maxDeliveries: 5 });
    expect(await parts.index.sweep(0)).toBe(1);
    expect(await listed()).toEqual(["b"]);
    await queues.purge("b", "live");
    await eventually(async () => (await parts.index.sweep(0), (await keys()) === markKey("test")), {
      what: "only the mark is left",
    });
    await queues.close();
  });

  test("that is full rejects publishes but accepts operations that free memory", async () => {
    await using server = await RedisServer.start("--maxmemory", "6mb");
    const { queues } = await openRedisQueues(server.url);
    const large = message("x".repeat(50_000));
    await queues.publish("a", [message("first")]);
    const error: unknown = await (async () => {
      for (;;) await queues.publish("a", [large, large]);
    })().catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ name: "QueueError", code: "store_full" });
    const { ready } = await queues.statistics("a");
    expect(ready % 2).toBe(1);

    // Receivers cannot register, so they poll.
    const waiting = queues.receive("none", { ...SOON, waitMs: 100 });
    const [first, second, third] = await queues.receive("a", { ...NOW, max: 3 });
    expect(await queues.settle("a", [first!.receipt], { type: "nack", delayMs: 60_000 })).toEqual(["done"]);
    expect(await queues.settle("a", [second!.receipt], { type: "extend", visibilityMs: 60_000 })).toEqual(["done"]);
    await queues.giveBack([third!.receipt]);
    expect(await waiting).toEqual([]);
    await queues.pause("a", true);
    await queues.configure("a", { rateLimit: 1_000 });
    await queues.pause("a", false);
    const [last] = await queues.browse("a", { state: "ready", after: undefined, limit: 1 });
    expect(await queues.dropMessage("a", last!.id)).toBe("done");
    for (let left = ready - 3; left > 0;) {
      const deliveries = await queues.receive("a", NOW);
      const receipts = deliveries.map(({ receipt }) => receipt);
      expect(new Set(await queues.settle("a", receipts, { type: "ack" }))).toEqual(new Set(["done"]));
      left -= deliveries.length;
    }
    expect(await queues.publish("a", [large])).toHaveLength(1);
    await queues.close();
  });

  // Rule U2.
  test("that evicts keys fails startup and later requests", async () => {
    await using server = await RedisServer.start();
    const opened = await openRedisQueues(server.url, { timings: { examineMs: 50 } });
    await server.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lru");
    await expect(openRedisQueues(server.url)).rejects.toThrow("set its maxmemory-policy to noeviction");
    const refused = () =>
      opened.queues.publish("a", [message("x")]).then(
        () => undefined,
        (error: unknown) => error,
      );
    const error = await eventually(refused, { what: "it is noticed" });
    expect(error).toMatchObject({ code: "store_unavailable" });
    expect(String(error)).toContain("set its maxmemory-policy to noeviction");
    await server.ask("CONFIG", "SET", "maxmemory-policy", "noeviction");
    await eventually(async () => (await refused()) === undefined, { what: "it is usable again" });
    await opened.queues.close();
  });

  test("may be down at startup, and keeps acknowledged messages across a restart", async () => {
    await using server = await RedisServer.start("--appendonly", "yes", "--appendfsync", "always");
    await server.kill();
    const warned: string[] = [];
    const log = { debug() {}, info() {}, error() {}, warn: (_: object, text: string) => void warned.push(text) };
    const { queues } = await openRedisQueues(server.url, { log });
    expect(warned).toHaveLength(1);
    await server.start();
    expect(await queues.publish("a", [message("x")])).toHaveLength(1);
    expect(queues.durability).toBe("redis_always");
    await server.kill();
    await server.start();
    expect((await queues.receive("a", SOON)).map(bodyOf)).toEqual(["x"]);
    await queues.close();
  });

  // Rule Q5.
  test("gets no change whose sender has become late while the change waited for the connection", async () => {
    await using server = await RedisServer.start();
    await server.kill();
    const { queues } = await openRedisQueues(server.url, { timings: { startMs: 0, outageGraceMs: 60_000 } });
    const sender = { isLate: false };
    const pausing = queues.pause("a", true, { sender }).catch((error: unknown) => error);
    sender.isLate = true;
    await server.start();
    expect(await pausing).toMatchObject({ code: "store_unavailable" });
    expect(await queues.statistics("a")).toMatchObject({ paused: false });
    await queues.close();
  });

  test("that hangs times out requests, and is used again when it recovers", async () => {
    await using server = await RedisServer.start();
    const timings = { beatMs: 20, silenceMs: 200, outageGraceMs: 100 };
    const { queues } = await openRedisQueues(server.url, { timings });
    await queues.publish("a", [message("x")]);
    await server.signal("SIGSTOP");
    const error: unknown = await queues.publish("a", [message("y")]).catch((thrown: unknown) => thrown);
    // The command may not have been sent if an earlier one was still unanswered.
    expect(["outcome_unknown", "store_unavailable"]).toContain((error as QueueError).code);
    await expect(
      eventually(() => queues.publish("a", [message("z")]).then(() => undefined), { deadlineMs: 500, what: "it" }),
    ).rejects.toMatchObject({ cause: { code: "store_unavailable" } });
    await server.signal("SIGCONT");
    const texts: string[] = [];
    await eventually(async () => texts.push(...(await queues.receive("a", NOW)).map(bodyOf)) > 0, {
      what: "it responds",
    });
    expect(texts[0]).toBe("x");
    await queues.close();
  });
});
