/** Rule U8 in the state machine. */
import { expect, test } from "bun:test";
import { LEVEL_0_4, LEVEL_0_5 } from "../../../../src/core/kernel/feature-level.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { decodeAnswer, encodeAnswer } from "../../../../src/core/queue/answers.ts";
import { pushVisibilityMs } from "../../../../src/core/queue/push-fields.ts";
import { QueueMachine } from "../../../../src/core/queue/queue-machine.ts";
import { contentOf, restoreInto } from "../locks/snapshots.ts";
import { Harness } from "./harness.ts";

const target = {
  url: "http://a/",
  secret: "s",
  previousSecret: "p",
  headers: [{ name: "a", value: "b" }],
  concurrency: 2,
  timeoutMs: 1_000,
};

function pushing() {
  const shard = new Harness();
  shard.ask({ type: "configure", queue: "q", changes: { maxDeliveries: 1, rateLimit: 100, rateIntervalMs: 1_000 } });
  shard.ask({ type: "setPush", queue: "q", wallMs: 1, target });
  const { version } = shard.machine.pushView("q")!;
  const take = (max: number, tried: number[] = []) => {
    const result = shard.ask({ type: "takePush", queue: "q", version, max, nonce: 1, tried });
    return result?.type === "received" ? result.messages : [];
  };
  return { shard, take, numbers: shard.publish("q", "a", "b", "c") };
}

test("a lost pusher keeps its places until its deadline, and fails no message, also after a snapshot", () => {
  const { shard, take } = pushing();
  expect([take(9).length, take(9).length]).toEqual([2, 0]);
  const restored = new QueueMachine();
  restoreInto(restored as never, contentOf(shard.machine as never));
  expect(restored.digest()).toBe(shard.machine.digest());
  shard.machine = restored;
  shard.pass(pushVisibilityMs(target) - 1);
  expect(take(9)).toEqual([]);
  shard.pass(1);
  expect(take(9)).toMatchObject([{ attempt: 2, history: { failures: 0 } }, { attempt: 2 }]);
});

test("a pusher of an earlier target gets nothing", () => {
  const { shard, take } = pushing();
  shard.ask({ type: "setPush", queue: "q", wallMs: 1, target: { ...target, url: "http://b/" } });
  expect(take(1)).toEqual([]);
});

test("probes take turns among the ready messages", () => {
  const { shard, take, numbers } = pushing();
  const tried: number[] = [];
  for (let probes = 0; probes < 6; probes++) {
    const receipts = take(1, tried.slice(-3));
    tried.push(receipts[0]!.message);
    shard.ask({ type: "giveBack", queue: "q", receipts });
  }
  expect(tried).toEqual([...numbers, ...numbers]);
});

test("the leader's look at a push changes nothing", () => {
  const { shard, take } = pushing();
  take(1);
  shard.pass(2_000);
  const digest = shard.machine.digest();
  expect(shard.machine.pushView("q")).toMatchObject({ available: 1, waiting: 2 });
  expect(shard.machine.digest()).toBe(digest);
});

test.each([
  [LEVEL_0_4, "working", undefined],
  [LEVEL_0_5, "failing", "failing"],
] as const)("at level %d, the report of a failing push leaves it %s", (level, stored, shown) => {
  const shard = new Harness(limits, 1, level);
  shard.ask({ type: "setPush", queue: "q", wallMs: 1, target });
  const { version } = shard.machine.pushView("q")!;
  shard.ask({ type: "reportPush", queue: "q", version, health: { state: "failing", sinceMs: 2, failure: undefined } });
  expect(shard.machine.pushView("q")?.health.state).toBe(stored);
  const answer = decodeAnswer(encodeAnswer({ type: "queues", queues: [shard.machine.view("q")] }));
  expect(answer.type === "queues" && answer.queues[0]!.push).toBe(shown);
});
