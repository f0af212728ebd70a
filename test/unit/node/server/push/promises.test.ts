/** Rule U8: the promises of the guide and the reference, against drawn endpoints. */
import { expect, test } from "bun:test";
import { limits } from "../../../../../src/core/kernel/limits.ts";
import { Prng } from "../../../../../src/core/kernel/prng.ts";
import { slotsForRetries } from "../../../../../src/core/queue/retries.ts";
import { variedSeeds } from "../../../../support/seed.ts";
import { type Ending, named, type Script, type Seen, World } from "./world.ts";

const SEEDS = Number(process.env["MUFAKAT_PUSH_RUNS"] ?? 40);
const MINUTE_MS = 60_000;
/** The commands between a reply and the next request. */
const SLACK_MS = 10;
const LONGEST_DELAY_MS = 12.5 * MINUTE_MS;

const OUTAGES: readonly Ending[] = ["unsent", "cut", "late", 502, 504, 530, 503, 429, [429, 3], [503, 40]];
const POISONS: readonly Ending[] = ["cut", "late", 502, 504, 503, 500];

function draw(seed: number) {
  const prng = new Prng(seed);
  const some = <Item>(most: number, make: () => Item): Item[] => Array.from({ length: prng.int(most + 1) }, make);
  const timeoutMs = prng.pick([2_000, 30_000, 120_000]);
  const kind = prng.pick(["outage", "outage", "poison", "crash", "limit", "leak", "mixture"] as const);
  const has = (wanted: typeof kind): boolean => kind === wanted || (kind === "mixture" && prng.chance(0.6));
  const outage = () => ({
    fromMs: prng.int(MINUTE_MS),
    forMs: prng.pick([1_000, 20_000, 3 * MINUTE_MS]),
    endings: [prng.pick(OUTAGES), ...some(1, () => prng.pick(OUTAGES))],
    afterMs: prng.pick([1, 1, timeoutMs / 2]),
  });
  return {
    kind,
    settings: {
      seed,
      timeoutMs,
      concurrency: prng.pick([1, 2, 3, 10, 50]),
      maxDeliveries: prng.pick([1, 2, 3]),
      rateLimit: prng.pick([0, 0, 1, 20]),
      // The default would take hours. One outage can cost two slow misses, if a request is still open at the recovery.
      freeMisses: 4,
    },
    backlog: prng.pick([1, 5, 40]),
    handlerMs: Math.min(prng.pick([1, 200, 1_500, 19_000]), 0.75 * timeoutMs),
    longShare: prng.pick([0, 0.05]),
    outages: has("outage") ? [outage(), ...some(kind === "mixture" ? 2 : 0, outage)] : [],
    poisons: has("poison") ? [prng.pick(POISONS), ...some(3, () => prng.pick(POISONS))] : [],
    crash: has("crash") && {
      ending: prng.pick<Ending>(["cut", 502, 503]),
      afterMs: prng.pick([0, 500]),
      restartMs: prng.pick([100, 3_000, 20_000]),
    },
    // The endpoint throttles all requests but one, and sends `Retry-After` from that one on.
    leak: kind === "leak" && {
      atMs: prng.pick([5_000, MINUTE_MS]),
      ending: prng.pick<Ending>([
        [429, 20],
        [503, 3],
      ]),
    },
    limit: has("limit") && { gapMs: prng.pick([100, 700]), ending: prng.pick<Ending>([429, [429, 1], [503, 2]]) },
  };
}
type Plan = ReturnType<typeof draw>;

function endpointOf({ settings, handlerMs, longShare, outages, poisons, crash, leak, limit }: Plan): Script {
  const prng = new Prng(settings.seed + 1);
  let upAtMs = 0;
  let freeAtMs = 0;
  let leaked = 0;
  return (data, world) => {
    const { nowMs } = world;
    if (leak && nowMs < leak.atMs) return { ending: 429 };
    if (leak && nowMs < leak.atMs + MINUTE_MS && leaked++ > 0) return { ending: leak.ending };
    const outage = outages.find(({ fromMs, forMs }) => fromMs <= nowMs && nowMs < fromMs + forMs);
    if (outage !== undefined) {
      const ending = prng.pick(outage.endings);
      return { ending, afterMs: ending === "unsent" ? 1 : outage.afterMs };
    }
    if (crash && nowMs < upAtMs) return { ending: crash.ending === "cut" ? "unsent" : crash.ending };
    if (limit && nowMs < freeAtMs) return { ending: limit.ending };
    if (limit) freeAtMs = nowMs + limit.gapMs;
    if (crash && data === "crash") {
      world.after(crash.afterMs, () => {
        upAtMs = world.nowMs + crash.restartMs;
        world.crash(crash.ending);
      });
      return { ending: "late" };
    }
    if (data.startsWith("poison")) return { ending: poisons[Number(data.split(" ")[1])]! };
    return { ending: 200, afterMs: prng.chance(longShare) ? settings.timeoutMs * 0.9 : handlerMs };
  };
}

const isAnswer = ({ ending }: Seen): boolean => ending === 200 || ending === 500;
const openAt = (seen: readonly Seen[], atMs: number): number =>
  seen.filter(({ fromMs, toMs }) => fromMs <= atMs && atMs < toMs).length;

/**
 * A `Retry-After` holds up all requests, unless its message waits alone because others were answered since it was first throttled.
 * Each answer lets one more message do so.
 */
function checkRetryAfter({ seen }: World): void {
  const alone = new Set<string>();
  for (const asked of seen.toSorted((a, b) => a.toMs - b.toMs)) {
    if (typeof asked.ending !== "object") continue;
    const untilMs = asked.toMs + asked.ending[1] * 1_000;
    const early = seen.filter(({ fromMs }) => fromMs > asked.toMs + SLACK_MS && fromMs < untilMs);
    if (early.length === 0) continue;
    const first = seen.find(
      ({ data, ending }) => data === asked.data && (ending === 429 || typeof ending === "object"),
    )!;
    const answers = seen.filter((each) => isAnswer(each) && each.toMs <= asked.toMs);
    const isAlone = first !== asked && answers.some(({ fromMs }) => fromMs >= first.fromMs);
    expect(early.filter(({ data }) => !isAlone || data === asked.data)).toEqual([]);
    expect(alone.add(asked.data).size, "the messages that have waited alone").toBeLessThanOrEqual(answers.length);
  }
}

/** While no message is ready, each one that has returned is still within the longest delay that its requests can have earned. */
function watchDelays(world: World): void {
  world.every(5_000, () => {
    if (world.stats.ready > 0 || world.stats.delayed === 0) return;
    const dead = new Set(world.dead);
    for (const [data, runs] of Map.groupBy(world.seen, (each) => each.data)) {
      const { ending, toMs } = runs.at(-1)!;
      if (ending === 200 || dead.has(data)) continue;
      const leastMs = Math.max(limits.maxPushBackOffMs, typeof ending === "object" ? ending[1] * 1_000 : 0);
      const misses = runs.reduce((sum, run) => sum + (run.toMs - run.fromMs >= 10_000 ? 2 : 1), 0);
      const mostMs = Math.max(
        leastMs + MINUTE_MS + 1_000,
        Math.min(1.25 * 5_000 * 2 ** (misses - 2), LONGEST_DELAY_MS),
      );
      expect(world.nowMs - toMs, `the delay of ${data}`).toBeLessThan(mostMs + SLACK_MS);
    }
  });
}

/** After two of them, a probe may wait for an open one. */
function crashesWithoutAnswer({ seen }: World): number {
  const sinceMs = seen.findLast(isAnswer)?.toMs ?? 0;
  return seen.filter(({ data, toMs }) => data === "crash" && sinceMs <= toMs && toMs < Infinity).length;
}

/** While a message is ready and a slot is free for a retry, a request begins every 15 seconds, or when a `Retry-After` ends. */
function watchProbes(world: World, { settings }: Plan): void {
  let sinceMs = 0;
  world.every(1_000, () => {
    const hasRoom = world.open.size < Math.min(settings.concurrency, slotsForRetries(settings.concurrency));
    if (!hasRoom || world.stats.ready === 0) sinceMs = world.nowMs;
    const fromMs = Math.max(sinceMs, world.seen.at(-1)?.fromMs ?? 0);
    if (world.nowMs - fromMs <= limits.maxPushBackOffMs + 1_000) return;
    if (world.open.size > 0 && crashesWithoutAnswer(world) > 1) return;
    const heldMs = world.seen.map(({ ending, toMs }) => (typeof ending === "object" ? toMs + ending[1] * 1_000 : 0));
    expect(world.nowMs, "the time of the next probe").toBeLessThan(Math.max(...heldMs) + SLACK_MS);
  });
}

// In seed 74, timeouts coincide with refusals, which must not look like crashes.
test.each([...new Set([74, ...variedSeeds(1, SEEDS)])])("seed %d keeps the promises of a push", async (seed) => {
  const plan = draw(seed);
  const { kind, settings } = plan;
  const world = new World(endpointOf(plan), settings);
  const bad = [...named("poison", plan.poisons.length), ...(plan.crash ? ["crash"] : [])];
  const good = named("good", plan.backlog);
  world.publish(...good.slice(0, 3), ...bad, ...good.slice(3));
  const stopTraffic = world.every(4_000, () => world.publish(good[good.push(`good ${good.length}`) - 1]!));
  watchProbes(world, plan);
  watchDelays(world);
  await world.run(
    Math.max(plan.leak ? plan.leak.atMs + MINUTE_MS : 0, ...plan.outages.map(({ fromMs, forMs }) => fromMs + forMs)),
  );

  // While other messages are answered, each bad one reaches its end.
  const triesMs = (settings.maxDeliveries + settings.freeMisses) * (bad.length * settings.timeoutMs + LONGEST_DELAY_MS);
  const isBuried = (): boolean => world.stats.dead >= bad.length && bad.every((data) => world.dead.includes(data));
  await world.run(10 * MINUTE_MS + 2 * triesMs, isBuried);
  expect(world.dead).toEqual(expect.arrayContaining(bad));
  stopTraffic();
  const isEmpty = (): boolean => world.stats.acked + world.stats.dead === good.length + bad.length;
  const workMs = good.length * (plan.handlerMs + 1_000 + 2 * plan.longShare * settings.timeoutMs);
  await world.run(5 * MINUTE_MS + LONGEST_DELAY_MS + workMs, isEmpty);
  expect(isEmpty(), "every message has ended").toBe(true);

  // Only repeated outages or crashes may fail a good message.
  if (kind !== "mixture" && kind !== "crash") expect(world.stats.nacked).toBe(bad.length * settings.maxDeliveries);
  expect(Math.max(...world.seen.map(({ fromMs }) => openAt(world.seen, fromMs)))).toBeLessThanOrEqual(
    settings.concurrency,
  );
  expect(world.stats.delivered, "the deliveries, of which each is a request").toBe(world.seen.length);
  checkRetryAfter(world);
});
