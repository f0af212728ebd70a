import { describe, expect, test } from "bun:test";
import { encodeCommand, type ShardCommand } from "../../../../src/core/shard/commands.ts";
import { decodeResult, encodeResult, type ShardResult } from "../../../../src/core/shard/results.ts";
import {
  decodeAnswer,
  encodeAnswer,
  decodeQuery,
  encodeQuery,
  type ShardQuery,
} from "../../../../src/core/shard/queries.ts";
import { ShardMachine } from "../../../../src/core/shard/shard-machine.ts";
import { DEFAULT_SETTINGS } from "../../../../src/core/queue/settings.ts";

const body = (text: string): Uint8Array => new TextEncoder().encode(text);
const plain = { delayMs: 0, priority: 0, dedupeId: undefined, groupKey: undefined, expiresMs: 0 };

function machineAfter(commands: readonly ShardCommand[]): ShardMachine {
  const machine = new ShardMachine();
  const all: ShardCommand[] = [{ type: "registerIngress", node: "n" }, ...commands];
  for (const [i, command] of all.entries()) {
    const payload = encodeCommand({ ingress: 1, sequence: i + 1, floor: 1, idempotencyKey: undefined, command });
    machine.apply({ index: i + 1, kind: "command", leaseTimeMs: 100, payload }, () => {});
  }
  return machine;
}

describe("a query about a shard", () => {
  const machine = machineAfter([
    {
      type: "publish",
      queue: "a",
      wallMs: 7,
      messages: [
        { ...plain, body: body("1") },
        { ...plain, body: body("2"), delayMs: 50, groupKey: "g" },
      ],
    },
    { type: "receive", queue: "a", max: 1, waitMs: 0, visibilityMs: undefined, nonce: 9 },
    { type: "configure", queue: "b", changes: { maxDeliveries: 3 } },
    {
      type: "setSchedule",
      queue: "b",
      wallMs: 5,
      schedule: { id: "s", cron: "* * * * *", zone: "UTC", missed: "skip", message: { ...plain, body: body("tick") } },
    },
  ]);
  const queries: ShardQuery[] = [
    { type: "queue", queue: "a" },
    { type: "queue", queue: "never used" },
    { type: "queues", prefix: "", after: "", limit: 10 },
    { type: "messages", queue: "a", state: "delayed", after: 0, limit: 5, withReasons: false },
    { type: "messages", queue: "a", state: "in_flight", after: 0, limit: 5, withReasons: true },
    { type: "schedules", queue: "b", after: "" },
    { type: "message", queue: "a", message: 2 },
    { type: "message", queue: "a", message: 3 },
    { type: "level" },
  ];

  test.each(queries)("gets the same answer over the wire as locally: %j", (query) => {
    expect(decodeQuery(encodeQuery(query))).toEqual(query);
    const answer = machine.query(query, 200);
    expect(decodeAnswer(encodeAnswer(answer))).toEqual(answer);
    expect(decodeAnswer(machine.answer(encodeQuery(query), 200))).toEqual(answer);
  });

  test("is answered in pieces that fit in a frame, each with at least one message", () => {
    const large = new Uint8Array(1024 * 1024).fill(32);
    const messages = [large, large, body("small")].map((each) => ({ ...plain, body: each }));
    const full = machineAfter(
      messages.map((message) => ({ type: "publish", queue: "q", wallMs: 1, messages: [message] })),
    );
    const ask = (after: number) =>
      full.query({ type: "messages", queue: "q", state: "ready", after, limit: 9, withReasons: true }, 0);
    expect(ask(0)).toMatchObject({ messages: [{ message: 1 }], isTruncated: true });
    expect(ask(2)).toMatchObject({ messages: [{ message: 3 }], isTruncated: false });
  });

  test("is rejected if it is malformed, as is a truncated answer", () => {
    expect(() => decodeQuery(new Uint8Array([9]))).toThrow();
    const answer = encodeAnswer(machine.query({ type: "queues", prefix: "", after: "", limit: 10 }, 0));
    for (let length = 0; length < answer.length; length++) {
      expect(() => decodeAnswer(answer.subarray(0, length))).toThrow();
    }
  });
});

describe("a result", () => {
  const results: ShardResult[] = [
    { type: "registered" },
    {
      type: "published",
      messages: [
        { message: 3, duplicate: true },
        { message: 4, duplicate: false },
      ],
    },
    {
      type: "received",
      visibilityMs: 30_000,
      messages: [
        { message: 1, attempt: 2, nonce: 2 ** 47, priority: 9, groupKey: "g", publishedAtMs: 8, body: body("{}") },
        { message: 2, attempt: 1, nonce: 0, priority: 0, groupKey: undefined, publishedAtMs: 9, body: body("") },
      ],
    },
    { type: "settled", ends: ["done", "dead", "stale_attempt", "unknown_receipt"] },
    { type: "cancelled" },
    { type: "configured", settings: DEFAULT_SETTINGS },
    { type: "done" },
    { type: "counted", count: 12 },
    { type: "error", code: "limit", limit: "maxQueues" },
    { type: "error", code: "stale_operation" },
  ];

  test.each(results)("round-trips: %j", (result) => {
    const encoded = encodeResult(result);
    expect(decodeResult(encoded)).toEqual(result);
    expect(() => decodeResult(encoded.subarray(0, encoded.length - 1))).toThrow();
  });
});
