import { describe, expect, test } from "bun:test";
import { CORRECTIONS_LEVEL } from "../../../support/levels.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { variedSeed } from "../../../support/seed.ts";
import { bodyOf, Harness, message, small, snapshotOf } from "./harness.ts";

const drop = (harness: Harness, number: number) => harness.ask({ type: "dropMessage", queue: "q", message: number });
const redrive = (harness: Harness, number: number) =>
  harness.ask({ type: "redriveMessage", queue: "q", message: number });
const ended = (end: "done" | "not_dead" | "not_found") => ({ type: "single", end }) as const;

/** A queue with ready messages 1 to `count`, most of them in pages. */
function longQueue(count: number): Harness {
  const harness = new Harness(small);
  harness.ask({ type: "configure", queue: "q", changes: { maxDeliveries: 1 } });
  for (let i = 1; i <= count; i++) harness.publish("q", `${i}`);
  return harness;
}

describe("one message of a long backlog", () => {
  test("is dropped from the middle of a page without reordering the rest", () => {
    const harness = longQueue(600);
    const random = new Prng(variedSeed(7));
    const left = Array.from({ length: 600 }, (_, i) => i + 1);
    for (let i = 0; i < 300; i++) {
      const [number] = left.splice(random.int(left.length), 1);
      expect(drop(harness, number!)).toEqual(ended("done"));
      expect(drop(harness, number!)).toEqual(ended("not_found"));
      if (i % 50 === 0) harness.machine = harness.restored();
    }
    expect(harness.machine.queues.view("q")).toMatchObject({ ready: 300, purged: 300 });
    expect(harness.bodies("q", "ready")).toEqual(left.map(String));
    const taken = Array.from({ length: 10 }, () => harness.receive("q", { max: 30 })!.map(bodyOf)).flat();
    expect(taken).toEqual(left.map(String));
    expect(harness.machine.queues.counts).toMatchObject({ messages: 300, inFlight: 300 });
    expect(snapshotOf(harness.restored())).toBe(snapshotOf(harness.machine));
  });

  test("becomes a dead letter from the middle of a page", () => {
    const harness = longQueue(600);
    for (const number of [300, 1, 600]) harness.ask({ type: "deadLetterMessage", queue: "q", message: number });
    harness.machine = harness.restored();
    expect(harness.bodies("q", "dead")).toEqual(["300", "1", "600"]);
    expect(harness.bodies("q", "ready")).toHaveLength(597);
    expect(snapshotOf(harness.restored())).toBe(snapshotOf(harness.machine));
  });

  test("is redriven or dropped from the dead letters, regardless of their order", () => {
    const harness = longQueue(400);
    const random = new Prng(variedSeed(9));
    const dead: number[] = [];
    while (dead.length < 400) {
      const out = [...harness.receive("q", { max: 40 })!];
      while (out.length > 0) {
        const [each] = out.splice(random.int(out.length), 1);
        harness.nack("q", each!);
        dead.push(each!.message);
      }
    }
    expect(harness.bodies("q", "dead")).toEqual(dead.map(String));
    const revived: number[] = [];
    for (let i = 0; i < 200; i++) {
      const [number] = dead.splice(random.int(dead.length), 1);
      if (i % 2 === 0) expect(drop(harness, number!)).toEqual(ended("done"));
      else {
        expect(harness.machine.queues.message("q", number!)).toMatchObject({ state: "dead", failures: 1 });
        expect(redrive(harness, number!)).toEqual(ended("done"));
        expect(redrive(harness, number!)).toEqual(ended("not_dead"));
        revived.push(number!);
      }
      if (i % 50 === 0) harness.machine = harness.restored();
    }
    expect(harness.bodies("q", "dead")).toEqual(dead.map(String));
    expect(harness.bodies("q", "ready")).toEqual(revived.toSorted((a, b) => a - b).map(String));
    const bytes = [...dead, ...revived].reduce((sum, number) => sum + `${number}`.length, 0);
    expect(harness.machine.queues.view("q")).toMatchObject({
      bytes,
      dead: 200,
      ready: 100,
      purged: 100,
      redriven: 100,
    });
    expect(harness.machine.queues.counts).toMatchObject({ messages: 300, bytes });
  });

  test("is dropped from the delayed messages together with its timer", () => {
    const harness = new Harness();
    const [first, second] = harness.publish("q", message("a", { delayMs: 50 }), message("b", { delayMs: 90 }));
    expect(drop(harness, first!)).toEqual(ended("done"));
    expect(harness.machine.nextDeadlineMs()).toBe(harness.nowMs + 90);
    expect(drop(harness, second!)).toEqual(ended("done"));
    expect(harness.machine.nextDeadlineMs()).toBeUndefined();
  });
});

describe("a group below CORRECTIONS_LEVEL", () => {
  const former = () => new Harness(small, 1, CORRECTIONS_LEVEL - 1);

  test("counts single-message commands as undecodable, as the previous release does (R7)", () => {
    const harness = former();
    const [number] = harness.publish("q", "x");
    expect(drop(harness, number!)).toBeUndefined();
    expect(redrive(harness, number!)).toBeUndefined();
    const out = harness.take("q");
    const receipts = [{ message: out.message, attempt: out.attempt, nonce: out.nonce }];
    const settlement = { type: "nack", delayMs: 0, reason: "why" } as const;
    expect(harness.ask({ type: "settle", queue: "q", receipts, settlement })).toBeUndefined();
    expect(harness.bodies("q", "in_flight")).toEqual(["x"]);
  });
});
