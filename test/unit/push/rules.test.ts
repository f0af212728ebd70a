/** Rule U8: scripted endpoints in virtual time. */
import { expect, test } from "bun:test";
import { LEVEL_0_5, MOMENT_LEVEL } from "../../../src/kernel/feature-level.ts";
import { type Ending, named, World } from "./world.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;

test.each<Ending>(["unsent", "cut", 502, 503, 429])(
  "a long probe holds up no other message after a second of %j",
  async (ending) => {
    let isFirst = true;
    const world = new World(
      (_, { nowMs }) => {
        if (nowMs < 1_000) return { ending };
        const afterMs = isFirst ? 2 * MINUTE_MS : 10;
        isFirst = false;
        return { ending: 200, afterMs };
      },
      { timeoutMs: 5 * MINUTE_MS },
    );
    world.publish(...named("good", ending === "unsent" ? 21 : 5));
    await world.run(17_000);
    expect(world.stats).toMatchObject({ ready: 0, delayed: 0, inFlight: 1, nacked: 0 });
  },
);

test.each<Ending>(["late", 504, "cut", 503])(
  "a request that ends with %j after the recovery from one outage is no failure",
  async (ending) => {
    const world = new World((_, { nowMs }) => (nowMs < 30_000 ? { ending, afterMs: 20_000 } : { ending: 200 }), {
      maxDeliveries: 1,
      timeoutMs: 20_000,
    });
    world.publish("swallowed");
    await world.run(31_000);
    world.publish("other");
    await world.run(MINUTE_MS);
    expect(world.stats).toMatchObject({ acked: 2, nacked: 0 });
  },
);

test("slow requests that end during an outage blame no other message", async () => {
  const world = new World((data) => (data === "new" ? { ending: 502 } : { ending: 200, afterMs: 20_000 * +data }), {
    timeoutMs: HOUR_MS,
  });
  world.publish("1", "2", "3", "4", "5", "new");
  await world.run(5 * MINUTE_MS);
  expect(world.stats).toMatchObject({ acked: 5, nacked: 0 });
});

test.each<[Ending, number]>([
  [500, 0],
  [503, 2],
  [502, 2],
  [504, 2],
  ["cut", 2],
  ["late", 2],
])("on a busy queue, a message that always gets %j runs maxDeliveries + %d times", async (ending, more) => {
  for (const maxDeliveries of [1, 2, 5]) {
    const world = new World((data) => ({ ending: data === "bad" ? ending : 200 }), { maxDeliveries, timeoutMs: 2_000 });
    world.publish("bad");
    world.every(100, () => world.publish("good"));
    await world.run(5 * MINUTE_MS, () => world.stats.dead > 0);
    expect([world.dead, world.runsOf("bad").length]).toEqual([["bad"], maxDeliveries + more]);
  }
});

test.each<[Ending, number, number]>([
  [503, 10, 1],
  [503, 20_000, 1],
  ["late", 10, 1],
  ["late", 20_000, 1],
  [503, 10, 5],
])(
  "on a quiet queue, a message that gets %j ends while others take %d ms (%d of them)",
  async (ending, afterMs, count) => {
    const world = new World((data) => (data === "good" ? { ending: 200, afterMs } : { ending }), {
      timeoutMs: 5 * MINUTE_MS,
    });
    world.publish(...named("bad", count));
    world.every(2 * MINUTE_MS, () => world.publish("good"));
    await world.run(HOUR_MS, () => world.stats.dead === count);
    expect(world.dead.toSorted()).toEqual(named("bad", count));
  },
);

test("a steady share of bad messages does not keep any of them from its end", async () => {
  const world = new World((data) => (data === "good" ? { ending: 200, afterMs: 3_000 } : { ending: 503 }), {
    concurrency: 20,
  });
  let count = 0;
  world.every(500, () => world.publish(++count % 40 === 0 ? "bad" : "good"));
  await world.run(10 * MINUTE_MS);
  expect(world.stats.dead).toBeGreaterThan(count / 40 - 5);
  expect(new Set(world.dead)).toEqual(new Set(["bad"]));
});

test.each<[Ending]>([[429], [[429, 5]], [[503, 5]], [[503, 0]]])("%j never fails a message", async (ending) => {
  const world = new World((data) => ({ ending: data === "bad" ? ending : 200 }), { maxDeliveries: 1 });
  world.publish("bad");
  world.every(1_000, () => world.publish("good"));
  await world.run(10 * MINUTE_MS + 500);
  expect(world.stats).toMatchObject({ acked: 600, nacked: 0 });
});

test.each<Ending>([429, 503, 504, "late"])(
  "a hundred messages that get %j hold up the good ones behind them for less than two minutes",
  async (ending) => {
    const world = new World((data) => ({ ending: data.startsWith("bad") ? ending : 200 }), { timeoutMs: 1_000 });
    world.publish(...named("bad", 100), ...named("good", 20));
    await world.run(110_000);
    expect(world.stats.acked).toBe(20);
  },
);

/** Admits a request every `gapMs`, and answers the others with a bare 503, as nginx does. */
function rateLimited(gapMs: number): ConstructorParameters<typeof World>[0] {
  let freeAtMs = 0;
  return (_, { nowMs }) => {
    if (nowMs < freeAtMs) return { ending: 503 };
    freeAtMs = nowMs + gapMs;
    return { ending: 200 };
  };
}

/** Runs this many handlers at once, and answers the other requests with a bare 503. */
function withPlaces(places: number, afterMs: number): ConstructorParameters<typeof World>[0] {
  let endsMs: number[] = [];
  return (_, { nowMs }) => {
    endsMs = endsMs.filter((atMs) => atMs > nowMs);
    if (endsMs.length >= places) return { ending: 503 };
    endsMs.push(nowMs + afterMs);
    return { ending: 200, afterMs };
  };
}

test.each([
  ["20 requests a second", rateLimited(50)],
  ["5 requests a second", rateLimited(200)],
  ["a request a second", rateLimited(1_000)],
  ["3 quick handlers", withPlaces(3, 100)],
  ["3 slow handlers", withPlaces(3, 2_000)],
])("an endpoint that sheds load above %s with 503 makes no dead letter", async (_, script) => {
  const world = new World(script, { maxDeliveries: 5 });
  world.publish(...named("good", 300));
  await world.run(HOUR_MS, () => world.stats.acked + world.stats.dead === 300);
  expect(world.stats).toMatchObject({ acked: 300, dead: 0 });
});

test("a stall stays visible while its only message waits alone", async () => {
  const world = new World((data) => ({ ending: data === "bad" ? 504 : 200 }), { maxDeliveries: 5 });
  world.publish("bad");
  world.after(1_000, () => world.publish("good"));
  await world.run(MINUTE_MS);
  for (let second = 0; second < 60; second++) {
    await world.run(1_000);
    const { hasMessages } = world.shard.machine.pushes()[0]!;
    expect([world.health.state, hasMessages || world.pushers.isDelaying("q")]).toEqual(["down", true]);
  }
});

test("a push is failing from its third failure in a row to its next ack, however quiet its queue is", async () => {
  const world = new World((data) => ({ ending: Number(data) }), { maxDeliveries: 1 });
  const states: unknown[] = [];
  for (const status of [401, 401, 200, 401, 404, 500, 401, 200]) {
    world.publish(String(status));
    await world.run(HOUR_MS / 10);
    states.push(world.stats.push);
  }
  expect(states).toEqual([...Array<string>(5).fill("working"), "failing", "failing", "working"]);
});

test("the stall of a failing push counts from its own start", async () => {
  const world = new World((_, { nowMs }) => ({ ending: nowMs < HOUR_MS ? 401 : "unsent" }));
  world.publish(...named("any", 3));
  await world.run(HOUR_MS);
  world.publish("later");
  await world.run(1_000);
  expect([world.health.state, world.health.sinceMs >= HOUR_MS]).toEqual(["down", true]);
});

test("below the level of 0.5.0, a push works and reports only what 0.4.0 can read", async () => {
  const world = new World((data) => ({ ending: data === "good" ? 200 : data === "bad" ? 503 : 401 }), {
    level: MOMENT_LEVEL,
  });
  world.publish("bad");
  const stop = world.every(1_000, () => world.publish("good"));
  await world.run(5 * MINUTE_MS);
  stop();
  world.publish(...named("refused", 3));
  await world.run(MINUTE_MS);
  expect([world.stats.dead, world.health.state, world.stats.push]).toEqual([4, "working", undefined]);
  world.shard.raise(LEVEL_0_5);
  world.publish(...named("refused", 3));
  await world.run(MINUTE_MS);
  expect([world.stats.push, world.shard.restored().view("q").push]).toEqual(["failing", "failing"]);
});
