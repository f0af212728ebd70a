import { describe, expect, test } from "bun:test";
import { limits } from "../../../src/core/kernel/limits.ts";
import { MemoryPages } from "../../../src/core/shard/page-store.ts";
import { ShardMachine } from "../../../src/core/shard/shard-machine.ts";
import { readEvents } from "../../../src/core/topics/read.ts";
import { listTopics, viewTopic } from "../../../src/core/topics/views.ts";
import { bodyOf, Harness, snapshotOf } from "../core/queue/harness.ts";

const MINUTE_MS = 60_000;
const WALL_MS = Date.UTC(2027, 0, 1);

function publish(harness: Harness, topic: string, ...bodies: string[]) {
  const events = bodies.map((body) => ({ key: "", body: new TextEncoder().encode(body) }));
  return harness.ask({ type: "publishEvents", topic, wallMs: WALL_MS + harness.nowMs, events });
}

function subscribe(harness: Harness, topic: string, queue: string) {
  const inbox = harness.ask({ type: "openInbox", topic, queue, wallMs: WALL_MS + harness.nowMs });
  if (inbox?.type !== "inbox") return inbox;
  return harness.ask({ type: "subscribeQueue", topic, queue, inbox: inbox.id, version: inbox.version, keys: ["*"] });
}

function keptBy({ topics }: ShardMachine, topic: string): string[] {
  return readEvents(topics, { topic, from: "start", after: 0, keys: ["*"], limit: 1_000 }).events.map(bodyOf);
}

/** Applies time entries until no topic is due. @returns their number */
function expireAll(harness: Harness): number {
  let entries = 0;
  for (; (harness.machine.topics.nextDueMs ?? Infinity) <= harness.nowMs; entries++) harness.pass(0);
  return entries;
}

describe("a snapshot", () => {
  test("keeps events, settings and subscriptions, and its replica goes on like the original", () => {
    const harness = new Harness();
    harness.ask({ type: "configureTopic", topic: "held", retentionMs: 1_000, maxBytes: undefined });
    subscribe(harness, "held", "q");
    publish(harness, "held", "1", "x".repeat(300_000));
    publish(harness, "plain", "2");
    const restored = harness.restored();
    expect(viewTopic(restored.topics, "held")).toEqual(viewTopic(harness.machine.topics, "held"));
    expect(keptBy(restored, "plain")).toEqual(["2"]);

    const known = harness.log.length;
    harness.pass(6 * MINUTE_MS);
    publish(harness, "plain", "3");
    for (const entry of harness.log.slice(known)) restored.apply(entry, () => {});
    expect(restored.stateHash()).toBe(harness.machine.stateHash());
    expect(snapshotOf(restored)).toBe(snapshotOf(harness.machine));
    expect(keptBy(restored, "held")).toHaveLength(2);
  });
});

describe("small topics that come and go", () => {
  function afterWave(count: number) {
    const harness = new Harness();
    const pages = new MemoryPages();
    harness.machine = new ShardMachine(limits, () => pages);
    for (const entry of harness.log) harness.machine.apply(entry, () => {});
    for (let number = 0; number < count; number++) publish(harness, `answer-${number}`, "x".repeat(200), "end");
    harness.nowMs += 6 * MINUTE_MS;
    return { entries: expireAll(harness), store: harness.machine.topics.store, pages: pages["pages"].size };
  }

  test("leave no row and no page", () => {
    const { store, pages } = afterWave(10_000);
    expect(store.rows).toBe(0);
    expect(pages).toBe(0);
  });

  // Rule D10.
  test("vanish in bounded steps, whose number grows in proportion", () => {
    expect(afterWave(1_000).entries).toBe(2);
    expect(afterWave(10_000).entries).toBe(20);
  });
});

test.each([
  ["maxTopics", (harness: Harness, name: string) => publish(harness, name, "1")],
  ["maxTopicBatches", (harness: Harness) => publish(harness, "t", "1")],
  ["maxSubscriptionsPerTopic", (harness: Harness, name: string) => subscribe(harness, "t", name)],
  ["maxSubscriptionsPerQueue", (harness: Harness, name: string) => subscribe(harness, name, "q")],
  ["maxShardSubscriptions", (harness: Harness, name: string) => subscribe(harness, name, name)],
])("a refusal names the limit %s", (limit, add) => {
  const harness = new Harness({ ...limits, [limit]: 2 });
  for (const name of ["a", "b"]) expect(add(harness, name)?.type).not.toBe("error");
  expect(JSON.stringify(add(harness, "c"))).toContain(`"${limit}"`);
});

test("pages list every topic once, by name, also after a snapshot", () => {
  const harness = new Harness();
  publish(harness, "vanished", "1");
  harness.pass(6 * MINUTE_MS);
  const names = Array.from({ length: 100 }, (_, index) => `t${(index * 37) % 100}`);
  for (const name of names) publish(harness, name, "1");
  for (const { topics } of [harness.machine, harness.restored()]) {
    const listed: string[] = [];
    for (let page = 0; page < 16; page++) {
      const listing = { prefix: "", after: listed.at(-1) ?? "", limit: 7, isSubscribed: false, isBySize: false };
      listed.push(...listTopics(topics, listing).map(({ topic }) => topic));
    }
    expect(listed).toEqual(names.toSorted());
  }
});

test("a listing by size begins with the largest topic", () => {
  const harness = new Harness();
  for (const [topic, size] of Object.entries({ a: 2, b: 3, c: 1 })) publish(harness, topic, "1".repeat(size));
  const listing = { prefix: "", after: "", limit: 2, isSubscribed: false, isBySize: true };
  expect(listTopics(harness.machine.topics, listing).map(({ topic }) => topic)).toEqual(["b", "a"]);
});
