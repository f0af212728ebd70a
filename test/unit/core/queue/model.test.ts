import { describe, expect, test } from "bun:test";
import { capability, FEATURE_LEVEL, BASE_LEVEL, isServed } from "../../../../src/core/kernel/feature-level.ts";
import {
  CONTINUITY_LEVEL,
  CORRECTIONS_LEVEL,
  LEVEL_0_4,
  LEVEL_0_5,
  SQS_LEVEL,
  WORKER_LEVEL,
} from "../../../support/levels.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import type { ShardCommand } from "../../../../src/core/shard/commands.ts";
import type { DeliveryId } from "../../../../src/core/queue/fields.ts";
import type { ShardResult } from "../../../../src/core/shard/results.ts";
import { ShardMachine } from "../../../../src/core/shard/shard-machine.ts";
import type { MessageState, NewMessage } from "../../../../src/core/queue/types.ts";
import { variedSeeds } from "../../../support/seed.ts";
import { bodyOf, Harness, message, small, snapshotOf, subscribing } from "./harness.ts";
import { Model, STALE_VERSION } from "./model.ts";

const STATES: readonly MessageState[] = ["ready", "delayed", "in_flight", "dead"];
/**
 * The third queue may have a rate limit and a retention but no expiries, because the model cannot order those at the
 * same instant.
 */
const QUEUES = ["a", "b", "limited"];

/** Random commands over few queues, few keys and short times, so that they interact. */
class RandomCommands {
  private readonly receipts: (DeliveryId & { readonly queue: string })[] = [];
  private waiting: number[] = [];
  private bodies = 0;

  constructor(
    private readonly random: Prng,
    /** The commands need at most this feature level. */
    public level: number,
  ) {}

  private get isCorrected(): boolean {
    return this.level >= CORRECTIONS_LEVEL;
  }

  learn(sequence: number, command: ShardCommand, result: ShardResult | undefined): void {
    if (!("waitMs" in command)) return;
    if (result === undefined) this.waiting.push(sequence);
    else if (result.type === "received") {
      for (const { message: number, attempt, nonce } of result.messages) {
        this.receipts.push({ queue: command.queue, message: number, attempt, nonce });
      }
      if (result.messages.length > 0 && this.random.chance(0.2)) this.waiting.push(sequence);
    }
  }

  next(sequence: number, machine: ShardMachine): ShardCommand {
    const { random } = this;
    const queue = random.pick(QUEUES);
    if (this.level >= SQS_LEVEL && random.chance(0.25)) return this.forSqs(queue, machine);
    if (this.isCorrected && random.chance(0.1)) {
      // Pick a recent message, which may still be in any state.
      const message = Math.max(1, this.bodies - random.int(random.chance(0.5) ? 8 : 40));
      if (this.level >= capability.messageRepairs && random.chance(0.4))
        return { type: random.chance(0.5) ? "promoteMessage" : "deadLetterMessage", queue, message };
      return { type: random.chance(0.6) ? "dropMessage" : "redriveMessage", queue, message };
    }
    const draw = random.next();
    if (draw < 0.32) {
      const count = 1 + random.int(random.chance(0.1) ? 12 : 3);
      return {
        type: "publish",
        queue,
        wallMs: 9_000 + sequence,
        messages: Array.from({ length: count }, () => this.message(queue)),
      };
    }
    if (draw < 0.6) {
      const visibilityMs = random.chance(0.7) ? 100 + random.int(400) : undefined;
      const waitMs = random.chance(0.5) ? 0 : random.int(500);
      const fields = { queue, max: 1 + random.int(4), waitMs, visibilityMs, nonce: random.int(2 ** 31) };
      if (this.level < WORKER_LEVEL || random.chance(0.3)) return { type: "receive", ...fields };
      const report = { name: "worker", capacity: random.chance(0.9) ? 4 : 1, isStopping: false };
      const subscription = 1 + 2 * QUEUES.indexOf(queue) + random.int(2);
      return subscribing({
        ...fields,
        visibilityMs: 100,
        subscription,
        report: random.chance(0.6) ? report : undefined,
      });
    }
    if (draw < 0.84) return this.settlement(queue);
    if (draw < 0.88) {
      const at = this.waiting.pop() ?? sequence + random.int(3);
      return { type: "cancel", ingress: 1, sequence: at };
    }
    if (draw < 0.91) return { type: "configure", queue, changes: this.changes(queue) };
    if (draw < 0.94) return { type: "pause", queue, paused: random.chance(0.4) };
    if (draw < 0.96) return { type: "purge", queue, part: random.chance(0.5) ? "live" : "dead" };
    return { type: "redrive", queue, max: 1 + random.int(5) };
  }

  private forSqs(queue: string, machine: ShardMachine): ShardCommand {
    const { random } = this;
    const draw = random.next();
    if (draw < 0.02) return { type: "deleteQueue", queue };
    if (draw < 0.05) return { type: "purgeAll", queue };
    if (draw < 0.2 || machine.queues.describe(queue).record === undefined) {
      const version = random.pick([0, STALE_VERSION, machine.queues.describe(queue).record?.version ?? 1]);
      // Up to 256 ms, a retention is exact.
      const retentionMs = queue === "limited" ? random.pick([0, 150, 256]) : 0;
      const record = { content: `${draw}`, retentionMs, deadLetterQueue: random.pick([undefined, "a"]) };
      return { type: "setRecord", queue, version, record, changes: this.changes(queue) };
    }
    if (draw < 0.3) {
      const dead = machine.queues.messages(queue, "dead", 0, 3);
      const messages = dead.map(({ message, attempt }) => ({
        message,
        attempt: attempt + (random.chance(0.2) ? 1 : 0),
      }));
      if (messages.length > 0) return { type: "dropMoved", queue, messages };
    }
    if (draw > 0.85) {
      const messages = [1, 2, 3].map(() => ({ ...this.message(queue), groupKey: "run" }));
      return { type: this.level >= LEVEL_0_4 && draw > 0.92 ? "send" : "publish", queue, wallMs: 9_000, messages };
    }
    const receipt = draw < 0.45 ? this.receipts.at(-1 - random.int(12)) : undefined;
    if (receipt !== undefined) return { type: "ackLate", queue: receipt.queue, receipts: [receipt, receipt] };
    const receipts = this.receipts.slice(-4).filter((each) => each.queue === queue && random.chance(0.6));
    if (draw < 0.65 && receipts.length > 0) return { type: "giveBack", queue, receipts };
    const wait = { waitMs: random.pick([0, 300]), visibilityMs: 100 + random.int(400) };
    const fields = { queue, max: 2 + random.int(5), ...wait, nonce: random.int(2 ** 31) };
    if (this.level < LEVEL_0_5 || fields.nonce % 4 === 0) return { type: "receiveRuns", ...fields };
    return { type: "receiveSqs", ...fields, takesRuns: fields.nonce % 4 > 1 };
  }

  private message(queue: string): NewMessage {
    const { random } = this;
    const expires = queue !== "limited" && random.chance(0.15);
    return message(`${++this.bodies}`.repeat(1 + random.int(4)), {
      delayMs: random.chance(0.2) ? 1 + random.int(400) : 0,
      priority: random.chance(0.3) ? random.int(10) : 0,
      ...(random.chance(0.2) && { dedupeId: `d${random.int(6)}` }),
      ...(random.chance(0.4) && { groupKey: `g${random.int(3)}` }),
      expiresMs: expires ? 50 + random.int(600) : 0,
    });
  }

  private settlement(queue: string): ShardCommand {
    const { random } = this;
    const known = this.receipts.length > 0 && random.chance(0.9) ? random.pick(this.receipts) : undefined;
    const receipt = known ?? { queue, message: 1 + random.int(60), attempt: 1, nonce: 5 };
    const receipts = [receipt];
    const rival = random.chance(0.2) ? this.receipts.at(-1) : undefined;
    if (rival?.queue === receipt.queue) receipts.push(rival);
    const named = random.chance(0.97) ? receipt.queue : queue;
    if (random.chance(0.1)) return { type: "giveBack", queue: named, receipts };
    if (this.level >= WORKER_LEVEL && random.chance(0.1)) {
      return { type: "settle", queue: named, receipts, settlement: { type: "deadLetter", reason: "hopeless" } };
    }
    const draw = random.next();
    if (draw < 0.45) return { type: "settle", queue: named, receipts, settlement: { type: "ack" } };
    if (draw < 0.6)
      return {
        type: "settle",
        queue: named,
        receipts,
        settlement: { type: "extend", visibilityMs: 100 + random.int(300) },
      };
    const delayMs = random.chance(0.5) ? random.int(200) : undefined;
    const reason = this.isCorrected && random.chance(0.5) ? `because ${random.int(100)}` : undefined;
    return { type: "settle", queue: named, receipts, settlement: { type: "nack", delayMs, reason } };
  }

  private changes(queue: string) {
    const { random } = this;
    if (queue === "limited") return { rateLimit: random.int(4), rateIntervalMs: 100 + random.int(300) };
    return {
      visibilityMs: 100 + random.int(300),
      ...(random.chance(0.5) && { maxDeliveries: random.int(4) }),
      ...(random.chance(0.5) && { backoffMs: random.int(100) }),
      ...(random.chance(0.4) && { maxInFlight: random.int(4) }),
      ...(random.chance(0.3) && { expiresMs: random.chance(0.5) ? 0 : 300 }),
      ...(random.chance(0.3) && { dedupeWindowMs: random.int(300) }),
    };
  }
}

/** Limits under which most bodies are paged out. */
const CRAMPED = { ...small, maxHotBytes: 8, pageBytes: 12, headMessages: 2, minPagedBodyBytes: 2 };

function run(seed: number, commands: number, level = FEATURE_LEVEL): { harness: Harness; model: Model } {
  const random = new Prng(seed);
  const source = new RandomCommands(random, level);
  const harness = new Harness({ ...(seed % 2 === 0 ? CRAMPED : small), maxReceiveBytes: 12 }, 1, level);
  const results = new Map<number, ShardResult | undefined>();
  const model = new Model(harness.bounds, (sequence, result) => results.set(sequence, result), level);
  const asked = new Map<number, ShardCommand>();
  harness.outcomes.length = 0;
  model.nowMs = harness.nowMs;
  for (let i = 0; i < commands; i++) {
    results.clear();
    if (random.chance(0.2)) {
      harness.pass(random.int(200));
      model.pass(harness.nowMs);
    } else {
      harness.nowMs += random.int(10);
      // The model sees only the time of the last entry.
      model.nowMs = harness.nowMs;
      const sequence = ++harness.sequence;
      const command = source.next(sequence, harness.machine);
      asked.set(sequence, command);
      harness.entry({ ingress: 1, sequence, floor: 1, idempotencyKey: undefined, command });
      model.apply(sequence, command);
    }
    const told = new Map(harness.outcomes.splice(0).map(({ sequence, result }) => [sequence, result]));
    expect(told).toEqual(results);
    for (const [sequence, result] of told) source.learn(sequence, asked.get(sequence)!, result);
    if (i % 10 === 0) compare(harness, model);
    if (random.chance(0.02) && isServed(level)) {
      const copy = harness.restored();
      expect(snapshotOf(copy)).toBe(snapshotOf(harness.machine));
      expect([copy.stateHash(), copy.digest()]).toEqual([harness.machine.stateHash(), harness.machine.digest()]);
      harness.machine = copy;
    }
  }
  return { harness, model };
}

/** Checks that replaying the whole log gives the same state as the harness's restored machine. */
function expectSameAfterReplay({ machine, log, bounds }: Harness): void {
  const other = new ShardMachine(bounds);
  for (const entry of log) other.apply(entry, () => {});
  expect(other.stateHash()).toBe(machine.stateHash());
  expect(snapshotOf(other)).toBe(snapshotOf(machine));
}

function compare(harness: Harness, model: Model): void {
  let messages = 0;
  for (const name of QUEUES) {
    const view = harness.machine.queues.view(name);
    const counts = { ready: view.ready, delayed: view.delayed, in_flight: view.inFlight, dead: view.dead };
    for (const state of STATES) {
      const expected = model.where(name, state);
      messages += expected.length;
      expect([name, state, counts[state]]).toEqual([name, state, expected.length]);
      const shown = harness.machine.queues.messages(name, state, 0, 10_000);
      expect(shown.map((each) => [each.message, each.attempt, each.failures, each.reason, bodyOf(each)])).toEqual(
        expected.map((each) => [each.number, each.attempt, each.failures, each.reason, bodyOf(each)]),
      );
    }
    const bytes = model.messages.filter(({ queue }) => queue === name).reduce((sum, { body }) => sum + body.length, 0);
    expect(view.bytes).toBe(bytes);
  }
  expect(harness.machine.queues.counts.messages).toBe(messages);
}

describe("the queue machine matches the reference model", () => {
  // Rules U1 and U5.
  test.each(variedSeeds(0, 40))("with the random commands of seed %i", (seed) => {
    run(seed, 400);
  });

  test("in runs that isolate suspects, and reach all that SQS needs", () => {
    const { isolations, effects } = run(52, 2_500).model;
    for (const [name, count] of Object.entries({ isolations, ...effects })) expect(count, name).toBeGreaterThan(1);
  });

  test("below LEVEL_0_4, where a suspect gets one more delivery", () => {
    expect(run(50, 1_500, LEVEL_0_4 - 1).model.isolations).toBeGreaterThan(1);
  });

  test.each(variedSeeds(0, 5))("below WORKER_LEVEL, with seed %i", (seed) => {
    run(seed, 400, WORKER_LEVEL - 1);
  });

  test.each(variedSeeds(0, 15))("below CORRECTIONS_LEVEL, with seed %i", (seed) => {
    run(seed, 400, CORRECTIONS_LEVEL - 1);
  });

  test("and writes the same snapshot whether or not it was restored", () => {
    for (const seed of variedSeeds(100, 10)) expectSameAfterReplay(run(seed, 300).harness);
  });

  test("and has the same state hash however much it pages out", () => {
    const { machine, log, bounds } = run(100, 400).harness;
    const roomy = new ShardMachine({ ...limits, maxReceiveBytes: bounds.maxReceiveBytes });
    for (const entry of log) roomy.apply(entry, () => {});
    expect(roomy.digest()).not.toBe(machine.digest());
    expect(roomy.stateHash()).toBe(machine.stateHash());
  });

  // Rule D8.
  test("with lists long enough to be paged", () => {
    const harness = new Harness(small);
    const bodies: string[] = [];
    for (let i = 0; i < 3_000; i++) {
      bodies.push(`body ${i}`);
      if (bodies.length % 7 === 0) harness.publish("long", ...bodies.slice(-7));
    }
    const published = bodies.length - (bodies.length % 7);
    expect(harness.machine.queues.view("long").ready).toBe(published);
    harness.machine = harness.restored();
    const got: string[] = [];
    for (
      let taken = harness.receive("long", { max: 9 });
      taken!.length > 0;
      taken = harness.receive("long", { max: 9 })
    ) {
      got.push(...taken!.map(({ body }) => new TextDecoder().decode(body)));
      harness.ack("long", ...taken!);
    }
    expect(got).toEqual(bodies.slice(0, published));
    expect(harness.machine.queues.counts).toMatchObject({ messages: 0, bytes: 0, inFlight: 0 });
  });
});

describe.each([CORRECTIONS_LEVEL, WORKER_LEVEL, CONTINUITY_LEVEL, SQS_LEVEL, LEVEL_0_4, BASE_LEVEL])(
  "a group that rises from below feature level %i",
  (level) => {
    test("has the same state on replicas that were restored afterwards and never", () => {
      for (const seed of variedSeeds(200, 15)) {
        const random = new Prng(seed);
        const source = new RandomCommands(random, level - 1);
        const harness = new Harness(seed % 2 === 0 ? CRAMPED : small, 1, level - 1);
        for (let i = 0; i < 300; i++) {
          if (i === 150) harness.raise((source.level = BASE_LEVEL));
          if (random.chance(0.1)) harness.pass(random.int(200));
          const command = source.next(harness.sequence + 1, harness.machine);
          source.learn(harness.sequence + 1, command, harness.ask(command));
          if (i === 150 || (i > 150 && random.chance(0.03))) harness.machine = harness.restored();
        }
        expectSameAfterReplay(harness);
      }
    });
  },
);
