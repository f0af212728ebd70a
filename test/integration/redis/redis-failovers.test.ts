/** Failovers and resharding under load. Each test prints its figures, because it sets no bound on elapsed time. */
import { describe, expect, test } from "bun:test";
import { connect } from "../../../src/library/client/connect.ts";
import type { QueueBackend } from "../../../src/node/server/features/queues/backend.ts";
import { QueueError } from "../../../src/node/server/plumbing/shards/errors.ts";
import { cleanEnvironment, ProcessCluster, sourceProgram } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { openRedisQueues } from "../../support/redis/redis-queues.ts";
import type { RedisServer } from "../../support/redis/redis-server.ts";
import { RedisCluster, replicated, SentinelSet } from "../../support/redis/redis-topologies.ts";
import { bodyOf, message } from "../../unit/core/queue/harness.ts";

const NOW = { max: 100, waitMs: 0, visibilityMs: 600_000 };

/** Publishes numbered messages, four at a time and each only once, and records the replies. */
class Writer {
  readonly confirmed: string[] = [];
  readonly unknown: string[] = [];
  private count = 0;
  private isStopped = false;
  private readonly loops: Promise<unknown>;

  constructor(
    private readonly backend: QueueBackend,
    private readonly queues: readonly string[],
  ) {
    this.loops = Promise.all([1, 2, 3, 4].map(() => this.loop()));
  }

  async confirm(more: number): Promise<void> {
    const wanted = this.confirmed.length + more;
    await eventually(() => this.confirmed.length >= wanted, { deadlineMs: 60_000, what: "publishes are confirmed" });
  }

  /** Stops, and expects only confirmed or doubtful messages in the queues, each once. @returns the lost ones */
  async lost(): Promise<string[]> {
    this.isStopped = true;
    await this.loops;
    const stored: string[] = [];
    for (const queue of this.queues) {
      for (let page; (page = await this.backend.receive(queue, NOW)).length > 0;) stored.push(...page.map(bodyOf));
    }
    const found = new Set(stored);
    const allowed = new Set([...this.confirmed, ...this.unknown]);
    expect(stored).toHaveLength(found.size);
    expect([...found.difference(allowed)]).toEqual([]);
    return this.confirmed.filter((body) => !found.has(body));
  }

  private async loop(): Promise<void> {
    while (!this.isStopped) {
      const body = String((this.count += 1));
      try {
        await this.backend.publish(this.queues[this.count % this.queues.length]!, [message(body)]);
        this.confirmed.push(body);
      } catch (error) {
        if (!(error instanceof QueueError)) throw error;
        if (error.code === "outcome_unknown") this.unknown.push(body);
      }
      // Limits the load, so that the test takes little processor time.
      await Bun.sleep(10);
    }
  }
}

/** Makes one request, so that a retry cannot hide a receiver that was forgotten. */
function receiveOne(backend: QueueBackend, queue: string): Promise<unknown> {
  return backend.receive(queue, { ...NOW, waitMs: 120_000 }).then((found) => found.map(bodyOf), String);
}

async function isPrimary(server: RedisServer): Promise<boolean> {
  return ((await server.ask("ROLE")) as string[])[0] === "master";
}

async function moveSlotOf(cluster: RedisCluster, key: string, among: readonly RedisServer[]): Promise<void> {
  const { slot, primary } = await cluster.placeOf(key, among[0]);
  const move = await cluster.openMove(
    slot,
    primary,
    among.find((server) => server !== primary)!,
  );
  await move.finish();
}

describe.if(has("redis-server")).concurrent("Redis under Sentinel", () => {
  test.each([
    ["each of 20 kills", 20, false],
    ["a kill while all sentinels are paused", 1, true],
  ])(
    "serves a waiting receiver after %s",
    async (_, kills, isPaused) => {
      // After a pause, sentinels do nothing for 30 s. They promote no replica that was cut off for ten times
      // `downAfterMs`, so that setting must be longer in the case with a pause.
      await using set = await SentinelSet.start({ downAfterMs: isPaused ? 8_000 : 1_000 });
      await using worker = await openRedisQueues(set.url);
      await using producer = await openRedisQueues(set.url, { nodeId: "node2" });
      const delaysMs: number[] = [];
      for (let kill = 0; kill < kills; kill++) {
        const queue = `q${kill}`;
        const old = await set.primary();
        const waiting = receiveOne(worker.queues, queue);
        await eventually(async () => (await producer.queues.statistics(queue)).receivers === 1, { what: "it waits" });
        if (isPaused) {
          for (const sentinel of set.sentinels) await sentinel.signal("SIGSTOP");
          await eventually(() => producer.parts.router.serverProblems.length === 3, { what: "no sentinel answers" });
          await producer.queues.publish("meanwhile", [message("a")]);
        }
        await old.kill();
        for (const sentinel of set.sentinels) await sentinel.signal("SIGCONT");
        const others = set.servers.filter((server) => server !== old);
        const isPromoted = async () => (await Promise.all(others.map(isPrimary))).includes(true);
        await eventually(isPromoted, { deadlineMs: 90_000, intervalMs: 50, what: "a promotion" });
        const promotedAtMs = performance.now();
        await eventually(() => producer.queues.publish(queue, [message("a", { dedupeId: "a" })]), {
          what: "a publish",
        });
        expect(await waiting).toEqual(["a"]);
        delaysMs.push(Math.round(performance.now() - promotedAtMs));
        // Restart the old primary as a replica, because the sentinels would take several seconds to demote it.
        await old.start("--replicaof", "127.0.0.1", String((await set.successorOf(old)).port));
        await set.settled();
      }
      console.info(`ms from the promotion to the delivery: ${delaysMs.join(" ")}`);
    },
    900_000,
  );

  test.each([2, 0])(
    "with --redis-wait %i of 2 replicas leaves the old primary in a manual failover",
    async (wait) => {
      await using set = await SentinelSet.start({ downAfterMs: 10_000 });
      await using node = await openRedisQueues(set.url, { address: { wait } });
      const writer = new Writer(node.queues, ["q"]);
      await writer.confirm(200);
      const old = await set.primary();
      const successor = await set.failOver();
      await eventually(() => node.parts.router.primaries[0]!.server.port === successor.port, { what: "it follows" });
      const before = writer.confirmed.length;
      await eventually(async () => !(await isPrimary(old)), {
        deadlineMs: 60_000,
        intervalMs: 200,
        what: "a demotion",
      });
      await writer.confirm(200);
      const lost = await writer.lost();
      console.info(`--redis-wait ${wait}: ${lost.length} of ${writer.confirmed.length} confirmed messages are lost`);
      // Up to four publishes can be in flight when the node switches to the new primary.
      expect(lost.filter((body) => wait > 0 || writer.confirmed.indexOf(body) >= before + 4)).toEqual([]);
    },
    180_000,
  );
});

describe.if(has("redis-server"))("a Redis Cluster", () => {
  test("loses and repeats no message while two queues on one primary move", async () => {
    await using cluster = await RedisCluster.start({ downAfterMs: 60_000 });
    await using node = await openRedisQueues(cluster.url);
    const writer = new Writer(node.queues, ["b", "f"]);
    expect((await cluster.placeOf("b")).primary).toBe((await cluster.placeOf("f")).primary);
    for (let move = 0; move < 20; move++) {
      await writer.confirm(20);
      await moveSlotOf(cluster, move % 2 === 0 ? "b" : "f", cluster.servers);
    }
    expect(await writer.lost()).toEqual([]);
    expect(writer.unknown).toEqual([]);
    console.info(`20 moves: ${writer.confirmed.length} confirmed messages`);
  }, 180_000);

  test("carries `bench queue` on three nodes through a killed primary and moved slots", async () => {
    await using redis = await RedisCluster.start({ replicas: 1 });
    await using nodes = await ProcessCluster.start({
      size: 3,
      flags: ["--queue-store", "redis", "--redis", redis.url],
    });
    await using client = connect(nodes.url("node1"));
    const urls = nodes.ids.map((id) => nodes.url(id)).join(",");
    const flags = ["--url", urls, "--duration", "200", "--outstanding", "4", "--json"];
    await using bench = Bun.spawn([...sourceProgram, "bench", "queue", ...flags], { env: cleanEnvironment() });
    const listed = async () => (await client.call("queues.list", {})).queues.find(({ acked }) => acked > 0);
    const { queue } = await eventually(listed, { deadlineMs: 60_000, intervalMs: 200, what: "the benchmark runs" });
    const { primary } = await redis.placeOf(queue);
    const others = redis.servers.slice(0, 3).filter((server) => server !== primary);
    await replicated(primary, 1);
    await primary.kill();
    const successor = async () => [(await redis.placeOf(queue, others[0])).primary].find((each) => each !== primary);
    const promoted = await eventually(successor, { deadlineMs: 60_000, intervalMs: 200, what: "a promotion" });
    await eventually(async () => (await redis.placeOf(queue, others[1])).primary === promoted, { what: "all know it" });
    for (let move = 0; move < 3; move++) await moveSlotOf(redis, queue, others);
    const stats = () => client.call("queues.stats", { queue });
    const { acked } = await stats();
    await eventually(async () => (await stats()).acked > acked + 20, { intervalMs: 200, what: "it goes on" });

    bench.kill("SIGINT");
    const { completed, failed } = (await new Response(bench.stdout).json()) as { completed: number; failed: number };
    const after = await stats();
    console.info(`${completed} operations, ${failed} failed; ${after.published} published, ${after.acked} acked`);
    expect(failed).toBe(0);
    expect(after.published).toBe(after.acked + after.purged + after.in_flight);
    // The benchmark does not count its first message, or those on their way at the end.
    expect(after.published - completed).toBeWithin(0, 6);
  }, 240_000);
});
