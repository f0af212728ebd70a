// How an attempt ends: the same for a BullMQ Worker and for a worker of the JSON API.
import { describe, expect, test } from "bun:test";
import { once } from "node:events";
import { DelayedError, type Job, type Processor } from "bullmq";
import { acceptCancellations } from "../../../src/library/bullmq/index.ts";
import { DeadLetterError, RetryLaterError } from "../../../src/library/client/index.ts";
import { JsonJobs } from "../../support/jobs/json-jobs.ts";

const untilAborted: Processor = async (_job, _token, signal) => {
  await once(signal!, "abort");
  throw new Error(signal!.reason);
};

/** Resolves when a Worker has failed a job for good. */
async function finalFailure(jobs: JsonJobs, processor: Processor): Promise<void> {
  const worker = jobs.bullmq.worker(processor);
  await new Promise((resolve) => worker.on("failed", (job) => job?.finishedOn && resolve(job)));
}

describe("a cancelled job", () => {
  test.each([{}, { backoff: { type: "fixed", delay: 60_000 } }])("fails at once in a Worker with %j", async (opts) => {
    await using jobs = new JsonJobs();
    const worker = jobs.bullmq.worker(untilAborted);
    acceptCancellations(worker);
    const [{ id }] = await Promise.all([jobs.call("add", { attempts: 3, ...opts }), once(worker, "active")]);
    const [[job]] = await Promise.all([once(worker, "failed"), jobs.call("cancel", { id, reason: "gone" })]);
    expect((job as Job).finishedOn).toBeNumber();
    expect(await jobs.call("get", { id })).toMatchObject({ state: "failed", reason: "gone", attempts_made: 1 });
  });

  test.each<[string, object, Processor]>([
    ["throws", {}, () => Promise.reject(new Error("broken"))],
    ["backs off", { backoff: { type: "fixed", delay: 60_000 } }, () => Promise.reject(new Error("broken"))],
    [
      "delays the job",
      {},
      (job, token) => job.moveToDelayed(Date.now() + 60_000, token).then(() => Promise.reject(new DelayedError())),
    ],
  ])("does not run again in a Worker that misses the cancellation and %s", async (_, opts, end) => {
    await using jobs = new JsonJobs();
    const { id } = await jobs.call("add", { attempts: 3, ...opts });
    let runs = 0;
    await finalFailure(jobs, async (job, token) => {
      if (runs++ === 0) await jobs.call("cancel", { id, reason: "gone" });
      return end(job, token);
    });
    expect(runs).toBe(1);
    expect(await jobs.call("get", { id })).toMatchObject({ state: "failed", reason: "gone", attempts_made: 1 });
  });

  test("does not go on to wait for its children", async () => {
    await using jobs = new JsonJobs();
    const { id } = await jobs.call("add");
    await finalFailure(jobs, async (job, token) => {
      await jobs.bullmq.queue("parts").add("part", {}, { parent: { id, queue: job.queueQualifiedName } });
      await jobs.call("cancel", { id, reason: "gone" });
      await job.moveToWaitingChildren(token!);
      throw Object.assign(new Error(), { name: "WaitingChildrenError" });
    });
    expect(await jobs.call("get", { id })).toMatchObject({ state: "failed", reason: "gone" });
  });

  test.each([
    ["fail", { retry: true }],
    ["fail", { delay: 5 }],
    ["release", {}],
    ["release", { delay: 5 }],
  ])("fails at once after %s with %j", async (verb, input) => {
    await using jobs = new JsonJobs();
    const { id } = await jobs.call("add", { attempts: 3 });
    const held = await jobs.take();
    await jobs.call("cancel", { id });
    expect((await jobs.call(verb, { ...held, ...input })).state).toBe("failed");
    expect(await jobs.call("get", { id })).toMatchObject({ state: "failed", attempts_made: 1 });
  });

  test("runs again if only the Worker's own cancelJob stopped it, as on Redis", async () => {
    await using jobs = new JsonJobs();
    const worker = jobs.bullmq.worker(untilAborted);
    acceptCancellations(worker);
    const backoff = { type: "fixed", delay: 60_000 };
    const [{ id }] = await Promise.all([jobs.call("add", { attempts: 3, backoff }), once(worker, "active")]);
    await jobs.stateOf(id);
    worker.cancelJob(id);
    await once(worker, "failed");
    expect(await jobs.stateOf(id)).toBe("delayed");
  });
});

describe("a processor's error", () => {
  class NoAddress extends DeadLetterError {
    override name = "NoAddress";
  }
  /** What a Worker rebuilds from the message of a sandboxed processor. */
  const fromSandbox = (error: Error): Error => Object.assign(new Error(error.message), error);
  const later = (delayMs: number): Error => new RetryLaterError("busy", { delayMs });
  const lookalike = new (class DeadLetterError extends Error {
    override name = "DeadLetterError";
  })();

  test.each<[string, Error, object, object]>([
    ["DeadLetterError ends the job", new DeadLetterError("no"), {}, { state: "failed" }],
    ["so does a subclass", new NoAddress("no"), {}, { state: "failed" }],
    ["so does one from a sandbox", fromSandbox(new DeadLetterError("no")), {}, { state: "failed" }],
    ["an application's class of that name does not", lookalike, {}, { state: "delayed", delay: 9_000 }],
    ["RetryLaterError replaces the backoff", later(70_000), {}, { state: "delayed", delay: 70_000 }],
    ["also from a sandbox", fromSandbox(later(70_000)), {}, { state: "delayed", delay: 70_000 }],
    ["also without a backoff", later(70_000), { backoff: undefined }, { state: "delayed", delay: 70_000 }],
    ["also a custom one", later(70_000), { backoff: { type: "own" } }, { state: "delayed", delay: 70_000 }],
    ["but not without a delay", later(NaN), {}, { state: "delayed", delay: 9_000 }],
    ["and it adds no attempt", later(70_000), { attempts: 1 }, { state: "failed" }],
  ])("%s", async (_, error, opts, expected) => {
    await using jobs = new JsonJobs();
    const queue = jobs.bullmq.queue();
    const { id } = await queue.add("send", {}, { attempts: 5, backoff: 9_000, ...opts });
    const worker = jobs.bullmq.worker(() => Promise.reject(error));
    const [, reported] = await once(worker, "failed");
    const job = (await queue.getJob(id!))!;
    expect(reported).toBe(error);
    expect({ state: await job.getState(), delay: job.delay }).toMatchObject(expected);
    expect(job.attemptsMade).toBe(1);
  });
});

test("a scheduler's backoff may be a number", async () => {
  await using jobs = new JsonJobs();
  const opts = { attempts: 3, backoff: 60_000 };
  const { id } = await jobs.bullmq.queue().upsertJobScheduler("daily", { pattern: "0 6 * * *" }, { opts });
  await jobs.call("promote", { id });
  const failed = await jobs.call("fail", await jobs.take());
  expect(Math.round((failed.due_at_ms - jobs.cluster.now()) / 1_000)).toBe(60);
});

test("getMetrics counts the jobs that workers of the JSON API finish", async () => {
  await using jobs = new JsonJobs();
  const finishOne = async (verb: string): Promise<void> => {
    await jobs.call("add");
    await jobs.call(verb, await jobs.take());
  };
  await finishOne("complete");
  await finishOne("fail");
  await jobs.cluster.advance(60_000);
  await finishOne("complete");
  expect(await jobs.bullmq.queue().getMetrics("completed")).toMatchObject({ meta: { count: 2 }, data: [1] });
  expect(await jobs.bullmq.queue().getMetrics("failed")).toMatchObject({ meta: { count: 1 } });
});
