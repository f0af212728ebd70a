/** What a shard stores for dedupe ids, `groupByKey` and the origin of messages, and at which feature level. */
import { describe, expect, test } from "bun:test";
import { BASE_LEVEL, FEATURE_LEVEL } from "../../../src/core/kernel/feature-level.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { offerMove } from "../../../src/core/queue/moves.ts";
import { decodeCommand, encodeCommand, type ShardCommand } from "../../../src/core/shard/commands.ts";
import { findInbox } from "../../../src/core/topics/inboxes.ts";
import { viewSubscriptions, viewTopic } from "../../../src/core/topics/views.ts";
import { bodyOf, Harness, message, small, snapshotOf } from "../core/queue/harness.ts";

const WALL_MS = Date.UTC(2027, 0, 1);
const WINDOW_MS = 300_000;
const KEY = { topic: "t", queue: "q" };
const unchanged = { retentionMs: undefined, maxBytes: undefined };

function publish(shard: Harness, ...ids: string[]) {
  const events = ids.map((dedupeId) => ({ key: "", body: Buffer.from("1"), dedupeId }));
  return shard.ask({ type: "publishUniqueEvents", topic: "t", wallMs: WALL_MS + shard.nowMs, events });
}

function subscribe(shard: Harness, type: "subscribeQueue" | "subscribeQueueByKey", keys: string[] | undefined) {
  shard.ask({ type: "openInbox", ...KEY, wallMs: WALL_MS });
  const { id, version } = findInbox(shard.machine.topics, KEY);
  shard.ask({ type, ...KEY, inbox: id, version, keys });
}

/** Each event's data is its key. */
function deliver(shard: Harness, keys: string[], groupByKey = false, topic = "t") {
  const key = { topic, queue: "q" };
  shard.ask({ type: "openInbox", ...key, wallMs: WALL_MS });
  const { id, mark } = findInbox(shard.machine.topics, key);
  const events = keys.map((each, at) => ({ position: mark + at + 1, key: each, body: Buffer.from(each) }));
  shard.ask({ type: "deliverKeyedEvents", ...key, inbox: id, wallMs: WALL_MS, groupByKey, events });
}

function setRecord(shard: Harness, content: string) {
  const record = { content, retentionMs: 0, deadLetterQueue: undefined };
  shard.ask({ type: "setRecord", queue: "q", version: 0, record, changes: {} });
}

function receiveSqs(shard: Harness) {
  const request = { queue: "q", max: 1, waitMs: 0, visibilityMs: 1_000, nonce: 7, takesRuns: false };
  const result = shard.ask({ type: "receiveSqs", ...request });
  return result?.type === "received" ? result.messages[0] : undefined;
}

describe("dedupe ids", () => {
  test("leave no row after their window", () => {
    const shard = new Harness();
    publish(shard, "a", "b");
    shard.pass(WINDOW_MS + 1_000);
    expect(shard.machine.topics.store.rows).toBe(0);
  });

  test("are refused beyond the shard's limit, but a duplicate is still recognised", () => {
    const shard = new Harness({ ...limits, maxDedupeIds: 2 });
    publish(shard, "a", "b");
    expect(publish(shard, "c")).toMatchObject({ code: "limit", limit: "maxDedupeIds" });
    expect(publish(shard, "a")).toMatchObject({ messages: [{ duplicate: true }] });
  });

  test("are not remembered for a publish that is refused", () => {
    const shard = new Harness({ ...limits, maxTopicBatches: 1 });
    publish(shard, "a");
    expect(publish(shard, "b")).toMatchObject({ code: "limit", limit: "maxTopicBatches" });
    expect(shard.machine.topics.tables.ids.size).toBe(1);
  });
});

describe("a message that was an event", () => {
  test("keeps its topic and key in a page and in a snapshot", () => {
    const shard = new Harness(small);
    const keys = Array.from({ length: 100 }, (_, at) => `key-${at}`);
    deliver(shard, keys);
    shard.machine = shard.restored();
    const origins = shard.receive("q", { max: 100 })?.map(({ origin }) => origin);
    expect(origins).toEqual(keys.map((key) => ({ topic: "t", key })));
  });

  test("keeps its own topic in a group that two topics feed", () => {
    const shard = new Harness();
    for (const topic of ["t", "u"]) deliver(shard, ["k"], true, topic);
    shard.ack("q", shard.take("q"));
    expect(shard.take("q").origin).toEqual({ topic: "u", key: "k" });
  });

  test("has the start of a long topic name as its group, if it has no key", () => {
    const shard = new Harness();
    deliver(shard, [""], true, "é".repeat(limits.maxNameBytes / 2));
    expect(shard.take("q").groupKey).toBe("é".repeat(limits.maxGroupKeyBytes / 2));
  });

  test("waits for an SQS queue's DelaySeconds, and keeps its order", () => {
    const shard = new Harness();
    setRecord(shard, JSON.stringify({ attributes: { DelaySeconds: 5 } }));
    deliver(shard, ["a", "b", "c"]);
    shard.pass(4_999);
    expect(shard.receive("q")).toEqual([]);
    shard.pass(1);
    expect(shard.receive("q", { max: 3 })?.map(bodyOf)).toEqual(["a", "b", "c"]);
  });

  test.each(["", "null", '{"attributes":{"DelaySeconds":-1}}'])("has no delay if the record is %j", (content) => {
    const shard = new Harness();
    setRecord(shard, content);
    deliver(shard, ["a"]);
    expect(shard.bodies("q", "ready")).toEqual(["a"]);
  });

  test("moves only to a shard that can store its origin", () => {
    const arrivals = [{ message: message("1", { origin: { topic: "t", key: "" } }), reason: undefined }];
    const offer = { type: "offerMove", queue: "q", wallMs: 0, shard: 1, slot: 0, id: 1, arrivals } as const;
    expect(offerMove.levelOf(offer)).toBe(FEATURE_LEVEL);
  });
});

test("a message without a topic gains no property", () => {
  const shard = new Harness();
  shard.publish("q", "1");
  expect(shard.take("q")).not.toContainAnyKeys(["origin", "firstReceivedAtMs"]);
});

test("a subscription keeps groupByKey when it gets a new inbox, and loses it at a repeat without it", () => {
  const shard = new Harness();
  subscribe(shard, "subscribeQueueByKey", ["*"]);
  subscribe(shard, "subscribeQueue", undefined);
  expect(viewSubscriptions(shard.machine.topics, "t")).toMatchObject([{ groupByKey: true }]);
  subscribe(shard, "subscribeQueue", ["*"]);
  expect(viewSubscriptions(shard.machine.topics, "t")).toMatchObject([{ groupByKey: false }]);
});

test("the time of a message's first SQS receive stays, also through a snapshot", () => {
  const shard = new Harness();
  shard.ask({ type: "publish", queue: "q", wallMs: WALL_MS, messages: [message("1")] });
  shard.pass(2_000);
  expect(receiveSqs(shard)?.firstReceivedAtMs).toBe(WALL_MS + 2_000);
  shard.pass(60_000);
  shard.machine = shard.restored();
  expect(receiveSqs(shard)).toMatchObject({ attempt: 2, firstReceivedAtMs: WALL_MS + 2_000 });
});

// Rule R7.
describe("the base level", () => {
  const events = [{ position: 1, key: "k", body: Buffer.from("1"), dedupeId: "a" }];
  test.each<ShardCommand>([
    { type: "publishUniqueEvents", topic: "t", wallMs: 0, events },
    { type: "configureTopicWindow", topic: "t", ...unchanged, dedupeWindowMs: 0 },
    { type: "subscribeQueueByKey", ...KEY, inbox: 1, version: 1, keys: undefined },
    { type: "deliverKeyedEvents", ...KEY, inbox: 1, wallMs: 0, groupByKey: false, events },
    { type: "publish", queue: "q", wallMs: 0, messages: [message("1", { origin: { topic: "t", key: "" } })] },
    { type: "publish", queue: "q", wallMs: 0, messages: [message("1", { firstReceivedAtMs: 1 })] },
  ])("cannot decode $type with new content", (command) => {
    const bytes = encodeCommand({ ingress: 1, sequence: 1, floor: 1, idempotencyKey: undefined, command });
    expect(() => decodeCommand(bytes, BASE_LEVEL)).toThrow("unknown");
  });

  test("keeps no time of an SQS receive", () => {
    const shard = new Harness(limits, 1, BASE_LEVEL);
    shard.publish("q", "1");
    expect(receiveSqs(shard)).not.toContainKey("firstReceivedAtMs");
  });

  test("has topics that gain the new state after an upgrade, and keep it in a snapshot", () => {
    const shard = new Harness(limits, 1, BASE_LEVEL);
    shard.ask({ type: "configureTopic", topic: "t", retentionMs: 1_000, maxBytes: undefined });
    subscribe(shard, "subscribeQueue", ["*"]);
    shard.machine = shard.restored();
    shard.raise(FEATURE_LEVEL);
    shard.ask({ type: "configureTopicWindow", topic: "t", ...unchanged, dedupeWindowMs: 2 * WINDOW_MS });
    subscribe(shard, "subscribeQueueByKey", ["*"]);
    publish(shard, "a");
    const original = snapshotOf(shard.machine);
    shard.machine = shard.restored();
    const { topics } = shard.machine;
    expect(snapshotOf(shard.machine)).toBe(original);
    expect(viewTopic(topics, "t").settings).toMatchObject({ retentionMs: 1_000, dedupeWindowMs: 2 * WINDOW_MS });
    expect(viewSubscriptions(topics, "t")).toMatchObject([{ groupByKey: true }]);
    shard.pass(WINDOW_MS + 1_000);
    expect(publish(shard, "a")).toMatchObject({ messages: [{ duplicate: true }] });
  });
});
