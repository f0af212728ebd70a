import { describe, expect, test } from "bun:test";
import { CORRECTIONS_LEVEL } from "../../../support/levels.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import type { ShardCommand } from "../../../../src/core/shard/commands.ts";
import { bodyOf, Harness, message, small } from "./harness.ts";

function publishOf(body: string): ShardCommand {
  return { type: "publish", queue: "q", wallMs: 1, messages: [message(body)] };
}

describe("an operation (Q1)", () => {
  // Rule U1.
  test("that is proposed twice is executed once and answered twice", () => {
    const harness = new Harness();
    const envelope = { ingress: 1, sequence: 9, floor: 1, idempotencyKey: undefined, command: publishOf("x") };
    const [first] = harness.entry(envelope);
    const [second] = harness.entry(envelope);
    expect(second).toEqual(first);
    expect(harness.machine.queues.view("q").ready).toBe(1);
  });

  test("below the window, or of a process that is not registered, is refused", () => {
    const harness = new Harness();
    harness.entry({ ingress: 1, sequence: 20, floor: 20, idempotencyKey: undefined, command: publishOf("x") });
    const [late] = harness.entry({
      ingress: 1,
      sequence: 5,
      floor: 1,
      idempotencyKey: undefined,
      command: publishOf("y"),
    });
    expect(late?.result).toMatchObject({ code: "stale_operation" });
    const [stranger] = harness.entry({
      ingress: 2,
      sequence: 1,
      floor: 1,
      idempotencyKey: undefined,
      command: publishOf("z"),
    });
    expect(stranger?.result).toMatchObject({ code: "stale_operation" });
    expect(harness.bodies("q", "ready")).toEqual(["x"]);
  });

  test("that is retried with its key gets the first result, and reusing the key is refused", () => {
    const harness = new Harness();
    const first = harness.ask(publishOf("x"), "key");
    expect(harness.ask(publishOf("x"), "key")).toEqual(first);
    expect(harness.ask(publishOf("other"), "key")).toMatchObject({ code: "idempotency_key_reused" });
    harness.pass(limits.idempotencyKeyKeepMs);
    expect(harness.ask(publishOf("x"), "key")).not.toEqual(first);
  });

  test("that is cancelled before it arrives is never executed", () => {
    const harness = new Harness();
    harness.publish("q", "x");
    harness.ask({ type: "cancel", ingress: 1, sequence: 50 });
    const command = { type: "receive", queue: "q", max: 1, waitMs: 0, visibilityMs: undefined, nonce: 1 } as const;
    const [told] = harness.entry({ ingress: 1, sequence: 50, floor: 1, idempotencyKey: undefined, command });
    expect(told?.result).toMatchObject({ code: "cancelled" });
    expect(harness.bodies("q", "ready")).toEqual(["x"]);
  });
});

describe("a consumer that disconnects (L7)", () => {
  test("leaves no waiting receiver", () => {
    const harness = new Harness();
    harness.receive("q", { waitMs: 1_000 });
    harness.ask({ type: "cancel", ingress: 1, sequence: harness.sequence });
    harness.publish("q", "x");
    expect(harness.bodies("q", "ready")).toEqual(["x"]);
    expect(harness.machine.queues.counts.receivers).toBe(0);
  });

  // Rule L7.
  test("returns its messages once, except those already redelivered", () => {
    const harness = new Harness();
    harness.publish("q", "a", "b");
    const out = harness.receive("q", { max: 2, visibilityMs: 100 })!;
    const { sequence } = harness;
    harness.ack("q", out[0]!);
    harness.ask({ type: "cancel", ingress: 1, sequence });
    expect(harness.bodies("q", "ready")).toEqual(["b"]);
    const newer = harness.take("q");
    harness.ask({ type: "cancel", ingress: 1, sequence });
    expect(harness.ack("q", newer)).toEqual(["done"]);
  });

  test("with its node loses its receivers, but its deliveries stay in flight until they time out", () => {
    const harness = new Harness();
    harness.publish("q", "x");
    const out = harness.take("q", 500);
    harness.receive("q", { waitMs: 10_000 });
    harness.entry({
      ingress: 2,
      sequence: 1,
      floor: 1,
      idempotencyKey: undefined,
      command: { type: "registerIngress", node: "node1" },
    });
    expect(harness.machine.queues.counts).toMatchObject({ receivers: 0, inFlight: 1 });
    const command = { type: "settle", queue: "q", receipts: [out], settlement: { type: "ack" } } as const;
    const [told] = harness.entry({ ingress: 2, sequence: 2, floor: 1, idempotencyKey: undefined, command });
    expect(told?.result).toEqual({ type: "settled", ends: ["done"] });
  });
});

describe("a dedupe id", () => {
  // Rule U1.
  test("suppresses duplicates within its window, even in one request, but not afterwards", () => {
    const harness = new Harness();
    const once = message("x", { dedupeId: "d" });
    expect(harness.publish("q", once, once)).toEqual([1, 1]);
    harness.ack("q", harness.take("q"));
    // The id still applies after the ack.
    expect(harness.publish("q", once)).toEqual([1]);
    expect(harness.publish("other", once)).toEqual([2]);
    harness.pass(300_000);
    expect(harness.publish("q", once)).toEqual([3]);
    expect(harness.machine.queues.view("q")).toMatchObject({ published: 2, duplicates: 2 });
  });
});

describe("a limit", () => {
  // Rule U1.
  test("refuses all messages of a request or none", () => {
    const harness = new Harness({ ...limits, maxMessages: 2 });
    harness.publish("q", "a");
    const refused = harness.ask({ type: "publish", queue: "q", wallMs: 1, messages: [message("b"), message("c")] });
    expect(refused).toEqual({ type: "error", code: "limit", limit: "maxMessages" });
    expect(harness.bodies("q", "ready")).toEqual(["a"]);
  });

  test("on queues evicts the longest-idle queue before refusing", () => {
    const harness = new Harness({ ...limits, maxQueues: 2 });
    for (const queue of ["a", "b"]) {
      harness.publish(queue, "x");
      harness.ack(queue, harness.take(queue));
    }
    harness.publish("b", "stays");
    harness.publish("c", "x");
    expect(harness.machine.queues.page({ prefix: "", after: "", limit: 9 }).map(({ queue }) => queue)).toEqual([
      "b",
      "c",
    ]);
    const refused = harness.ask(publishOf("x"));
    expect(refused).toEqual({ type: "error", code: "limit", limit: "maxQueues" });
  });

  test.each([
    ["maxReceivers", { type: "receive", queue: "q", max: 1, waitMs: 9, visibilityMs: undefined, nonce: 1 }],
    ["maxDedupeIds", { type: "publish", queue: "q", wallMs: 1, messages: [message("b", { dedupeId: "2" })] }],
    ["maxQueuedBytes", { type: "publish", queue: "q", wallMs: 1, messages: [message("x".repeat(100))] }],
  ] as const)("%s is named in the refusal", (limit, command) => {
    const harness = new Harness({ ...limits, maxReceivers: 0, maxDedupeIds: 1, maxQueuedBytes: 50 });
    harness.publish("other", message("a", { dedupeId: "1" }));
    expect(harness.ask(command as ShardCommand)).toEqual({ type: "error", code: "limit", limit });
  });
});

describe("a schedule (T3)", () => {
  const { dedupeId: _, ...tick } = message("tick");
  const schedule = { id: "nightly", cron: "0 3 * * *", zone: "Asia/Jakarta", missed: "once", message: tick } as const;

  // Rule T3.
  test("fires each instant once, and none earlier than the last", () => {
    const harness = new Harness();
    harness.ask({ type: "setSchedule", queue: "q", wallMs: 1_000, schedule });
    const fire = (instantMs: number) => harness.ask({ type: "fireSchedule", queue: "q", id: "nightly", instantMs });
    expect([fire(5_000), fire(5_000), fire(4_000), fire(6_000)]).toEqual(
      [1, 0, 0, 1].map((count) => ({ type: "counted", count })),
    );
    // A replaced schedule keeps its last firing.
    harness.ask({ type: "setSchedule", queue: "q", wallMs: 9_000, schedule: { ...schedule, cron: "0 4 * * *" } });
    expect(fire(6_000)).toEqual({ type: "counted", count: 0 });
    expect(harness.machine.queues.schedules("q")).toMatchObject([{ setAtMs: 9_000, firedAtMs: 6_000 }]);
    expect(harness.receive("q", { max: 9 })!.map(bodyOf)).toEqual(["tick", "tick"]);
  });

  test("that skips overlaps finds its last message in a page and after a snapshot, and skips an instant for good", () => {
    const harness = new Harness({ ...small, headMessages: 2 });
    const fire = (instantMs: number) => harness.ask({ type: "fireSchedule", queue: "q", id: "nightly", instantMs });
    const others = Array.from({ length: 30 }, () => "other");
    harness.ask({ type: "setSchedule", queue: "q", wallMs: 1_000, schedule: { ...schedule, overlap: "skip" } });
    harness.publish("q", ...others);
    fire(2_000);
    harness.publish("q", ...others);
    fire(3_000);
    harness.machine = harness.restored();
    fire(4_000);
    expect(harness.machine.queues.schedules("q")).toMatchObject([{ firedAtMs: 4_000, skipped: 2 }]);
    const taken = harness.receive("q", { max: 99 })!;
    expect(taken.map(bodyOf)).toEqual([...others, "tick", ...others]);
    harness.ack("q", ...taken);
    expect([fire(4_000), fire(5_000)]).toMatchObject([{ count: 0 }, { count: 1 }]);
    expect(harness.machine.queues.schedules("q")).toMatchObject([{ firedAtMs: 5_000, skipped: 0 }]);
  });

  test("that is set again keeps the run that is due, unless its instants change", () => {
    const harness = new Harness();
    harness.raise(CORRECTIONS_LEVEL);
    const set = (wallMs: number, change: object = {}) =>
      harness.ask({ type: "setSchedule", queue: "q", wallMs, schedule: { ...schedule, ...change } });
    set(1_000);
    set(9_000);
    set(9_500, { message: message("tock") });
    expect(harness.machine.queues.schedules("q")).toMatchObject([{ setAtMs: 1_000 }]);
    set(9_900, { zone: "Asia/Makassar" });
    expect(harness.machine.queues.schedules("q")).toMatchObject([{ setAtMs: 9_900 }]);
  });

  test("recovers from a clock that was ahead", () => {
    const harness = new Harness();
    harness.raise(CORRECTIONS_LEVEL);
    harness.ask({ type: "setSchedule", queue: "q", wallMs: 1_000, schedule });
    const on = { queue: "q", id: "nightly" } as const;
    const fire = (instantMs: number) => harness.ask({ type: "fireSchedule", ...on, instantMs });
    const correct = (firedAtMs: number) =>
      harness.ask({ type: "correctSchedule", ...on, firedAtMs, lastMs: 5_000, wallMs: 5_500 });
    fire(900_000);
    expect([correct(899_999), correct(900_000), correct(900_000)]).toMatchObject([
      { count: 0 },
      { count: 1 },
      { count: 0 },
    ]);
    expect([fire(5_000), fire(6_000)]).toMatchObject([{ count: 0 }, { count: 1 }]);
  });

  test("that was removed does not fire", () => {
    const harness = new Harness();
    harness.ask({ type: "setSchedule", queue: "q", wallMs: 1_000, schedule });
    const remove = { type: "removeSchedule", queue: "q", id: "nightly" } as const;
    expect([harness.ask(remove), harness.ask(remove)]).toEqual([1, 0].map((count) => ({ type: "counted", count })));
    expect(harness.ask({ type: "fireSchedule", queue: "q", id: "nightly", instantMs: 5_000 })).toMatchObject({
      count: 0,
    });
  });
});

describe("a purge", () => {
  test("drops ready and delayed messages, and keeps in-flight and dead ones", () => {
    const harness = new Harness();
    harness.ask({ type: "configure", queue: "q", changes: { maxDeliveries: 1 } });
    harness.publish(
      "q",
      "dead",
      message("out", { groupKey: "g" }),
      message("behind", { groupKey: "g" }),
      message("late", { delayMs: 50 }),
      "ready",
    );
    const [dead, out] = harness.receive("q", { max: 2 })!;
    harness.nack("q", dead!);
    expect(harness.ask({ type: "purge", queue: "q", part: "live" })).toEqual({ type: "counted", count: 3 });
    harness.pass(60);
    expect(harness.machine.queues.view("q")).toMatchObject({
      ready: 0,
      delayed: 0,
      inFlight: 1,
      dead: 1,
      purged: 3,
      bytes: 7,
    });
    harness.publish("q", message("next", { groupKey: "g" }));
    expect(harness.receive("q")).toEqual([]);
    expect(harness.ack("q", out!)).toEqual(["done"]);
    expect(bodyOf(harness.take("q"))).toBe("next");
    expect(harness.ask({ type: "purge", queue: "q", part: "dead" })).toEqual({ type: "counted", count: 1 });
  });
});
