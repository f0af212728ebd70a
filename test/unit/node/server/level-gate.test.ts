import { expect, test } from "bun:test";
import { LevelGate } from "../../../../src/node/server/plumbing/groups/level-gate.ts";
import { ApiError } from "../../../../src/api/errors.ts";
import { BASE_LEVEL, capability } from "../../../../src/core/kernel/feature-level.ts";
import { pause } from "../../../../src/core/queue/configure.ts";
import { dropMessageIn } from "../../../../src/core/queue/single.ts";
import { queryShard, submit } from "../../../../src/node/server/plumbing/shards/shard-client.ts";
import { LocalShard } from "../../../support/queues/local-shard.ts";

const overdueError = () => new ApiError("feature_level", { message: "Start the missing nodes." });

test("requests wait in order for a level that is about to rise, and later ones do not wait", async () => {
  let reads = 0;
  let isKnown = false;
  const gate = new LevelGate(
    { isKnown: () => isKnown, confirm: async () => ++reads === 3, isBlocked: () => false, overdueError },
    Infinity,
  );
  const first = gate.pass();
  isKnown = true;
  expect(gate.pass()).toBe(first!);
  await first;
  expect([gate.pass(), reads]).toEqual([undefined, 3]);
});

test.each([
  ["an older node", true, Infinity, "upgrade them"],
  ["a missing node", false, 0, "missing nodes"],
])("%s causes a refusal, which is not remembered", async (_, isBlocked, timeoutMs, remedy) => {
  let hasRisen = false;
  const gate = new LevelGate(
    { isKnown: () => false, confirm: async () => hasRisen, isBlocked: () => isBlocked, overdueError },
    timeoutMs,
  );
  await expect(gate.pass()).rejects.toMatchObject({ code: "feature_level", message: expect.stringContaining(remedy) });
  hasRisen = true;
  await expect(gate.pass()).resolves.toBeUndefined();
});

// Rule R7.
test("a shard gets no command and no query before it is known to have their level, and at least the base level", async () => {
  const local = new LocalShard(1);
  const levels: number[] = [];
  const risen = Promise.withResolvers<void>();
  const shard = Object.assign(local, { awaitLevel: (level: number) => (levels.push(level), risen.promise) });
  const { appliedIndex } = local.machine;
  const requests: Promise<unknown>[] = [
    submit(shard, pause, { queue: "q", paused: true }),
    queryShard(shard, { type: "queue", queue: "q" }, "queues"),
    submit(shard, dropMessageIn, { queue: "q", message: 1, state: "dead" }),
  ];
  expect(levels).toEqual([BASE_LEVEL, BASE_LEVEL, capability.guardedDrops]);
  await new Promise(setImmediate);
  expect(requests.map((request) => Bun.peek.status(request))).toEqual(["pending", "pending", "pending"]);
  expect(local.machine.appliedIndex).toBe(appliedIndex);
  risen.resolve();
  await Promise.all(requests);
  expect(local.machine.queues.view("q").paused).toBe(true);
  local.client.close();
});
