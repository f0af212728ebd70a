/**
 * Tests the handling of options that has no counterpart on Redis, and that test/conformance/bullmq/odd-values therefore
 * cannot compare.
 */
import { describe, expect, spyOn, test } from "bun:test";
import type { Queue } from "bullmq";
import { parseOptions, toGroupLimits } from "../../../../src/api/job-options/stored.ts";
import { backend, moveJobs } from "../../../../src/library/bullmq/index.ts";
import { forgetWarnings } from "../../../../src/library/client/warnings.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { BullmqApp, failure, jobs } from "../../../support/jobs/bullmq-app.ts";

test("the options of a stored job lose their nulls, and their text stays", () => {
  const stored = '{"jobId":"a:null:b","removeOnFail":{"age":null,"count":9},"repeat":{"limit":null}}';
  expect(parseOptions(stored)).toStrictEqual({ jobId: "a:null:b", removeOnFail: { count: 9 }, repeat: {} });
});

test("one refused job keeps a whole list or flow from being added", async () => {
  await using app = new BullmqApp(memoryCluster());
  const opts = { timestamp: Infinity, delay: 1 };
  const node = { name: "job", queueName: "mail" };
  const errors = [
    await failure(app.queue().addBulk([...jobs(2), ...jobs(1, opts)])),
    await failure(app.flows().add({ ...node, children: [node, { ...node, opts }] })),
  ];
  for (const { message } of errors)
    expect(message).toBe("A job's timestamp must be in milliseconds since 1970, not Infinity.");
  expect(app.sent("add")).toEqual([]);
});

test.each<[unknown, number | undefined, number | undefined]>([
  [null, undefined, undefined],
  [undefined, undefined, undefined],
  [0, undefined, undefined],
  [NaN, undefined, undefined],
  [-2, undefined, 1],
  [2.5, 2, 2],
  ["2", 2, 2],
  [Infinity, 2 ** 50, 2 ** 50],
])("a group's limits of %p keep their meaning", (value, concurrency, max) => {
  const found = toGroupLimits({ concurrency: value as number, limit: { max: value as number, duration: 5 } });
  expect([found?.concurrency, found?.rate?.max]).toEqual([concurrency, max]);
});

test.each(["false", "0", "off"])("a flag of %p is false", async (text) => {
  const no = text as never;
  await using app = new BullmqApp(memoryCluster());
  const queue = app.queue();
  await queue.addBulk([...jobs(3, { lifo: no, attempts: 2 }), ...jobs(1, { delay: 60_000 })]);
  const worker = app.worker(null);
  await (await worker.getNextJob("t"))!.moveToFailed(new Error("broken"), "t");
  await (await queue.getJob("2"))!.changePriority({ lifo: no });
  expect((await worker.getNextJob("t"))?.id).toBe("3");
  await queue.drain(no);
  expect(await queue.getDelayedCount()).toBe(1);
  expect((await failure(queue.obliterate({ force: no }))).message).toContain("active jobs");
});

test("a backoff in text is a fixed one", async () => {
  await using app = new BullmqApp(memoryCluster());
  await app.queue().addBulk(jobs(1, { attempts: 2, backoff: "60000" }));
  await (await app.worker(null).getNextJob("t"))!.moveToFailed(new Error("broken"), "t");
  expect(app.sent("postpone")).toMatchObject([{ delayMs: 60_000 }]);
});

test.each<[ofJob: object, ofWorker: object, completed: number, warning: string | undefined]>([
  [{ removeOnComplete: "false" }, {}, 2, undefined],
  [{ removeOnComplete: "true" }, {}, 0, undefined],
  [{ removeOnComplete: "100" }, {}, 0, "A job's removeOnComplete is text"],
  [{}, { removeOnComplete: 0 }, 2, "A worker's removeOnComplete removes nothing"],
  [{}, { removeOnFail: "1" }, 2, "A worker's removeOnFail removes nothing"],
  [{ removeOnComplete: { age: "1h" } }, {}, 2, "removeOnComplete, age is not a number"],
  [{ delay: "5s" }, {}, 2, "delay is not a number"],
  [{ backoff: "5s" }, {}, 2, "backoff is not a number"],
  [{ attempts: NaN }, {}, 2, "attempts is not a number"],
  [{}, { limiter: { max: NaN, duration: 60_000 } }, 2, "limiter.max is not a number"],
  [{}, { limiter: { max: 0, duration: 60_000 } }, 1, "limiter.max is below 1"],
])("two jobs with %j under a Worker with %j leave %d completed", async (ofJob, ofWorker, completed, warning) => {
  using warn = spyOn(console, "warn").mockImplementation(() => {});
  await using app = new BullmqApp(memoryCluster());
  const [queue, worker] = [app.queue(), app.worker(null, ofWorker)];
  for (const _ of await queue.addBulk(jobs(2, ofJob))) {
    await (await worker.getNextJob("t", { block: false }))?.moveToCompleted(1, "t", false);
  }
  expect(await queue.getCompletedCount()).toBe(completed);
  expect(warn.mock.calls).toEqual(warning === undefined ? [] : [[expect.stringContaining(warning)]]);
});

test("a job whose backoff is unclear is retried at once", async () => {
  await using app = new BullmqApp(memoryCluster());
  await app.queue().addBulk(jobs(1, { attempts: 2, backoff: "5s" }));
  await (await app.worker(null).getNextJob("t"))!.moveToFailed(new Error("broken"), "t");
  expect(await app.queue().getJobState("1")).toBe("waiting");
});

test("a global rate limit keeps its duration if the new one is no number", async () => {
  await using app = new BullmqApp(memoryCluster());
  const queue = app.queue();
  await queue.setGlobalRateLimit(5, 60_000);
  await queue.setGlobalRateLimit(1, NaN);
  expect(await queue.getGlobalRateLimit()).toEqual({ max: 1, duration: 60_000 });
});

test("a group's concurrency between 0 and 1 counts as 1", () => {
  expect(toGroupLimits({ concurrency: 0.5 })?.concurrency).toBe(1);
});

test.each<[string, (queue: Queue) => Promise<unknown>]>([
  ['"complete" is not a job state', (queue) => queue.clean(0, 0, "complete" as never)],
  ['"faild" is not a job state', (queue) => queue.getJobCounts("faild" as never)],
  ["timestamp of retryJobs", (queue) => queue.retryJobs({ timestamp: NaN })],
  ["option repeat", (queue) => queue.addBulk(jobs(2, { repeat: { every: 1_000 } }))],
  ["force is text", (queue) => queue.obliterate({ force: "n" as never })],
])("only the mistaken call gets the warning %p", async (warning, call) => {
  forgetWarnings();
  using warn = spyOn(console, "warn").mockImplementation(() => {});
  await using app = new BullmqApp(memoryCluster());
  const queue = app.queue();
  const scheduled = await queue.upsertJobScheduler("s", { every: 60_000 }, { opts: { group: { id: 0 } } });
  await queue.add("copy", {}, { ...scheduled.opts, jobId: "copy" });
  await queue.getJobCounts("wait", "repeat", "paused" as never);
  await queue.getJobs();
  expect(warn.mock.calls).toEqual([]);
  await call(queue);
  expect(warn.mock.calls).toEqual([[expect.stringContaining(warning)]]);
});

describe("an option that mufakat adds to BullMQ", () => {
  const MISTAKES: [cause: string, group: unknown][] = [
    ["did you mean concurrency?", { concurency: 1 }],
    ["did you mean duration?", { limit: { max: 1, durationMs: 1_000 } }],
    ["duration", { limit: { max: 1 } }],
    ["concurrency", { concurrency: NaN }],
    ["max", { limit: { max: "many", duration: 1_000 } }],
    ["an object", "tenant-7"],
  ];

  test.each(MISTAKES)("is refused in a job's group, which names %p", async (cause, group) => {
    await using app = new BullmqApp(memoryCluster());
    expect((await failure(app.queue().addBulk(jobs(1, { group })))).message).toContain(cause);
    expect(app.sent("add")).toEqual([]);
  });

  test.each(MISTAKES)("is refused in a Worker's group, which names %p", async (cause, group) => {
    await using app = new BullmqApp(memoryCluster());
    expect(() => app.worker(null, { group } as never)).toThrow(cause);
  });

  test("is refused as the batch of an ordinary Worker", async () => {
    await using app = new BullmqApp(memoryCluster());
    expect(() => app.worker(null, { batch: { size: 2 } } as never)).toThrow("batchWorker");
  });

  test("is refused by backend, which has none", async () => {
    await using cluster = memoryCluster();
    expect(() => Reflect.apply(backend, undefined, [cluster, { prefix: "staging" }])).toThrow("no option");
  });

  test("is refused in a pair of moveJobs", async () => {
    await using app = new BullmqApp(memoryCluster());
    const pair = { from: app.queue(), to: app.queue(), dryRun: true };
    expect((await failure(moveJobs([pair]))).message).toContain('"dryRun"');
  });
});
