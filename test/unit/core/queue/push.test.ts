/** Rule U8 in the state machine. */
import { describe, expect, test } from "bun:test";
import { LEVEL_0_4, LEVEL_0_5, LEVEL_0_6, LEVEL_0_7 } from "../../../support/levels.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { decodeAnswer, encodeAnswer } from "../../../../src/core/shard/queries.ts";
import { pushVisibilityMs } from "../../../../src/core/queue/push-fields.ts";
import type { TakenMessage } from "../../../../src/core/queue/results.ts";
import { ShardMachine } from "../../../../src/core/shard/shard-machine.ts";
import { QUEUE_LIMITS, queueRun } from "../../../fuzz/machine-logs.ts";
import { variedSeeds } from "../../../support/seed.ts";
import { contentOf, restoreInto } from "../locks/snapshots.ts";
import { bodyOf, Harness, message, small } from "./harness.ts";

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
  const { version } = shard.machine.queues.pushView("q")!;
  const take = (max: number, tried: number[] = []) => {
    const result = shard.ask({ type: "takePush", queue: "q", version, max, nonce: 1, tried });
    return result?.type === "received" ? result.messages : [];
  };
  return { shard, take, numbers: shard.publish("q", "a", "b", "c") };
}

test("a lost pusher keeps its places until its deadline, and fails no message, also after a snapshot", () => {
  const { shard, take } = pushing();
  expect([take(9).length, take(9).length]).toEqual([2, 0]);
  const restored = new ShardMachine();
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
  expect(shard.machine.queues.pushView("q")).toMatchObject({ available: 1, waiting: 2 });
  expect(shard.machine.digest()).toBe(digest);
});

test.each([
  [LEVEL_0_4, "working"],
  [LEVEL_0_5, "failing"],
] as const)("at level %d, the report of a failing push leaves it %s", (level, stored) => {
  const shard = new Harness(limits, 1, level);
  shard.ask({ type: "setPush", queue: "q", wallMs: 1, target });
  const { version } = shard.machine.queues.pushView("q")!;
  shard.ask({ type: "reportPush", queue: "q", version, health: { state: "failing", sinceMs: 2, failure: undefined } });
  expect(shard.machine.queues.pushView("q")?.health.state).toBe(stored);
  const answer = decodeAnswer(encodeAnswer({ type: "queues", queues: [shard.machine.queues.view("q")] }));
  expect(answer.type === "queues" && answer.queues[0]!.push).toBe(stored);
});

describe("retries", () => {
  /** Each name ends in its message's count of misses. The concurrency of 4 leaves two slots for retries. */
  function withMisses(names: string[], bounds: Harness["bounds"] = limits) {
    const shard = new Harness(bounds);
    shard.ask({ type: "setPush", queue: "q", wallMs: 1, target: { ...target, concurrency: 4 }, freeMisses: 3 });
    const { version } = shard.machine.queues.pushView("q")!;
    const take = (max: number, tried: number[] = []): readonly TakenMessage[] => {
      const result = shard.ask({ type: "takePush", queue: "q", version, max, nonce: 1, tried });
      return result?.type === "received" ? result.messages : [];
    };
    const miss = (receipt: TakenMessage, misses: number, reason?: string) =>
      shard.ask({ type: "missPush", queue: "q", receipt, misses, delayMs: 1, reason });
    const numbers = shard.publish("q", ...names);
    for (const name of names) miss(take(1)[0]!, Number(name.at(-1)));
    shard.pass(1);
    return { shard, take, miss, numbers };
  }

  test("get half of the slots, fewest misses first, and other messages get the rest", () => {
    const { shard, take } = withMisses(["a9", "b3", "c1", "d2"]);
    shard.publish("q", "new", "newer");
    expect(take(9).map(bodyOf)).toEqual(["d2", "b3", "c1", "new"]);
  });

  test("wait for their slots although others are free, also after a snapshot", () => {
    const { shard, take } = withMisses(["a2", "b2", "c2"]);
    const [first] = take(9);
    shard.machine = shard.restored();
    expect(shard.machine.queues.pushView("q")?.available).toBe(0);
    expect(take(9)).toEqual([]);
    shard.ack("q", first!);
    expect(take(9).map(bodyOf)).toEqual(["c2"]);
  });

  test("go behind messages of a higher priority", () => {
    const { shard, take } = withMisses(["a2"]);
    shard.publish("q", message("urgent", { priority: 1 }));
    expect(take(9).map(bodyOf)).toEqual(["urgent", "a2"]);
  });

  test("go last as probes, but get their turns", () => {
    const { shard, take, numbers } = withMisses(["a5", "b1"]);
    const tried = [numbers[0]!];
    const probes = Array.from({ length: 4 }, () => {
      const receipts = take(1, tried.slice(-2));
      tried.push(receipts[0]!.message);
      shard.ask({ type: "giveBack", queue: "q", receipts });
      return bodyOf(receipts[0]!);
    });
    expect(probes).toEqual(["b1", "a5", "b1", "a5"]);
  });

  test("keep the order of their numbers for a worker and in a list, and can be dropped", () => {
    const { shard, numbers } = withMisses(["a9", "b1", "c2", "d3"]);
    shard.ask({ type: "dropMessage", queue: "q", message: numbers[3]! });
    expect(shard.bodies("q", "ready")).toEqual(["a9", "b1", "c2"]);
    expect(shard.receive("q", { max: 9 })?.map(bodyOf)).toEqual(["a9", "b1", "c2"]);
  });

  test("keep their counts while their bodies are paged out, and in a snapshot", () => {
    const names = Array.from({ length: 40 }, (_, at) => `${"x".repeat(200)}${9 - (at % 8)}`);
    const { shard, take } = withMisses(names, { ...small, maxHotBytes: 500, minPagedBodyBytes: 1 });
    expect(shard.machine.bodyBytes).toBeLessThan(shard.machine.queues.counts.bytes / 2);
    shard.machine = shard.restored();
    expect(shard.machine.queues.pushView("q")).toMatchObject({ freeMisses: 3 });
    const counts = names.map(() => {
      const taken = take(1)[0]!;
      const misses = shard.machine.queues.missesOf(taken.message);
      shard.ack("q", taken);
      return misses;
    });
    expect(counts).toEqual(names.map((name) => Number(name.at(-1))).toSorted((a, b) => a - b));
  });

  test.each(variedSeeds(1, 5))("seed %d: a replica that keeps restoring its snapshot takes the same ones", (seed) => {
    const original = queueRun(LEVEL_0_7, seed, 1_500);
    const replica = new Harness(QUEUE_LIMITS);
    replica.machine = new ShardMachine(QUEUE_LIMITS);
    for (const entry of original.log) {
      replica.machine.apply(entry, () => {});
      if (entry.index % 25 === 0) replica.machine = replica.restored();
    }
    expect(replica.machine.digest()).toBe(original.machine.digest());
  });

  test("count a miss only once, however often the command is repeated", () => {
    const { shard, take, miss } = withMisses(["a2"]);
    const taken = take(1)[0]!;
    miss(taken, 3, "late");
    miss(taken, 4, "late");
    shard.pass(1);
    expect(take(1)).toMatchObject([{ history: { failures: 1 } }]);
    expect(shard.machine.queues.missesOf(taken.message)).toBe(3);
  });
});

test("a shard below level 17 takes no freeMisses, which 0.6.0 could not decode", () => {
  const shard = new Harness(limits, 1, LEVEL_0_6);
  shard.ask({ type: "setPush", queue: "q", wallMs: 1, target, freeMisses: 3 });
  expect(shard.machine.queues.pushView("q")).toBeUndefined();
});

test.each([undefined, 0])("a node without a replica reads freeMisses %p", (freeMisses) => {
  const shard = new Harness();
  shard.ask({ type: "setPush", queue: "q", wallMs: 1, target, freeMisses });
  const bytes = encodeAnswer({ type: "push", found: shard.machine.queues.describePush("q") });
  expect(decodeAnswer(bytes)).toMatchObject({ found: { freeMisses } });
});
