/** Request ids in the queue machine (rule Q1). The conformance suite covers what both stores share. */
import { expect, test } from "bun:test";
import { queueOperationOptions } from "../../../../src/node/engine/shards/queue-protocol.ts";
import { DecodeError } from "../../../../src/core/kernel/bytes.ts";
import { LEVEL_0_2 } from "../../../support/levels.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { limitReached } from "../../../../src/core/machine/types.ts";
import type { BasicCommand } from "../../../../src/core/queue/commands.ts";
import { decodeCommand, encodeCommand, type ShardCommand } from "../../../../src/core/shard/commands.ts";
import { decodeResult, encodeResult, type ShardResult } from "../../../../src/core/shard/results.ts";
import { variedSeeds } from "../../../support/seed.ts";
import { bytesOf, Harness, message, snapshotOf, subscribing } from "./harness.ts";

const PUBLISH = { type: "publish", queue: "q", wallMs: 1, messages: [message("a")] } as const;
const PURGE = { type: "purge", queue: "q", part: "live" } as const;
const ENVELOPE = { ingress: 1, sequence: 1, floor: 1, idempotencyKey: undefined };

function numbered(client: number, sequence: number, floor = 1, command: BasicCommand = PUBLISH): ShardCommand {
  return { type: "numbered", id: { client, sequence, floor }, command };
}

test("120,000 publishes use no key and no dedupe id, and leave only the results above the floor", () => {
  const tight = { maxIdempotencyKeys: 0, maxDedupeIds: 0, maxRequestResults: 80 };
  const shard = new Harness({ ...limits, ...tight, maxOperationWindow: 1_000_000 });
  for (let i = 1; i <= 120_000; i++) {
    const sequence = ++shard.sequence;
    shard.entry({ ...ENVELOPE, sequence, floor: sequence, command: numbered(7, i, Math.max(1, i - 63)) });
  }
  expect(shard.ask(PURGE)).toEqual({ type: "counted", count: 120_000 });
  expect(bytesOf(shard.machine).length).toBeLessThan(1_500);
  shard.pass(limits.requestClientKeepMs);
  const once = new Harness();
  once.ask(PUBLISH);
  once.ask(PURGE);
  once.pass(limits.requestClientKeepMs);
  // Only the counters take more bytes than after a single publish.
  expect(bytesOf(shard.machine).length).toBeLessThan(bytesOf(once.machine).length + 30);
});

// Rules Q2, R9.
test.each(["maxRequestClients", "maxRequestResults"])("at %s, repeats and acks pass until clients expire", (limit) => {
  const shard = new Harness({ ...limits, [limit]: 10 });
  const first = shard.ask(numbered(1, 1));
  for (let client = 2; client <= 9; client++) shard.ask(numbered(client, 1));
  shard.machine = shard.restored();
  expect(shard.ask(numbered(10, 1))).toEqual(limitReached(limit));
  const ack = { type: "settle", queue: "q", receipts: [shard.take("q")], settlement: { type: "ack" } } as const;
  expect(shard.ask(numbered(11, 1, 1, ack))).toEqual({ type: "settled", ends: ["done"] });
  shard.pass(limits.requestClientKeepMs - 1);
  expect(shard.ask(numbered(1, 1))).toEqual(first);
  shard.pass(1);
  expect(shard.ask(numbered(10, 1))?.type).toBe("published");
  expect(shard.ask(numbered(1, 1))).toEqual(first);
});

// Rule R9.
test("a purge uses the reserve of its ingress, but not that of the replicated keys, as in release 0.4.0", () => {
  const shard = new Harness({ ...limits, maxIdempotencyKeys: 10 });
  for (let key = 1; key <= 9; key++) expect(shard.ask(PURGE, `${key}`)?.type).toBe("counted");
  expect(shard.ask(PURGE, "10")).toEqual(limitReached("maxIdempotencyKeys"));
  for (const purge of [PURGE, numbered(1, 1, 1, PURGE)]) {
    expect(queueOperationOptions(purge, undefined).reserved).toBe(true);
  }
});

test("a long result counts as several, until the floor passes it", () => {
  const shard = new Harness({ ...limits, maxRequestResults: 10 });
  shard.ask(
    numbered(1, 1, 1, { ...PUBLISH, messages: Array.from({ length: 100 }, () => message("a", { dedupeId: "d" })) }),
  );
  expect(shard.ask(numbered(1, 2))).toEqual(limitReached("maxRequestResults"));
  expect(shard.ask(numbered(1, 2, 2))?.type).toBe("published");
});

test("a refused request executes when it is retried", () => {
  const shard = new Harness({ ...limits, maxMessages: 1 });
  shard.publish("q", "full");
  expect(shard.ask(numbered(1, 1))).toEqual(limitReached("maxMessages"));
  shard.ask(PURGE);
  expect(shard.ask(numbered(1, 1))?.type).toBe("published");
});

test("seeded copies in any order execute once, on a replica that is restored and on one that is not", () => {
  for (const seed of variedSeeds(1, 20)) {
    const random = new Prng(seed);
    const [steady, restored] = [new Harness(), new Harness()];
    const floors = [0, 1, 1, 1];
    const results = new Map<string, ShardResult>();
    for (let step = 0; step < 200; step++) {
      const client = 1 + random.int(3);
      const sequence = Math.max(1, floors[client]! - 2 + random.int(8));
      const floor = Math.max(1, sequence - random.int(12));
      floors[client] = Math.max(floors[client]!, floor);
      const result = steady.ask(numbered(client, sequence, floor))!;
      expect(restored.ask(numbered(client, sequence, floor))).toEqual(decodeResult(encodeResult(result)));
      const id = `${client}:${sequence}`;
      if (sequence < floors[client]) expect(result).toEqual({ type: "error", code: "stale_request" });
      else if (results.has(id)) expect(result).toEqual(results.get(id)!);
      else results.set(id, result);
      if (random.chance(0.1)) restored.machine = restored.restored();
    }
    expect(steady.machine.queues.counts.messages).toBe(results.size);
    expect(snapshotOf(restored.machine)).toBe(snapshotOf(steady.machine));
  }
});

test("a snapshot splits many clients, results and subscriptions into blocks", () => {
  const shard = new Harness({ ...limits, maxOperationWindow: 1_000_000 });
  for (let id = 2 ** 52; id < 2 ** 52 + 20_000; id++) {
    for (const command of [numbered(id, 1), numbered(1, id), subscribing({ subscription: id })]) shard.ask(command);
  }
  expect(shard.restored().digest()).toBe(shard.machine.digest());
});

test("the state hash covers a client's floor and a delivery's epoch", () => {
  const hashes = [numbered(1, 2, 1), numbered(1, 2, 2), subscribing(), subscribing({ epoch: 2 })].map((command) => {
    const shard = new Harness();
    shard.publish("q", "a");
    shard.ask(command);
    return shard.machine.stateHash();
  });
  expect(new Set(hashes).size).toBe(4);
});

// Rule R7.
test("the new commands decode only when they are whole and the level allows them", () => {
  const most = Number.MAX_SAFE_INTEGER;
  const acks = [{ message: 1, attempt: 2, nonce: 3 }];
  for (const command of [numbered(most, most, 5), subscribing({ subscription: most, acks, held: [] })]) {
    const bytes = encodeCommand({ ...ENVELOPE, command });
    expect(decodeCommand(bytes, LEVEL_0_2).command).toEqual(command);
    expect(() => decodeCommand(bytes, LEVEL_0_2 - 1)).toThrow(DecodeError);
    for (let end = 0; end < bytes.length; end++)
      expect(() => decodeCommand(bytes.subarray(0, end))).toThrow(DecodeError);
  }
  const waiting = numbered(1, 1, 1, { ...subscribing(), type: "receive" });
  expect(() => encodeCommand({ ...ENVELOPE, command: waiting })).toThrow("has no code");
});
