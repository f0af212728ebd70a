import { describe, expect, spyOn, test } from "bun:test";
import { ConnectionClosedError, type FlowJob, isNotConnectionError, Job, Queue } from "bullmq";
import { backend } from "../../../../src/library/bullmq/index.ts";
import { extendRetries } from "../../../../src/library/bullmq/retries.ts";
import { MufakatError } from "../../../../src/library/client/errors.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { changeLimits } from "../../../support/engine/change-limits.ts";
import { eventually } from "../../../support/eventually.ts";
import { BullmqApp, failure, jobs } from "../../../support/jobs/bullmq-app.ts";
import { Session } from "../../../../src/library/bullmq/session.ts";

const oversized = "x".repeat(limits.maxJobBytes);

describe("events", () => {
  test("begin when the listener is ready, even if its first read comes later", async () => {
    await using app = new BullmqApp(memoryCluster());
    const queue = app.queue();
    await queue.add("before", {});
    const listener = backend(app.cluster)("mail", { connection: {} }, { blocking: true });
    await listener.waitUntilReady();
    expect(await listener.readEvents("$", 1)).toBeNull();
    await queue.add("after", {});
    expect((await listener.readEvents("$", 1))![0]![1].map(([, fields]) => fields.join(" "))).toEqual([
      "event added jobId 2 name after",
      "event waiting jobId 2",
    ]);
    await listener.close();
  });

  test("go on after `lastEventId`, and from now after an id of Redis", async () => {
    await using app = new BullmqApp(memoryCluster());
    const queue = app.queue();
    await queue.addBulk(jobs(2));
    const heard = (lastEventId: string) => {
      const events = app.events(lastEventId);
      const seen = new Map<string, string>();
      events.on("added", ({ jobId }, id) => seen.set(jobId, id));
      return { events, seen };
    };
    const all = heard("0-0");
    const rest = heard(await eventually(() => all.seen.get("1"), { what: "the first event" }));
    const moved = heard("1767225600000-0");
    await moved.events.waitUntilReady();
    await queue.add("third", {});
    await eventually(() => rest.seen.has("3") && moved.seen.has("3"), { what: "the third event" });
    expect([[...rest.seen.keys()], [...moved.seen.keys()]]).toEqual([["2", "3"], ["3"]]);
  });
});

test("a bulk and a listing may exceed one request", async () => {
  await using app = new BullmqApp(memoryCluster());
  const queue = app.queue();
  const data = "é".repeat(150_000);
  const added = await queue.addBulk([...jobs(5, {}, data), ...jobs(limits.maxJobsPerStep)]);
  const listed = await queue.getWaiting();
  expect(listed.map(({ id }) => id)).toEqual(added.map((_, at) => `${at + 1}`));
  expect(listed[4]!.data).toBe(data);
  expect(await queue.clean(-1, 0, "wait")).toHaveLength(added.length);
});

test("takes fractions, negative delays and numeric ids, as Redis does", async () => {
  await using app = new BullmqApp(memoryCluster());
  const queue = app.queue();
  await queue.addBulk([...jobs(1, { delay: -5 }), ...jobs(1, { delay: 60_000.5 })]);
  expect([await queue.getJobState(1 as never), (await queue.getJob(2 as never))?.delay]).toEqual(["waiting", 60_000]);
  expect(await queue.getJob("x".repeat(2_000))).toBeUndefined();
});

test("retryJobs and promoteJobs keep the priority of a job", async () => {
  await using app = new BullmqApp(memoryCluster());
  const queue = app.queue();
  const retried = await queue.add("retried", {}, { priority: 5 });
  const promoted = await queue.add("promoted", {}, { priority: 5, delay: 60_000 });
  const claimed = await app.worker(null).getNextJob("token");
  await claimed!.moveToFailed(new Error("failed"), "token", false);
  await queue.retryJobs();
  await queue.promoteJobs();
  expect(await retried.getState()).toBe("prioritized");
  expect(await promoted.getState()).toBe("prioritized");
});

describe("an error names its remedy, and nothing is added, for", () => {
  test("an oversized job or id", async () => {
    await using app = new BullmqApp(memoryCluster());
    const queue = app.queue();
    const error = await failure(queue.addBulk([...jobs(1), ...jobs(1, {}, oversized)]));
    expect([error.code, error.message]).toEqual(["too_large", expect.stringContaining("pass a reference")]);
    expect((await failure(queue.add("", {}, { jobId: "x".repeat(2_000) }))).message).toContain("0 to 1024 bytes");
    expect(await queue.count()).toBe(0);
  });

  test("a flow that spans prefixes", async () => {
    await using app = new BullmqApp(memoryCluster());
    const queue = app.queue();
    const flows = app.flows();
    const child: FlowJob = { name: "child", queueName: "mail" };
    const refusalOf = async (...children: FlowJob[]): Promise<string> =>
      (await failure(flows.add({ name: "parent", queueName: "mail", children }))).message;
    expect(await refusalOf(child, { ...child, prefix: "other" })).toContain("Give its queues one prefix");
    const parent = { id: "1", queue: "other:mail" };
    expect((await failure(queue.add("", {}, { parent }))).message).toContain('"bull" and "other"');
    expect([await queue.count(), await app.queue("mail", "other").count()]).toEqual([0, 0]);
  });

  test("a full shard, which still finishes and removes jobs", async () => {
    using restore = new DisposableStack();
    restore.adopt(limits.maxJobs, (maxJobs) => void Object.assign(limits, { maxJobs }));
    Object.assign(limits, { maxJobs: 2 });
    await using app = new BullmqApp(memoryCluster());
    const queue = app.queue();
    const events = app.events();
    const job = await queue.add("", {});
    const error = await failure(queue.addBulk(jobs(2)));
    expect([error.code, error.message]).toEqual(["limit", expect.stringContaining("`queue.clean`")]);
    await queue.add("", {}, { delay: 60_000 });
    app.worker(async () => "done");
    expect(await job.waitUntilFinished(events)).toBe("done");
    expect(await queue.clean(-1, 0)).toEqual(["1"]);
    expect((await queue.add("", {})).id).toBe("3");
  });

  test("an unsupported version of BullMQ, or something other than a client", () => {
    const original = Object.getOwnPropertyDescriptor(Queue.prototype, "metaValues")!;
    try {
      for (const version of ["5.58.0", "6.1.9", "7.0.0"]) {
        Object.defineProperty(Queue.prototype, "metaValues", { get: () => ({ version: `:${version}` }) });
        expect(() => backend({} as never)).toThrow(`not with ${version}. Run \`npm install bullmq@6\``);
      }
    } finally {
      Object.defineProperty(Queue.prototype, "metaValues", original);
    }
    expect(() => backend("127.0.0.1:8001" as never)).toThrow("backend(connect(urls))");
  });

  test("a BullMQ whose jobs decide on a retry in another way", () => {
    class ChangedJob {
      readonly id = "1";
    }
    expect(() => extendRetries(ChangedJob as never)).toThrow("shouldRetryJob");
  });
});

test("a job with an oversized result or error fails, and says why", async () => {
  await using app = new BullmqApp(memoryCluster());
  const queue = app.queue();
  const events = app.events();
  app.worker(async ({ name }) => (name === "returns" ? oversized : Promise.reject(new Error(oversized))));
  expect((await failure((await queue.add("returns", {})).waitUntilFinished(events))).message).toContain("too large");
  expect((await failure((await queue.add("throws", {})).waitUntilFinished(events))).message).toContain("xxx");
  expect((await queue.getJob("2"))!.stacktrace).toEqual([expect.stringContaining("Error: xxx")]);
});

test("a refusal has BullMQ's message and code", async () => {
  await using app = new BullmqApp(memoryCluster());
  const job = await app.queue().add("", {});
  expect(await failure(job.promote())).toMatchObject({
    code: -3,
    message: "Job 1 is not in the delayed state. promote",
  });
});

test("an unknown outcome is a connection error, so a worker repeats its result instead of failing the job", async () => {
  await using app = new BullmqApp(memoryCluster());
  const queue = app.queue();
  const events = app.events();
  const lose = (type: string): void => {
    app.beforeSending = (commands) => {
      if (!commands.some((command) => command.type === type)) return;
      app.beforeSending = () => {};
      throw new MufakatError("outcome_unknown", "It may have happened.", { outcome: "unknown" });
    };
  };
  lose("add");
  const error = await failure(queue.add("", {}));
  expect([error instanceof ConnectionClosedError, error.outcome]).toEqual([true, "unknown"]);
  lose("finish");
  app.worker(async () => "once", { runRetryDelay: 1 });
  expect(await (await queue.add("", {})).waitUntilFinished(events)).toBe("once");
  expect(app.sent("finish").map(({ state }) => state)).toEqual(["completed", "completed"]);
});

test("another copy of BullMQ, as a linked package has, also takes a worker's outage for a connection error", async () => {
  const session = new Session(
    { call: () => Promise.reject(new MufakatError("no_leader", "No leader.")) } as never,
    true,
  );
  const { message } = await failure(session.execute("bull", { type: "throttle", queue: "q", forMs: 0 }));
  expect(isNotConnectionError(new Error(message))).toBeFalse();
});

test("closing a queue waits for its calls, and refuses later ones", async () => {
  await using app = new BullmqApp(memoryCluster());
  const queue = app.queue();
  const added = queue.add("", {});
  await queue.close();
  expect(await app.queue().getJobState((await added).id!)).toBe("waiting");
  expect(await failure(queue.add("", {}))).toBeInstanceOf(ConnectionClosedError);
});

test("the methods that repair Redis keys say that they do nothing here", async () => {
  await using app = new BullmqApp(memoryCluster());
  using warn = spyOn(console, "warn").mockImplementation(() => {});
  expect([await app.queue().removeOrphanedJobs(), await app.queue().removeDeprecatedPriorityKey()]).toEqual([0, 0]);
  expect(warn).toHaveBeenCalledTimes(2);
});

test("a listener that is busy misses no result, however large they are together", async () => {
  using _ = changeLimits({ maxJobEventBytes: 10_000 });
  await using app = new BullmqApp(memoryCluster());
  const queue = app.queue();
  const busy = Promise.withResolvers<void>();
  app.beforeQuery = (query) => query.type === "events" && query.after !== undefined && busy.promise;
  const events = app.events();
  const heard: string[] = [];
  events.on("completed", ({ jobId }) => heard.push(jobId));
  await events.waitUntilReady();
  await queue.addBulk(jobs(12));
  app.worker(async () => "x".repeat(4_000));
  await eventually(async () => (await queue.getCompletedCount()) === 12, { what: "all results" });
  busy.resolve();
  await eventually(() => heard.includes("12"), { what: "the last event" });
  expect(heard).toHaveLength(12);
});

test("a bulk reports each stored job to BullMQ's metrics, even if another is refused", async () => {
  using _ = changeLimits({ maxFlowJobs: 2 });
  await using app = new BullmqApp(memoryCluster());
  const queue = app.queue();
  const entries = [{}, { parent: { id: "gone", queue: "bull:mail" } }, {}].map((opts) => ({
    job: new Job(queue, "", {}, opts).asJSON(),
    jobId: "",
  }));
  const stored: string[] = [];
  const error = await failure(queue.getBackend().addJobs(entries, (index, id) => stored.push(`${index}: ${id}`)));
  expect([error.message, stored]).toEqual([expect.stringContaining("Missing key for parent"), ["0: 1", "2: 2"]]);
});
