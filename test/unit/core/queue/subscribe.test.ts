/** Subscriptions in the queue machine (rule U4). The conformance suite covers what both stores share. */
import { expect, test } from "bun:test";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { limitReached } from "../../../../src/core/machine/types.ts";
import type { ShardCommand } from "../../../../src/core/shard/commands.ts";
import { decodeResult, encodeResult } from "../../../../src/core/shard/results.ts";
import type { TakenMessage } from "../../../../src/core/queue/results.ts";
import type { Subscribe } from "../../../../src/core/queue/subscribe.ts";
import { fixedAndVariedSeeds, fixedSeeds } from "../../../support/seed.ts";
import { Harness, message, small, snapshotOf, subscribing } from "./harness.ts";

test("a cancel returns the deliveries and keeps the acks", () => {
  const shard = new Harness();
  shard.publish("q", "a", "b");
  shard.ask(subscribing({ acks: [shard.take("q")] }));
  shard.ask({ type: "cancel", ingress: shard.ingress, sequence: shard.sequence });
  expect(shard.machine.queues.view("q")).toMatchObject({ acked: 1, returned: 1, ready: 1 });
});

// Rule Q2.
test.each(["maxReceivers", "maxRequestClients"])("%s refuses only a request that has had no effect", (limit) => {
  const shard = new Harness({ ...limits, [limit]: 0 });
  shard.publish("q", "a");
  expect(shard.ask(subscribing({ acks: [shard.take("q")], waitMs: 1 }))).toMatchObject({ type: "received" });
  expect(shard.machine.queues.counts.messages).toBe(0);
  expect(shard.ask(subscribing({ waitMs: 1 }))).toEqual(limitReached(limit));
});

test("a subscription lasts while it has deliveries, and then frees its place and its queue", () => {
  const shard = new Harness({ ...limits, maxRequestClients: 1, maxQueues: 1 });
  shard.publish("q", "a");
  shard.ask(subscribing({ visibilityMs: 2 * limits.requestClientKeepMs }));
  shard.pass(limits.requestClientKeepMs);
  shard.ask(subscribing({ epoch: 2, held: [], max: 0 }));
  shard.ack("q", shard.take("q"));
  expect(shard.ask(subscribing({ queue: "other" }))).toEqual(limitReached("maxQueues"));
  shard.pass(limits.requestClientKeepMs);
  expect(shard.ask(subscribing({ queue: "other" }))?.type).toBe("received");
});

/** Three workers on a network that loses, delays and repeats requests, and loses replies. */
class Workers {
  readonly steady = new Harness(small);
  readonly restored = new Harness(small);
  readonly workers = [1, 2, 3].map((subscription) => ({ subscription, epoch: 1, started: [] as TakenMessage[] }));
  private readonly sent: Subscribe[] = [];
  /** By sequence: the requests whose replies will reach their worker. */
  private readonly heard = new Map<number, Subscribe>();

  constructor(private readonly random: Prng) {}

  step(): void {
    const { random } = this;
    if (random.chance(0.1)) this.restored.machine = this.restored.restored();
    if (random.chance(0.3)) {
      const messages = [message("a", { priority: random.int(3), groupKey: random.pick([undefined, undefined, "g"]) })];
      return this.apply({ type: "publish", queue: "q", wallMs: 1, messages });
    }
    if (this.sent.length > 0 && random.chance(0.3)) return this.apply(random.pick(this.sent.slice(-20)));
    const worker = random.pick(this.workers);
    const acks = worker.started.splice(0, random.int(2));
    const held = random.chance(0.2) ? [...worker.started] : undefined;
    if (held !== undefined) worker.epoch += 1;
    const { subscription, epoch } = worker;
    const command = subscribing({ subscription, epoch, acks, held, max: random.int(4), waitMs: random.int(2) });
    this.sent.push(command);
    if (random.chance(0.2)) return;
    if (random.chance(0.8)) this.heard.set(this.steady.sequence + 1, command);
    this.apply(command);
  }

  apply(command: ShardCommand): void {
    for (const shard of [this.steady, this.restored]) shard.ask(command);
    for (const { sequence, result } of this.steady.outcomes.splice(0)) {
      if (result?.type !== "received" && result?.type !== "partlyAcked") continue;
      expect(decodeResult(encodeResult(result))).toEqual(result);
      const request = this.heard.get(sequence);
      const worker = this.workers.find(({ subscription }) => subscription === request?.subscription);
      if (worker?.epoch === request?.epoch) worker?.started.push(...result.messages);
    }
  }

  get started(): string[] {
    return this.workers.flatMap(({ started }) => started.map((each) => `${each.message}/${each.attempt}`)).sort();
  }

  get inFlight(): string[] {
    return this.steady.machine.queues
      .messages("q", "in_flight", 0, 1_000)
      .map((each) => `${each.message}/${each.attempt}`)
      .sort();
  }
}

test("seeded workers never lose a started message, and their resumes return all others", () => {
  const fixed = fixedSeeds(1, 30);
  for (const seed of fixedAndVariedSeeds(1, 30)) {
    const run = new Workers(new Prng(seed));
    for (let step = 0; step < 300; step++) {
      run.step();
      const { started, inFlight } = run;
      expect(
        started.filter((each) => !inFlight.includes(each)),
        `seed ${seed}`,
      ).toEqual([]);
    }
    for (const worker of run.workers) {
      run.apply(
        subscribing({ subscription: worker.subscription, epoch: ++worker.epoch, held: worker.started, max: 0 }),
      );
    }
    expect(run.inFlight).toEqual(run.started);
    if (fixed.includes(seed)) expect(run.steady.machine.queues.view("q").returned).toBeGreaterThan(0);
    for (const shard of [run.steady, run.restored]) shard.pass(limits.requestClientKeepMs);
    expect(snapshotOf(run.restored.machine)).toBe(snapshotOf(run.steady.machine));
    expect(run.steady.machine.nextDeadlineMs()).toBeUndefined();
  }
});
