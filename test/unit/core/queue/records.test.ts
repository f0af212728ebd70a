import { describe, expect, test } from "bun:test";
import { SQS_LEVEL } from "../../../support/levels.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import type { TakenMessage } from "../../../../src/core/queue/results.ts";
import { DEFAULT_SETTINGS } from "../../../../src/core/queue/settings.ts";
import type { QueueRecord } from "../../../../src/core/queue/types.ts";
import { plain, SQS_COMMANDS } from "../../../support/queues/queue-commands.ts";
import { bodyOf, bytesOf, Harness, message, small } from "./harness.ts";

const ALL = { prefix: "", after: "", limit: 10 };
const DAY_MS = 86_400_000;

/** @returns whether the record was set */
function setRecord(harness: Harness, queue: string, fields: Partial<QueueRecord> = {}, version?: number): boolean {
  const record = { content: "{}", retentionMs: 0, deadLetterQueue: undefined, ...fields };
  version ??= harness.machine.queues.describe(queue).record?.version ?? 0;
  const result = harness.ask({ type: "setRecord", queue, version, record, changes: { maxDeliveries: 0 } });
  return result?.type === "counted" && result.count === 1;
}

describe("a queue's record", () => {
  test("is set only at its version, together with the settings, and no version survives a deletion", () => {
    const harness = new Harness();
    expect(setRecord(harness, "q", {}, 5)).toBe(false);
    expect(harness.machine.queues.page(ALL)).toEqual([]);
    const content = "é".repeat(limits.maxQueueRecordBytes / 2);
    expect(setRecord(harness, "q", { content }, 0)).toBe(true);
    expect(setRecord(harness, "q", {}, 0)).toBe(false);
    harness.machine = harness.restored();
    const { record } = harness.machine.queues.describe("q");
    expect([record?.content, harness.machine.queues.view("q").settings.maxDeliveries]).toEqual([content, 0]);
    harness.ask({ type: "deleteQueue", queue: "q" });
    expect(setRecord(harness, "q", {}, 0)).toBe(true);
    expect(setRecord(harness, "q", {}, record!.version)).toBe(false);
  });

  test("lists the queue, and keeps it from being forgotten", () => {
    const harness = new Harness({ ...limits, maxQueues: 3 });
    setRecord(harness, "b");
    harness.ask({ type: "configure", queue: "b", changes: DEFAULT_SETTINGS });
    setRecord(harness, "a", { deadLetterQueue: "b" });
    for (const queue of ["c", "d", "e"]) harness.ask({ type: "configure", queue, changes: DEFAULT_SETTINGS });
    expect(harness.machine.queues.recorded(ALL, undefined)).toEqual(["a", "b"]);
    expect(harness.machine.queues.recorded(ALL, "b")).toEqual(["a"]);
  });

  // Rule R7.
  test("and the other commands for SQS are skipped below their level", () => {
    const harness = new Harness(limits, 1, SQS_LEVEL - 1);
    for (const command of SQS_COMMANDS) harness.ask(command);
    expect(harness.machine.undecodable).toBe(SQS_COMMANDS.length);
  });
});

describe("deleting a queue", () => {
  test("leaves nothing that a client could see, even while it has dedupe ids and receivers", () => {
    const harness = new Harness(small);
    setRecord(harness, "q", { retentionMs: DAY_MS });
    harness.publish("q", message("acked", { dedupeId: "d" }), "dead", "held", message("delayed", { delayMs: 9 }));
    harness.ack("q", harness.take("q"));
    harness.settle("q", { type: "deadLetter", reason: "" }, harness.take("q"));
    const held = harness.take("q");
    for (let i = 0; i < 600; i++) harness.publish("q", "paged");
    const schedule = { id: "s", cron: "* * * * *", zone: "UTC", missed: "skip", message: plain } as const;
    harness.ask({ type: "setSchedule", queue: "q", wallMs: 1, schedule });
    harness.ask({ type: "pause", queue: "q", paused: true });
    harness.receive("q", { waitMs: 9_000 });

    expect(harness.ask({ type: "deleteQueue", queue: "q" })).toEqual({ type: "counted", count: 603 });
    expect([...harness.machine.queues.allSchedules()]).toEqual([]);
    harness.machine = harness.restored();
    const { machine } = harness;
    expect(machine.queues.view("q")).toEqual({ ...machine.queues.view("never used"), queue: "q", receivers: 1 });
    expect([machine.queues.page(ALL), machine.queues.describe("q")]).toEqual([
      [],
      { record: undefined, isUsed: false, firstClusterId: undefined },
    ]);
    expect(machine.queues.counts).toMatchObject({ messages: 0, bytes: 0, inFlight: 0 });
    expect(harness.ack("q", held)).toEqual(["stale_attempt"]);

    harness.publish("q", message("new", { dedupeId: "d" }), message("twice", { dedupeId: "d" }));
    expect(machine.queues.page(ALL)).toMatchObject([{ published: 1, duplicates: 1, inFlight: 1 }]);
    harness.ask({ type: "deleteQueue", queue: "q" });
    harness.pass(DEFAULT_SETTINGS.dedupeWindowMs);
    expect([machine.queues.counts.queues, machine.nextDeadlineMs()]).toEqual([0, undefined]);
  });
});

// Rule U1.
test("a late ack removes a message only until its next delivery", () => {
  const harness = new Harness();
  const ackLate = (receipt: TakenMessage) => harness.ask({ type: "ackLate", queue: "q", receipts: [receipt] });
  harness.publish("q", "again", "late");
  const [again, late] = harness.receive("q", { max: 2, visibilityMs: 100 })!;
  harness.pass(100);
  const second = harness.take("q");
  expect(ackLate(late!)).toMatchObject({ ends: ["done"] });
  expect(ackLate(again!)).toMatchObject({ ends: ["stale_attempt"] });
  harness.nack("q", second, 0);
  expect(ackLate(again!)).toMatchObject({ ends: ["stale_attempt"] });
  expect([harness.bodies("q", "ready"), harness.machine.queues.view("q").acked]).toEqual([["again"], 1]);
});

test("below feature level 14, a run holds its group until none of it is in flight, and returns in order", () => {
  const harness = new Harness(limits, 1, SQS_LEVEL);
  const run = (max: number): readonly TakenMessage[] => {
    const result = harness.ask({ type: "receiveRuns", queue: "q", max, waitMs: 0, visibilityMs: 100, nonce: 1 });
    return result?.type === "received" ? result.messages : [];
  };
  setRecord(harness, "q");
  harness.publish("q", ...["a1", "b1", "a2", "a3", "a4", "a5"].map((body) => message(body, { groupKey: body[0]! })));
  const first = run(4);
  expect(first.map(bodyOf)).toEqual(["a1", "a2", "a3", "a4"]);
  for (const place of [3, 0]) harness.nack("q", first[place]!, 0);
  harness.ack("q", first[1]!);
  expect(run(10).map(bodyOf)).toEqual(["b1"]);
  harness.nack("q", first[2]!, 0);
  expect(run(10).map(bodyOf)).toEqual(["a1", "a3", "a4", "a5"]);
  harness.pass(100);
  expect(harness.receive("q", { max: 10 })!.map(bodyOf)).toEqual(["a1", "b1"]);
});

describe("retention", () => {
  test("drops no message early, none much too late, and needs no state for each", () => {
    const sizes = [0, DAY_MS].map((retentionMs) => {
      const harness = new Harness();
      setRecord(harness, "q", { retentionMs });
      const stepMs = DAY_MS / 2_048;
      for (let i = 0; i < 2_048; i++) {
        harness.pass(stepMs | 0);
        harness.publish("q", "x");
      }
      const size = bytesOf(harness.machine).length;
      harness.machine = harness.restored();
      harness.pass(DAY_MS / 2);
      const { ready, dead } = harness.machine.queues.view("q");
      expect([ready >= 1_024, ready <= 1_024 + 2_048 / 256 || retentionMs === 0, dead]).toEqual([true, true, 0]);
      return size;
    });
    expect(sizes[1]! - sizes[0]!).toBeLessThan(2_048);
  });

  // Rule D10.
  test("drops a paged backlog in bounded steps, counting from when it was set", () => {
    const harness = new Harness({ ...small, headMessages: 2, maxExpiriesPerEntry: 40 });
    for (let i = 0; i < 100; i++) harness.publish("q", "x");
    harness.pass(DAY_MS);
    setRecord(harness, "q", { retentionMs: 60_000 });
    const left = [59_999, 1, 0, 0].map((ms) => (harness.pass(ms), harness.machine.queues.view("q").ready));
    expect(left).toEqual([100, 60, 20, 0]);
    expect([harness.machine.queues.counts.bytes, harness.machine.nextDeadlineMs()]).toEqual([0, undefined]);
  });

  test.each(["redrive", "redriveMessage"] as const)("starts again with a %s", (type) => {
    const harness = new Harness();
    setRecord(harness, "q", { retentionMs: 60_000 });
    const [number = 0] = harness.publish("q", "old");
    harness.settle("q", { type: "deadLetter", reason: "" }, harness.take("q"));
    harness.pass(DAY_MS);
    harness.ask(type === "redrive" ? { type, queue: "q", max: 1 } : { type, queue: "q", message: number });
    harness.machine = harness.restored();
    harness.pass(59_000);
    expect(harness.bodies("q", "ready")).toEqual(["old"]);
    harness.pass(2_000);
    expect(harness.bodies("q", "ready")).toEqual([]);
  });

  test("ends a message that always finds a waiting receiver", () => {
    const harness = new Harness();
    setRecord(harness, "q", { retentionMs: 250 });
    harness.publish("q", "poison");
    for (let i = 0; i < 9; i++) harness.receive("q", { waitMs: 9_000, visibilityMs: 100 });
    for (let i = 0; i < 9; i++) harness.pass(100);
    expect(harness.machine.queues.view("q")).toMatchObject({ delivered: 3, purged: 1, inFlight: 0 });
  });
});
