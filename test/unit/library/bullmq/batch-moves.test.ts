// A batch processor that moves its jobs itself, or is rate limited.
import { expect, test } from "bun:test";
import { once } from "node:events";
import { DelayedError, RateLimitError, WaitingChildrenError, WaitingError, type Worker } from "bullmq";
import { backend, type BatchJob, batchWorker } from "../../../../src/library/bullmq/index.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { eventually } from "../../../support/eventually.ts";
import { BullmqApp, jobs } from "../../../support/jobs/bullmq-app.ts";

const ALL = ["1", "2", "3", "4"];
const inAnHour = (): number => Date.now() + 3_600_000;
const throwing = (error: Error) => (): Promise<never> => Promise.reject(error);

/** Runs one batch of four jobs, with a fifth behind it. @returns the ids in each state that has any, in order */
async function afterBatch(processor: (job: BatchJob, token?: string) => Promise<unknown>): Promise<object> {
  await using app = new BullmqApp(memoryCluster());
  const queue = app.queue();
  await queue.addBulk(jobs(5));
  const run = async (job: BatchJob, token?: string): Promise<unknown> => {
    await queue.pause();
    return processor(job, token);
  };
  const worker: Worker = batchWorker("mail", run, { batch: { size: 4 } }, backend(app.cluster));
  worker.on("error", (error) => app.errors.push(error));
  try {
    await once(worker, "active");
    await eventually(async () => (await queue.getActiveCount()) === 0, { what: "no active job", intervalMs: 5 });
  } finally {
    await worker.close();
  }
  expect(app.errors).toEqual([]);
  const states: Record<string, (string | undefined)[]> = {};
  for (const state of ["waiting", "delayed", "completed", "failed"] as const) {
    const found = await queue.getJobs(state, 0, -1, true);
    if (found.length > 0) states[state] = found.map(({ id }) => id);
    if (state === "waiting" || state === "delayed") for (const job of found) expect(job.attemptsMade).toBe(0);
  }
  return states;
}

test("moveToDelayed delays the whole batch, in order", async () => {
  const states = await afterBatch((job, token) =>
    job.moveToDelayed(inAnHour(), token).then(throwing(new DelayedError())),
  );
  expect(states).toEqual({ delayed: ALL, waiting: ["5"] });
});

test("moveToWait returns the whole batch, in order", async () => {
  const states = await afterBatch((job, token) => job.moveToWait(token).then(throwing(new WaitingError())));
  expect(states).toEqual({ waiting: [...ALL, "5"] });
});

test.each([new RateLimitError(), new WaitingError()])("%p returns the batch in order", async (error) => {
  expect(await afterBatch(throwing(error))).toEqual({ waiting: [...ALL, "5"] });
});

test("a job's own failure overrides the batch's delay", async () => {
  const states = await afterBatch(async (job, token) => {
    job.getBatch()[0]!.setAsFailed(new Error("invalid"));
    await job.moveToDelayed(inAnHour(), token);
    throw new DelayedError();
  });
  expect(states).toEqual({ failed: ["1"], delayed: ["2", "3", "4"], waiting: ["5"] });
});

test.each<[string, () => Promise<unknown>, object]>([
  ["returns", async () => {}, { delayed: ["1"], completed: ["2", "3", "4"], waiting: ["5"] }],
  ["fails", throwing(new Error("broken")), { delayed: ["1"], failed: ["2", "3", "4"], waiting: ["5"] }],
  ["throws DelayedError", throwing(new DelayedError()), { delayed: ALL, waiting: ["5"] }],
  ["throws RateLimitError", throwing(new RateLimitError()), { delayed: ["1"], waiting: ["2", "3", "4", "5"] }],
  ["waits for children", throwing(new WaitingChildrenError()), { delayed: ["1"], waiting: ["2", "3", "4", "5"] }],
])("every job is settled if the processor delays one and then %s", async (_, end, expected) => {
  const states = await afterBatch(async (job) => {
    const first = job.getBatch()[0]!;
    await first.moveToDelayed(inAnHour(), first.token);
    await end();
  });
  expect(states).toEqual(expected);
});

test("DelayedError without a move fails the batch", async () => {
  expect(await afterBatch(throwing(new DelayedError()))).toEqual({ failed: ALL, waiting: ["5"] });
});
