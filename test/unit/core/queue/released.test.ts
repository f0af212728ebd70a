import { describe, expect, test } from "bun:test";
import { LEVEL_0_4 } from "../../../support/levels.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import type { TakenMessage } from "../../../../src/core/queue/results.ts";
import { RECEIVE_SQS } from "../../../support/queues/queue-commands.ts";
import { bodyOf, Harness } from "./harness.ts";

function release(harness: Harness, max = 1): readonly TakenMessage[] {
  const result = harness.ask({ ...RECEIVE_SQS, max });
  if (result?.type !== "received") throw new Error(JSON.stringify(result));
  harness.settle("q", { type: "nack", delayMs: 0 }, ...result.messages);
  return result.messages;
}

function withBacklog(): Harness {
  const harness = new Harness();
  for (let batch = 0; batch < 3; batch++) harness.publish("q", ...Array<string>(1_000).fill("m"));
  return harness;
}

// Rule U10.
describe("a message that an SQS receiver releases", () => {
  test("goes behind the others, also with a snapshot after every step", () => {
    const harness = new Harness();
    const steps = [
      () => harness.ask({ ...RECEIVE_SQS, max: 1 }),
      () => harness.publish("q", "a", "b"),
      () => harness.pass(RECEIVE_SQS.visibilityMs),
      () => harness.publish("q", "c"),
    ];
    for (const step of steps) {
      step();
      harness.machine = harness.restored();
    }
    expect(harness.receive("q", { max: 3 })!.map(bodyOf)).toEqual(["b", "a", "c"]);
  });

  test("keeps its age, and is dropped when its retention ends", () => {
    const harness = new Harness();
    const record = { content: "{}", retentionMs: 1_000, deadLetterQueue: undefined };
    harness.ask({ type: "setRecord", queue: "q", version: 0, record, changes: {} });
    harness.publish("q", "old");
    harness.pass(600);
    harness.publish("q", "young");
    release(harness, 2);
    const [old] = release(harness);
    expect(harness.machine.queues.view("q").oldestReadyAtMs).toBe(old!.publishedAtMs);
    harness.pass(600);
    expect(harness.bodies("q", "ready")).toEqual(["young"]);
  });

  test("can be taken by a move task", () => {
    const harness = new Harness();
    const record = { content: "{}", retentionMs: 0, deadLetterQueue: undefined };
    harness.ask({ type: "setRecord", queue: "q", version: 0, record, changes: {} });
    const messages = harness.publish("q", "a", "b");
    release(harness);
    const terms = { destination: "to", sources: [], isSelective: false, perSecond: undefined, max: undefined };
    harness.ask({ type: "startMoveTask", queue: "q", wallMs: 5, terms });
    const task = harness.machine.queues.moveTasks("q")[0]!.id;
    harness.ask({ type: "beginMove", queue: "q", wallMs: 5, target: "to", task, after: 0, messages });
    expect(harness.restored().queues.view("q")).toMatchObject({ ready: 0, inFlight: 2 });
  });

  test("waits for only so many of a long backlog, also across a snapshot", () => {
    const harness = withBacklog();
    release(harness);
    harness.receive("q", { max: 400 });
    harness.machine = harness.restored();
    const attempts = harness.receive("q", { max: 1_000 })!.map(({ attempt }) => attempt);
    expect(400 + attempts.indexOf(2)).toBe(limits.maxReleasedWait);
  });

  test("does not load the rest of a backlog from its pages while all messages fail", () => {
    const harness = withBacklog();
    const tried = new Set(Array.from({ length: 400 }, () => release(harness, 10).map(({ message }) => message)).flat());
    expect(tried.size).toBeLessThanOrEqual(limits.maxReleasedWait + 10);
  });
});

test("a shard at level 14 skips the receive of SQS, because 0.4.0 cannot decode it", () => {
  const harness = new Harness(undefined, 1, LEVEL_0_4);
  harness.ask(RECEIVE_SQS);
  expect(harness.machine.undecodable).toBe(1);
});
