/** A shard at level 14 shares its log, snapshots and answers with nodes of release 0.4.0 (rule R7). */
import { describe, expect, test } from "bun:test";
import { crc32c } from "../../../../src/core/kernel/crc32c.ts";
import { LEVEL_0_4, LEVEL_0_5, LEVEL_0_6 } from "../../../support/levels.ts";
import { decodeAnswer, encodeAnswer, levelOfQuery, type ShardQuery } from "../../../../src/core/shard/queries.ts";
import { BOUNDS_COMMANDS, SET_JOB_BOUND } from "../../../support/queues/queue-commands.ts";
import { bytesOf, Harness, message, small } from "./harness.ts";

/** An SQS queue with pages and a message in flight, and a plain queue whose schedule has fired. */
function shardAt(level: number): Harness {
  const shard = new Harness(small, 1, level);
  const record = { content: "{}", retentionMs: 60_000, deadLetterQueue: "plain" };
  shard.ask({ type: "setRecord", queue: "sqs", version: 0, record, changes: { maxDeliveries: 2 } });
  shard.publish("sqs", ...Array.from({ length: 30 }, (_, n) => `message ${n}`));
  shard.take("sqs");
  shard.ask({ type: "configure", queue: "plain", changes: { rateLimit: 5 } }, "a key");
  const { dedupeId: _, ...tick } = message("tick");
  const schedule = { id: "s", cron: "* * * * *", zone: "UTC", missed: "once", message: tick } as const;
  shard.ask({ type: "setSchedule", queue: "plain", wallMs: 1, schedule });
  shard.ask({ type: "fireSchedule", queue: "plain", id: "s", instantMs: 60_000 });
  return shard;
}

const QUERIES: readonly ShardQuery[] = [
  { type: "queues", prefix: "", after: "", limit: 10 },
  { type: "record", queue: "sqs" },
];

const answersOf = ({ machine }: Harness): Uint8Array[] =>
  QUERIES.map((query) => encodeAnswer(machine.query(query, 2_000)));
const formatOf = ({ machine }: Harness): number => bytesOf(machine).readUInt32LE("MUFQUEUE".length);
const summaryOf = (bytes: Uint8Array) => ({ length: bytes.length, crc: crc32c(bytes) });

// The code of 0.4.0 has computed the expected values. They must never change.
describe("a shard at level 14", () => {
  test("has the state hash and the snapshot of 0.4.0", () => {
    const shard = shardAt(LEVEL_0_4);
    expect(formatOf(shard)).toBe(9);
    expect(shard.machine.stateHash()).toBe(5_985_123_334_760_783);
    expect(summaryOf(bytesOf(shard.machine))).toEqual({ length: 1212, crc: 1_525_704_640 });
  });

  test("answers with the bytes of 0.4.0", () => {
    const answers = answersOf(shardAt(LEVEL_0_4));
    expect(answers.map(([code]) => code)).toEqual([34, 35]);
    expect(answers.map(summaryOf)).toEqual([
      { length: 105, crc: 3_858_637_823 },
      { length: 74, crc: 2_382_020_236 },
    ]);
  });

  test("skips the commands that set bounds, because 0.4.0 cannot decode them", () => {
    const shard = shardAt(LEVEL_0_4);
    expect(BOUNDS_COMMANDS.map((command) => shard.ask(command))).toEqual(BOUNDS_COMMANDS.map(() => undefined));
    expect(shard.machine.undecodable).toBe(BOUNDS_COMMANDS.length);
    expect(shard.machine.stateHash()).toBe(5_158_643_205_062_628);
  });

  test("is not asked for its default bounds", () => {
    expect(levelOfQuery({ type: "defaultBounds" })).toBeGreaterThan(LEVEL_0_4);
  });
});

describe("a shard that has risen from level 14 to 15", () => {
  function bounded(): Harness {
    const shard = shardAt(LEVEL_0_4);
    shard.raise(LEVEL_0_5);
    shard.ask({ type: "setDefaultBounds", maxMessages: 30, maxBytes: undefined });
    shard.ask({ type: "configure", queue: "plain", changes: { maxBytes: 100 } });
    return shard;
  }

  test("keeps its bounds in queue state 10", () => {
    const shard = bounded();
    expect(formatOf(shard)).toBe(10);
    shard.machine = shard.restored();
    expect(shard.machine.queues.view("plain").bounds).toEqual({ maxMessages: 30, maxBytes: 100 });
    expect(() => shard.publish("sqs", "one too many")).toThrow("queueMaxMessages");
  });

  test("takes a bound for jobs only from level 16 on, and keeps it in queue state 11", () => {
    const shard = bounded();
    expect(shard.ask(SET_JOB_BOUND)).toBeUndefined();
    shard.raise(LEVEL_0_6);
    expect(shard.machine.jobs.boundBytes).toBe(0);
    shard.ask(SET_JOB_BOUND);
    expect(formatOf(shard)).toBe(11);
    expect(shard.restored()).toMatchObject({
      jobs: { boundBytes: 300 },
      queues: { defaultBounds: { maxMessages: 30 } },
    });
  });

  test("reports them in answers with new codes", () => {
    const answers = answersOf(bounded());
    expect(answers.map(([code]) => code)).toEqual([39, 40]);
    expect(answers.map(decodeAnswer)).toMatchObject([
      { queues: [{ bounds: { maxBytes: 100 } }, { bounds: { maxBytes: 0 }, sqs: { retentionMs: 60_000 } }] },
      { view: { bounds: { maxMessages: 30 }, sqs: { deadLetterQueue: "plain" } } },
    ]);
  });
});
