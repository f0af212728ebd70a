// Tests how idle workers are woken (rule J7), and the other services that a Worker needs from its backend.
import { describe, expect, setSystemTime, test } from "bun:test";
import { once } from "node:events";
import { DelayedError, type Job, UnrecoverableError } from "bullmq";
import { acceptCancellations, cancelJob } from "../../../../src/library/bullmq/index.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { eventually } from "../../../support/eventually.ts";
import { BullmqApp, failure, HeldJobs, idleWorkers, isClaim, jobs } from "../../../support/jobs/bullmq-app.ts";

const until = (what: string, probe: () => boolean | Promise<boolean>) => eventually(probe, { what, intervalMs: 5 });

describe("idle workers", () => {
  test.each([{}, { priority: 3 }, { delay: 20 }, { group: { id: "a" } }])("share a burst with %j", async (opts) => {
    await using app = new BullmqApp(memoryCluster());
    const all = Array.from({ length: 4 }, () => new HeldJobs());
    await idleWorkers(
      app,
      all.map((held) => held.processor),
      16,
    );
    await app.queue().addBulk(jobs(12, { ...opts, timestamp: Date.now() }));
    await until("12 jobs", () => all.flatMap((held) => held.started).length === 12);
    expect(Math.min(...all.map((held) => held.started.length))).toBeGreaterThanOrEqual(2);
  });

  test.each([
    [{}, 1],
    [{}, 8],
    [{ delay: 10 }, 1],
    [{ delay: 10 }, 8],
  ])("take turns, and few of them claim a job with %j and %d slots", async (opts, concurrency) => {
    const cluster = memoryCluster();
    await using app = new BullmqApp(cluster);
    const ran: number[] = [];
    await idleWorkers(
      app,
      Array.from({ length: 50 }, (_, at) => async () => void ran.push(at)),
      concurrency,
    );
    const queue = app.queue();
    const before = app.claims.length;
    for (let count = 1; count <= 10; count++) {
      await queue.add("", {}, opts);
      await until("the job", async () => (await queue.getCompletedCount()) === count);
      // A Worker that has just finished is not yet in line, and could take the next job too.
      await cluster.idle();
    }
    expect(app.claims.length - before).toBeLessThanOrEqual(30);
    expect(new Set(ran).size).toBe(10);
  });

  test("run a delayed job after their clock has jumped", async () => {
    await using app = new BullmqApp(memoryCluster());
    const [worker] = await idleWorkers(app, [async () => "woke"]);
    await app.queue().add("", {}, { delay: 3_600_000 });
    setSystemTime(Date.now() + 3_600_001);
    try {
      expect((await once(worker!, "completed"))[1]).toBe("woke");
    } finally {
      setSystemTime();
    }
  });

  test("do not wait for one that was woken and claims nothing", async () => {
    await using app = new BullmqApp(memoryCluster());
    await using frozen = new BullmqApp((app.cluster as ReturnType<typeof memoryCluster>).connect());
    const held = new HeldJobs();
    await idleWorkers(frozen, [async () => {}]);
    await idleWorkers(app, [held.processor]);
    const thaw = Promise.withResolvers<void>();
    frozen.beforeSending = () => thaw.promise;
    await app.queue().add("", {});
    await until("the job", () => held.started.length === 1);
    thaw.resolve();
  });
});

describe("a worker", () => {
  test("makes no claim while it is idle", async () => {
    await using app = new BullmqApp(memoryCluster());
    const worker = app.worker(new HeldJobs().processor, { concurrency: 8, drainDelay: 0.005 });
    let waits = 0;
    const own = worker.getBackend();
    const waitForJob = own.waitForJob.bind(own);
    own.waitForJob = (timeout) => (waits++, waitForJob(timeout));
    await until("three waits", () => waits >= 3);
    expect(app.claims).toHaveLength(1);
  });

  test("runs jobs in order after its concurrency is lowered", async () => {
    await using app = new BullmqApp(memoryCluster());
    const ran: string[] = [];
    await app.queue().addBulk(jobs(8));
    app.worker(async (job) => void ran.push(job.id!), { concurrency: 5 }).concurrency = 1;
    await until("eight jobs", () => ran.length === 8);
    expect(ran.join(" ")).toBe("1 2 3 4 5 6 7 8");
  });

  test("runs a job once if its result is too large to keep, and says why it failed", async () => {
    await using app = new BullmqApp(memoryCluster());
    const queue = app.queue();
    await queue.add("", {}, { attempts: 5 });
    let runs = 0;
    app.worker(async () => (runs++, Buffer.alloc(200_000, 200)));
    await until("the failure", async () => (await queue.getFailedCount()) === 1);
    expect(runs).toBe(1);
    expect((await queue.getJob("1"))!.failedReason).toMatch(/has run.*800026 bytes.*750000/);
  });

  test.each(["pause", "close"] as const)(
    "does not let a slow claim hold up `%s`, and returns its job",
    async (stop) => {
      await using app = new BullmqApp(memoryCluster());
      const queue = app.queue();
      const held = new HeldJobs();
      const gate = Promise.withResolvers<void>();
      await queue.addBulk(jobs(4));
      app.beforeSending = (commands) => commands.some(isClaim) && gate.promise;
      const worker = app.worker(held.processor, { concurrency: 4 });
      await until("the claim", () => app.claims.length === 1);
      const stopped = worker[stop]();
      await until("the end of its loop", () => !worker.isRunning());
      gate.resolve();
      await stopped;
      await until("the return", async () => app.sent("unclaim").length === 1 && (await queue.getWaitingCount()) === 4);
      expect([held.started, (await queue.getJob("1"))!.attemptsStarted]).toEqual([[], 0]);
    },
  );

  test("goes on if it resumes before its pause is complete", async () => {
    await using app = new BullmqApp(memoryCluster());
    const queue = app.queue();
    const held = new HeldJobs();
    await queue.add("", {});
    const worker = app.worker(held.processor, { concurrency: 2 });
    await until("the first job", () => held.started.length === 1);
    void worker.pause();
    await worker.resume();
    await queue.add("", {});
    await until("the second job", () => held.started.length === 2);
  });

  test("fetches for `getNextJob`, and for a slot whose job has delayed itself", async () => {
    await using app = new BullmqApp(memoryCluster());
    const queue = app.queue();
    await queue.addBulk(jobs(4));
    const manual = await app.worker(null, { concurrency: 8 }).getNextJob("mine");
    await manual.moveToCompleted("done", "mine", false);
    const postpone = async (job: Job, token?: string): Promise<never> => {
      await job.moveToDelayed(Date.now() + 60_000, token);
      throw new DelayedError();
    };
    app.worker(postpone, { concurrency: 2 });
    await until("three delayed jobs", async () => (await queue.getDelayedCount()) === 3);
    expect([app.sent("unclaim"), app.errors]).toEqual([[], []]);
  });

  test("is listed by name until it closes", async () => {
    await using app = new BullmqApp(memoryCluster());
    const queue = app.queue();
    const worker = app.worker(null, { name: "night shift" });
    await worker.waitUntilReady();
    expect((await queue.getWorkers()).map(({ rawname }) => rawname)).toEqual(["bull:bWFpbA==:w:night_shift"]);
    await worker.close();
    expect(await queue.getWorkers()).toEqual([]);
  });
});

describe("groups", () => {
  test("take turns, within the worker's concurrency for a group or the job's own", async () => {
    await using app = new BullmqApp(memoryCluster());
    const queue = app.queue();
    const held = new HeldJobs();
    for (const jobId of ["a1", "a2", "a3"]) await queue.add("", {}, { jobId, group: { id: "a" } });
    for (const jobId of ["b1", "b2", "b3"]) await queue.add("", {}, { jobId, group: { id: 2, concurrency: 2 } });
    for (let i = 0; i < 2; i++) app.worker(held.processor, { concurrency: 8, group: { concurrency: 1 } });
    await until("three jobs", () => held.started.length === 3);
    expect([held.started, await queue.getActiveCount()]).toEqual([["a1", "b1", "b2"], 3]);
    held.end("a1");
    await until("the next of its group", () => held.started.length === 4);
    expect([held.started[3], await queue.getActiveCount()]).toEqual(["a2", 3]);
  });

  test("wait for their rate limit, and hold up no other", async () => {
    await using app = new BullmqApp(memoryCluster());
    const queue = app.queue();
    await queue.addBulk(jobs(2, { group: { id: "slow", limit: { max: 1, duration: 3_600_000 } } }));
    await queue.addBulk(jobs(3, { group: { id: "fast" } }));
    // Only the end of a window wakes this worker.
    app.worker(async () => {}, { drainDelay: 3_600, group: { limit: { max: 1, duration: 30 } } });
    await until("four jobs", async () => (await queue.getCompletedCount()) === 4);
    expect((await queue.getWaiting()).map((job) => job.opts.group?.id)).toEqual(["slow"]);
  });
});

describe("cancelJob", () => {
  test("aborts the signal of a job that runs on another client, and no other", async () => {
    await using app = new BullmqApp(memoryCluster());
    await using other = new BullmqApp((app.cluster as ReturnType<typeof memoryCluster>).connect());
    const queue = app.queue();
    const events = app.events();
    const [first] = await queue.addBulk(jobs(3, { attempts: 2 }));
    const run = (_job: Job, _token?: string, signal?: AbortSignal): Promise<never> =>
      new Promise((_, reject) =>
        signal!.addEventListener("abort", () => reject(new UnrecoverableError(signal!.reason))),
      );
    acceptCancellations(other.worker(run, { concurrency: 2 }));
    await until("two jobs", async () => (await queue.getActiveCount()) === 2);
    expect([await cancelJob(queue, "3"), await cancelJob(queue, "4"), await cancelJob(queue, "1", "too late")]).toEqual(
      [false, false, true],
    );
    expect((await failure(first!.waitUntilFinished(events))).message).toContain("too late");
    expect([await queue.getJobState("2"), other.errors]).toEqual(["active", []]);
  });

  test("refuses a queue of another backend", async () => {
    await expect(cancelJob({ getBackend: () => ({}) as never }, "1")).rejects.toThrow("uses `backend(cluster)`");
  });
});
