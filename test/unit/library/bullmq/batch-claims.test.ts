/** How a Worker's fetches get the jobs of one claim (rule J7). */
import { expect, spyOn, test } from "bun:test";
import { once } from "node:events";
import { DelayedError, type Job, WaitingError, Worker } from "bullmq";
import { Worker as OldestWorker } from "bullmq-oldest";
import { systemClock } from "../../../../src/library/client/clock.ts";
import { backend } from "../../../../src/library/bullmq/index.ts";
import { checkLoopTokens } from "../../../../src/library/bullmq/slots.ts";
import { jobCommands } from "../../../../src/core/jobs/batch.ts";
import { encode } from "../../../../src/core/machine/variants.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { eventually } from "../../../support/eventually.ts";
import { BullmqApp, HeldJobs, idleWorkers, isClaim, jobs } from "../../../support/jobs/bullmq-app.ts";

const until = (what: string, probe: () => boolean | Promise<boolean>) => eventually(probe, { what, intervalMs: 5 });
const numbers = (count: number): string[] => Array.from({ length: count }, (_, at) => String(at + 1));

test("a lone Worker fills 300 slots with one claim, and starts the jobs in order", async () => {
  await using app = new BullmqApp(memoryCluster());
  const held = new HeldJobs();
  await app.queue().addBulk(jobs(310));
  app.worker(held.processor, { concurrency: 300 });
  await until("300 jobs", () => held.started.length === 300);
  expect([held.started, app.claims.length, await app.queue().getActiveCount()]).toEqual([numbers(300), 1, 300]);
});

test("a job that reaches an idle Worker costs one claim", async () => {
  await using app = new BullmqApp(memoryCluster());
  const [worker] = await idleWorkers(app, [new HeldJobs().processor], 8);
  await Promise.all([once(worker!, "drained"), app.queue().add("", {})]);
  expect(app.claims).toHaveLength(2);
});

test("four idle Workers split twelve jobs evenly, with one claim each", async () => {
  await using app = new BullmqApp(memoryCluster());
  const all = Array.from({ length: 4 }, () => new HeldJobs());
  await idleWorkers(
    app,
    all.map((held) => held.processor),
    16,
  );
  await app.queue().addBulk(jobs(12));
  await until("12 jobs", () => all.flatMap((held) => held.started).length === 12);
  expect(all.map((held) => held.started.join()).sort()).toEqual(["1,2,3", "10,11,12", "4,5,6", "7,8,9"]);
});

test("a Worker is not drained while jobs wait for a listed worker that takes none", async () => {
  await using app = new BullmqApp(memoryCluster());
  const held = new HeldJobs();
  await app.worker(null).waitUntilReady();
  await app.queue().addBulk(jobs(40));
  await once(app.worker(held.processor, { concurrency: 64 }), "drained");
  expect(held.started).toEqual(numbers(40));
  expect(app.claims.length).toBeLessThan(10);
});

test.each([
  ["newest", Worker],
  ["oldest", OldestWorker as unknown as typeof Worker],
])("the tokens of the %s BullMQ lock the jobs of a batch, also for other objects", async (_, WorkerClass) => {
  await using app = new BullmqApp(memoryCluster());
  using calls = spyOn(app.cluster, "call");
  const queue = app.queue();
  await queue.addBulk(jobs(5));
  const started: { job: Job; calls: number }[] = [];
  const hold = (job: Job) => new Promise(() => started.push({ job, calls: calls.mock.calls.length }));
  const worker = new WorkerClass("mail", hold, { connection: {}, concurrency: 5 }, backend(app.cluster));
  await until("five jobs", () => started.length === 5);
  await worker.close(true);
  expect(new Set(started.map((each) => each.calls)).size).toBe(1);
  for (const { job } of started) await (await queue.getJob(job.id!))!.moveToCompleted(1, job.token!, false);
  expect(await queue.getCompletedCount()).toBe(5);
});

test("only a BullMQ with other tokens gets a warning", () => {
  using warned = spyOn(console, "warn").mockImplementation(() => {});
  for (const known of [Worker, OldestWorker]) checkLoopTokens(known);
  expect(warned).not.toHaveBeenCalled();
  checkLoopTokens(HeldJobs);
  expect(warned.mock.calls.join()).toContain("one job at a time");
});

test("after its concurrency is lowered, a Worker returns the surplus once, which spends no attempt or rate", async () => {
  await using app = new BullmqApp(memoryCluster());
  const queue = app.queue();
  const ran: string[] = [];
  const run = async (job: Job) => void ran.push(`${job.id}:${job.attemptsStarted}:${job.stalledCounter}`);
  const worker = app.worker(run, { concurrency: 16, limiter: { max: 20, duration: 3_600_000 } });
  await once(worker, "drained");
  worker.concurrency = 2;
  for (const total of [10, 20]) {
    await queue.addBulk(jobs(10));
    await until("the jobs", async () => (await queue.getCompletedCount()) === total);
  }
  expect([ran, app.sent("unclaim").length]).toEqual([numbers(20).map((id) => `${id}:1:0`), 1]);
});

test("a Worker whose concurrency was raised fills those slots with one claim from then on", async () => {
  const cluster = memoryCluster();
  await using app = new BullmqApp(cluster);
  const queue = app.queue();
  const held = new HeldJobs();
  app.worker(held.processor).concurrency = 10;
  await queue.addBulk(jobs(10));
  await until("ten jobs", () => held.started.length === 10);
  held.end(...held.started);
  await until("their end", async () => (await queue.getCompletedCount()) === 10);
  // The Worker claims once more after its last result, and finds nothing.
  await cluster.idle();
  const before = app.claims.length;
  await queue.addBulk(jobs(10));
  await until("twenty jobs", () => held.started.length === 20);
  expect(app.claims.length - before).toBe(1);
});

test("a job that ends during a claim does not take a later job past the returned ones", async () => {
  await using app = new BullmqApp(memoryCluster());
  const queue = app.queue();
  const held = new HeldJobs();
  await queue.add("", {});
  const worker = app.worker(held.processor, { concurrency: 6 });
  await once(worker, "drained");
  app.beforeSending = (commands) => {
    if (!commands.some(isClaim)) return;
    worker.concurrency = 3;
    held.end("1");
  };
  await queue.addBulk(jobs(9));
  await until("four jobs", () => held.started.length === 4);
  expect([held.started, await queue.getActiveCount()]).toEqual([numbers(4), 3]);
});

test.each(["pause", "close"] as const)("a job that calls `%s` is the last to start", async (stop) => {
  await using app = new BullmqApp(memoryCluster());
  const queue = app.queue();
  await queue.addBulk(jobs(6));
  let starts = 0;
  const worker: Worker = app.worker(async () => void (starts++, worker[stop](true)), { concurrency: 6 });
  await until("the return", async () => starts > 0 && (await queue.getWaitingCount()) === 5);
  expect([starts, (await queue.getJob("2"))!.attemptsStarted]).toEqual([1, 0]);
});

test("jobs go back if a processor blocks the event loop for much of their lock", async () => {
  await using app = new BullmqApp(memoryCluster());
  const held = new HeldJobs();
  await app.queue().addBulk(jobs(4));
  const now = performance.now.bind(performance);
  using _ = spyOn(performance, "now").mockImplementation(() => now() + (held.started.length > 0 ? 1_001 : 0));
  app.worker(held.processor, { concurrency: 4 });
  await until("four jobs", () => held.started.length === 4);
  expect([held.started, app.sent("unclaim").map(({ locks }) => locks.length)]).toEqual([numbers(4), [3]]);
});

test("a reply that comes after the locks may have ended starts only its first job", async () => {
  await using app = new BullmqApp(memoryCluster());
  const held = new HeldJobs();
  await app.queue().addBulk(jobs(4));
  const now = performance.now.bind(performance);
  using _ = spyOn(performance, "now").mockImplementation(() => now() + (app.claims.length > 0 ? 2_000 : 0));
  app.worker(held.processor, { concurrency: 4, lockDuration: 2_000 });
  await until("four jobs", () => held.started.length === 4);
  expect(app.sent("unclaim").map(({ locks }) => locks.length)).toEqual([3]);
});

test.each<[string, (job: Job) => Promise<Error>]>([
  ["fails", async () => new Error("once")],
  ["delays itself", (job) => job.moveToDelayed(Date.now(), job.token).then(() => new DelayedError())],
  ["waits again", (job) => job.moveToWait(job.token).then(() => new WaitingError())],
  [
    "waits again and logs that",
    (job) =>
      job
        .moveToWait(job.token)
        .then(() => job.log(""))
        .then(() => new WaitingError()),
  ],
  ["meets a rate limit", async () => Worker.RateLimitError()],
])("a Worker claims no job in vain when each job %s once", async (_, interrupt) => {
  await using app = new BullmqApp(memoryCluster());
  const queue = app.queue();
  await queue.addBulk(jobs(40, { attempts: 2 }));
  const run = async (job: Job): Promise<void> => {
    if (job.attemptsStarted === 1) throw await interrupt(job);
  };
  app.worker(run, { concurrency: 8 });
  await until("all jobs", async () => (await queue.getCompletedCount()) === 40);
  expect([app.sent("unclaim"), app.errors]).toEqual([[], []]);
});

test("jobs start in order when some of their predecessors have ended during the handover of a batch", async () => {
  await using app = new BullmqApp(memoryCluster());
  const ran: string[] = [];
  await app.queue().addBulk(jobs(60));
  app.worker(async (job) => void ran.push(job.id!), { concurrency: 20 });
  await until("all jobs", () => ran.length === 60);
  expect(ran).toEqual(numbers(60));
});

test("a forced close waits for the return of unstarted jobs, because the process may exit next", async () => {
  await using app = new BullmqApp(memoryCluster());
  await app.queue().addBulk(jobs(6));
  await new Promise((closed) => {
    const worker: Worker = app.worker(async () => closed(worker.close(true)), { concurrency: 6 });
  });
  expect(app.sent("unclaim")).toHaveLength(1);
});

test("short jobs that have stalled together run one after another, because one of them may crash the process", async () => {
  await using app = new BullmqApp(memoryCluster());
  const crashed = app.worker(null, { lockDuration: 1 });
  for (const _ of await app.queue().addBulk(jobs(30))) await crashed.getNextJob("t");
  const unconfirmed: number[] = [];
  let completed = 0;
  const run = async () => void unconfirmed.push(unconfirmed.length - completed);
  app.worker(run, { concurrency: 50, stalledInterval: 20 }).on("completed", () => completed++);
  await until("all jobs", () => completed === 30);
  expect(Math.max(...unconfirmed)).toBeLessThanOrEqual(1);
});

test("a job that another program has made unreadable fails one fetch, and the rest of its batch runs", async () => {
  await using app = new BullmqApp(memoryCluster());
  await app.queue().addBulk(jobs(4));
  const commands = encode(jobCommands, [{ type: "setProgress", queue: "mail", id: "2", progress: Buffer.from("{") }]);
  await app.cluster.call("jobs.execute", { key_prefix: "bull", commands: Buffer.from(commands).toString("base64") });
  const held = new HeldJobs();
  app.worker(held.processor, { concurrency: 4, runRetryDelay: 1 });
  await until("three jobs", () => held.started.length === 3);
  expect([held.started, app.errors.map((error) => error.name)]).toEqual([["1", "3", "4"], ["SyntaxError"]]);
});

test("after a forced close, a claim that was under way starts no job, whose result would be lost", async () => {
  await using app = new BullmqApp(memoryCluster());
  const held = new HeldJobs();
  await app.queue().addBulk(jobs(3));
  await new Promise((closed) => {
    const worker = app.worker(held.processor, { concurrency: 3 });
    app.beforeSending = (all) => all.some(isClaim) && closed(worker.close(true));
  });
  await until("the return", async () => app.sent("unclaim").length > 0);
  expect([held.started, app.sent("unclaim")[0]!.locks.length]).toEqual([[], 3]);
});

test("a forced close waits for a slow claim's jobs to go back, because the process may exit next", async () => {
  await using app = new BullmqApp(memoryCluster());
  await app.queue().addBulk(jobs(3));
  await new Promise((closed) => {
    const worker = app.worker(new HeldJobs().processor, { concurrency: 3 });
    app.beforeSending = async (all) => {
      if (!all.some(isClaim)) return;
      closed(worker.close(true));
      const slowUntilMs = performance.now() + 600;
      await until("the end of the network's delay", () => performance.now() > slowUntilMs);
    };
  });
  expect(app.sent("unclaim")).toHaveLength(1);
});

test("in memory, a Worker waits for no real `setImmediate`, during which fake timers would leap ahead", async () => {
  await using app = new BullmqApp(memoryCluster());
  using realTurns = spyOn(systemClock, "defer");
  const held = new HeldJobs();
  await app.queue().addBulk(jobs(3));
  app.worker(held.processor, { concurrency: 3 });
  await until("three jobs", () => held.started.length === 3);
  expect(realTurns).not.toHaveBeenCalled();
});
