import { describe, expect, test } from "bun:test";
import { encodeCommand } from "../../../../src/core/shard/commands.ts";
import { Harness, message, type QueueOutcome } from "./harness.ts";

describe("a replica that was restored from a snapshot", () => {
  // Rule L7.
  test("cancels a retired ingress's receivers in the same order as the original replica", () => {
    const harness = new Harness();
    // The order of the queues differs from the arrival order of the receivers.
    harness.publish("a", "first");
    harness.take("a");
    harness.publish("b", "first");
    harness.take("b");
    for (const queue of ["b", "a", "b"]) harness.receive(queue, { waitMs: 1_000 });
    const restored = harness.restored();
    const command = { type: "registerIngress", node: "node1" } as const;
    const payload = encodeCommand({ ingress: 2, sequence: 1, floor: 1, idempotencyKey: undefined, command });
    const entry = { index: harness.index + 1, kind: "command", leaseTimeMs: harness.nowMs, payload } as const;
    const [seen, told]: QueueOutcome[][] = [[], []];
    harness.machine.apply(entry, (outcome) => seen!.push(outcome));
    restored.apply(entry, (outcome) => told!.push(outcome));
    expect(seen!.map(({ result }) => result?.type)).toEqual(["error", "error", "error", "registered"]);
    expect(told).toEqual(seen!);
    expect(restored.stateHash()).toBe(harness.machine.stateHash());
  });
});

test.each(["new", "returned"])("a snapshot is refused if a %s message waits under another priority", (kind) => {
  const harness = new Harness();
  harness.publish("q", message("x", { priority: 1 }));
  if (kind === "returned") harness.nack("q", harness.take("q"), 0);
  const { lanes } = harness.machine["state"].tables.queues.queues.find("q")!.ready;
  expect(lanes[1]!.allReturned()).toHaveLength(kind === "returned" ? 1 : 0);
  [lanes[0], lanes[1]] = [lanes[1], undefined];
  expect(() => harness.restored()).toThrow("a message waits under another priority");
});

// Rule M2.
test.each([
  [7, true],
  [8, false],
])("at feature level %d, a shard that lost its newest message repeats the number: %p", (level, repeats) => {
  const numberOf = (wallMs: number): number => {
    const harness = new Harness(undefined, 1, level);
    harness.ask({ type: "publish", queue: "q", wallMs, messages: [message("x")] });
    return harness.machine.lastNumber;
  };
  const nowMs = Date.UTC(2027, 0, 1);
  expect(numberOf(nowMs + 1) <= numberOf(nowMs)).toBe(repeats);
  expect(Number.isSafeInteger(numberOf(Date.UTC(9999, 0, 1)))).toBe(true);
});
