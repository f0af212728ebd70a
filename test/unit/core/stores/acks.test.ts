// Rule S3.
import { describe, expect, test } from "bun:test";
import type { TakenMessage } from "../../../../src/core/queue/results.ts";
import type { StoreOperation } from "../../../../src/core/stores/fields.ts";
import { message, subscribing } from "../queue/harness.ts";
import { increment, StoreHarness } from "./store-harness.ts";

function ack({ message: number, attempt, nonce }: TakenMessage): StoreOperation {
  return { type: "ack", receipt: { message: number, attempt, nonce } };
}

function takeAsWorker(shard: StoreHarness): TakenMessage {
  const result = shard.ask(subscribing({ queue: "s", visibilityMs: 1_000 }));
  if (result?.type !== "received") throw new Error(JSON.stringify(result));
  return result.messages[0]!;
}

function withTwoOfOneGroup(): StoreHarness {
  const shard = new StoreHarness();
  shard.publish("s", message("first", { groupKey: "g" }), message("second", { groupKey: "g" }));
  return shard;
}

describe("a worker's delivery that a transaction has acked", () => {
  test("holds up its group until the worker settles it", () => {
    const shard = withTwoOfOneGroup();
    shard.commit(ack(takeAsWorker(shard)));
    expect(shard.receive("s")).toEqual([]);
  });

  test.each<[string, (shard: StoreHarness, taken: TakenMessage) => unknown]>([
    ["an ack", (shard, taken) => shard.ack("s", taken)],
    ["a nack", (shard, taken) => shard.nack("s", taken)],
    ["a dead letter", (shard, taken) => shard.settle("s", { type: "deadLetter", reason: "" }, taken)],
    ["a return", (shard, taken) => shard.ask({ type: "giveBack", queue: "s", receipts: [taken] })],
    ["a timeout", (shard) => shard.pass(1_000)],
    ["a resume", (shard) => shard.ask(subscribing({ queue: "s", epoch: 2, held: [], max: 0 }))],
  ])("is removed by %s, also after a restore", (_, end) => {
    const shard = withTwoOfOneGroup();
    const taken = takeAsWorker(shard);
    shard.commit(ack(taken));
    shard.machine = shard.restored();
    end(shard, taken);
    expect(shard.machine.backlog.messages).toBe(1);
    expect(shard.bodies("s", "ready")).toEqual(["second"]);
  });

  test("cannot be acked by a second transaction", () => {
    const shard = withTwoOfOneGroup();
    const taken = takeAsWorker(shard);
    shard.commit(increment("n", 1), ack(taken));
    expect(shard.commit(increment("n", 1), ack(taken))).toMatchObject({ reason: "stale_attempt", index: 1 });
    expect(shard.read("n").value).toBe("1");
  });
});

test("a plain receive's delivery ends with the transaction", () => {
  const shard = withTwoOfOneGroup();
  shard.commit(ack(shard.take("s")));
  expect(shard.bodies("s", "in_flight")).toEqual([]);
  expect(shard.bodies("s", "ready")).toEqual(["second"]);
});

test("a paused worker cannot commit after its delivery has timed out", () => {
  const shard = withTwoOfOneGroup();
  const paused = takeAsWorker(shard);
  shard.pass(1_000);
  expect(shard.commit(increment("n", 1), ack(paused))).toMatchObject({ reason: "stale_attempt" });
  expect(shard.commit(increment("n", 1), ack(takeAsWorker(shard)))).toMatchObject({ results: [1] });
});

test("a transaction that fails leaves its delivery to be retried", () => {
  const shard = withTwoOfOneGroup();
  const taken = takeAsWorker(shard);
  shard.commit(ack(taken), increment("n", -1, { min: 0 }));
  shard.nack("s", taken, 0);
  expect(shard.machine.backlog.messages).toBe(2);
});

test("a duplicate transaction still acks its delivery", () => {
  const shard = withTwoOfOneGroup();
  const dedupe = { id: "d", windowMs: 1_000 };
  for (let turn = 0; turn < 2; turn++) shard.run({ operations: [increment("n", 1), ack(shard.take("s"))], dedupe });
  expect(shard.machine.backlog.messages).toBe(0);
  expect(shard.read("n").value).toBe("1");
});

test("a store cannot ack the delivery of another queue", () => {
  const shard = new StoreHarness();
  shard.publish("other", "m");
  expect(shard.commit(ack(shard.take("other")))).toMatchObject({ reason: "unknown_receipt" });
});
