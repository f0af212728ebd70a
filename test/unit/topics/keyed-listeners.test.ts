/** An event wakes only the reads that wait for its key, and the others miss nothing (rule E2). */
import { describe, expect, spyOn, test } from "bun:test";
import { Interrupt } from "../../../src/core/kernel/interrupt.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import type { ShardQuery } from "../../../src/core/shard/queries.ts";
import { type EventPage, matchesKey } from "../../../src/core/topics/fields.ts";
import type { NodeClock } from "../../../src/node/io/clocks.ts";
import { TopicReader } from "../../../src/node/server/features/topics/reader.ts";
import { TopicShards } from "../../../src/node/server/features/topics/topic-shards.ts";
import type { HostedShard } from "../../../src/node/server/plumbing/shards/hosted-shard.ts";
import { Harness } from "../core/queue/harness.ts";

const WALL_MS = Date.UTC(2027, 0, 1);
const WAIT_MS = 20_000;
/** The smallest topic keeps only one event of this size. */
const LARGE = Math.ceil(limits.minTopicBytes * 0.6);

/** A reader of the topic `t`, on a shard and a clock that the test drives. */
class Stage {
  readonly harness = new Harness();
  readonly reader: TopicReader;
  private readonly timers = new Set<{ readonly atMs: number; readonly run: () => void }>();
  private deferredCount = 0;

  constructor() {
    const { harness, timers } = this;
    const clock: NodeClock = {
      monotonicMs: () => harness.nowMs,
      wallMs: () => WALL_MS + harness.nowMs,
      after(delayMs, run) {
        const timer = { atMs: harness.nowMs + delayMs, run };
        timers.add(timer);
        return () => void timers.delete(timer);
      },
      defer: (run) => {
        this.deferredCount++;
        setImmediate(() => (this.deferredCount--, run()));
      },
    };
    const shard = {
      machine: harness.machine,
      isElsewhere: () => false,
      read: async (query: ShardQuery) => harness.machine.query(query, harness.nowMs),
    };
    this.reader = new TopicReader(new TopicShards([shard as HostedShard], () => clock.wallMs()), clock);
    this.notify();
    harness.ask({ type: "configureTopic", topic: "t", retentionMs: 1_000, maxBytes: limits.minTopicBytes });
    this.publish(["first"]);
  }

  notify(): void {
    this.harness.machine.onChanged("topics", (topic) => this.reader.changed(topic));
  }

  /** @returns the position of the last event */
  publish(keys: readonly string[], bytes = 1): number {
    const { harness } = this;
    const events = keys.map((key) => ({ key, body: new Uint8Array(bytes).fill(0x31) }));
    harness.ask({ type: "publishEvents", topic: "t", wallMs: WALL_MS + harness.nowMs, events });
    return harness.machine.topics.lastPosition;
  }

  read(keys: readonly string[], after = this.harness.machine.topics.lastPosition, signal?: Interrupt) {
    return this.reader.read({ topic: "t", from: "position", after, keys, limit: 1_000 }, WAIT_MS, signal);
  }

  /** Reads as a client does. @returns the pages so far */
  listen(keys: readonly string[]): EventPage[] {
    const pages: EventPage[] = [];
    const readOn = async (): Promise<void> => {
      for (;;) pages.push(await this.read(keys, pages.at(-1)?.next));
    };
    void readOn();
    return pages;
  }

  async settle(): Promise<void> {
    do await new Promise((resolve) => setImmediate(resolve));
    while (this.deferredCount > 0);
  }

  async pass(ms: number): Promise<void> {
    this.harness.pass(ms);
    for (const { atMs, run } of Array.from(this.timers)) if (atMs <= this.harness.nowMs) run();
    await this.settle();
  }

  /** Publishes events of another key, each of which pushes the one before it out of the topic. */
  async churn(): Promise<number> {
    for (let count = 0; count < 3; count++) {
      this.publish(["other"], LARGE);
      await this.settle();
    }
    return this.harness.machine.topics.lastPosition;
  }
}

test.each([
  ["keys", ""],
  ["prefixes", "*"],
])("an event costs as many reads of the topic with 1,000 listeners of %s as with one", async (_, star) => {
  const readsWith = async (listeners: number): Promise<number> => {
    const stage = new Stage();
    const [pages] = Array.from({ length: listeners }, (_each, number) => stage.listen([`user:${number}:${star}`]));
    await stage.settle();
    const reads = spyOn(stage.harness.machine.topics.tables.batches, "body");
    for (let count = 0; count < 10; count++) {
      stage.publish(["user:0:"]);
      await stage.settle();
    }
    // The periodic confirmation must not go over the events again.
    await stage.pass(WAIT_MS / 2);
    expect(pages).toHaveLength(10);
    return reads.mock.calls.length;
  };
  expect(await readsWith(1_000)).toBe(await readsWith(1));
});

describe("a read that waits while the topic drops the events of other keys", () => {
  test("gets its own event without a gap", async () => {
    const stage = new Stage();
    const read = stage.read(["mine"]);
    await stage.churn();
    const position = stage.publish(["other", "mine"], LARGE);
    expect(await read).toMatchObject({ events: [{ position }], hasGap: false });
  });

  test("gets the newest position at the end of its wait", async () => {
    const stage = new Stage();
    const read = stage.read(["mine"]);
    const next = await stage.churn();
    await stage.pass(WAIT_MS);
    expect(await read).toMatchObject({ events: [], next, hasGap: false });
  });

  test("gets the newest position from a node that stops", async () => {
    const stage = new Stage();
    const read = stage.read(["mine"]);
    const next = await stage.churn();
    stage.reader.close();
    expect(await read).toMatchObject({ events: [], next, hasGap: false });
  });

  test("gets a gap if its own event is dropped before it can read it", async () => {
    const stage = new Stage();
    const read = stage.read(["mine"]);
    for (const key of ["mine", "other", "other"]) stage.publish([key], LARGE);
    expect(await read).toMatchObject({ events: [], hasGap: true });
  });
});

describe("a replica that jumps ahead without reporting its events, as with a snapshot,", () => {
  test.each([
    ["delivers an event that it has kept", 1, { events: [{ key: "mine" }], hasGap: false }],
    ["reports a gap for an event that it has dropped", LARGE, { events: [], hasGap: true }],
  ])("%s", async (_, bytes, expected) => {
    const stage = new Stage();
    const read = stage.read(["mine"]);
    stage.harness.machine.onChanged("topics", undefined);
    stage.publish(["mine"], bytes);
    stage.notify();
    stage.publish(["other"], bytes);
    expect(await read).toMatchObject(expected);
  });
});

test("a waiting read gets a gap where its shard may have lost events", async () => {
  const stage = new Stage();
  const read = stage.read(["mine"]);
  const { topics } = stage.harness.machine;
  topics.skipPositionsTo(topics.lastPosition + 1_000);
  stage.publish(["other"]);
  expect(await read).toMatchObject({ hasGap: true });
});

test("a read gets its event from behind more than a page of other reads' events", async () => {
  const stage = new Stage();
  void stage.read(["other"]);
  const read = stage.read(["mine"]);
  const position = stage.publish(["other", "other", "mine"], limits.maxEventPageBytes / 2);
  expect(await read).toMatchObject({ events: [{ position }], hasGap: false });
});

test("a cancelled read leaves the index, and another read of its key stays", async () => {
  const stage = new Stage();
  const signal = new Interrupt();
  const cancelled = stage.read(["a*"], undefined, signal).catch((error: unknown) => error);
  const read = stage.read(["a*"]);
  signal.abort();
  expect(await cancelled).toMatchObject({ code: "aborted" });
  const position = stage.publish(["ab"]);
  expect(await read).toMatchObject({ events: [{ position }] });
  const reads = spyOn(stage.harness.machine.topics.tables.batches, "body");
  stage.publish(["ab"]);
  expect(reads).not.toHaveBeenCalled();
});

test("listeners with overlapping filters get exactly their events from a topic that is trimmed", async () => {
  const keys = ["", "a", "ab", "abc", "a*", "b", "ba", "é", "c"];
  const filters = [["*"], ["a"], ["a*"], ["a", "a", "a*"], ["ab*", "b"], ["a**"], ["abc*"], ["é*", "ba"], ["none"]];
  const stage = new Stage();
  const listeners: { filter: string[]; pages: EventPage[]; expected: number[] }[] = [];
  for (let step = 0; step < 200; step++) {
    const filter = filters[step % filters.length]!;
    if (step % 7 === 0) listeners.push({ filter, pages: stage.listen(filter), expected: [] });
    const batch = Array.from({ length: 1 + (step % 3) }, (_, at) => keys[(step * step + 4 * at + (step >> 3)) % 9]!);
    const first = stage.publish(batch, step % 4 === 0 ? LARGE : 1) - batch.length + 1;
    for (const { filter: own, expected } of listeners) {
      expected.push(...batch.flatMap((key, at) => (matchesKey(own, key) ? first + at : [])));
    }
    await stage.settle();
    if (step % 5 === 0) await stage.pass(700);
  }
  for (const { pages, expected } of listeners) {
    expect(pages.flatMap(({ events }) => events.map(({ position }) => position))).toEqual(expected);
    expect(pages.filter(({ hasGap }) => hasGap)).toEqual([]);
  }
});
