/** The node's operations on stores, without the store client. */
import { describe, expect, test } from "bun:test";
import { shardOf } from "../../../src/core/ring/shard-of.ts";
import type { Cluster, Input } from "../../../src/library/client/index.ts";
import { memoryCluster } from "../../../src/testing/index.ts";

type Operations = Input<"stores.transaction">["operations"];

const store = "s";
const names = Array.from({ length: 40 }, (_, at) => `q${at}`);
const near = names.find((name) => shardOf(name, 8) === shardOf(store, 8))!;
const far = names.find((name) => shardOf(name, 8) !== shardOf(store, 8))!;

function commit(cluster: Cluster, ...operations: Operations) {
  return cluster.call("stores.transaction", { store, operations });
}

async function takeAll(cluster: Cluster, queue: string): Promise<unknown[]> {
  const { messages } = await cluster.call("queues.receiveBatch", { queue, max: 1_000 });
  if (messages.length > 0) await cluster.call("queues.ack", { ack_tokens: messages.map((each) => each.ack_token) });
  return messages.map(({ data }) => JSON.parse(data.text));
}

describe("effects (rule S4)", () => {
  test.each([near, far])("enter the queue %s once, in commit order", async (queue) => {
    await using cluster = memoryCluster();
    const numbers = Array.from({ length: 900 }, (_, at) => at);
    const transactions = numbers.map((data) => ({ operations: [{ op: "publish" as const, queue, data }] }));
    await cluster.call("stores.batch", { store, transactions });
    await cluster.advance(1_000);
    expect(await takeAll(cluster, queue)).toEqual(numbers);
    expect((await cluster.call("stores.names", {})).stores).toEqual([]);
  });

  test("reach a topic, and a job queue with the job's options", async () => {
    await using cluster = memoryCluster();
    await commit(
      cluster,
      { op: "publish_event", topic: far, key: "paid", data: 1 },
      { op: "add_job", queue: "invoices", id: "order-7", name: "render", data: 2, attempts: 3, delay: 60 },
    );
    await cluster.advance(1_000);
    expect((await cluster.call("topics.read", { topic: far, after: "start" })).events).toMatchObject([{ key: "paid" }]);
    const job = await cluster.call("jobs.get", { queue: "invoices", id: "order-7" });
    expect(JSON.stringify(job)).toContain('"state":"delayed"');
    expect(JSON.stringify(job)).toContain('"attempts":3');
  });

  test("wait for a full queue, which the statistics name, and do not hold up other targets", async () => {
    await using cluster = memoryCluster();
    await cluster.call("queues.configure", { queue: far, max_messages: 2 });
    await commit(cluster, ...[1, 2, 3, 4].map((data) => ({ op: "publish" as const, queue: far, data })));
    await commit(cluster, { op: "publish", queue: "other", data: 5 });
    await cluster.advance(5_000);
    expect(await takeAll(cluster, "other")).toEqual([5]);
    expect((await cluster.call("stores.stats", { store })).targets).toMatchObject([
      { kind: "queue", target: far, effects: 2, blocked_by: "queueMaxMessages", advice: expect.any(String) },
    ]);
    expect((await cluster.call("stores.names", { blocked: true })).stores).toMatchObject([{ blocked_effects: 2 }]);

    await cluster.call("stores.drop", { store });
    expect(await takeAll(cluster, far)).toEqual([1, 2]);
    await cluster.advance(2_000);
    expect(await takeAll(cluster, far)).toEqual([3, 4]);
    expect((await cluster.call("stores.stats", { store })).effects).toBe(0);
  });
});

describe("bad input", () => {
  test.each<[string, Operations[number], RegExp]>([
    ["a long key", { op: "set", key: "k".repeat(513), value: 1 }, /^operations\.1\.key/],
    ["a key that no URL can name", { op: "delete", key: ".." }, /^operations\.1\.key/],
    ["a made-up version", { op: "check", key: "k", version: "latest" }, /^operations\.1\.version/],
    ["a fraction", { op: "increment", key: "k", by: 0.5 }, /^operations\.1\.by/],
    ["crossed bounds", { op: "increment", key: "k", min: 2, max: 1 }, /^operations\.1\.max/],
    ["a large value", { op: "set", key: "big", value: "x".repeat(750_000) }, /key "big"/],
    ["a large message", { op: "publish", queue: "q", data: "x".repeat(750_000) }, /operation 1/],
    ["a job queue as a message queue", { op: "publish", queue: "bull:mail", data: 1 }, /^operations\.1\.queue/],
  ])("such as %s is named, and changes nothing", async (_, bad, message) => {
    await using cluster = memoryCluster();
    await cluster.call("jobs.add", { queue: "mail" });
    await expect(commit(cluster, { op: "set", key: "good", value: 1 }, bad)).rejects.toThrow(message);
    expect((await cluster.call("stores.stats", { store })).keys).toBe(0);
  });

  test("such as another queue's delivery is refused with the way out", async () => {
    await using cluster = memoryCluster();
    await cluster.queue(near).publish(1);
    const { messages } = await cluster.call("queues.receiveBatch", { queue: near });
    await expect(commit(cluster, { op: "ack", ack_token: messages[0]!.ack_token })).rejects.toThrow("dedupe id");
  });
});

test("a read of too many large values is refused, and a listing of them ends its page early", async () => {
  await using cluster = memoryCluster();
  const keys = ["a", "b", "c", "d", "e", "f", "g"];
  for (const key of keys) await cluster.call("stores.set", { store, key, value: "x".repeat(700_000) });
  const refusal = { details: { limit: "maxStoreReadBytes" } };
  await expect(cluster.call("stores.read", { store, keys })).rejects.toMatchObject(refusal);
  expect((await cluster.call("stores.list", { store })).next).toBe("c");
  expect((await cluster.call("stores.list", { store, keys_only: true })).entries).toHaveLength(7);
});

test("a waiting read of changes ends with the first change under its prefix", async () => {
  await using cluster = memoryCluster();
  const { next: after } = await cluster.call("stores.changes", { store });
  const waiting = cluster.call("stores.changes", { store, prefix: "flag:", after, wait: 30 });
  await cluster.call("stores.set", { store, key: "other", value: 1 });
  await cluster.call("stores.set", { store, key: "flag:sale", value: null });
  expect((await waiting).changes).toMatchObject([{ key: "flag:sale", value: { text: "null" } }]);
});
