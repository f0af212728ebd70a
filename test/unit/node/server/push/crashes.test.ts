/** Rule U8: the good messages finish beside one that crashes or freezes the endpoint. */
import { expect, test } from "bun:test";
import { Prng } from "../../../../../src/core/kernel/prng.ts";
import { variedSeeds } from "../../../../support/seed.ts";
import { type Ending, named, World } from "./world.ts";

const SEEDS = Number(process.env["MUFAKAT_PUSH_RUNS"] ?? 15);
const HOUR_MS = 3_600_000;

const usual = {
  seed: 1,
  good: 1,
  concurrency: 10,
  handlerMs: 20_000,
  /** The bad message runs this long. The process then freezes, dies and restarts. */
  harmlessMs: 100,
  frozenMs: 0,
  restartMs: 1_000,
  /** How the open requests end when it dies. A status comes from a proxy, which gives it during the restart too. */
  ending: "cut" as Ending,
  /** A quick message arrives every two seconds for this long. */
  trafficMs: 0,
  withinMs: HOUR_MS / 2,
};
type Plan = typeof usual;

async function expectAllToFinish(plan: Plan): Promise<void> {
  const { seed, good, concurrency, handlerMs, ending } = plan;
  let state: "up" | "frozen" | "restarting" = "up";
  let freezes = 0;
  const mayTimeOut = plan.frozenMs > 0 || ending === 504;
  const freeze = (): void => {
    freezes++;
    state = "frozen";
    world.after(plan.frozenMs, () => {
      state = "restarting";
      world.crash(ending);
      world.after(plan.restartMs, () => void (state = "up"));
    });
  };
  const world: World = new World(
    (data) => {
      if (state === "restarting") return { ending: ending === "cut" ? "unsent" : ending };
      const [before, request] = [freezes, world.seen.length];
      const finish = data === "bad" ? freeze : () => world.open.get(world.seen[request]!)?.(200);
      const runMs = { bad: plan.harmlessMs, quick: 100 }[data] ?? handlerMs;
      if (state === "up") world.after(runMs, () => freezes === before && finish());
      return { ending: "late" };
    },
    // A good message may count one failure. Timeouts have fewer free misses, and more count while others are answered.
    {
      seed,
      concurrency,
      maxDeliveries: !mayTimeOut ? 2 : plan.trafficMs > 0 ? 100 : 5,
      timeoutMs: Math.max(30_000, 1.5 * handlerMs),
    },
  );
  world.publish(...named("good", good).toSpliced(5, 0, "bad"));
  const quick = plan.trafficMs / 2_000;
  for (let at = 1; at <= quick; at++) world.after(2_000 * at, () => world.publish("quick"));
  const lost = (): string[] => world.dead.filter((data) => data !== "bad");
  while (world.nowMs < plan.withinMs && world.stats.acked + lost().length < good + quick) await world.run(10_000);
  expect([world.stats.acked, lost()], JSON.stringify(plan)).toEqual([good + quick, []]);
}

test.each<[string, Partial<Plan>]>([
  ["outlast the gap between probes", {}],
  ["outlast the longest delay", { handlerMs: 720_000 }],
  ["begin after a message that crashes late", { good: 2, handlerMs: 60_000, harmlessMs: 25_000, ending: 503 }],
  ["would always meet the restart if the probes took strict turns", { restartMs: 20_000, ending: 502 }],
  ["get a 504 for each crash", { good: 8, ending: 504 }],
  ["get a Retry-After for each crash", { ending: [503, 1] }],
  ["time out in each freeze", { good: 8, frozenMs: 40_000 }],
  ["time out in each freeze, one at a time", { good: 8, frozenMs: 40_000, concurrency: 1 }],
  ["break off after the bad one has timed out", { good: 2, frozenMs: 40_000 }],
])("good messages finish although they %s", (_, plan) => expectAllToFinish({ ...usual, ...plan }));

test.each(variedSeeds(1, SEEDS))("seed %d: good messages finish beside a drawn crash", (seed) => {
  const prng = new Prng(seed);
  return expectAllToFinish({
    seed,
    good: prng.pick([1, 2, 3, 8]),
    concurrency: prng.pick([1, 2, 3, 10, 10]),
    handlerMs: prng.pick([500, 8_000, 20_000, 40_000]),
    harmlessMs: prng.pick([100, 100, 3_000, 15_000]),
    frozenMs: prng.pick([0, 0, 10_000, 35_000, 50_000]),
    restartMs: prng.pick([1_000, 16_000, 30_000]),
    ending: prng.pick<Ending>(["cut", "cut", 502, 503, 504, [503, 1]]),
    trafficMs: prng.pick([0, 0, HOUR_MS / 6]),
    withinMs: 6 * HOUR_MS,
  });
});

test("a gateway's timeout beside a 429 is no crash, so the probes keep their pace", async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const world = new World(
      (data) => (data.startsWith("bad") ? { ending: 504, afterMs: 100_000 } : { ending: 429, afterMs: 50 }),
      { seed, timeoutMs: 120_000 },
    );
    world.publish(...named("bad", 2), ...named("good", 5));
    await world.run(HOUR_MS / 2);
    const gaps = world.seen.slice(1).map(({ fromMs }, at) => fromMs - world.seen[at]!.fromMs);
    expect(Math.max(...gaps)).toBeLessThanOrEqual(15_000);
  }
});
