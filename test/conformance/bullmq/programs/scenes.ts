/**
 * The parts of a program. Each returns only what the machine's speed cannot change: processors wait at gates, times
 * have only lower bounds, and an order is noted only where BullMQ promises one.
 */
import { expect } from "bun:test";
import type { Worker } from "bullmq";
import * as fc from "fast-check";
import type { Program } from "./program.ts";

export interface Scene {
  readonly name: string;
  readonly plan: object;
  run(program: Program): Promise<unknown>;
}

function scene<Plan extends object>(
  name: string,
  inputs: { [Name in keyof Plan]: fc.Arbitrary<Plan[Name]> },
  run: (program: Program, plan: Plan) => Promise<unknown>,
): fc.Arbitrary<Scene> {
  return fc.record(inputs).map((plan) => ({ name, plan, run: (program) => run(program, plan as Plan) }));
}

const between = (min: number, max: number): fc.Arbitrary<number> => fc.integer({ min, max });
const several = <Value>(each: fc.Arbitrary<Value>, minLength: number, maxLength: number): fc.Arbitrary<Value[]> =>
  fc.array(each, { minLength, maxLength, size: "max" });
const merged = (...choices: object[]): fc.Arbitrary<object> =>
  several(fc.constantFrom(...choices), 0, 3).map((parts) => Object.assign({}, ...parts) as object);
const times = <Value>(length: number, value: Value): Value[] => Array.from({ length }, () => value);
const startedIds = (program: Program): string[] => program.starts.map(({ id }) => id);

const HELD = { data: { isHeld: true } };
/** The clocks of a store and of the test may round differently. */
const ROUNDING_MS = 5;

const place = merged(
  { priority: 1 },
  { priority: 2 },
  { priority: null },
  { priority: 0 },
  { lifo: true },
  { lifo: null },
  { delay: -1 },
);
const jobOptions = merged(
  ...[2, "3", 1.5, null].map((attempts) => ({ attempts })),
  ...[10, 7.5, null, { type: "exponential", delay: "5" }].map((backoff) => ({ attempts: 3, backoff })),
  ...[20, 12.5, null, -5].map((delay) => ({ delay })),
  ...[true, 0, null, -1, { age: null, count: 1_000 }, { age: "3600", count: null }].flatMap((keep) => [
    { removeOnComplete: keep },
    { removeOnFail: keep },
  ]),
  { priority: 3 },
  { lifo: true },
);
/**
 * Odd worker options that do not change a job's outcome. Otherwise the outcome would depend on which worker gets the
 * job.
 */
const workerOptions = merged(
  ...[null, 0, { age: null }, { count: NaN }].map((keep) => ({ removeOnComplete: keep, removeOnFail: keep })),
  { limiter: null },
  { limiter: { max: null, duration: 1_000 } },
  { metrics: null },
  { name: 7 },
  { lockDuration: "3600000" },
  { drainDelay: 0.5 },
);

const FAIR_BURSTS = 3;
const MAX_BURSTS = 20;

/** Neither store promises exact shares. A busy machine can spoil one burst, but an unfair design spoils them all. */
const burst = scene(
  "idle workers share a burst",
  { count: between(3, 4), share: between(3, 4) },
  async (program, { count, share }) => {
    const unfair: number[][] = [];
    for (let round = 0; round - unfair.length < FAIR_BURSTS && round < MAX_BURSTS; round++) {
      const workers = times(count, { concurrency: 16 }).map((options) => program.startWorker(options));
      await program.untilIdle();
      const ids = await program.add(
        `burst${round}`,
        times(count * share, { ...HELD, opts: { removeOnComplete: true } }),
      );
      await program.until("the whole burst", () => program.held().length === ids.length);
      const shares = workers.map((worker) => program.held(worker).length);
      if (shares.some((each) => Math.abs(each - share) > 1)) unfair.push(shares);
      await program.release(program.held());
      // The stores may need different numbers of rounds, so these reports are not compared.
      expect(await program.report()).toMatchObject({ runs: ids.toSorted(), listenersAgree: true });
    }
    if (MAX_BURSTS - unfair.length < FAIR_BURSTS) throw new Error(`The shares were ${unfair.join(" and ")}.`);
  },
);

/** One slot becomes free at a time, so both the next job and its worker are certain. */
const backlog = scene(
  "busy workers take a backlog in order while their concurrency changes",
  {
    slots: several(between(1, 4), 2, 3),
    places: several(place, 44, 44),
    turns: several(fc.tuple(fc.nat(11), between(1, 4)), 6, 8),
  },
  async (program, { slots, places, turns }) => {
    await program.add(
      "backlog",
      places.map((opts) => ({ ...HELD, opts })),
    );
    const workers: Worker[] = [];
    const untilFull = (worker: Worker): Promise<void> =>
      program.until("a full worker", () => program.held(worker).length >= worker.concurrency);
    for (const concurrency of slots) {
      workers.push(program.startWorker({ concurrency }));
      await untilFull(workers.at(-1)!);
    }
    const active: number[] = [];
    for (const [choice, concurrency] of turns) {
      const start = program.held()[choice % program.held().length]!;
      start.worker.concurrency = concurrency;
      await program.release([start]);
      await untilFull(start.worker);
      active.push(await program.queue.getActiveCount());
    }
    await program.queue.drain();
    await program.release(program.held());
    return { active, order: program.starts.map(({ id, worker }) => `${id} by ${workers.indexOf(worker)}`) };
  },
);

const lowering = scene(
  "a worker keeps the order after its concurrency is lowered",
  { from: between(4, 8), to: between(1, 2), places: several(place, 10, 14) },
  async (program, { from, to, places }) => {
    const worker = program.startWorker({ concurrency: from });
    // Redis does not add a list atomically.
    await program.queue.pause();
    const ids = await program.add(
      "lowered",
      places.map((opts) => ({ opts })),
    );
    await program.untilIdle();
    worker.concurrency = to;
    await program.queue.resume();
    await program.untilEnded(ids);
    return startedIds(program);
  },
);

const pauses = scene(
  "nothing starts in a paused queue or worker",
  { concurrency: between(1, 3), later: between(2, 5) },
  async (program, { concurrency, later }) => {
    const workers = times(3, { concurrency }).map((options) => program.startWorker(options));
    await program.add("before", times(3 * concurrency, HELD));
    await program.until("full workers", () => program.held().length === 3 * concurrency);
    const ids = await program.add("behind", times(later, {}));
    await program.queue.pause();
    const resting = workers[0]!;
    await Promise.all([resting.pause(), program.release(program.held())]);
    const whilePaused = await program.queue.getJobCounts();
    await program.queue.resume();
    await program.untilEnded(ids);
    const ofResting = program.starts.filter(({ worker }) => worker === resting).length;
    await resting.resume();
    await program.add("after", times(3 * concurrency, HELD));
    await program.until("full workers after the pause", () => program.held().length === 3 * concurrency);
    const shares = workers.map((worker) => program.held(worker).length);
    await program.release(program.held());
    return { whilePaused, ofResting, shares };
  },
);

const traffic = scene(
  "jobs and a flow with odd options end alike while workers race",
  {
    settings: several(workerOptions, 3, 4),
    waves: several(
      fc.tuple(
        between(1, 6),
        several(fc.record({ data: fc.record({ failures: between(0, 2) }), opts: jobOptions }), 5, 8),
      ),
      3,
      3,
    ),
    failures: several(between(0, 1), 2, 4),
  },
  async (program, { settings, waves, failures }) => {
    const workers = settings.map((options) => program.startWorker({ concurrency: 3, ...options }));
    const { queue } = program;
    const children = failures.map((count, at) => ({
      name: "child",
      queueName: queue.name,
      data: { failures: count },
      opts: { jobId: `child-${at}`, ignoreDependencyOnFailure: true },
    }));
    await program.flows.add({ name: "parent", queueName: queue.name, opts: { jobId: "parent" }, children });
    const ids = ["parent"];
    for (const [at, [concurrency, jobs]] of waves.entries()) {
      ids.push(...(await program.add(`wave${at}`, jobs)));
      await queue.pause();
      workers[at]!.concurrency = concurrency;
      await queue.resume();
    }
    await program.untilEnded(ids);
  },
);

const stalls = scene(
  "a dead worker's jobs stall, and then run first or fail",
  { lost: between(1, 3), maxStalledCount: fc.constantFrom(0, 0.5, 1, NaN, Infinity) },
  async (program, { lost, maxStalledCount }) => {
    const ids = await program.add("stall", [...times(lost, HELD), {}, {}]);
    program.startWorker({ concurrency: lost, lockDuration: 20, skipLockRenewal: true });
    await program.until("the jobs of the dying worker", () => program.held().length === lost);
    await program.dropWorkers();
    await program.queue.pause();
    program.startWorker({ skipStalledCheck: false, stalledInterval: 10, maxStalledCount });
    await program.until("the stalls", async () => (await program.queue.getActiveCount()) === 0);
    await program.queue.resume();
    await program.untilEnded(ids);
    // Redis returns the stalled jobs in no particular order.
    return startedIds(program).slice(-2);
  },
);

const expiry = scene(
  "a deduplication id, a delay and finished jobs expire",
  { ms: between(20, 50) },
  async (program, { ms }) => {
    for (const options of times(2, {})) program.startWorker(options);
    const sinceMs = Date.now();
    const opts = { deduplication: { id: "once", ttl: ms } };
    await program.add("first", [{ opts }]);
    await program.until("the id's expiry", async () => (await program.add("again", [{ opts }]))[0] === "again-0");
    expect(Date.now() - sinceMs).toBeGreaterThan(ms - ROUNDING_MS);
    await program.untilEnded(["first-0", "again-0"]);
    const dueMs = Date.now() + 2 * ms;
    await program.untilEnded(
      await program.add("sweeper", [{ opts: { delay: 2 * ms, removeOnComplete: { age: ms / 1_000 } } }]),
    );
    expect(program.starts.at(-1)!.atMs).toBeGreaterThanOrEqual(dueMs);
  },
);

const limits = scene(
  "workers obey a shared rate and a global concurrency",
  { max: fc.constantFrom<(number | string)[]>(0, 1.5, 2, "3"), most: fc.constantFrom(1, 2.5, 4) },
  async (program, { max, most }) => {
    const duration = 30;
    for (const options of times(3, { concurrency: 3, limiter: { max, duration } })) program.startWorker(options);
    const sinceMs = Date.now();
    await program.untilEnded(await program.add("rated", times(2 * (Math.ceil(Number(max)) || 1) + 1, {})));
    expect(program.starts.at(-1)!.atMs - sinceMs).toBeGreaterThan(2 * duration - ROUNDING_MS);
    await program.closeWorkers();

    // Redis would exceed a fractional limit.
    await program.queue.setGlobalConcurrency(program.isOnMufakat ? most : Math.floor(most));
    await program.add("bounded", times(6, HELD));
    for (const options of times(3, { concurrency: 6 })) program.startWorker(options);
    await program.untilIdle();
    await program.until("the first jobs", async () => program.held().length === (await program.queue.getActiveCount()));
    await program.queue.drain();
    await program.release(program.held());
    await program.queue.removeGlobalConcurrency();
  },
);

/** Every scene once, in a random order. Each meets the jobs that the earlier ones have left. */
export const scenes: fc.Arbitrary<Scene[]> = fc
  .tuple(burst, backlog, lowering, pauses, traffic, stalls, expiry, limits)
  .chain((all) => fc.shuffledSubarray(all, { minLength: all.length }));
