// What an idempotency key remembers is small, and a retry still gets the whole result (rule Q1).
import { expect, test } from "bun:test";
import type { JobCommand } from "../../../../src/core/jobs/commands.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { limitReached } from "../../../../src/core/machine/types.ts";
import type { ShardCommand } from "../../../../src/core/shard/commands.ts";
import { newJob } from "../../../support/jobs/test-table.ts";
import { LEVEL_0_7, LEVEL_0_8 } from "../../../support/levels.ts";
import { bytesOf, Harness, message } from "./harness.ts";

const request = (command: JobCommand, memo = ""): ShardCommand => ({
  type: "jobs",
  prefix: "bull",
  commands: [command],
  request: { fingerprint: 1, memo },
});
const times = <Item>(length: number, make: (at: number) => Item) => Array.from({ length }, (_, at) => make(at));
const publish = (messages: ReturnType<typeof message>[]): ShardCommand => ({
  type: "publish",
  queue: "q",
  wallMs: 1,
  messages,
});
const add = (ids: string[], data = new Uint8Array(1)) =>
  request({ type: "add", wallMs: 1, jobs: ids.map((id) => newJob(id, { queue: "mail", data })) });

function claim(shard: Harness): ShardCommand {
  shard.ask(add(["a"], new Uint8Array(500_000)));
  const terms = { tokens: ["t"], lockMs: 30_000, worker: undefined, limiter: undefined, groups: undefined };
  return request({ type: "claim", queue: "mail", wallMs: 1, claim: terms }, "t");
}

function ack(shard: Harness): ShardCommand {
  shard.publish("q", ...times(1_000, String));
  return { type: "settle", queue: "q", receipts: shard.receive("q", { max: 1_000 })!, settlement: { type: "ack" } };
}

const LARGE: [string, (shard: Harness) => ShardCommand][] = [
  ["a claim of a large job", claim],
  ["a batch of jobs", () => add(times(1_000, (at) => (at % 2 === 0 ? "" : `order-${at}`)))],
  ["a batch of messages", () => publish(times(1_000, () => message("x")))],
  ["a batch of acks", ack],
];

function snapshotBytes(commandOf: (shard: Harness) => ShardCommand, key: string | undefined): number {
  const shard = new Harness();
  shard.ask(commandOf(shard), key);
  return bytesOf(shard.machine).length;
}

test.each(LARGE)("the key of %s takes little room", (_, commandOf) => {
  expect(snapshotBytes(commandOf, "k") - snapshotBytes(commandOf, undefined)).toBeLessThan(100);
});

test.each(LARGE)("the retry of %s gets the first result, also after an upgrade or a restart", (_, commandOf) => {
  for (const level of [LEVEL_0_7, LEVEL_0_8]) {
    const shard = new Harness(limits, 1, level);
    const command = commandOf(shard);
    const first = shard.ask(command, "k");
    expect(first?.type).not.toBe("error");
    shard.raise(LEVEL_0_8);
    shard.machine = shard.restored();
    expect(shard.ask(command, "k")).toEqual(first);
  }
});

test("the remembered results have a limit, which ends with their keys", () => {
  const shard = new Harness({ ...limits, maxKeptReplyBytes: 1_000 });
  // Duplicates have no short form.
  const command = publish(times(1_000, () => message("x", { dedupeId: "d" })));
  const first = shard.ask(command, "first");
  shard.machine = shard.restored();
  expect(shard.ask(command, "second")).toEqual(limitReached("maxKeptReplyBytes"));
  expect(shard.ask(command, "first")).toEqual(first);
  shard.pass(limits.idempotencyKeyKeepMs);
  expect(shard.ask(command, "second")?.type).toBe("published");
});
