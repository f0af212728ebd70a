/** Random commands reach what the torture's short runs do not: deleted queues, vanished topics and frequent snapshots. */
import { expect, test } from "bun:test";
import { Prng } from "../../../src/core/kernel/prng.ts";
import { decodeCommand } from "../../../src/core/shard/commands.ts";
import { ShardMachine } from "../../../src/core/shard/shard-machine.ts";
import { topicCommands } from "../../../src/core/topics/commands.ts";
import { readEvents } from "../../../src/core/topics/read.ts";
import type { TopicTable } from "../../../src/core/topics/table.ts";
import { QUEUE_LIMITS, topicRun } from "../../fuzz/machine-logs.ts";
import { topicCommand, TOPICS } from "../../fuzz/random-topic-command.ts";
import { variedSeeds } from "../../support/seed.ts";
import { bodyOf, Harness } from "../core/queue/harness.ts";

/** These have no settings and no subscriptions, so they vanish in each long pause. */
const FLEETING = ["v", "w"];

test("the random commands include every command of topics", () => {
  const commands = topicRun(1, 300).log.filter(({ kind }) => kind === "command");
  const types = commands.map(({ payload }) => decodeCommand(payload).command.type);
  expect(types).toEqual(expect.arrayContaining(topicCommands.map(({ type }) => type)));
});

test.each(variedSeeds(1, 3))("seed %d: a replica that keeps restoring its snapshot has the same topics", (seed) => {
  const original = topicRun(seed, 300);
  const replica = new Harness(QUEUE_LIMITS);
  replica.machine = new ShardMachine(QUEUE_LIMITS);
  for (const entry of original.log) {
    replica.machine.apply(entry, () => {});
    if (entry.index % 25 === 0) replica.machine = replica.restored();
  }
  expect(replica.machine.digest()).toBe(original.machine.digest());
});

/** A listener that reads to the end of its topic whenever it is called. */
class Reader {
  /** The events that were published since its last read, as `POSITION BODY`. */
  due: string[] = [];
  private after: number;

  constructor(
    readonly topic: string,
    table: TopicTable,
  ) {
    this.after = table.lastPosition;
  }

  catchUp(table: TopicTable): { due: string[]; events: string[]; hasGap: boolean } {
    const result = { due: this.due.splice(0), events: [] as string[], hasGap: false };
    for (;;) {
      const page = readEvents(table, { topic: this.topic, from: "position", after: this.after, keys: ["*"], limit: 3 });
      result.events.push(...page.events.map((event) => `${event.position} ${bodyOf(event)}`));
      result.hasGap ||= page.hasGap;
      this.after = page.next;
      if (page.isLast) return result;
    }
  }
}

/** Yields the readers after each command. */
function* readersOfRun(seed: number): Generator<{ reader: Reader; table: TopicTable; random: Prng }> {
  const random = new Prng(seed);
  const shard = new Harness(QUEUE_LIMITS);
  shard.ask({ type: "setClock", wallMs: 1_800_000_000_000 });
  const table = shard.machine.topics;
  const readers = [...TOPICS, ...FLEETING].map((topic) => new Reader(topic, table));
  while (shard.index < 400) {
    const drawn = topicCommand(random, table, shard.nowMs);
    const isFleeting = drawn.type === "publishEvents" && random.chance(0.4);
    const command = isFleeting ? { ...drawn, topic: random.pick(FLEETING) } : drawn;
    const result = shard.ask(command);
    if (command.type === "publishEvents" && result?.type === "counted") {
      const { due } = readers.find(({ topic }) => topic === command.topic)!;
      due.push(...command.events.map((event, at) => `${result.count + at} ${bodyOf(event)}`));
    }
    if (command.type === "publishUniqueEvents" && result?.type === "published") {
      const { due } = readers.find(({ topic }) => topic === command.topic)!;
      for (const [at, { message, duplicate }] of result.messages.entries()) {
        if (!duplicate) due.push(`${message} ${bodyOf(command.events[at]!)}`);
      }
    }
    for (const reader of readers) yield { reader, table, random };
    if (random.chance(0.1)) shard.pass(random.pick([100, 2_000, 400_000]));
  }
}

// Rule E2.
test.each(variedSeeds(1, 3))("seed %d: a listener that keeps up gets every event, and no gap", (seed) => {
  for (const { reader, table } of readersOfRun(seed)) {
    const { due, events, hasGap } = reader.catchUp(table);
    expect(events).toEqual(due);
    expect(hasGap).toBeFalse();
  }
});

// Rule E2.
test.each(variedSeeds(1, 3))("seed %d: a listener that was away misses events only with a gap", (seed) => {
  for (const { reader, table, random } of readersOfRun(seed)) {
    if (!random.chance(0.03)) continue;
    const { due, events, hasGap } = reader.catchUp(table);
    expect(events).toEqual(hasGap ? due.slice(due.length - events.length) : due);
  }
});
