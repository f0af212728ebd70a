/** Rule U8: how misses are counted, and what they cost. */
import { describe, expect, test } from "bun:test";
import { limits } from "../../../../../src/core/kernel/limits.ts";
import { type Ending, named, type Settings, World } from "./world.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;
/** The commands between a reply and the next request, and the pause that a miss causes. */
const SLACK_MS = 300;

/** The message "bad" gets these endings in turn. A good one follows each, so that every miss counts. */
function missing(endings: readonly Ending[], settings: Settings = {}, afterMs = 1): World {
  const world = new World(
    (data, self) => {
      if (data !== "bad") return { ending: 200 };
      const ending = endings[self.runsOf("bad").length % endings.length]!;
      self.after(afterMs + 1, () => self.publish("good"));
      return { ending, afterMs };
    },
    { timeoutMs: afterMs, ...settings },
  );
  world.publish("bad");
  return world;
}

async function runsUntilDead(world: World): Promise<number> {
  await world.run(12 * HOUR_MS, () => world.stats.dead > 0);
  expect(world.dead).toEqual(["bad"]);
  return world.runsOf("bad").length;
}

function delaysOf(world: World): number[] {
  const runs = world.runsOf("bad");
  return runs.slice(1).map(({ fromMs }, at) => fromMs - runs[at]!.toMs);
}

function expectAbout(delaysMs: readonly number[], seconds: readonly number[]): void {
  expect(delaysMs).toHaveLength(seconds.length);
  for (const [at, delayMs] of delaysMs.entries())
    expect(delayMs, `delay ${at + 1}`).toBeWithin(750 * seconds[at]!, 1_250 * seconds[at]! + SLACK_MS);
}

describe("the schedule of retries", () => {
  test.each<[Ending, number]>([
    [500, 0],
    ["late", 7],
    [504, 7],
    [522, 7],
    [524, 7],
    ["cut", 20],
    [502, 20],
    [503, 20],
    [521, 20],
    [530, 20],
  ])("a message that always gets %j runs maxDeliveries + %d times", async (ending, free) => {
    expect(await runsUntilDead(missing([ending], { maxDeliveries: 3 }, 100))).toBe(3 + free);
  });

  test.each([
    [9_999, 8],
    [10_000, 4],
  ])("a message whose misses take %d ms fails in its run %d", async (afterMs, runs) => {
    expect(await runsUntilDead(missing([504], { maxDeliveries: 1 }, afterMs))).toBe(runs);
  });

  test("the first miss has no delay, and the later ones double from five seconds to ten minutes", async () => {
    const world = missing([504], { maxDeliveries: 5 }, 100);
    await runsUntilDead(world);
    expectAbout(delaysOf(world), [0, 5, 10, 20, 40, 80, 160, 320, 600, 600, 600]);
  });

  test("a failure waits for the queue's backoff if that is longer", async () => {
    const world = missing([504], { maxDeliveries: 3 }, 100);
    world.shard.ask({ type: "configure", queue: "q", changes: { backoffMs: HOUR_MS, maxBackoffMs: 9 * HOUR_MS } });
    await runsUntilDead(world);
    expectAbout(delaysOf(world).slice(6), [160, 3_600, 7_200]);
  });

  test("retries that hang leave half of the slots to new messages", async () => {
    const world = new World((data) => ({ ending: data === "good" ? 200 : "late" }), { maxDeliveries: 5 });
    world.publish(...named("bad", 30));
    world.every(1_000, () => world.publish("good"));
    await world.run(4 * MINUTE_MS + 500);
    for (let second = 0; second < 180; second++, await world.run(1_000)) expect(world.open.size).toBe(5);
  });

  test("a retry that hangs does not delay the probe with a message that was throttled", async () => {
    const world = new World(
      (data, self) => ({
        ending: data === "bad" ? "late" : data === "busy" && self.runsOf(data).length === 0 ? 429 : 200,
      }),
      { concurrency: 2, timeoutMs: 5 * MINUTE_MS },
    );
    world.publish("bad");
    world.after(MINUTE_MS, () => world.publish("good"));
    await world.run(6 * MINUTE_MS);
    world.publish("busy");
    await world.run(1_000);
    expect(world.stats.acked).toBe(2);
  });

  test("with one slot, retries and a backlog share its time", async () => {
    const world = new World((data) => ({ ending: data.startsWith("bad") ? "late" : 200, afterMs: 1_000 }), {
      concurrency: 1,
    });
    world.publish(...named("bad", 10), ...named("good", 900));
    await world.run(12 * MINUTE_MS);
    const before = world.stats.acked;
    await world.run(10 * MINUTE_MS);
    expect(world.stats.acked - before).toBeWithin(280, 320);
  });
});

test.each([0, 1, 30])("freeMisses %d replaces the numbers of both kinds", async (freeMisses) => {
  for (const ending of [504, 502])
    expect(await runsUntilDead(missing([ending], { freeMisses }, 100))).toBe(freeMisses + 2);
});

test("an error between misses neither raises nor resets their count", async () => {
  const world = missing([504, 500], { maxDeliveries: 9 }, 100);
  // Seven misses are free, so the ninth failure is the eighth 500.
  expect(await runsUntilDead(world)).toBe(16);
});

test.each<Ending>(["late", "cut", 503])("a full outage of %j costs a message one miss", async (ending) => {
  const world = new World((_, { nowMs }) => ({ ending: nowMs < HOUR_MS ? ending : 200 }), { freeMisses: 2 });
  world.publish(...named("any", 3));
  await world.run(HOUR_MS + MINUTE_MS);
  expect(world.stats).toMatchObject({ acked: 3, nacked: 0 });
});

test("a retry that is a probe does not wait for its count again", async () => {
  const world = new World((data) => ({ ending: data === "bad" ? 502 : 200 }));
  world.publish("bad");
  for (let good = 0; good < 3; good++) world.after(MINUTE_MS * (1 + good), () => world.publish("good"));
  await world.run(HOUR_MS);
  expect(Math.max(...delaysOf(world).slice(-100))).toBeLessThan(limits.maxPushBackOffMs + SLACK_MS);
});

test.each([
  [3, 0],
  [4, 1],
])("a message that misses around %d answers, and then alone, makes %d dead letters", async (answers, dead) => {
  const world = new World((data) => ({ ending: data === "bad" ? 502 : 200 }));
  world.publish("bad");
  for (let good = 1; good <= answers; good++) world.after(MINUTE_MS * good, () => world.publish("good"));
  await world.run(4 * HOUR_MS);
  expect(world.stats.dead).toBe(dead);
});

test("the count survives a change of leader after every few misses", async () => {
  const world = missing([502], { maxDeliveries: 1 }, 100);
  world.every(25 * MINUTE_MS + 30_000, () => world.failOver());
  expect(await runsUntilDead(world)).toBe(21);
});

test("a redriven message has its free misses again", async () => {
  const world = missing([504], { maxDeliveries: 1 }, 100);
  await runsUntilDead(world);
  await world.run(1_000);
  world.shard.ask({ type: "redrive", queue: "q", max: 1 });
  expect(await runsUntilDead(world)).toBe(16);
});
