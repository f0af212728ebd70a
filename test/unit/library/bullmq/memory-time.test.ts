/** Jobs on the clock of an in-memory cluster. `Date` stands still, so only `advance` passes time, and times are exact. */
import { afterEach, beforeEach, describe, expect, setSystemTime, test } from "bun:test";
import { DelayedError, type Job, type Processor, Worker, type WorkerOptions } from "bullmq";
import { backend, batchWorker, type BatchOptions } from "../../../../src/library/bullmq/index.ts";
import { type MemoryCluster, memoryCluster } from "../../../../src/testing/index.ts";
import { BullmqApp, failure, HeldJobs, jobs } from "../../../support/jobs/bullmq-app.ts";

const SECOND = 1_000;
const MINUTE = 60_000;
const HOUR = 3_600_000;
const DAY = 86_400_000;

let cluster: MemoryCluster;
let app: BullmqApp;
let startMs: number;
beforeEach(async () => {
  setSystemTime(new Date("2030-01-01T00:00:00Z"));
  cluster = memoryCluster();
  app = new BullmqApp(cluster);
  // Every test starts with the cluster's time ahead of `Date.now()`.
  await cluster.advance(10 * DAY);
  startMs = cluster.now();
});
afterEach(async () => {
  await app[Symbol.asyncDispose]();
  setSystemTime();
  expect(app.errors).toEqual([]);
});

const elapsedMs = (): number => cluster.now() - startMs;
const fail = (): Promise<never> => Promise.reject(new Error("no"));

/** Starts a Worker. @returns a list that collects the time of each run */
function runsOf(processor: Processor = async () => {}, options: Partial<WorkerOptions> = {}): number[] {
  const runs: number[] = [];
  app.worker((job, token) => (runs.push(elapsedMs()), processor(job, token)), options);
  return runs;
}

describe.each([1, 5])("a Worker with a concurrency of %d", (concurrency) => {
  test.each<[string, () => Promise<unknown>]>([
    ["jobQueue.add", () => cluster.jobQueue("mail").add("a", {}, { delayMs: 30 * DAY })],
    ["Queue.add", () => app.queue().add("a", {}, { delay: 30 * DAY })],
    ["addBulk", () => app.queue().addBulk(jobs(1, { delay: 30 * DAY }))],
    ["a flow", () => app.flows().add({ name: "a", queueName: "mail", opts: { delay: 30 * DAY } })],
    ["changeDelay", async () => (await app.queue().add("a", {}, { delay: HOUR })).changeDelay(30 * DAY)],
    [
      "a transaction",
      () =>
        cluster
          .store("s")
          .transaction()
          .add(cluster.jobQueue("mail"), "a", {}, { delayMs: 30 * DAY })
          .commit(),
    ],
  ])("runs a job that %s has delayed at its time", async (_, add) => {
    const runs = runsOf(undefined, { concurrency });
    await add();
    await cluster.advance(60 * DAY);
    expect(runs).toEqual([30 * DAY]);
  });

  test("retries after each backoff", async () => {
    const runs = runsOf(fail, { concurrency });
    await app.queue().add("a", {}, { attempts: 4, backoff: { type: "exponential", delay: MINUTE } });
    await cluster.advance(DAY);
    expect(runs).toEqual([0, MINUTE, 3 * MINUTE, 7 * MINUTE]);
  });

  test("keeps its rate limit", async () => {
    const runs = runsOf(undefined, { concurrency, limiter: { max: 2, duration: MINUTE } });
    await app.queue().addBulk(jobs(5));
    await cluster.advance(DAY);
    expect(runs).toEqual([0, 0, MINUTE, MINUTE, 2 * MINUTE]);
  });

  test("keeps a group's rate limit", async () => {
    const runs = runsOf(undefined, { concurrency, group: { limit: { max: 1, duration: HOUR } } });
    await app.queue().addBulk(jobs(3, { group: { id: "ani" } }));
    await cluster.advance(DAY);
    expect(runs).toEqual([0, HOUR, 2 * HOUR]);
  });
});

describe("advance", () => {
  test("skips the polls of an idle Worker and listener", async () => {
    runsOf();
    app.events();
    await app.queue().add("a", {}, { delay: 60 * DAY });
    await cluster.idle();
    let queries = 0;
    app.beforeQuery = () => queries++;
    await cluster.advance(30 * DAY);
    expect(queries).toBeLessThan(20);
  });

  test("counts a processor's own delay from the cluster's time", async () => {
    const runs = runsOf(async (job, token) => {
      if (job.attemptsStarted > 1) return;
      await job.moveToDelayed(Date.now() + HOUR, token);
      throw new DelayedError();
    });
    await app.queue().add("a", {});
    await cluster.advance(DAY);
    expect(runs).toEqual([0, HOUR]);
  });

  test.each([
    ["an interval", { every: HOUR }, [0, HOUR, 2 * HOUR, 3 * HOUR]],
    ["a pattern", { pattern: "30 * * * *", tz: "UTC" }, [30 * MINUTE, 90 * MINUTE, 150 * MINUTE]],
    ["a pattern at once", { pattern: "30 1 * * *", tz: "UTC", immediately: true }, [0, 90 * MINUTE]],
  ])("runs a scheduler with %s", async (_, repeat, times) => {
    const runs = runsOf();
    await app.queue().upsertJobScheduler("s", repeat);
    await cluster.advance(3 * HOUR);
    expect(runs).toEqual(times);
  });

  test("ends a scheduler after its end date", async () => {
    const runs = runsOf();
    await app.queue().upsertJobScheduler("s", { every: HOUR, endDate: cluster.now() + 90 * MINUTE });
    await cluster.advance(DAY);
    // As on Redis, the last run before the end date has already added the next job.
    expect(runs).toEqual([0, HOUR, 2 * HOUR]);
  });

  test("leaves a scheduler's pattern to a worker without BullMQ", async () => {
    await app.queue().upsertJobScheduler("s", { pattern: "30 * * * *", tz: "UTC" });
    await cluster.advance(30 * MINUTE);
    expect((await cluster.call("jobs.claim", { queue: "mail" })).jobs).toHaveLength(1);
  });

  test("runs a parent after its delayed child, and after its own delay", async () => {
    const runs = runsOf();
    const child = { name: "child", queueName: "mail", opts: { delay: HOUR } };
    await app.flows().add({ name: "parent", queueName: "mail", opts: { delay: MINUTE }, children: [child] });
    await cluster.advance(DAY);
    expect(runs).toEqual([HOUR, HOUR + MINUTE]);
  });

  test("gives result and waitUntilFinished a delayed job's result", async () => {
    runsOf(async () => "done");
    const job = await app.queue().add("a", {}, { delay: DAY });
    const results = [
      cluster.jobQueue("mail").result(job.id!, { waitMs: Infinity }),
      job.waitUntilFinished(app.events()),
    ];
    await cluster.advance(DAY);
    expect(await Promise.all(results)).toEqual(["done", "done"]);
  });

  test("ends the wait for a result at its time", async () => {
    const job = await cluster.jobQueue("mail").add("a", {});
    const endedAt = failure(cluster.jobQueue("mail").result(job, { waitMs: 5 * MINUTE })).then(elapsedMs);
    await cluster.advance(DAY);
    expect(await endedAt).toBe(5 * MINUTE);
  });

  test("ages finished jobs for clean", async () => {
    runsOf();
    await app.queue().add("old", {}, { jobId: "old" });
    await cluster.advance(2 * HOUR);
    await app.queue().add("new", {});
    await cluster.idle();
    expect(await app.queue().clean(HOUR, 0)).toEqual(["old"]);
  });

  test("renews the lock of a processor that is still running", async () => {
    const held = new HeldJobs();
    app.worker(held.processor, { concurrency: 2 });
    const job = await app.queue().add("a", {});
    await cluster.advance(3 * MINUTE);
    held.end("1");
    await cluster.idle();
    expect(held.started).toEqual(["1"]);
    expect(await job.getState()).toBe("completed");
  });

  test("recovers the job of a Worker that has died", async () => {
    const dead = app.worker(new HeldJobs().processor);
    await Promise.all([app.queue().add("a", {}), new Promise((resolve) => dead.once("active", resolve))]);
    await dead.close(true);
    const stalls: number[] = [];
    app.worker(async () => {}).on("stalled", () => stalls.push(elapsedMs()));
    await cluster.advance(DAY);
    expect(stalls).toHaveLength(1);
    expect(stalls[0]).toBeWithin(30 * SECOND, 65 * SECOND);
  });

  test("keeps a Worker in the list of workers", async () => {
    runsOf();
    await cluster.advance(DAY);
    expect(await app.queue().getWorkersCount()).toBe(1);
  });
});

describe("idle", () => {
  test("waits for processors that take real time, and for the jobs that they add", async () => {
    const queue = app.queue();
    runsOf(async (job) => {
      for (let turn = 0; turn < 100; turn++) await new Promise(setImmediate);
      if (job.name === "first") await queue.add("second", {});
    });
    await queue.add("first", {});
    await cluster.idle();
    expect(await queue.getCompletedCount()).toBe(2);
  });

  test("names the queue of a processor that does not end", async () => {
    app.worker(new HeldJobs().processor);
    await app.queue().add("a", {});
    await cluster.advance(0);
    await expect(cluster.idle({ timeoutMs: 20 })).rejects.toThrow('Handlers of "mail" are still running.');
  });

  test("does not wait for a job that the test has fetched itself", async () => {
    await app.queue().add("a", {});
    const job: Job = await app.worker(null).getNextJob("token");
    await cluster.idle();
    expect(await job.getState()).toBe("active");
  });

  test("refuses a Worker that it cannot follow", () => {
    const factory = backend(cluster);
    const options = { connection: {}, autorun: false };
    expect(() => new Worker("mail", null, options, (...parameters) => factory(...parameters))).toThrow(
      "cannot follow this Worker",
    );
  });
});

describe("a batch of jobs", () => {
  /** Starts a batch worker. Its `runs` collects the time and the size of each batch. */
  function batchesOf(batch: BatchOptions, work: () => unknown = () => {}) {
    const runs: { atMs: number; size: number }[] = [];
    const worker = batchWorker(
      "mail",
      async (job) => (runs.push({ atMs: elapsedMs(), size: job.getBatch().length }), work()),
      { batch },
      backend(cluster),
    );
    worker.on("error", (error) => app.errors.push(error));
    return { runs, [Symbol.asyncDispose]: () => worker.close() };
  }

  test("starts at its timeout, and keeps its locks until then", async () => {
    await using worker = batchesOf({ size: 10, minSize: 5, timeout: MINUTE });
    await app.queue().addBulk(jobs(3));
    await cluster.idle();
    await cluster.advance(DAY);
    expect(worker.runs).toEqual([{ atMs: MINUTE, size: 3 }]);
    expect(await app.queue().getCompletedCount()).toBe(3);
  });

  test("holds up idle while it runs", async () => {
    await using _ = batchesOf({ size: 10 }, async () => {
      for (let turn = 0; turn < 100; turn++) await new Promise(setImmediate);
    });
    await app.queue().addBulk(jobs(25));
    await cluster.idle();
    expect(await app.queue().getCompletedCount()).toBe(25);
  });
});
