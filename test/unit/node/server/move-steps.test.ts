import { describe, expect, test } from "bun:test";
import { FEATURE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { encodeCommand, type ShardCommand } from "../../../../src/core/shard/commands.ts";
import { decodeAnswer, encodeQuery } from "../../../../src/core/shard/queries.ts";
import type { MoveTerms } from "../../../../src/core/queue/move-fields.ts";
import { ShardMachine } from "../../../../src/core/shard/shard-machine.ts";
import type { NewMessage } from "../../../../src/core/queue/types.ts";
import { nodeLimits } from "../../../../src/node/limits.ts";
import { GroupError } from "../../../../src/node/server/plumbing/groups/control-group.ts";
import { DeadLetterMover } from "../../../../src/node/server/features/queues/embedded/dead-letter-mover.ts";
import { EmbeddedQueues } from "../../../../src/node/server/features/queues/embedded/embedded-queues.ts";
import type { MovedShard } from "../../../../src/node/server/features/queues/embedded/move-steps.ts";
import { decodeEnvelope } from "../../../../src/node/server/features/queues/envelope.ts";
import { Harness, message, small, snapshotOf } from "../../core/queue/harness.ts";
import { variedSeeds } from "../../../support/seed.ts";

const BOUNDS = { ...small, headMessages: 2, maxHotMessages: 4, maxMessages: 500 };
const QUEUES = ["far", "near", "dead"];
const shardOf = (queue: string): number => (queue === "far" ? 0 : 1);
const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => `${i}`);

/** "near" shares a shard with the dead-letter queue "dead", and "far" does not. The test decides each command's fate. */
class World {
  readonly shards: readonly Harness[];
  /** `held` commands fail for the mover, and can be applied later. An `unanswered` one is applied, and fails too. */
  fateOf: (command: ShardCommand) => "applied" | "held" | "unanswered" = () => "applied";
  readonly held: (() => void)[] = [];
  hasRoom = true;
  /** A shard answers no read until its promise resolves. */
  readonly outages = new Map<Harness, Promise<void>>();

  constructor(level = FEATURE_LEVEL) {
    this.shards = [new Harness(BOUNDS, 1, level), new Harness(BOUNDS, 1, level)];
    for (const queue of QUEUES) this.setRecord(queue);
  }

  of(queue: string): Harness {
    return this.shards[shardOf(queue)]!;
  }

  ask(command: ShardCommand & { queue: string }) {
    return this.of(command.queue).ask(command);
  }

  setRecord(queue: string, hasPolicy = queue !== "dead", target = "dead"): void {
    const version = this.of(queue).machine.queues.describe(queue).record?.version ?? 0;
    const record = { content: "", retentionMs: 0, deadLetterQueue: hasPolicy ? target : undefined };
    this.ask({ type: "setRecord", queue, version, record, changes: { maxDeliveries: hasPolicy ? 1 : 0 } });
  }

  /** Publishes the messages, and fails all that the queue can deliver. */
  fail(queue: string, ...messages: (NewMessage | string)[]): void {
    const shard = this.of(queue);
    for (const each of messages) shard.publish(queue, each);
    while (shard.machine.queues.view(queue).ready > 0) shard.nack(queue, shard.take(queue), 0);
  }

  start(given: Partial<MoveTerms> = {}): void {
    const terms = { destination: undefined, sources: ["far", "near"], isSelective: false, perSecond: undefined };
    this.ask({ type: "startMoveTask", queue: "dead", wallMs: 0, terms: { ...terms, max: undefined, ...given } });
  }

  get task() {
    return this.of("dead").machine.queues.moveTasks("dead")[0];
  }

  cancel(): void {
    this.ask({ type: "endMoveTask", queue: "dead", task: this.task?.id ?? 1, end: "cancelled" });
  }

  bodies(queue: string, state: "ready" | "in_flight" | "dead" = "ready"): string[] {
    return this.of(queue)
      .machine.queues.messages(queue, state, 0, 9_999)
      .map(({ body }) => decodeEnvelope(body).body);
  }

  /** Runs ticks of a new leader, which has started from a snapshot. */
  async move(ticks = 1, afterTick = () => {}): Promise<void> {
    const shards = this.shards.map((harness, place) => this.restart(harness, place + 1));
    const backend = new EmbeddedQueues({ shards, shardOf, nonce: () => 7, wallMs: () => 0 });
    const errors: unknown[] = [];
    const warn = (fields: unknown) => errors.push((fields as { error: string }).error);
    const mover = new DeadLetterMover(shards, { backend, wallMs: () => 0, hasRoom: () => this.hasRoom }, { warn });
    for (let tick = 0; tick < ticks; tick++) {
      mover.tick();
      await new Promise(setImmediate);
      afterTick();
    }
    expect(errors.filter((error) => error !== "QueueError: outcome_unknown")).toEqual([]);
  }

  private restart(harness: Harness, group: number): MovedShard {
    const machine = (harness.machine = harness.restored());
    const submit = async (command: ShardCommand) => {
      const fate = this.fateOf(command);
      if (fate === "applied") return harness.ask(command)!;
      if (fate === "held") this.held.push(() => harness.ask(command));
      else harness.ask(command);
      throw new GroupError("outcome_unknown");
    };
    return {
      group,
      machine,
      client: { submit, close() {} },
      read: async (query) => {
        if (this.outages.has(harness)) await this.outages.get(harness);
        return decodeAnswer(machine.answer(encodeQuery(query), 0));
      },
      hasLevel: async (level) => machine.featureLevel >= level,
      leads: () => true,
    };
  }
}

async function withLetters(...letters: (NewMessage | string)[]): Promise<World> {
  const world = new World();
  world.fail("far", ...letters);
  await world.move();
  return world;
}

// Rule D12.
test.each(["dead", "far"])("without room for new data, messages move as fast as %p is consumed", async (target) => {
  const world = new World();
  world.fail("far", ...numbers(250));
  if (target === "far") {
    await world.move();
    world.start();
  }
  world.hasRoom = false;
  const shard = world.of(target);
  for (const first of [0, 100, 200]) {
    await world.move();
    await world.move();
    expect(world.bodies(target)).toEqual(numbers(250).slice(first, first + 100));
    while (shard.machine.queues.view(target).ready > 0) shard.ack(target, shard.take(target));
  }
});

test("without room for new data, a receiver that deletes nothing gets one batch of one source", async () => {
  const world = new World();
  for (const source of ["far", "near"]) world.fail(source, ...numbers(150));
  world.hasRoom = false;
  await world.move();
  expect(world.bodies("dead")).toHaveLength(100);
  while (world.bodies("dead").length > 0) world.of("dead").nack("dead", world.of("dead").take("dead"), 60_000);
  await world.move();
  expect(world.bodies("dead")).toEqual([]);
});

test("without room for new data, a target gets no second batch while the first is on its way", async () => {
  const world = new World();
  for (const source of ["far", "near"]) world.fail(source, source);
  world.hasRoom = false;
  world.fateOf = ({ type }) => (type === "offerMove" ? "held" : "applied");
  await world.move(3);
  expect(world.held).toHaveLength(1);
});

test("without room for new data, moves that failed to begin do not block their target", async () => {
  const world = new World();
  for (const source of ["far", "near"]) world.fail(source, source);
  world.fateOf = () => (world.hasRoom ? "held" : "applied");
  await world.move(30, () => (world.hasRoom = false));
  expect(world.bodies("dead")).toHaveLength(1);
});

describe("without room for new data, of two dead-letter queues", () => {
  function withTwoTargets() {
    const world = new World();
    world.setRecord("far", false);
    world.setRecord("near", true, "far");
    world.setRecord("other");
    for (const source of ["near", "other"]) world.fail(source, source);
    world.hasRoom = false;
    return world;
  }

  test.each([1, 2])("one gets a batch in each of %i ticks", async (ticks) => {
    const world = withTwoTargets();
    await world.move(ticks);
    expect([...world.bodies("far"), ...world.bodies("dead")]).toHaveLength(ticks);
  });

  test("only one gets a batch when their shards return together", async () => {
    const world = withTwoTargets();
    const { promise, resolve } = Promise.withResolvers<void>();
    for (const shard of world.shards) world.outages.set(shard, promise);
    await world.move(2);
    resolve();
    await new Promise(setImmediate);
    expect([...world.bodies("far"), ...world.bodies("dead")]).toHaveLength(1);
  });

  test("the second is served although the first always has work", async () => {
    const world = withTwoTargets();
    world.fail("near", ...numbers(150));
    await world.move(2, () => world.ask({ type: "purgeAll", queue: "far" }));
    expect(world.bodies("dead")).toEqual(["other"]);
  });

  test("one is served while the other's shard is down", async () => {
    const world = withTwoTargets();
    world.outages.set(world.of("far"), new Promise(() => {}));
    await world.move(2);
    expect(world.bodies("dead")).toEqual(["other"]);
  });
});

describe("a move task", () => {
  test("keeps its rate across leaders, and makes up for no pause", async () => {
    const world = await withLetters(...numbers(20));
    world.start({ perSecond: 3 });
    const moved = [];
    for (const ms of [0, 999, 1, 60_000, 0]) {
      world.of("dead").pass(ms);
      await world.move();
      moved.push(world.task!.moved);
    }
    expect([moved, world.bodies("far")]).toEqual([[3, 3, 6, 9, 9], numbers(9)]);
  });

  test("does not take a message again that has failed again", async () => {
    const world = await withLetters("1", "2");
    world.start({ perSecond: 1 });
    for (let second = 0; second < 4; second++) {
      await world.move();
      world.fail("far");
      world.of("dead").pass(1_000);
    }
    expect([world.task, world.bodies("dead")]).toMatchObject([{ end: "completed", moved: 2 }, ["1", "2"]]);
  });

  test("is cancelled only after its open move has ended", async () => {
    const world = await withLetters(...numbers(150));
    world.fateOf = ({ type }) => (type === "offerMove" ? "unanswered" : "applied");
    world.start();
    await world.move();
    world.cancel();
    expect(world.task).toMatchObject({ isCancelling: true, end: undefined });
    world.fateOf = () => "applied";
    await world.move();
    expect(world.task).toMatchObject({ end: "cancelled", moved: 100 });
    expect([...world.bodies("far"), ...world.bodies("dead")]).toEqual(numbers(150));
  });

  test("can be cancelled while its target's shard is full, and a late offer is refused", async () => {
    const world = await withLetters("1");
    world.start();
    world.fateOf = ({ type }) => (type === "offerMove" && world.held.length === 0 ? "held" : "applied");
    await world.move();
    world.of("far").publish("far", ...numbers(BOUNDS.maxMessages));
    world.cancel();
    await world.move();
    world.ask({ type: "purgeAll", queue: "far" });
    world.held[0]!();
    expect([world.task!.end, world.bodies("dead"), world.bodies("far")]).toEqual(["cancelled", ["1"], []]);
  });

  test.each([
    ["unanswered", 2],
    ["held", 0],
  ] as const)("counts exactly what has arrived if a purge meets an offer that is %s", async (fate, moved) => {
    const world = await withLetters(...numbers(5));
    world.start({ perSecond: 2 });
    world.fateOf = ({ type }) => (type === "offerMove" ? fate : "applied");
    await world.move();
    world.ask({ type: "purgeAll", queue: "dead" });
    world.fateOf = () => "applied";
    await world.move();
    for (const apply of world.held) apply();
    expect([world.task, world.bodies("far")]).toMatchObject([{ end: "completed", moved }, numbers(moved)]);
    expect(world.of("dead").machine.queues.view("dead")).toMatchObject({ bytes: 0, purged: 5 - moved, sqs: { moved } });
  });

  test("still serves the other sources after one is deleted", async () => {
    const world = await withLetters("1");
    world.fail("near", "2");
    await world.move();
    world.start();
    world.ask({ type: "deleteQueue", queue: "far" });
    await world.move();
    expect([world.task!.end, world.bodies("dead"), world.bodies("near")]).toEqual(["missing_target", ["1"], ["2"]]);
  });

  test("fails without a loss if its target is gone, and a late offer does not reach a new one", async () => {
    const world = await withLetters("1");
    world.start();
    world.fateOf = ({ type }) => (type === "offerMove" && world.held.length === 0 ? "held" : "applied");
    await world.move();
    world.ask({ type: "deleteQueue", queue: "far" });
    await world.move();
    world.setRecord("far");
    world.held[0]!();
    expect([world.task!.end, world.bodies("dead"), world.bodies("far")]).toEqual(["missing_target", ["1"], []]);
  });

  test("waits for a group that a receiver holds, and keeps its order", async () => {
    const world = await withLetters(...numbers(3).map((body) => message(body, { groupKey: "g" })));
    const first = world.of("dead").take("dead");
    world.start();
    await world.move();
    world.fateOf = () => (world.of("dead").nack("dead", first, 0), "applied");
    for (let i = 0; i < 2; i++) await world.move();
    expect([world.task!.end, world.bodies("far")]).toEqual(["completed", numbers(3)]);
    expect(world.task).toMatchObject({ moved: 3, toMove: 3 });
  });

  test("for one source ends with a total that leaves out the others", async () => {
    const world = await withLetters("1");
    world.fail("near", "2");
    await world.move();
    world.start({ sources: ["near"], isSelective: true });
    await world.move();
    expect(world.task).toMatchObject({ end: "completed", moved: 1, toMove: 1 });
  });

  test("finds the messages of one source behind pages of others, up to its limit", async () => {
    const world = await withLetters(...numbers(250));
    world.fail("near", "a", "b", "c");
    await world.move();
    world.start({ sources: ["near"], isSelective: true, max: 2 });
    await world.move();
    expect([world.task!.end, world.bodies("near"), world.bodies("dead")]).toEqual([
      "completed",
      ["a", "b"],
      [...numbers(250), "c"],
    ]);
  });
});

// Rule U6.
describe("a move between queues", () => {
  test("is not repeated if an old log has published its copy, and not yet dropped the dead letter", async () => {
    const world = new World();
    world.fail("far", "1");
    const [letter] = world.of("far").machine.queues.messages("far", "dead", 0, 1);
    const dedupeId = `moved:${shardOf("far") + 1}-${letter!.message}:${letter!.attempt}`;
    world.of("dead").publish("dead", message("1", { dedupeId }));
    await world.move();
    expect(world.bodies("far", "dead")).toEqual([]);
    expect(world.bodies("dead")).toEqual(["1"]);
  });

  test.each([
    ["deleteQueue", "dead"],
    ["deleteQueue", "far"],
    ["purgeAll", "far"],
  ] as const)("leaves nothing behind after %s of its source %s", async (type, queue) => {
    const world = await withLetters("1");
    if (queue === "dead") world.start();
    else world.fail("far", "2");
    world.fateOf = (command) => (command.type === "finishMove" ? "held" : "applied");
    await world.move();
    expect(world.ask({ type, queue })).toMatchObject({ count: 1 });
    world.setRecord(queue);
    world.held[0]!();
    const machine = world.of(queue).restored();
    expect([machine.queues.view(queue), [...machine.queues.dueMoves()]]).toMatchObject([{ bytes: 0, inFlight: 0 }, []]);
  });

  test("arrives although its shard has lost the entries of later ids", async () => {
    const world = new World();
    const arrivals = [{ message: message("earlier"), reason: undefined }];
    world.ask({ type: "offerMove", queue: "dead", wallMs: 0, shard: 1, slot: 0, id: 99, arrivals });
    world.fail("far", "1");
    await world.move();
    expect(world.bodies("dead")).toEqual(["earlier", "1"]);
  });

  test("fits into one proposal with the largest messages", async () => {
    const world = new World();
    world.fail(
      "far",
      ...[500_000, 500_000, limits.maxBodyBytes].map((size) => JSON.stringify('"'.repeat(size / 2 - 1))),
    );
    const { bytes } = world.of("far").machine.queues.view("far");
    world.fateOf = (command) => {
      const entry = encodeCommand({ ingress: 1, sequence: 1, floor: 1, idempotencyKey: undefined, command });
      return entry.length <= nodeLimits.maxProposalBytes ? "applied" : "held";
    };
    await world.move();
    world.start();
    await world.move();
    expect(world.of("far").machine.queues.view("far")).toMatchObject({ ready: 3, bytes, sqs: { moved: 3 } });
  });

  const seeds = variedSeeds(0, Number(process.env["MUFAKAT_SIM_SEEDS"] ?? 200) / 20);
  test.each(seeds)("loses and doubles nothing, with the faults of seed %i", async (seed) => {
    const random = new Prng(seed);
    const world = new World();
    const expected = new Set<string>();
    world.fateOf = () => (random.chance(0.6) ? "applied" : random.pick(["held", "unanswered"] as const));
    for (let step = 0; step < 250; step++) {
      act(world, random, expected, step);
      if (random.chance(0.3)) await world.move();
    }
    world.fateOf = () => "applied";
    world.cancel();
    for (const apply of world.held) apply();
    for (const shard of world.shards) shard.pass(60_000);
    await world.move();
    expect(QUEUES.flatMap((queue) => world.bodies(queue)).sort()).toEqual([...expected].sort());
    for (const { machine, log } of world.shards) {
      const replica = new ShardMachine(BOUNDS);
      for (const entry of log) replica.apply(entry, () => {});
      expect([replica.stateHash(), replica.queues.counts, snapshotOf(replica)]).toEqual([
        machine.stateHash(),
        machine.queues.counts,
        snapshotOf(machine),
      ]);
    }
  });
});

/** Does one thing that a client, the clock or a deposed leader may do. */
function act(world: World, random: Prng, expected: Set<string>, step: number): void {
  const queue = random.pick(QUEUES);
  const shard = world.of(queue);
  const dice = random.next();
  if (dice < 0.2) {
    const bodies = numbers(1 + random.int(6)).map((each) => `${step}.${each}`);
    const groupKey = random.pick([undefined, undefined, "g", "h"]);
    const result = world.ask({
      type: "send",
      queue,
      wallMs: 0,
      messages: bodies.map((body) => message(body, { groupKey })),
    });
    if (result?.type === "published" && result.messages.length > 0) for (const body of bodies) expected.add(body);
  } else if (dice < 0.5) {
    const result = world.ask({ type: "receiveRuns", queue, max: 5, waitMs: 0, visibilityMs: 500, nonce: 1 });
    for (const taken of result?.type === "received" ? result.messages : []) {
      if (random.chance(0.6)) shard.nack(queue, taken, 0);
      else if (random.chance(0.5))
        expect([shard.ack(queue, taken), expected.delete(decodeEnvelope(taken.body).body)]).toEqual([["done"], true]);
    }
  } else if (dice < 0.6)
    world.start({ perSecond: random.pick([undefined, 3]), destination: random.pick([undefined, "far"]) });
  else if (dice < 0.63) world.cancel();
  else if (dice < 0.75) world.held[random.int(world.held.length + 1)]?.();
  else if (dice < 0.87) shard.pass(random.pick([300, 1_000, 3_600_000]));
  else if (dice < 0.97) world.setRecord(queue, queue !== "dead" && random.chance(0.8));
  else deleteIfSettled(world, queue, expected);
}

/** During an open move, the test could not tell which messages the deletion has dropped. */
function deleteIfSettled(world: World, queue: string, expected: Set<string>): void {
  if ([...world.of(queue).machine.queues.dueMoves()].some((due) => due.queue === queue && "move" in due)) return;
  for (const state of ["ready", "in_flight", "dead"] as const)
    for (const body of world.bodies(queue, state)) expected.delete(body);
  world.ask({ type: "deleteQueue", queue });
}
