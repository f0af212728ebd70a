/** A shard replays an old log as its release did, and gets the bounds of later levels once it is raised (rule R7). */
import { describe, expect, test } from "bun:test";
import { BASE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";
import { decodeAnswer, encodeAnswer } from "../../../../src/core/shard/queries.ts";
import { LEVEL_0_4 } from "../../../support/levels.ts";
import { BOUNDS_COMMANDS, SET_JOB_BOUND } from "../../../support/queues/queue-commands.ts";
import { Harness, message, small } from "./harness.ts";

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

// The release of that level has computed the hash. It must never change.
test("a shard at level 14 skips the commands that set bounds", () => {
  const shard = shardAt(LEVEL_0_4);
  expect(BOUNDS_COMMANDS.map((command) => shard.ask(command))).toEqual(BOUNDS_COMMANDS.map(() => undefined));
  expect(shard.machine.stateHash()).toBe(5_158_643_205_062_628);
  expect(shard.machine.hasUnreadableEntry).toBe(false);
});

describe("a shard that has risen from level 14", () => {
  function bounded(): Harness {
    const shard = shardAt(LEVEL_0_4);
    shard.raise(BASE_LEVEL);
    shard.ask({ type: "setDefaultBounds", maxMessages: 30, maxBytes: undefined });
    shard.ask({ type: "configure", queue: "plain", changes: { maxBytes: 100 } });
    shard.ask(SET_JOB_BOUND);
    shard.machine = shard.restored();
    return shard;
  }

  test("keeps its bounds in a snapshot", () => {
    const shard = bounded();
    expect(shard.machine.jobs.boundBytes).toBe(300);
    expect(() => shard.publish("sqs", "one too many")).toThrow("queueMaxMessages");
  });

  test("reports them to other nodes", () => {
    const answer = bounded().machine.query({ type: "queues", prefix: "", after: "", limit: 10 }, 2_000);
    expect(decodeAnswer(encodeAnswer(answer))).toMatchObject({
      queues: [{ bounds: { maxMessages: 30, maxBytes: 100 } }, { sqs: { retentionMs: 60_000 } }],
    });
  });
});
