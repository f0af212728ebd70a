import { describe, expect, test } from "bun:test";
import type { Cluster, Gap, ListenOptions } from "../../../src/library/client/index.ts";
import { memoryCluster } from "../../../src/testing/index.ts";

const MINUTE_MS = 60_000;

/** Listens, and collects the events and the gaps in one list. */
async function collect(cluster: Cluster, topic: string, options: ListenOptions = {}) {
  const seen: unknown[] = [];
  const listener = await cluster.topic(topic).listen((data) => void seen.push(data), {
    onGap: () => seen.push("gap"),
    ...options,
  });
  return { seen, listener };
}

/** Receives and acknowledges all ready messages. */
async function takeAll(cluster: Cluster, queue: string): Promise<unknown[]> {
  const { messages } = await cluster.call("queues.receiveBatch", { queue, max: 1_000 });
  if (messages.length > 0) await cluster.call("queues.ack", { ack_tokens: messages.map((each) => each.ack_token) });
  return messages.map(({ data }) => JSON.parse(data.text));
}

const numbers = (count: number) => Array.from({ length: count }, (_, index) => index);

describe("a listener (rule E2)", () => {
  test("gets only later events, in the order of the calls, like every other listener", async () => {
    await using cluster = memoryCluster();
    const topic = cluster.topic("orders");
    await topic.publish("earlier");
    const one = await collect(cluster, "orders");
    const other = await collect(cluster.connect(), "orders");
    await Promise.all(numbers(2_500).map((number) => topic.publish(number)));
    await cluster.idle();
    expect(one.seen).toEqual(numbers(2_500));
    expect(other.seen).toEqual(numbers(2_500));
  });

  test("continues behind a position in the middle of a batch, also one given as text", async () => {
    await using cluster = memoryCluster();
    const [first] = await cluster.topic("t").publishBatch([{ data: 1 }, { data: 2 }, { data: 3 }]);
    const rest = await collect(cluster, "t", { after: String(first!.position) });
    const all = await collect(cluster, "t", { after: "start" });
    await cluster.idle();
    expect(rest.seen).toEqual([2, 3]);
    expect(all.seen).toEqual([1, 2, 3]);
  });

  test("is refused a pattern as the topic's name, which would never match", async () => {
    await using cluster = memoryCluster();
    const refusal = await collect(cluster, "orders.*").catch((error) => error);
    expect(refusal).toMatchObject({ code: "bad_request", message: expect.stringContaining("no wildcards") });
  });

  test("filters by key and by prefix", async () => {
    await using cluster = memoryCluster();
    const { seen } = await collect(cluster, "t", { keys: ["paid", "refund.*"] });
    const keys = ["paid", "paid2", undefined, "refund.full", "refund"];
    await cluster.topic("t").publishBatch(keys.map((key) => ({ data: key ?? null, key })));
    await cluster.idle();
    expect(seen).toEqual(["paid", "refund.full"]);
  });

  test("is told of the gap after an absence longer than the retention, before the events that follow it", async () => {
    await using cluster = memoryCluster();
    const topic = cluster.topic("t");
    const { position } = await topic.publish("seen");
    await topic.publish("missed");
    await cluster.advance(6 * MINUTE_MS);
    await topic.publish("kept");
    const gaps: Gap[] = [];
    const { seen } = await collect(cluster, "t", { after: position });
    await collect(cluster, "t", { after: position, onGap: (gap) => gaps.push(gap) });
    await cluster.idle();
    expect(seen).toEqual(["gap", "kept"]);
    expect(gaps).toEqual([{ after: position }]);
  });

  test("is told of the gap when the size limit has dropped its events", async () => {
    await using cluster = memoryCluster();
    const topic = cluster.topic("t");
    await topic.configure({ maxBytes: 65_536 });
    const { position } = await topic.publish("seen");
    for (const letter of "abc") await topic.publish(letter.repeat(40_000));
    const { seen } = await collect(cluster, "t", { after: position });
    await cluster.idle();
    expect(seen).toEqual(["gap", "c".repeat(40_000)]);
  });

  test("that stays connected hears of no gap while its topic and others vanish", async () => {
    await using cluster = memoryCluster();
    const { seen } = await collect(cluster, "quiet");
    for (const round of numbers(3)) {
      await cluster.topic("quiet").publish(round);
      for (const other of numbers(40)) await cluster.topic(`other-${other}`).publish(round);
      await cluster.advance(11 * MINUTE_MS);
      expect((await cluster.call("topics.list", {})).topics).toEqual([]);
    }
    expect(seen).toEqual([0, 1, 2]);
  });

  test("with a position from another cluster is told of the gap", async () => {
    await using cluster = memoryCluster();
    await cluster.topic("t").publish("first");
    const early = await collect(cluster, "t", { after: 5 });
    const late = await collect(cluster, "t", { after: Number.MAX_SAFE_INTEGER });
    await cluster.topic("t").publish("second");
    await cluster.idle();
    expect(early.seen).toEqual(["gap", "first", "second"]);
    expect(late.seen).toEqual(["gap", "second"]);
  });

  test("with onError goes on after its handler has thrown, and may close itself", async () => {
    await using cluster = memoryCluster();
    const published = await cluster.topic("t").publishBatch([{ data: "bad" }, { data: "last" }, { data: "late" }]);
    const failed: unknown[] = [];
    const listener = await cluster.topic("t").listen(
      async (data) => {
        if (data !== "last") throw new Error(String(data));
        await listener.close();
      },
      { after: "start", onError: (_error, event) => failed.push(event?.raw) },
    );
    await listener.closed;
    expect(failed).toEqual(['"bad"']);
    expect(listener.position).toBe(published[1]!.position);
  });

  test.each<[string, ListenOptions]>([
    ["without onError", {}],
    ["whose onError throws", { onError: (error) => Promise.reject(error) }],
  ])("%s stops before the event at which its handler has thrown", async (_, options) => {
    await using cluster = memoryCluster();
    const published = await cluster.topic("t").publishBatch([{ data: "good" }, { data: "bad" }, { data: "late" }]);
    const seen: unknown[] = [];
    const failure = new Error("broken");
    const handler = (data: unknown) => (data === "bad" ? Promise.reject(failure) : seen.push(data));
    const listener = await cluster.topic("t").listen(handler, { after: "start", ...options });
    expect(await listener.closed.catch((error: unknown) => error)).toBe(failure);
    expect(seen).toEqual(["good"]);
    expect(listener.position).toBe(published[0]!.position);
  });

  test.each<[string, ListenOptions, object]>([
    ["without onGap", {}, { code: "gap", details: { after: 5 } }],
    ["with only onError", { onError() {} }, { code: "gap" }],
    ["whose onGap throws", { onGap: () => Promise.reject(new Error("no reload")) }, { message: "no reload" }],
  ])("%s stops before a gap", async (_, options, error) => {
    await using cluster = memoryCluster();
    await cluster.topic("t").publish("behind the gap");
    const seen: unknown[] = [];
    const listener = await cluster.topic("t").listen((data) => seen.push(data), { after: 5, ...options });
    expect(await listener.closed.catch((thrown: unknown) => thrown)).toMatchObject(error);
    expect(seen).toEqual([]);
    expect(listener.position).toBe(5);
  });

  test("that is closed while its handler fails keeps its position before that event", async () => {
    await using cluster = memoryCluster();
    const { position } = await cluster.topic("t").publish("seen");
    await cluster.topic("t").publish("cut off");
    const stop = new AbortController();
    const handler = () => (stop.abort(), stop.signal.throwIfAborted());
    const listener = await cluster.topic("t").listen(handler, { after: position, signal: stop.signal, onError() {} });
    await listener.closed;
    expect(listener.position).toBe(position);
  });

  test("shares its request with the client's other listeners, of which a slow one holds up none", async () => {
    await using cluster = memoryCluster();
    const gate = Promise.withResolvers<void>();
    await cluster.topic("t").listen(() => gate.promise);
    const listeners = await Promise.all(numbers(12_000).map(() => collect(cluster, "t")));
    for (const number of numbers(3)) await cluster.topic("t").publish(number);
    await cluster.advance(1);
    gate.resolve();
    expect(new Set(listeners.map(({ seen }) => seen.join()))).toEqual(new Set(["0,1,2"]));
  });
});

describe("a subscribed queue (rules E3, E4)", () => {
  test("gets each later matching event once, in order", async () => {
    await using cluster = memoryCluster();
    const topic = cluster.topic("orders");
    await topic.publish("earlier", { key: "even" });
    await topic.subscribe("all");
    await topic.subscribe("even", { keys: ["even"] });
    await topic.subscribe("even", { keys: ["even"] });
    await Promise.all(numbers(10).map((number) => topic.publish(number, { key: number % 2 ? "odd" : "even" })));
    await cluster.advance(1_000);
    expect(await takeAll(cluster, "all")).toEqual(numbers(10));
    expect(await takeAll(cluster, "even")).toEqual([0, 2, 4, 6, 8]);
    expect((await topic.stats()).backlogEvents).toBe(0);
  });

  test("that is full holds up no other, outlasts the retention, and finally makes the topic refuse", async () => {
    await using cluster = memoryCluster();
    const topic = cluster.topic("t");
    await topic.configure({ maxBytes: 65_536, retentionMs: 1_000 });
    await cluster.queue("full").configure({ maxMessages: 1 });
    await topic.subscribe("full");
    await topic.subscribe("free");
    const events = ["a", "b", "c"].map((letter) => letter.repeat(30_000));
    for (const event of events) {
      await topic.publish(event);
      await cluster.advance(2_000);
    }
    expect(await topic.publish(events[0]).catch((error) => error)).toMatchObject({
      code: "limit",
      details: { limit: "topicMaxBytes" },
    });
    expect(await takeAll(cluster, "free")).toEqual(events);
    expect((await topic.stats()).subscriptions.map((each) => each.backlogEvents)).toEqual([0, 2]);
    for (const event of events) {
      expect(await takeAll(cluster, "full")).toEqual([event]);
      await cluster.advance(2_000);
    }
    await topic.publish("fits again");
  });

  test("that keeps up does not make a small topic refuse a burst", async () => {
    await using cluster = memoryCluster();
    const topic = cluster.topic("t");
    await topic.configure({ maxBytes: 65_536 });
    await topic.subscribe("q");
    const events = numbers(10).map((number) => String(number).repeat(30_000));
    for (const event of events) await topic.publish(event);
    await cluster.advance(1_000);
    expect(await takeAll(cluster, "q")).toEqual(events);
    expect((await topic.stats()).bytes).toBeLessThan(65_536);
  });

  test("gets its backlog under the keys that were in force, also after it has unsubscribed", async () => {
    await using cluster = memoryCluster();
    const topic = cluster.topic("t");
    const publish = (round: number) => topic.publishBatch(["a", "b"].map((key) => ({ data: `${key}${round}`, key })));
    await cluster.queue("q").configure({ maxMessages: 1 });
    await cluster.queue("q").publish("blocker");
    await topic.subscribe("q", { keys: ["a"] });
    await publish(1);
    await topic.subscribe("q", { keys: ["b"] });
    await publish(2);
    expect(await topic.unsubscribe("q")).toBe(true);
    await publish(3);
    await topic.subscribe("q");
    await publish(4);
    await topic.unsubscribe("q");
    await publish(5);
    await cluster.queue("q").configure({ maxMessages: 100 });
    await cluster.advance(3_000);
    expect(await takeAll(cluster, "q")).toEqual(["blocker", "a1", "b2", "a4", "b4"]);
    await cluster.advance(1_000);
    expect(await topic.unsubscribe("q")).toBe(false);
  });

  test("gets nothing more once its backlog is dropped", async () => {
    await using cluster = memoryCluster();
    const topic = cluster.topic("t");
    await cluster.queue("q").configure({ maxMessages: 1 });
    await topic.subscribe("q");
    await topic.publishBatch([{ data: 1 }, { data: 2 }]);
    await cluster.advance(100);
    await topic.unsubscribe("q", { dropBacklog: true });
    expect(await takeAll(cluster, "q")).toEqual([1]);
    await cluster.advance(6 * MINUTE_MS);
    expect(await takeAll(cluster, "q")).toEqual([]);
    expect((await cluster.call("topics.list", {})).topics).toEqual([]);
  });

  test("ends its subscriptions when it is deleted, and a new one starts without their backlog", async () => {
    await using cluster = memoryCluster();
    await cluster.queue("q").configure({ maxMessages: 1 });
    for (const name of ["quiet", "busy"]) await cluster.topic(name).subscribe("q");
    await cluster.topic("busy").publishBatch([{ data: 1 }, { data: 2 }]);
    await cluster.advance(100);
    await cluster.call("queues.delete", { queue: "q" });
    await cluster.topic("busy").subscribe("q");
    await cluster.topic("busy").publish(3);
    await cluster.advance(2_000);
    expect((await cluster.topic("quiet").stats()).subscriptions).toEqual([]);
    expect(await takeAll(cluster, "q")).toEqual([3]);
  });

  test("has its worker's handler run before the in-memory cluster is idle", async () => {
    await using cluster = memoryCluster();
    const handled: unknown[] = [];
    cluster.queue("q").work((data) => handled.push(data));
    await cluster.topic("t").subscribe("q");
    await cluster.topic("t").publish(7);
    await cluster.idle();
    expect(handled).toEqual([7]);
  });
});

describe("a publish (rule E1)", () => {
  test("that is repeated with its key adds no second event", async () => {
    await using cluster = memoryCluster();
    const publish = () => cluster.call("topics.publish", { topic: "t", data: 1 }, { idempotencyKey: "once" });
    expect(await publish()).toEqual(await publish());
    expect((await cluster.topic("t").stats()).published).toBe(1);
  });

  test("with an invalid event fails alone", async () => {
    await using cluster = memoryCluster();
    const topic = cluster.topic("t");
    const calls = [
      topic.publish(1),
      topic.publish("x".repeat(750_000)),
      topic.publish(2, { key: "a*" }),
      topic.publish(3),
    ];
    const ends = (await Promise.allSettled(calls)).map((end) => (end.status === "rejected" ? end.reason.code : "ok"));
    expect(ends).toEqual(["ok", "too_large", "bad_request", "ok"]);
  });
});
