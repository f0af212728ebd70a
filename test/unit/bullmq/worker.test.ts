import { describe, expect, test } from "bun:test";
import { DelayedError, type Job, UnrecoverableError } from "bullmq";
import { acceptCancellations, cancelJob } from "../../../src/bullmq/index.ts";
import { memoryCluster } from "../../../src/testing/index.ts";
import { eventually } from "../../support/eventually.ts";
import { BullmqApp, failure, HeldJobs, jobs } from "../../support/jobs/bullmq-app.ts";

const until = (what: string, probe: () => boolean | Promise<boolean>) => eventually(probe, { what, intervalMs: 5 });
const claimSizes = (app: BullmqApp): number[] => app.sent("claim").map(({ claim }) => claim.tokens.length);

describe("a worker", () => {
  test("claims for all its slots at once, with the tokens that their jobs then have", async () => {
    await using app = new BullmqApp(memoryCluster());
    const [queue, held] = [app.queue(), new HeldJobs()];
    await queue.addBulk(jobs(20));
    const active: Job[] = [];
    app.worker(held.processor, { concurrency: 16 }).on("active", (job) => active.push(job));
    await until("16 jobs", () => held.started.length === 16);
    expect(claimSizes(app)).toEqual([16]);
    expect(held.started).toEqual(Array.from({ length: 16 }, (_, at) => `${at + 1}`));
    const elsewhere = await queue.getJob("9");
    expect([
      await elsewhere!.extendLock(active[8]!.token!, 9_000),
      await elsewhere!.extendLock(active[7]!.token!, 9_000),
    ]).toEqual([1, 0]);

    held.end("1", "2", "3", "4");
    await until("the other jobs", () => held.started.length === 20);
    expect([claimSizes(app), app.sent("unclaim"), app.errors]).toEqual([[16], [], []]);
  });

  test("makes no second claim to learn that the queue is empty, and none while it is idle", async () => {
    await using app = new BullmqApp(memoryCluster());
    await app.queue().addBulk(jobs(3));
    const worker = app.worker(new HeldJobs().processor, { concurrency: 8, drainDelay: 0.005 });
    let waits = 0;
    const own = worker.getBackend();
    const waitForJob = own.waitForJob.bind(own);
    own.waitForJob = (timeout) => (waits++, waitForJob(timeout));
    await until("three waits", () => waits >= 3);
    expect(claimSizes(app)).toEqual([8]);
  });

  test("returns the jobs that it does not take, uncounted and in order, and then claims fewer", async () => {
    await using app = new BullmqApp(memoryCluster());
    const [queue, held] = [app.queue(), new HeldJobs()];
    await queue.addBulk(jobs(6));
    const worker = app.worker(held.processor, { concurrency: 5 });
    worker.concurrency = 2;
    await until("the return", async () => held.started.length === 2 && (await queue.getActiveCount()) === 2);
    const waiting = await queue.getWaiting();
    expect(waiting.map((job) => [job.id, job.attemptsStarted])).toEqual(["3", "4", "5", "6"].map((id) => [id, 0]));
    await queue.drain();
    held.end("1", "2");
    await until("the end", async () => (await queue.getCompletedCount()) === 2);
    await queue.addBulk(jobs(6));
    await until("two more", () => held.started.length === 4);
    expect(claimSizes(app)).toEqual([5, 2]);
  });

  test("follows a raised concurrency with few claims", async () => {
    await using app = new BullmqApp(memoryCluster());
    const held = new HeldJobs();
    await app.queue().addBulk(jobs(40));
    app.worker(held.processor).concurrency = 32;
    await until("32 jobs", () => held.started.length === 32);
    expect(claimSizes(app)).toEqual([1, 1, 2, 4, 8, 16]);
  });

  test.each(["pause", "close"] as const)(
    "does not let a slow claim hold up `%s`, and returns its jobs",
    async (stop) => {
      await using app = new BullmqApp(memoryCluster());
      const [queue, held, gate] = [app.queue(), new HeldJobs(), Promise.withResolvers<void>()];
      await queue.addBulk(jobs(4));
      app.beforeSending = (commands) => commands.some(({ type }) => type === "claim") && gate.promise;
      const worker = app.worker(held.processor, { concurrency: 4 });
      await until("the claim", () => app.sent("claim").length === 1);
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
    const [queue, held] = [app.queue(), new HeldJobs()];
    await queue.add("", {});
    const worker = app.worker(held.processor, { concurrency: 2 });
    await until("the first job", () => held.started.length === 1);
    void worker.pause();
    await worker.resume();
    await queue.add("", {});
    await until("the second job", () => held.started.length === 2);
  });

  test("claims singly for `getNextJob`, and for a slot whose job has delayed itself", async () => {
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
    expect(claimSizes(app).slice(0, 4)).toEqual([1, 2, 1, 1]);
    expect([app.sent("unclaim"), app.errors]).toEqual([[], []]);
  });

  test("is listed by name until it closes", async () => {
    await using app = new BullmqApp(memoryCluster());
    const [queue, worker] = [app.queue(), app.worker(null, { name: "night shift" })];
    await worker.waitUntilReady();
    expect((await queue.getWorkers()).map(({ rawname }) => rawname)).toEqual(["bull:bWFpbA==:w:night_shift"]);
    await worker.close();
    expect(await queue.getWorkers()).toEqual([]);
  });
});

describe("groups", () => {
  test("take turns, within the worker's concurrency for a group or the job's own", async () => {
    await using app = new BullmqApp(memoryCluster());
    const [queue, held] = [app.queue(), new HeldJobs()];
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
    const [queue, events] = [app.queue(), app.events()];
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
