/** Rule U8: scripted endpoints in virtual time. */
import { expect, test } from "bun:test";
import { Prng } from "../../../../../src/core/kernel/prng.ts";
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

test("slow requests that end during an outage fail no other message", async () => {
  const world = new World((data) => (data === "new" ? { ending: 502 } : { ending: 200, afterMs: 20_000 * +data }), {
    timeoutMs: HOUR_MS,
  });
  world.publish("1", "2", "3", "4", "5", "new");
  await world.run(5 * MINUTE_MS);
  expect(world.stats).toMatchObject({ acked: 5, nacked: 0 });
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
    await world.run(4 * HOUR_MS, () => world.stats.dead === count);
    expect(world.dead.toSorted()).toEqual(named("bad", count));
  },
);

test("slow 503s of an overload make no dead letter, although newer requests are answered", async () => {
  const world = new World(
    (data, { nowMs }) =>
      data === "heavy" && nowMs < 10 * MINUTE_MS ? { ending: 503, afterMs: 2_000 } : { ending: 200 },
    { maxDeliveries: 5 },
  );
  world.every(2_000, () => world.publish("heavy", "light"));
  await world.run(10 * MINUTE_MS);
  expect(world.dead).toEqual([]);
});

test("after an outage, the messages that were probes use all slots", async () => {
  const world = new World((_, { nowMs }) => (nowMs < 20_000 ? { ending: 502 } : { ending: 200, afterMs: 5_000 }));
  world.publish(...named("good", 70));
  await world.run(45_000);
  expect(world.open.size).toBe(10);
});

test("an endpoint that finishes its old requests while it shuts down stays down", async () => {
  const world = new World(
    (_, { nowMs }) => (nowMs < 20_000 ? { ending: 200, afterMs: 20_000 } : { ending: 502, afterMs: 1_000 }),
    { concurrency: 100 },
  );
  world.every(333, () => world.publish("good"));
  await world.run(25_000);
  for (; world.nowMs < 40_000; await world.run(100)) expect(world.health.state).toBe("down");
});

test("a message that breaks off beside slow handlers is not sent in a loop", async () => {
  const world = new World((data) => (data === "good" ? { ending: 200, afterMs: 6_000 } : { ending: 502 }), {
    concurrency: 100,
  });
  world.every(100, () => world.publish("good"));
  world.after(7_000, () => world.publish("bad"));
  await world.run(15_000);
  expect([world.runsOf("bad").length < 10, world.stats.ready < 3]).toEqual([true, true]);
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

test("messages that hang spend the queue's rate limit only on their requests", async () => {
  const world = new World((data) => ({ ending: data === "good" ? 200 : "late" }), {
    timeoutMs: 2 * MINUTE_MS,
    maxDeliveries: 5,
    rateLimit: 1,
  });
  world.publish(...named("bad", 3));
  world.every(2_000, () => world.publish("good"));
  await world.run(2 * HOUR_MS + 1_500);
  expect(world.stats).toMatchObject({ acked: 3_600, dead: 3, delivered: world.seen.length });
});

test("a retry with a long handler holds up no other retry", async () => {
  let longMs = HOUR_MS / 2;
  const world = new World(
    (data, { nowMs }) => {
      if (data === "other") return { ending: 200 };
      if (nowMs < 8_000) return { ending: 502 };
      const afterMs = longMs;
      longMs = 1;
      return { ending: 200, afterMs };
    },
    { timeoutMs: HOUR_MS },
  );
  world.publish(...named("good", 10));
  world.after(4_000, () => world.publish("other"));
  await world.run(MINUTE_MS);
  expect(world.stats).toMatchObject({ acked: 10, inFlight: 1, nacked: 0, delivered: world.seen.length });
});

test("the messages that one outage has swallowed run side by side after it", async () => {
  const world = new World(
    (data, { nowMs }) => ({ ending: nowMs < 200_000 ? "late" : 200, afterMs: data === "quick" ? 10 : 100_000 }),
    { timeoutMs: 2 * MINUTE_MS },
  );
  world.publish(...named("slow", 8));
  world.after(205_000, () => world.publish("quick"));
  await world.run(8 * MINUTE_MS);
  expect(world.stats).toMatchObject({ acked: 9, nacked: 0, delivered: world.seen.length });
});

test("one answer does not exempt a throttled backlog from Retry-After", async () => {
  let answers = 1;
  const world = new World((_, { nowMs }) => ({
    ending: nowMs < MINUTE_MS ? 429 : answers-- > 0 ? 200 : [429, 60],
    afterMs: 20,
  }));
  world.publish(...named("any", 500));
  await world.run(118_000);
  const asked = world.seen.find(({ ending }) => typeof ending === "object")!;
  expect(world.seen.filter(({ fromMs }) => fromMs > asked.toMs + 10)).toHaveLength(0);
});

test("a message's first Retry-After stops the push, although an outage has returned the message before", async () => {
  const world = new World((data, { nowMs }) => ({ ending: nowMs < 1_000 ? 502 : data === "busy" ? [429, 60] : 200 }));
  world.publish("busy");
  world.every(200, () => world.publish("good"));
  await world.run(MINUTE_MS);
  expect(world.seen.filter(({ fromMs }) => fromMs > 3_000)).toHaveLength(0);
});

test.each<[Ending, number, number]>([
  [503, 20_000, 2],
  [503, 20_000, 100],
  [502, 10, 300],
])("messages that get %j after %d ms all end, although %d of them meet each other", async (ending, afterMs, count) => {
  const world = new World((data) => (data === "good" ? { ending: 200, afterMs: 3_000 } : { ending, afterMs }));
  world.publish(...named("bad", count));
  world.every(2_000, () => world.publish("good"));
  await world.run(4 * HOUR_MS, () => world.stats.dead === count);
  expect(world.dead.toSorted()).toEqual(named("bad", count).toSorted());
});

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
  const world = new World(script, { maxDeliveries: 2 });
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
    const { hasMessages } = world.shard.machine.queues.pushes()[0]!;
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

test("messages that crash the endpoint take no slow message with them into the dead letters", async () => {
  for (let seed = 1; seed <= 8; seed++) {
    const prng = new Prng(seed);
    let upAtMs = 0;
    const crash = (): void => {
      upAtMs = world.nowMs + 3_000;
      world.crash("cut");
    };
    const world: World = new World(
      (data, { nowMs }) => {
        if (nowMs < upAtMs) return { ending: "unsent" };
        if (data.startsWith("good")) return { ending: 200, afterMs: 19_000 * (0.5 + prng.next()) };
        world.after(100, crash);
        return { ending: "late" };
      },
      { seed, maxDeliveries: 5 },
    );
    world.publish("good", "good", ...named("bad", 2), "good");
    world.every(4_000, () => world.publish("good"));
    await world.run(5 * HOUR_MS, () => world.stats.dead >= 2);
    expect(world.dead.toSorted(), `seed ${seed}`).toEqual(named("bad", 2));
  }
});

test.each<[Ending, number]>([
  [502, 10],
  [429, 1_000],
])("the probes slow down while all of a large backlog get %j", async (ending, concurrency) => {
  const world = new World(() => ({ ending }), { concurrency });
  for (const prefix of ["first", "second"]) world.publish(...named(prefix, 750));
  await world.run(500_000);
  const before = world.seen.length;
  await world.run(5 * MINUTE_MS);
  expect(world.seen.length - before).toBeLessThan(30);
});

test("an endpoint that gives a tenth of its requests a 503, at any rate, is not starved", async () => {
  const prng = new Prng(1);
  const world = new World(() => ({ ending: prng.chance(0.1) ? 503 : 200, afterMs: 20 }), { maxDeliveries: 5 });
  world.publish(...named("any", 1_000));
  await world.run(30_000);
  expect(world.stats.acked).toBeGreaterThan(750);
});

test("a long probe holds up no other message after one restart of an endpoint that hung", async () => {
  let answers = 0;
  const world = new World(
    (_, { nowMs }) => {
      if (nowMs < 2 * MINUTE_MS) return { ending: nowMs < MINUTE_MS ? 502 : "late" };
      return { ending: 200, afterMs: answers++ === 0 ? 4 * MINUTE_MS : 10 };
    },
    { timeoutMs: 5 * MINUTE_MS },
  );
  world.publish(...named("good", 6));
  world.after(2 * MINUTE_MS, () => world.crash("cut"));
  await world.run(2 * MINUTE_MS + 31_000);
  expect(world.stats).toMatchObject({ acked: 5, inFlight: 1 });
});
