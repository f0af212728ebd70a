/** A queue pushes webhooks at its default settings through everyday trouble, in virtual time (rule U8). */
import { test } from "bun:test";
import { Prng } from "../../../src/core/kernel/prng.ts";
import { importFrom } from "../../support/releases/releases.ts";
import type * as Pushing from "../../unit/node/server/push/world.ts";
import { expectWithin, release } from "./subject.ts";

const { World } = release
  ? await importFrom<typeof Pushing>(release, "test/unit/node/server/push/world.ts")
  : await import("../../unit/node/server/push/world.ts");

type Reply = ReturnType<Pushing.Script>;
type Endpoint = (number: number, world: Pushing.World) => Reply;

interface Situation {
  /** Messages arrive for this long. The run then goes on until no good message is left, or `END_MS` have passed. */
  readonly minutes: number;
  readonly perSecond?: number;
  /** The run goes on for this long after the last arrival in any case. */
  readonly quietMinutes?: number;
  /** The messages that are already waiting at the start. */
  readonly backlog?: number;
  readonly settings?: Pushing.Settings;
  /** The shard's leader changes at this minute. */
  readonly failoverAt?: number;
  /** A bad message never succeeds. */
  readonly isBad?: (number: number) => boolean;
  /** Each run gets a new endpoint, so that it can keep state. */
  readonly endpoint: () => Endpoint;
}

interface Counts {
  /** From a good message's publish to the start of the request that succeeds, in seconds. */
  readonly longestWait: number;
  /** The same among the messages whose first request succeeds, which the trouble of others holds up. */
  readonly bystanderWait: number;
  readonly goodDeadLetters: number;
  /** The requests beyond one for each message. */
  readonly retries: number;
  /** From a bad message's publish to its dead letter, or to the end of the run, in minutes. */
  readonly longestBadLife: number;
  readonly mostBadRuns: number;
  readonly secondsDown: number;
}

const MINUTE_MS = 60_000;
const END_MS = 180 * MINUTE_MS;
const TROUBLE_FROM_MS = MINUTE_MS;
const OK: Reply = { ending: 200, afterMs: 100 };
const SLOW_OK: Reply = { ending: 200, afterMs: 2_000 };
const HANG: Reply = { ending: "late" };
const SLOW_504: Reply = { ending: 504, afterMs: 1_000 };
/** The budget of a partial outage of half an hour: the outage itself and the longest delay. */
const HALF_HOUR: Partial<Counts> = { longestWait: 1_800 + 750, bystanderWait: 0.3 };

const onePercent = (number: number): boolean => number % 100 === 50;
const oneMessage = (number: number): boolean => number === 20;

/** The bad messages always get this reply. */
function always(isBad: (number: number) => boolean, reply: Reply, good = OK): Pick<Situation, "isBad" | "endpoint"> {
  return { isBad, endpoint: () => (number) => (isBad(number) ? reply : good) };
}

/** For this many seconds, every message gets the reply, or only every `nth`. */
function outage(seconds: number, reply: Reply, nth = 1): Situation {
  const isDown = (nowMs: number): boolean => nowMs >= TROUBLE_FROM_MS && nowMs < TROUBLE_FROM_MS + seconds * 1_000;
  return {
    minutes: Math.ceil(seconds / 60) + 15,
    endpoint:
      () =>
      (number, { nowMs }) =>
        isDown(nowMs) && number % nth === 0 ? reply : OK,
  };
}

/** One of five tenants has the outage. */
const tenant = (seconds: number, reply: Reply): Situation => outage(seconds, reply, 5);

/** Runs three handlers at once, and gives the other requests the reply. */
function sheds(reply: Reply): Endpoint {
  let endsMs: number[] = [];
  return (_, { nowMs }) => {
    endsMs = endsMs.filter((atMs) => atMs > nowMs);
    if (endsMs.length >= 3) return reply;
    endsMs.push(nowMs + 1_000);
    return { ending: 200, afterMs: 1_000 };
  };
}

/** Runs one handler at a time, also for requests that have timed out. A third of them take eight seconds. */
function queuesUp(): Endpoint {
  let freeAtMs = 0;
  return (number, { nowMs }) => {
    freeAtMs = Math.max(freeAtMs, nowMs) + (number % 3 === 0 ? 8_000 : 500);
    return { ending: 200, afterMs: freeAtMs - nowMs };
  };
}

/** Admits five requests a second. */
function limited(reply: Reply): Endpoint {
  let freeAtMs = 0;
  return (_, { nowMs }) => {
    if (nowMs < freeAtMs) return reply;
    freeAtMs = nowMs + 200;
    return OK;
  };
}

/** Each request gets the reply by chance. */
function flaky(share: number, reply: Reply): Situation {
  const endpoint = (): Endpoint => {
    const prng = new Prng(1);
    return () => (prng.chance(share) ? reply : OK);
  };
  return { minutes: 30, endpoint };
}

/** The bad message ends the process and all its requests. The restart takes three seconds. */
function crashes(): Endpoint {
  let upAtMs = 0;
  return (number, world) => {
    if (world.nowMs < upAtMs) return { ending: "unsent" };
    if (!oneMessage(number)) return SLOW_OK;
    world.after(100, () => {
      upAtMs = world.nowMs + 3_000;
      world.crash("cut");
    });
    return HANG;
  };
}

function oneBadGateway(): Endpoint {
  let requests = 0;
  return () => (++requests === 200 ? { ending: 502 } : { ending: 200, afterMs: 6_000 });
}

const hangs = (concurrency: number, minutes: number, perSecond = 2): Situation => ({
  minutes,
  perSecond,
  settings: { concurrency },
  ...always(onePercent, HANG),
});
const forgiving = (freeMisses: number, situation: Situation): Situation => ({ ...situation, settings: { freeMisses } });
const burst = (endpoint: Situation["endpoint"]): Situation => ({ minutes: 10, backlog: 1_000, endpoint });
const lone = (reply: Reply, minutes: number, settings: Pushing.Settings = {}, perSecond = 1): Situation => ({
  minutes,
  perSecond,
  settings,
  ...always(oneMessage, reply),
});

/** The good messages take a few minutes, and then nothing arrives. */
const batch = (situation: Pick<Situation, "isBad" | "endpoint">): Situation => ({
  ...situation,
  minutes: 0,
  quietMinutes: 300,
  backlog: 1_000,
});

const byChance = (number: number): boolean => new Prng(number).chance(0.01);
const BY_CHANCE: Situation = { ...hangs(2, 240, 1), ...always(byChance, HANG) };
const ONE_502: Situation = { minutes: 1, perSecond: 14, settings: { concurrency: 100 }, endpoint: oneBadGateway };
const CRASHES: Situation = { minutes: 240, perSecond: 1, isBad: oneMessage, endpoint: crashes };
const ALWAYS_500: Situation = { minutes: 10, ...always(onePercent, { ending: 500 }) };

/** No row may make a dead letter of a good message. */
const SITUATIONS: [string, Situation, Partial<Counts>][] = [
  ["1 % hang, at concurrency 1", hangs(1, 30, 1), { longestWait: 65 }],
  ["1 % hang, at concurrency 1, with twice the traffic", hangs(1, 30), { longestWait: 65 }],
  ["1 % hang, at concurrency 2", hangs(2, 30), { longestWait: 35 }],
  ["1 % hang, at concurrency 2, for four hours", hangs(2, 240), { longestWait: 35 }],
  ["the same with half the traffic, and hangs by chance", BY_CHANCE, { longestWait: 120 }],
  ["1 % hang, at concurrency 10", hangs(10, 90), { longestWait: 0, secondsDown: 0, longestBadLife: 50 }],
  ["the same with more hangs than the retries' slots can take", hangs(10, 90, 3), { longestWait: 0, secondsDown: 0 }],
  ["the same with freeMisses 2", forgiving(2, hangs(10, 90, 3)), { longestWait: 0, longestBadLife: 25 }],
  ["1 % hang, at maxInFlight 2", { ...hangs(10, 30), settings: { maxInFlight: 2 } }, { longestWait: 35 }],

  ["one tenant gets 504 for 42 s", tenant(42, SLOW_504), { longestWait: 90, bystanderWait: 0 }],
  ["one tenant hangs for 4 minutes", tenant(240, HANG), { longestWait: 300, bystanderWait: 165 }],
  ["one tenant hangs for 30 minutes", tenant(1_800, HANG), { ...HALF_HOUR, bystanderWait: 1_200 }],
  ["a small tenant hangs for 30 minutes", outage(1_800, HANG, 200), HALF_HOUR],
  ["one tenant gets 502 for 30 minutes", tenant(1_800, { ending: 502 }), HALF_HOUR],
  ["one tenant gets 503 for 30 minutes", tenant(1_800, { ending: 503 }), HALF_HOUR],
  ["the same with a failover", { ...tenant(1_800, { ending: 503 }), failoverAt: 20 }, HALF_HOUR],
  ["one tenant gets 504 at once for 30 minutes", tenant(1_800, { ending: 504 }), HALF_HOUR],
  ["one tenant gets 504 after 10 s for 30 minutes", tenant(1_800, { ending: 504, afterMs: 10_000 }), HALF_HOUR],
  ["one tenant of a busy queue gets 502", { ...tenant(600, { ending: 502 }), perSecond: 10 }, { bystanderWait: 1 }],
  ["a small tenant gets 502 for two hours", outage(7_200, { ending: 502 }, 50), { bystanderWait: 0 }],

  ["an overload answers bare 503s", burst(() => sheds({ ending: 503 })), { longestWait: 940, retries: 3_000 }],
  ["an overload answers 502", burst(() => sheds({ ending: 502 })), { longestWait: 1_800, retries: 5_800 }],
  ["an overload causes timeouts", { minutes: 0, backlog: 300, endpoint: queuesUp }, { longestWait: 4_200 }],
  ["a rate limit answers bare 503s", burst(() => limited({ ending: 503 })), { longestWait: 260, retries: 450 }],
  ["5 % of the requests get 502", flaky(0.05, { ending: 502 }), { longestWait: 6.5, bystanderWait: 0.3 }],
  ["2 % of the requests hang", flaky(0.02, HANG), { longestWait: 95, bystanderWait: 0 }],
  ["one 502 meets slow handlers", ONE_502, { longestWait: 0.5, secondsDown: 0 }],
  ["one message crashes the endpoint", CRASHES, { longestWait: 60, mostBadRuns: 27, longestBadLife: 200 }],

  ["a deployment answers 502 for 30 s", outage(30, { ending: 502 }), { longestWait: 31, secondsDown: 31 }],
  ["a deployment refuses connections for 30 s", outage(30, { ending: "unsent" }), { longestWait: 40, retries: 10 }],
  ["a full outage answers 503 for an hour", outage(3_600, { ending: 503 }), { longestWait: 3_615, retries: 400 }],
  ["a full outage hangs for 10 minutes", outage(600, HANG), { longestWait: 615, retries: 210 }],
  ["all requests get 429 for 10 minutes", outage(600, { ending: 429 }), { longestWait: 615, retries: 195 }],
  ["one tenant gets 429 for 10 minutes", tenant(600, { ending: [429, 30] }), { longestWait: 630, retries: 145 }],
  ["an overload answers 429", burst(() => sheds({ ending: 429 })), { longestWait: 900, retries: 9_700 }],
  ["a rate limit answers 429", burst(() => limited({ ending: [429, 1] })), { longestWait: 285, retries: 125 }],
  ["1 % always get 500", ALWAYS_500, { longestWait: 0, mostBadRuns: 5, longestBadLife: 0.3 }],

  ["one message hangs", lone(HANG, 60), { longestBadLife: 50, mostBadRuns: 8 }],
  ["one message hangs on a quiet queue", lone(HANG, 240, {}, 1 / 120), { longestBadLife: 55, longestWait: 0.3 }],
  ["one message always gets 502", lone({ ending: 502 }, 240), { longestBadLife: 200, mostBadRuns: 27 }],
  ["one message of a batch hangs", batch(always(oneMessage, HANG, SLOW_OK)), { longestBadLife: 50, mostBadRuns: 9 }],
  [
    "one message of a batch gets 502",
    batch(always(oneMessage, { ending: 502 }, SLOW_OK)),
    { longestBadLife: 200, mostBadRuns: 27 },
  ],
  [
    "one message of a batch crashes the endpoint",
    batch({ isBad: oneMessage, endpoint: crashes }),
    { longestBadLife: 200, mostBadRuns: 27 },
  ],
  ["maxDeliveries 1: one message hangs", lone(HANG, 60, { maxDeliveries: 1 }), { longestBadLife: 4.5 }],
  [
    "maxDeliveries 1: one message always gets 502",
    lone({ ending: 502 }, 180, { maxDeliveries: 1 }),
    { longestBadLife: 150 },
  ],
  ["freeMisses 2: one message hangs", lone(HANG, 60, { freeMisses: 2 }), { longestBadLife: 23 }],
  ["freeMisses 0: one message hangs", lone(HANG, 60, { freeMisses: 0 }), { longestBadLife: 11 }],
  ["freeMisses 2: one message always gets 502", lone({ ending: 502 }, 60, { freeMisses: 2 }), { longestBadLife: 3.5 }],
  ["freeMisses 0: one message always gets 502", lone({ ending: 502 }, 60, { freeMisses: 0 }), { longestBadLife: 1 }],
  ["freeMisses 2: one tenant gets 502 for 2 minutes", forgiving(2, tenant(120, { ending: 502 })), { longestWait: 220 }],
  ["freeMisses 20: a small tenant gets 504 for two hours", forgiving(20, outage(7_200, SLOW_504, 50)), {}],
];

async function run(situation: Situation): Promise<Counts> {
  const {
    minutes,
    perSecond = 2,
    quietMinutes = 0,
    backlog = 0,
    failoverAt,
    settings,
    isBad = () => false,
  } = situation;
  const endpoint = situation.endpoint();
  const world = new World((data, self) => endpoint(Number(data), self), { maxDeliveries: 5, ...settings });
  const publishedAtMs: number[] = [];
  let good = 0;
  const publish = (): void => {
    const number = publishedAtMs.push(world.nowMs) - 1;
    good += Number(!isBad(number));
    world.publish(String(number));
  };
  for (let left = backlog; left > 0; left--) publish();
  const stopTraffic = world.every(1_000 / perSecond, publish);
  if (failoverAt !== undefined) world.after(failoverAt * MINUTE_MS + 150, () => world.failOver());
  let secondsDown = 0;
  world.every(1_000, () => void (secondsDown += Number(world.health.state === "down")));
  await world.run(minutes * MINUTE_MS);
  stopTraffic();
  await world.run(quietMinutes * MINUTE_MS);
  const lost = (): number => world.dead.filter((data) => !isBad(Number(data))).length;
  const untilMs = world.nowMs + END_MS;
  while (world.stats.acked + lost() < good && world.nowMs < untilMs) await world.run(10_000);

  const dead = new Set(world.dead);
  const runsOf = Map.groupBy(world.seen, ({ data }) => data);
  let [longestWaitMs, bystanderWaitMs, longestBadLifeMs, mostBadRuns] = [0, 0, 0, 0];
  for (const [number, sinceMs] of publishedAtMs.entries()) {
    const runs = runsOf.get(String(number)) ?? [];
    const last = runs.at(-1);
    const isDead = dead.has(String(number));
    if (isBad(number)) {
      longestBadLifeMs = Math.max(longestBadLifeMs, (isDead ? last!.toMs : world.nowMs) - sinceMs);
      mostBadRuns = Math.max(mostBadRuns, runs.length);
    } else if (!isDead) {
      const waitMs = (last?.ending === 200 ? last.fromMs : world.nowMs) - sinceMs;
      longestWaitMs = Math.max(longestWaitMs, waitMs);
      if (runs.length <= 1) bystanderWaitMs = Math.max(bystanderWaitMs, waitMs);
    }
  }
  return {
    longestWait: Math.round(longestWaitMs / 100) / 10,
    bystanderWait: Math.round(bystanderWaitMs / 100) / 10,
    goodDeadLetters: lost(),
    retries: world.seen.length - runsOf.size,
    longestBadLife: Math.round(longestBadLifeMs / 6_000) / 10,
    mostBadRuns,
    secondsDown,
  };
}

test.each(SITUATIONS)("%s", async (name, situation, budget) => {
  expectWithin(name, { ...(await run(situation)) }, { goodDeadLetters: 0, ...budget });
});
