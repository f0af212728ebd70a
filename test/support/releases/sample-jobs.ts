/** Jobs in every state, which one version stores and another must serve. Nothing here depends on the date. */
import { expect } from "bun:test";
import type { Job } from "bullmq";
import type { Bullmq } from "./clients.ts";

/** Describes the stored jobs. It is plain JSON, so that a recording can hold it. */
export interface SampleJobs {
  /** The name of the main queue, with which the names of the others begin. */
  readonly name: string;
  /** What the version that stored the jobs has answered about them. */
  readonly seen: unknown;
}

const TOKEN = "holder:1";
const LOCK_MS = 12 * 3_600_000;
const FAR_FUTURE_MS = Date.UTC(2200, 0);
const STATES = ["waiting", "prioritized", "delayed", "active", "completed", "failed", "waiting-children"] as const;
/**
 * An error with a fixed stack. A failed job stores the stack, and a real one would put this checkout's paths into the
 * recording.
 */
const FAILURE = Object.assign(new Error("out of paper"), {
  stack: "Error: out of paper\n    at print (printer.js:1:1)",
});

type Queue = InstanceType<Bullmq["Queue"]>;
type Worker = InstanceType<Bullmq["Worker"]>;

interface Queues extends AsyncDisposable {
  readonly main: Queue;
  readonly parents: Queue;
  readonly paused: Queue;
  /** A worker without a processor, which claims a job only when the test asks it to. */
  readonly worker: Worker;
}

function open({ Queue, Worker }: Bullmq, name: string): Queues {
  const queue = (suffix: string) => new Queue(name + suffix, { connection: {} });
  const worker = new Worker(name, null, { connection: {}, lockDuration: LOCK_MS, skipStalledCheck: true });
  const opened = { main: queue(""), parents: queue("-parents"), paused: queue("-paused"), worker };
  return {
    ...opened,
    [Symbol.asyncDispose]: async () => void (await Promise.all(Object.values(opened).map((each) => each.close()))),
  };
}

async function claim(worker: Worker): Promise<Job> {
  return (await worker.getNextJob(TOKEN, { block: false }))!;
}

export async function storeJobs(bullmq: Bullmq, name: string): Promise<SampleJobs> {
  await using queues = open(bullmq, name);
  const { main, paused, worker } = queues;
  await main.setGlobalConcurrency(5);
  await main.setGlobalRateLimit(1_000, 1_000);
  for (const state of ["completed", "failed", "active"]) await main.add(state, { state }, { jobId: `${state}-job` });
  const completed = await claim(worker);
  await completed.updateProgress({ pages: 3 });
  await completed.log("a row");
  await completed.moveToCompleted({ file: "résumé.pdf" }, TOKEN, false);
  await (await claim(worker)).moveToFailed(FAILURE, TOKEN, false);
  await claim(worker);

  await main.add("large", "x".repeat(2_000), { attempts: 3, backoff: { type: "exponential", delay: 500 } });
  await main.add("once", {}, { deduplication: { id: "d" } });
  await main.add("prioritized", {}, { priority: 7 });
  await main.add("grouped", {}, { group: { id: "g", concurrency: 1 } });
  await main.add("delayed", {}, { delay: FAR_FUTURE_MS - Date.now() });
  await main.upsertJobScheduler("rare", { pattern: "0 0 1 1 *", tz: "Asia/Jakarta", startDate: FAR_FUTURE_MS });
  const flows = new bullmq.FlowProducer({ connection: {} });
  const children = [{ name: "child", queueName: name }];
  await flows.add({ name: "parent", queueName: `${name}-parents`, opts: { jobId: "parent" }, children });
  await flows.close();
  await paused.pause();
  await paused.add("held", {});
  return { name, seen: await read(queues) };
}

async function read({ main, parents, paused }: Queues): Promise<unknown> {
  const readQueue = async (queue: Queue) => ({
    jobs: Object.fromEntries(await Promise.all(STATES.map(async (state) => [state, await queue.getJobs(state)]))),
    counts: await queue.getJobCounts(...STATES),
    isPaused: await queue.isPaused(),
  });
  const seen = {
    queues: await Promise.all([main, parents, paused].map(readQueue)),
    logs: await main.getJobLogs((await main.getCompleted())[0]!.id!),
    schedulers: await main.getJobSchedulers(),
    limits: [await main.getGlobalConcurrency(), await main.getGlobalRateLimit()],
    deduplicated: await main.getDeduplicationJobId("d"),
    dependencies: await (await parents.getJob("parent"))?.getDependencies(),
  };
  return JSON.parse(JSON.stringify(seen));
}

/** Checks that the jobs still read as they did when they were stored. It changes nothing. */
export async function expectJobs(bullmq: Bullmq, { name, seen }: SampleJobs): Promise<void> {
  await using queues = open(bullmq, name);
  // The client of 0.3.0 showed a job's `repeat.offset` as null. Later ones leave it out, as BullMQ does on Redis.
  const expected = JSON.stringify(seen, (key, value) => (key === "offset" && value === null ? undefined : value));
  expect(await read(queues)).toMatchObject(JSON.parse(expected));
  const counts = { waiting: 4, prioritized: 1, delayed: 2, active: 1, completed: 1, failed: 1 };
  expect(await queues.main.getJobCounts()).toMatchObject(counts);
}

/** Completes the active job with its old token, and runs all jobs that are due. */
export async function finishJobs(bullmq: Bullmq, { name }: SampleJobs): Promise<void> {
  await using queues = open(bullmq, name);
  const { main, parents, worker } = queues;
  await (await main.getActive())[0]!.moveToCompleted("late", TOKEN, false);
  const once = await main.getDeduplicationJobId("d");
  expect((await main.add("twice", {}, { deduplication: { id: "d" } })).id).toBe(once!);
  expect(Number((await main.add("new", {})).id)).toBeGreaterThan(Number(once));
  const due = ["child", "grouped", "large", "new", "once", "prioritized"];
  const ran: string[] = [];
  while (ran.length < due.length) {
    const job = await claim(worker);
    ran.push(job.name);
    await job.moveToCompleted(job.name, TOKEN, false);
  }
  expect(ran.toSorted()).toEqual(due);
  const parent = (await parents.getJob("parent"))!;
  expect([await parent.getState(), Object.values(await parent.getChildrenValues())]).toEqual(["waiting", ["child"]]);
}
