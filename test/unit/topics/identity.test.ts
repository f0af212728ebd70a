/** Dedupe ids, the topic and key of deliveries, and `groupByKey`, through the client. */
import { describe, expect, test } from "bun:test";
import { handlePush } from "../../../src/library/client/index.ts";
import { memoryCluster } from "../../../src/testing/index.ts";

const MINUTE_MS = 60_000;
const SECRET = "whsec_YW4gZXhhbXBsZSwgbm90IGEgc2VjcmV0";

describe("a dedupe id", () => {
  test("makes a repeat by another client return the first position, and add no event", async () => {
    await using cluster = memoryCluster();
    const first = await cluster.topic("t").publish(1, { dedupeId: "a" });
    const repeat = await cluster.connect().topic("t").publish(2, { dedupeId: "a" });
    expect(first.duplicate).toBe(false);
    expect(repeat).toEqual({ position: first.position, duplicate: true });
    expect((await cluster.topic("t").stats()).published).toBe(1);
  });

  test("works within a batch, beside events without an id", async () => {
    await using cluster = memoryCluster();
    const topic = cluster.topic("t");
    const known = await topic.publish(0, { dedupeId: "known" });
    const ids = [undefined, "known", "new", "new", undefined];
    const results = await topic.publishBatch(ids.map((dedupeId, at) => ({ data: at + 1, dedupeId })));
    const { events } = await cluster.call("topics.read", { topic: "t", after: known.position });
    const [one, three, five] = events.map(({ position }) => position);
    expect(events.map(({ data }) => data.text)).toEqual(["1", "3", "5"]);
    expect(results.map(({ duplicate }) => duplicate)).toEqual([false, true, false, true, false]);
    expect(results.map(({ position }) => position)).toEqual([one!, known.position, three!, three!, five!]);
  });

  test("belongs to one topic", async () => {
    await using cluster = memoryCluster();
    await cluster.topic("a").publish(1, { dedupeId: "bc" });
    expect((await cluster.topic("ab").publish(1, { dedupeId: "c" })).duplicate).toBe(false);
  });

  test.each([
    [undefined, 5 * MINUTE_MS],
    [60 * MINUTE_MS, 60 * MINUTE_MS],
  ])("with the window %p lasts for %d ms, whatever the retention", async (dedupeWindowMs, lastsMs) => {
    await using cluster = memoryCluster();
    const topic = cluster.topic("t");
    await topic.configure({ retentionMs: 1_000, ...(dedupeWindowMs && { dedupeWindowMs }) });
    await topic.publish(1, { dedupeId: "a" });
    await cluster.advance(lastsMs - 10_000);
    expect((await topic.publish(1, { dedupeId: "a" })).duplicate).toBe(true);
    await cluster.advance(10_000);
    expect((await topic.publish(1, { dedupeId: "a" })).duplicate).toBe(false);
  });

  test("has no effect with a window of 0", async () => {
    await using cluster = memoryCluster();
    const topic = cluster.topic("t");
    await topic.configure({ dedupeWindowMs: 0 });
    await topic.publishBatch([1, 2].map((data) => ({ data, dedupeId: "a" })));
    expect((await topic.stats()).published).toBe(2);
  });

  test.each(["t", "elsewhere"])("is shared with the events of transactions in store %s", async (store) => {
    await using cluster = memoryCluster();
    const topic = cluster.topic("t");
    await topic.publish(1, { dedupeId: "a" });
    const transaction = cluster.store(store).transaction();
    await transaction.publish(topic, 1, { dedupeId: "a" }).publish(topic, 2, { dedupeId: "b" }).commit();
    await cluster.idle();
    expect((await topic.stats()).published).toBe(2);
    expect((await topic.publish(2, { dedupeId: "b" })).duplicate).toBe(true);
  });

  test.each(["", "x".repeat(257)])("is refused if it is empty or too long", async (dedupeId) => {
    await using cluster = memoryCluster();
    expect(
      await cluster
        .topic("t")
        .publish(1, { dedupeId })
        .catch((error) => error),
    ).toMatchObject({ code: "bad_request" });
  });
});

describe("the topic and the key", () => {
  test("are in an event's delivery, and in no other", async () => {
    await using cluster = memoryCluster();
    const seen: object[] = [];
    await cluster.topic("t").subscribe("q");
    cluster.queue("q").work((_, { topic, key, group }) => void seen.push({ topic, key, group }));
    await cluster.topic("t").publishBatch([{ data: 1, key: "k" }, { data: 2 }]);
    await cluster.idle();
    await cluster.queue("q").publish(3);
    await cluster.idle();
    expect(seen).toEqual([{ topic: "t", key: "k" }, { topic: "t" }, {}]);
  });

  test("stay with a dead letter and its redrive", async () => {
    await using cluster = memoryCluster();
    await cluster.topic("t").subscribe("q");
    await cluster.topic("t").publish(1, { key: "k" });
    const { messages } = await cluster.call("queues.receiveBatch", { queue: "q", max: 1, wait: 5 });
    await cluster.call("queues.nack", { ack_token: messages[0]!.ack_token, dead_letter: true, reason: "no" });
    expect((await cluster.call("queues.dead", { queue: "q" })).messages).toMatchObject([{ topic: "t", key: "k" }]);
    await cluster.call("queues.redrive", { queue: "q" });
    expect((await cluster.call("queues.browse", { queue: "q" })).messages).toMatchObject([{ topic: "t", key: "k" }]);
  });

  test("reach a webhook, whatever their characters", async () => {
    const origin = { topic: "pesanan é", key: "a+b &\r\n%" };
    const seen: object[] = [];
    await using cluster = memoryCluster({
      fetch: (request) =>
        handlePush(request, { secret: SECRET }, (_, { topic, key }) => void seen.push({ topic, key })),
    });
    await cluster.queue("q").push({ url: "https://shop.example/hook", secret: SECRET });
    await cluster.topic(origin.topic).subscribe("q");
    await cluster.topic(origin.topic).publish(1, { key: origin.key });
    await cluster.idle();
    expect(seen).toEqual([origin]);
  });
});

describe("groupByKey", () => {
  test("keeps a key's order through a retry, and holds up no other key", async () => {
    await using cluster = memoryCluster();
    const topic = cluster.topic<string>("orders");
    const seen: string[] = [];
    await topic.subscribe("q", { groupByKey: true });
    cluster.queue<string>("q").work(
      (state, { key, attempt }) => {
        if (key === "7" && state === "placed" && attempt === 1) throw new Error("busy");
        seen.push(`${key} ${state}`);
      },
      { concurrency: 10, onError() {} },
    );
    await topic.publishBatch([
      { data: "placed", key: "7" },
      { data: "cancelled", key: "7" },
      { data: "placed", key: "8" },
    ]);
    await cluster.advance(5_000);
    expect(seen).toEqual(["8 placed", "7 placed", "7 cancelled"]);
  });

  test.each([
    ["q", true],
    ["q.fifo", false],
  ])("in %s gives an event without a key the topic's name as its group", async (queue, groupByKey) => {
    await using cluster = memoryCluster();
    const topic = cluster.topic("t");
    await topic.subscribe(queue, { groupByKey });
    await topic.publishBatch([{ data: 1, key: "k" }, { data: 2 }]);
    await cluster.idle();
    expect((await cluster.call("queues.browse", { queue })).messages.map(({ group }) => group)).toEqual(["k", "t"]);
    expect((await topic.stats()).subscriptions).toMatchObject([{ groupByKey: true }]);
  });
});

describe("the error of a batch that takes several requests", () => {
  const items = (fault: object) => Array.from({ length: 2_000 }, (_, at) => ({ data: at, ...(at === 1_500 && fault) }));

  test("names the event's index in the call", async () => {
    await using cluster = memoryCluster();
    const error = await cluster
      .topic("t")
      .publishBatch(items({ key: "a*" }))
      .catch((thrown) => thrown);
    expect(error.message).toStartWith("events.1500.key:");
    expect(error.details.fields).toMatchObject([{ field: "events.1500.key" }]);
  });

  test("names an event that is too large", async () => {
    await using cluster = memoryCluster();
    const error = await cluster
      .topic("t")
      .publishBatch(items({ data: "x".repeat(750_000) }))
      .catch((thrown) => thrown);
    expect(error.message).toStartWith("events.1500.data:");
  });

  test("names the message's index in the call", async () => {
    await using cluster = memoryCluster();
    const error = await cluster
      .queue("q")
      .publishBatch(items({ group: "g".repeat(300) }))
      .catch((thrown) => thrown);
    expect(error.message).toStartWith("messages.1500.group:");
  });
});
