import { describe, expect, test } from "bun:test";
import { backOffMs } from "../../../../src/core/queue/back-off.ts";
import { DEFAULT_SETTINGS } from "../../../../src/core/queue/settings.ts";
import { bodyOf, Harness, message } from "./harness.ts";

describe("messages are delivered", () => {
  // Rule U1.
  test("by priority, then in publish order", () => {
    const harness = new Harness();
    harness.publish("q", "a", "b", message("urgent", { priority: 5 }), "c");
    expect(harness.receive("q", { max: 10 })!.map(bodyOf)).toEqual(["urgent", "a", "b", "c"]);
  });

  test("after their delay, ahead of messages published later", () => {
    const harness = new Harness();
    harness.publish("q", message("late", { delayMs: 100 }), "now");
    expect(harness.receive("q", { max: 10 })!.map(bodyOf)).toEqual(["now"]);
    harness.publish("q", "after");
    harness.pass(99);
    expect(harness.bodies("q", "delayed")).toEqual(["late"]);
    harness.pass(1);
    expect(harness.receive("q", { max: 10 })!.map(bodyOf)).toEqual(["late", "after"]);
  });

  test("immediately to the longest-waiting receiver", () => {
    const harness = new Harness();
    expect(harness.receive("q", { waitMs: 1_000 })).toBeUndefined();
    expect(harness.receive("q", { waitMs: 1_000 })).toBeUndefined();
    harness.outcomes.length = 0;
    harness.publish("q", "first", "second");
    const told = harness.outcomes.filter(({ result }) => result?.type === "received");
    expect(told.map(({ sequence }) => sequence)).toEqual([2, 3]);
  });

  test("only to receivers that have not timed out", () => {
    const harness = new Harness();
    harness.receive("q", { waitMs: 100 });
    const [ended] = harness.pass(100);
    expect(ended).toMatchObject({ sequence: 2, result: { type: "received", messages: [] } });
    harness.publish("q", "x");
    expect(harness.bodies("q", "ready")).toEqual(["x"]);
  });

  test("again after the visibility timeout, with the next attempt and a new nonce", () => {
    const harness = new Harness();
    harness.publish("q", "x");
    const first = harness.take("q", 100);
    harness.pass(99);
    expect(harness.receive("q")).toEqual([]);
    harness.pass(1);
    const second = harness.take("q");
    expect([first.attempt, second.attempt]).toEqual([1, 2]);
    expect(second.nonce).not.toBe(first.nonce);
    expect(harness.machine.queues.view("q")).toMatchObject({ timedOut: 1, delivered: 2 });
  });

  // Rule U3.
  test("within the in-flight and rate limits, without errors (U3)", () => {
    const harness = new Harness();
    harness.publish("q", "a", "b", "c", "d");
    harness.ask({ type: "configure", queue: "q", changes: { maxInFlight: 2 } });
    const out = harness.receive("q", { max: 10 })!;
    expect(out.map(bodyOf)).toEqual(["a", "b"]);
    expect(harness.receive("q", { max: 10 })).toEqual([]);
    harness.ack("q", out[0]!);
    expect(harness.take("q").message).toBe(3);
    harness.ask({ type: "configure", queue: "q", changes: { maxInFlight: 0, rateLimit: 1, rateIntervalMs: 1_000 } });
    expect(harness.receive("q", { max: 10 })!.map(bodyOf)).toEqual(["d"]);
    harness.publish("q", "e");
    expect(harness.receive("q", { waitMs: 5_000 })).toBeUndefined();
    harness.pass(999);
    expect(harness.bodies("q", "ready")).toEqual(["e"]);
    expect(harness.machine.nextDeadlineMs()).toBe(harness.nowMs + 1);
    harness.pass(1);
    expect(harness.bodies("q", "ready")).toEqual([]);
  });

  test("at a new rate at once, however slow the old one was", () => {
    const harness = new Harness();
    harness.publish("q", "a", "b");
    harness.ask({ type: "configure", queue: "q", changes: { rateLimit: 1, rateIntervalMs: 3_600_000 } });
    harness.take("q");
    harness.ask({ type: "configure", queue: "q", changes: { rateLimit: 10, rateIntervalMs: 1_000 } });
    expect(harness.receive("q")!.map(bodyOf)).toEqual(["b"]);
  });

  test("unchanged when the same settings and a resume are applied again", () => {
    const harness = new Harness();
    const changes = { rateLimit: 2, rateIntervalMs: 1_000, expiresMs: 9_000, maxInFlight: 5, dedupeWindowMs: 5_000 };
    const declare = () => {
      harness.ask({ type: "configure", queue: "q", changes });
      harness.ask({ type: "pause", queue: "q", paused: false });
    };
    const shown = () => [
      harness.machine.queues.view("q"),
      ...(["ready", "delayed", "in_flight", "dead"] as const).map((state) =>
        harness.machine.queues.messages("q", state, 0, 99),
      ),
      harness.machine.nextDeadlineMs(),
    ];
    declare();
    harness.publish("q", "a", "b", message("c", { dedupeId: "c" }), message("late", { delayMs: 500 }));
    harness.receive("q", { max: 9 });
    expect(harness.receive("q", { waitMs: 5_000 })).toBeUndefined();
    const before = shown();
    declare();
    expect(shown()).toEqual(before);
    harness.pass(999);
    declare();
    expect(harness.bodies("q", "ready")).toEqual(["c", "late"]);
    expect(
      harness.ask({ type: "publish", queue: "q", wallMs: 1, messages: [message("c", { dedupeId: "c" })] }),
    ).toEqual({
      type: "published",
      messages: [{ message: 3, duplicate: true }],
    });
  });

  test("only while the queue is not paused, although publishing continues", () => {
    const harness = new Harness();
    harness.ask({ type: "pause", queue: "q", paused: true });
    harness.publish("q", "x");
    expect(harness.receive("q")).toEqual([]);
    harness.receive("q", { waitMs: 1_000 });
    harness.ask({ type: "pause", queue: "q", paused: false });
    expect(harness.bodies("q", "in_flight")).toEqual(["x"]);
  });

  // Rule U1.
  test("one at a time and in order within a group, without blocking other groups", () => {
    const harness = new Harness();
    const of = (body: string, groupKey: string) => message(body, { groupKey });
    harness.publish("q", of("a1", "a"), of("a2", "a"), of("b1", "b"), of("a3", "a"), "free");
    const out = harness.receive("q", { max: 10 })!;
    expect(out.map(bodyOf)).toEqual(["a1", "b1", "free"]);
    // It stays the head of its group while it is delayed.
    expect(harness.nack("q", out[0]!, 500)).toBe("done");
    expect(harness.receive("q", { max: 10 })).toEqual([]);
    harness.pass(500);
    const again = harness.receive("q", { max: 10 })!;
    expect(again.map(bodyOf)).toEqual(["a1"]);
    harness.ack("q", again[0]!);
    expect(harness.receive("q", { max: 10 })!.map(bodyOf)).toEqual(["a2"]);
  });
});

describe("a receipt (U1)", () => {
  test("acks once", () => {
    const harness = new Harness();
    harness.publish("q", "x");
    const out = harness.take("q");
    expect(harness.ack("q", out)).toEqual(["done"]);
    expect(harness.ack("q", out)).toEqual(["stale_attempt"]);
    expect(harness.machine.queues.counts.messages).toBe(0);
  });

  // Rule U1.
  test("of a superseded attempt is refused and does not affect the new attempt", () => {
    const harness = new Harness();
    harness.publish("q", "x");
    const late = harness.take("q", 100);
    harness.pass(100);
    const newer = harness.take("q");
    expect(harness.ack("q", late)).toEqual(["stale_attempt"]);
    expect(harness.ack("q", { ...newer, nonce: newer.nonce + 1 })).toEqual(["stale_attempt"]);
    expect(harness.ack("q", newer)).toEqual(["done"]);
  });

  test("of another queue or a nonexistent message is unknown", () => {
    const harness = new Harness();
    harness.publish("q", "x");
    const out = harness.take("q");
    expect(harness.ack("other", out)).toEqual(["unknown_receipt"]);
    expect(harness.ack("q", { ...out, message: 99 })).toEqual(["unknown_receipt"]);
    expect(harness.ack("q", { ...out, attempt: 2 })).toEqual(["unknown_receipt"]);
  });

  test("can be extended while it is valid", () => {
    const harness = new Harness();
    harness.publish("q", "x");
    const out = harness.take("q", 100);
    harness.pass(60);
    expect(harness.settle("q", { type: "extend", visibilityMs: 100 }, out)).toEqual(["done"]);
    harness.pass(99);
    expect(harness.bodies("q", "in_flight")).toEqual(["x"]);
    harness.pass(1);
    expect(harness.settle("q", { type: "extend", visibilityMs: 100 }, out)).toEqual(["stale_attempt"]);
  });
});

describe("a message is dead-lettered", () => {
  // Rule U1.
  test("after maxDeliveries nacks or timeouts", () => {
    const harness = new Harness();
    harness.ask({ type: "configure", queue: "q", changes: { maxDeliveries: 3 } });
    harness.publish("q", "x");
    expect(harness.nack("q", harness.take("q"), 0)).toBe("done");
    harness.take("q", 100);
    harness.pass(100);
    expect(harness.nack("q", harness.take("q"), 0)).toBe("dead");
    expect(harness.machine.queues.messages("q", "dead", 0, 10)).toMatchObject([
      { attempt: 3, failures: 3, deadReason: "deliveries" },
    ]);
  });

  // Rule U1.
  test("only for failures: an unstarted delivery uses an attempt but does not count", () => {
    const harness = new Harness();
    harness.ask({ type: "configure", queue: "q", changes: { maxDeliveries: 1 } });
    harness.publish("q", "x");
    const out = harness.take("q");
    const { message: number, attempt, nonce } = out;
    harness.ask({ type: "giveBack", queue: "q", receipts: [{ message: number, attempt, nonce }] });
    expect(harness.ack("q", out)).toEqual(["stale_attempt"]);
    const again = harness.take("q");
    expect(again.attempt).toBe(2);
    expect(harness.machine.queues.view("q")).toMatchObject({ returned: 1, dead: 0 });
    expect(harness.nack("q", again, 0)).toBe("dead");
  });

  // Rule U1.
  test("when its own or its queue's expiry passes", () => {
    const harness = new Harness();
    harness.ask({ type: "configure", queue: "q", changes: { expiresMs: 200 } });
    harness.publish("q", message("short", { expiresMs: 100 }), "as set");
    const out = harness.take("q", 150);
    expect(bodyOf(out)).toBe("short");
    harness.pass(120);
    // A delivery in flight is not interrupted.
    expect(harness.bodies("q", "dead")).toEqual([]);
    harness.pass(30);
    harness.pass(0);
    expect(harness.bodies("q", "dead")).toEqual(["short"]);
    harness.pass(50);
    expect(harness.machine.queues.messages("q", "dead", 0, 9).map(({ deadReason }) => deadReason)).toEqual([
      "expired",
      "expired",
    ]);
  });

  // Rule U1.
  test("when it is requeued after expiring, even if a receiver is waiting", () => {
    const harness = new Harness();
    harness.publish("q", message("x", { expiresMs: 100 }));
    const out = harness.take("q", 1_000);
    harness.pass(100);
    expect(harness.receive("q", { waitMs: 1_000 })).toBeUndefined();
    expect(harness.nack("q", out, 0)).toBe("dead");
    expect(harness.machine.queues.messages("q", "dead", 0, 9)).toMatchObject([{ failures: 1, deadReason: "expired" }]);
    expect(harness.machine.queues.view("q")).toMatchObject({ receivers: 1, delivered: 1, inFlight: 0, bytes: 1 });
  });

  // Rule U3.
  test("until it is redriven, oldest first, keeping its attempt count", () => {
    const harness = new Harness();
    harness.ask({ type: "configure", queue: "q", changes: { maxDeliveries: 1 } });
    harness.publish("q", "a", "b", "c");
    for (const out of harness.receive("q", { max: 3 })!) harness.nack("q", out);
    expect(harness.ask({ type: "redrive", queue: "q", max: 2 })).toEqual({ type: "counted", count: 2 });
    expect(harness.bodies("q", "dead")).toEqual(["c"]);
    expect(harness.take("q")).toMatchObject({ message: 1, attempt: 2 });
  });
});

describe("back-off", () => {
  test("doubles with each failure up to the cap, with deterministic jitter of 25 %", () => {
    const settings = { ...DEFAULT_SETTINGS, backoffMs: 1_000, maxBackoffMs: 8_000 };
    for (const [failures, fullMs] of [
      [1, 1_000],
      [2, 2_000],
      [3, 4_000],
      [4, 8_000],
      [60, 8_000],
    ] as const) {
      const delays = Array.from({ length: 200 }, (_, i) => backOffMs(settings, failures, i + 1, failures));
      expect(Math.min(...delays)).toBeGreaterThanOrEqual(fullMs * 0.75);
      expect(Math.max(...delays)).toBeLessThanOrEqual(fullMs * 1.25);
      expect(new Set(delays).size).toBeGreaterThan(50);
    }
    expect(backOffMs({ ...settings, backoffMs: 0 }, 3, 1, 1)).toBe(0);
  });
});
