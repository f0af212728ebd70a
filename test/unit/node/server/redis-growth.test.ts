import { describe, expect, test } from "bun:test";
import type { Delivery, NewMessage } from "../../../../src/core/queue/types.ts";
import type { RedisQueues } from "../../../../src/node/server/features/queues/redis/redis-queues.ts";
import { eventually } from "../../../support/eventually.ts";
import { openRedisQueues } from "../../../support/redis/redis-queues.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";
import { message } from "../../core/queue/harness.ts";
import { has } from "../../../support/needs.ts";

const HOUR_MS = 3_600_000;
const [SHORT, LONG] = [300, 3_000];
const EXPIRING = 100;

/** Counts the commands that Redis runs for `work`, including those in scripts but excluding health checks. */
async function commandsOf(server: RedisServer, work: () => Promise<unknown>): Promise<number> {
  await server.ask("CONFIG", "RESETSTAT");
  await work();
  const statistics = String(await server.ask("INFO", "commandstats"));
  const counts = [...statistics.matchAll(/^cmdstat_([a-z]+):calls=(\d+)/gm)];
  return counts
    .filter(([, name]) => !["ping", "info", "config", "hello", "client", "acl"].includes(name ?? ""))
    .reduce((sum, [, , calls]) => sum + Number(calls), 0);
}

async function publish(queues: RedisQueues, queue: string, count: number, options: Partial<NewMessage> = {}) {
  for (let left = count; left > 0; left -= 1_000) {
    const batch = Array.from({ length: Math.min(left, 1_000) }, () => message("x", { groupKey: "g", ...options }));
    await queues.publish(queue, batch);
  }
}

/** The command count of each operation with `backlog` messages in one group. */
async function costs(server: RedisServer, queues: RedisQueues, backlog: number): Promise<Record<string, number>> {
  const queue = `queue-${backlog}`;
  await publish(queues, queue, backlog);
  const [first] = await queues.browse(queue, { state: "ready", after: undefined, limit: 1 });
  const page = { state: "ready", after: first?.id, limit: 10 } as const;
  const found: Record<string, number> = {
    publish: await commandsOf(server, () => publish(queues, queue, 1)),
    browse: await commandsOf(server, () => queues.browse(queue, page)),
    statistics: await commandsOf(server, () => queues.statistics(queue)),
  };
  await publish(queues, queue, EXPIRING, { expiresMs: 300 });
  const dueMs = performance.now() + 301;
  await eventually(() => performance.now() > dueMs, { what: "they have expired" });
  found["expiry"] = await commandsOf(server, () => queues.statistics(queue));
  expect((await queues.statistics(queue)).dead).toBe(EXPIRING);
  await publish(queues, `${queue}-delayed`, backlog, { delayMs: HOUR_MS });
  const delayed = { state: "delayed", after: undefined, limit: 10 } as const;
  found["browse delayed"] = await commandsOf(server, () => queues.browse(`${queue}-delayed`, delayed));
  return found;
}

describe.if(has("redis-server"))("queues in Redis", () => {
  test("take no more commands for a long backlog in one group than for a short one", async () => {
    await using server = await RedisServer.start();
    // Suppress heartbeats and configuration checks.
    const { queues } = await openRedisQueues(server.url, { timings: { beatMs: 60_000, examineMs: 60_000 } });
    const short = await costs(server, queues, SHORT);
    const long = await costs(server, queues, LONG);
    for (const [name, count] of Object.entries(short)) {
      // Allow a few extra commands for notifications and index maintenance.
      expect({ name, isMore: (long[name] ?? 0) > count * 1.1 + 5 }).toEqual({ name, isMore: false });
    }
    await queues.close();
  });

  test("purge a backlog in pages and keep hundreds of in-flight messages", async () => {
    await using server = await RedisServer.start();
    const { queues } = await openRedisQueues(server.url);
    const out: Delivery[] = [];
    await publish(queues, "q", 300, { groupKey: undefined });
    out.push(...(await queues.receive("q", { max: 300, waitMs: 0, visibilityMs: HOUR_MS })));
    await publish(queues, "q", 600, { groupKey: undefined, priority: 5 });
    await publish(queues, "q", 600);
    await publish(queues, "q", 600, { delayMs: HOUR_MS, groupKey: undefined });
    const options = { idempotencyKey: "once" };
    expect(await queues.purge("q", "live", options)).toBe(1_800);
    await publish(queues, "q", 1);
    expect(await queues.purge("q", "live", options)).toBe(1_800);
    expect(await queues.statistics("q")).toMatchObject({
      ready: 1,
      delayed: 0,
      inFlight: 300,
      purged: 1_800,
      bytes: 301,
    });
    const receipts = out.map(({ receipt }) => receipt);
    expect(new Set(await queues.settle("q", receipts, { type: "ack" }))).toEqual(new Set(["done"]));
    expect(await queues.receive("q", { max: 2, waitMs: 0, visibilityMs: undefined })).toHaveLength(1);
    await queues.close();
  });

  test("dead-letter thousands of simultaneously expired messages in pages", async () => {
    await using server = await RedisServer.start();
    const { queues } = await openRedisQueues(server.url);
    await publish(queues, "q", LONG, { expiresMs: 500 });
    // The batches expire one after another, and a look at the queue would dead-letter those that are due.
    const dueAtMs = Date.now() + 500;
    await eventually(() => Date.now() > dueAtMs, { what: "they are all due" });
    expect(await queues.statistics("q")).toMatchObject({ dead: LONG, ready: 0 });
    await queues.close();
  });
});
