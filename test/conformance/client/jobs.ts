import { expect, test } from "bun:test";
import type { FlowChild, JobQueue, JobSearchOptions } from "../../../src/library/client/index.ts";
import { completeNextJob, failJobs } from "../../support/jobs/settle-jobs.ts";
import { type ClientSubject, uniqueName } from "./subject.ts";

async function idsOf(jobs: JobQueue, options?: JobSearchOptions): Promise<string[]> {
  return (await Array.fromAsync(jobs.search(options))).map(({ id }) => id);
}

const failure = (call: Promise<unknown>): Promise<unknown> => call.catch((error: unknown) => error);

export function describeArea(subject: Pick<ClientSubject, "connect">): void {
  test("a job has its options in BullMQ's names and units", async () => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue<{ to: string }>(uniqueName());
    const options = {
      id: "a/é",
      delayMs: 60_000,
      priority: 2,
      attempts: 3,
      backoff: { type: "exponential", delayMs: 1_500, jitter: 0.5 },
      deduplication: { id: "d", ttlMs: 2_500 },
      group: { id: "g", limit: { max: 2, durationMs: 250 } },
      removeOnComplete: { count: 5, ageMs: 60_000 },
      removeOnFail: 7,
    } as const;
    const { id } = await jobs.add("welcome", { to: "ani" }, options);
    expect(await jobs.get(id)).toMatchObject({
      id: "a/é",
      name: "welcome",
      state: "delayed",
      data: { to: "ani" },
      priority: 2,
      attempts: 3,
      attemptsMade: 0,
      deduplicationId: "d",
      options: {
        delay: 60_000,
        backoff: { type: "exponential", delay: 1_500, jitter: 0.5 },
        deduplication: { ttl: 2_500 },
        group: { id: "g", limit: { max: 2, duration: 250 } },
        removeOnComplete: { count: 5, age: 60 },
        removeOnFail: 7,
      },
    });
  });

  test("BullMQ's names for options are refused, and no job is stored", async () => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(uniqueName());
    for (const options of [{ delay: 5_000 }, { jobId: "a" }, { removeOnComplete: { age: 60 } }]) {
      expect(await failure(jobs.add("a", {}, options as object))).toMatchObject({ code: "bad_request" });
    }
    const batch = [{ name: "a", data: {}, opts: { attempts: 3 } }];
    expect(await failure(jobs.addBatch(batch))).toMatchObject({ message: expect.stringContaining('"opts"') });
    expect(await idsOf(jobs)).toEqual([]);
  });

  test("an unknown job is undefined, and has no result", async () => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(uniqueName());
    expect(await jobs.get("1")).toBeUndefined();
    expect(await failure(jobs.result("1"))).toMatchObject({ code: "not_found" });
  });

  test("a batch with an invalid job adds nothing", async () => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(uniqueName());
    const batch = [
      { name: "a", data: 1 },
      { name: "b", data: 2, id: "7" },
    ];
    expect(await failure(jobs.addBatch(batch))).toMatchObject({ message: expect.stringContaining("jobs.1.id") });
    expect(await idsOf(jobs)).toEqual([]);
  });

  test("result waits for the job", async () => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(`shop:${uniqueName()}`);
    const result = jobs.result((await jobs.add("a", {})).id);
    await completeNextJob(cluster, jobs.name, { sent: true });
    expect(await result).toEqual({ sent: true });
  });

  test("result finds the outcome of each job of a batch that was removed on completion", async () => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(uniqueName());
    const added = await jobs.addBatch([1, 2].map((data) => ({ name: "a", data, removeOnComplete: true })));
    for (const result of ["first", "second"]) await completeNextJob(cluster, jobs.name, result);
    expect(await idsOf(jobs)).toEqual([]);
    expect(await Promise.all(added.map((job) => jobs.result(job)))).toEqual(["first", "second"]);
  });

  test.each([false, true])("result throws the reason of a failed job (removed: %p)", async (removeOnFail) => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(uniqueName());
    const job = await jobs.add("a", {}, { removeOnFail });
    await failJobs(cluster, jobs.name, () => "no paper");
    expect(await failure(jobs.result(job))).toMatchObject({ code: "job_failed", details: { reason: "no paper" } });
  });

  test("result ends after its wait, with its signal, and when the client closes", async () => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(uniqueName());
    const job = await jobs.add("a", {});
    const stop = new AbortController();
    const aborted = failure(jobs.result(job, { signal: stop.signal }));
    const closed = failure(jobs.result(job, { waitMs: Infinity }));
    expect(await failure(jobs.result(job, { waitMs: 20 }))).toMatchObject({ code: "job_pending" });
    stop.abort();
    expect(await aborted).toMatchObject({ code: "aborted" });
    await cluster.close();
    expect(await closed).toMatchObject({ code: "closed" });
  });

  test("search follows its cursor to the end", async () => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(uniqueName());
    const added = await jobs.addBatch(
      Array.from({ length: 450 }, (_, n) => ({ name: "a", data: { odd: n % 2 === 1 } })),
    );
    const odd = added.filter((_, n) => n % 2 === 1).map(({ id }) => id);
    expect(await idsOf(jobs, { field: "odd", value: true })).toEqual(odd);
  });

  test.each<JobSearchOptions>([
    { name: "b" },
    { id: "2" },
    { text: "BUDI" },
    { field: "customer.id", value: 9007199254740993n },
    { field: "customer.plan", value: null },
    { error: "TIMEOUT" },
    { state: "failed", errorGroup: "timeout after <number> ms" },
  ])("search selects by condition %#", async (options) => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(uniqueName());
    await jobs.add("a", { customer: { id: "9007199254740992", name: "Ani", plan: "free" } });
    await jobs.add("b", { customer: { id: "9007199254740993", name: "Budi", plan: null } });
    await failJobs(cluster, jobs.name, (id) => (id === "2" ? "timeout after 5000 ms" : "refused"));
    expect(await idsOf(jobs, options)).toEqual(["2"]);
  });

  test("search takes a range of times", async () => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(uniqueName());
    const { addedAtMs } = (await jobs.get((await jobs.add("a", {})).id))!;
    expect(await idsOf(jobs, { sinceMs: addedAtMs, untilMs: addedAtMs })).toEqual(["1"]);
    expect(await idsOf(jobs, { sinceMs: addedAtMs + 1 })).toEqual([]);
    expect(await idsOf(jobs, { untilMs: addedAtMs - 1 })).toEqual([]);
  });

  describeChanges(subject);
  describeQueue(subject);
}

function describeChanges(subject: Pick<ClientSubject, "connect">): void {
  test("add and addBatch report duplicates", async () => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(uniqueName());
    expect((await jobs.add("a", {}, { id: "a" })).duplicate).toBe(false);
    expect((await jobs.add("a", {}, { id: "a" })).duplicate).toBe(true);
    const added = await jobs.addBatch(["b", "a"].map((id) => ({ name: "a", data: {}, id })));
    expect(added.map(({ duplicate }) => duplicate)).toEqual([false, true]);
  });

  test("a flow's parent gets the outcomes of its children", async () => {
    await using cluster = subject.connect();
    const [books, pages] = [cluster.jobQueue(uniqueName()), cluster.jobQueue(uniqueName())];
    const page = { queue: pages.name, name: "page", data: {} };
    const flow = await books.addFlow({ name: "book", data: {}, children: [page, { ...page, onFailure: "ignore" }] });
    await completeNextJob(cluster, pages.name, { words: 7 });
    await failJobs(cluster, pages.name, () => "no paper");
    const queue = `bull:${pages.name}`;
    expect(await books.children(flow)).toEqual([{ queue, id: flow.ids[1]!, result: { words: 7 } }]);
    expect(await books.children(flow, { kind: "ignored" })).toEqual([{ queue, id: flow.ids[2]!, reason: "no paper" }]);
    expect((await books.get(flow))?.state).toBe("waiting");
  });

  test("a listed child is changed in its own queue, although its parent has the same id", async () => {
    await using cluster = subject.connect();
    const [shipping, payments] = [cluster.jobQueue(uniqueName()), cluster.jobQueue(uniqueName())];
    const job = { id: "order-7", data: {} };
    await shipping.addFlow({ ...job, name: "ship", children: [{ ...job, name: "charge", queue: payments.name }] });
    const [child] = await shipping.children(job, { kind: "unprocessed" });
    expect((await shipping.get(child!))?.name).toBe("charge");
    await shipping.remove(child!, { letParentRun: true });
    expect(await payments.get(job)).toBeUndefined();
    expect((await shipping.get(job))?.state).toBe("waiting");
  });

  test("a job that was added or found is changed in its own queue, although another has the same id", async () => {
    await using cluster = subject.connect();
    const [own, other] = [cluster.jobQueue(uniqueName()), cluster.jobQueue(uniqueName())];
    await other.add("other", {}, { id: "a" });
    const added = await own.add("own", {}, { id: "a" });
    const [found] = await Array.fromAsync(own.search());
    for (const job of [added, found!, (await own.get("a"))!]) expect((await other.get(job))?.name).toBe("own");
    await other.remove(added);
    expect(await own.get("a")).toBeUndefined();
    expect((await other.get("a"))?.name).toBe("other");
  });

  test("a flow that contains itself is refused", async () => {
    await using cluster = subject.connect();
    const flow = { name: "a", data: {}, children: [] as FlowChild[] };
    flow.children.push(flow, flow);
    expect(await failure(cluster.jobQueue(uniqueName()).addFlow(flow))).toMatchObject({ code: "bad_request" });
  });

  test("a job is edited, promoted, retried and removed", async () => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(uniqueName());
    const job = await jobs.add("a", { to: "ani" }, { delayMs: 600_000 });
    await jobs.setData(job, { to: "budi" });
    await jobs.promote(job);
    expect(await jobs.get(job)).toMatchObject({ state: "waiting", data: { to: "budi" } });
    await failJobs(cluster, jobs.name, () => "no paper");
    await jobs.retry(job.id, { resetAttempts: true });
    expect(await jobs.get(job)).toMatchObject({ state: "waiting", attemptsMade: 0 });
    expect(await jobs.remove(job)).toBe(true);
    expect(await jobs.remove(job)).toBe(false);
  });

  test("a change with ifVersion spares a job that has changed", async () => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(uniqueName());
    const seen = (await jobs.get(await jobs.add("a", 1)))!;
    await jobs.setData(seen, 2, { ifVersion: seen.version });
    expect(await failure(jobs.remove(seen, { ifVersion: seen.version }))).toMatchObject({ code: "version_mismatch" });
    expect(await failure(jobs.remove(seen, { ifVersion: undefined }))).toMatchObject({ code: "bad_request" });
  });

  test("cancel tells the worker its reason", async () => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(uniqueName());
    await jobs.add("a", {});
    const { id, token } = (await cluster.call("jobs.claim", { queue: jobs.name })).jobs[0]!;
    await jobs.cancel(id, { reason: "withdrawn" });
    expect((await cluster.call("jobs.extend", { queue: jobs.name, id, token })).reason).toBe("withdrawn");
  });

  test("logs reads all pages", async () => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(uniqueName());
    const job = await jobs.add("a", {});
    await Promise.all(Array.from({ length: 101 }, () => jobs.log(job, "row")));
    expect(await jobs.logs(job)).toHaveLength(101);
  });
}

function describeQueue(subject: Pick<ClientSubject, "connect">): void {
  test("stats and jobQueues show the counts and the pause", async () => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(`shop:${uniqueName()}`);
    await jobs.add("a", {});
    await jobs.pause();
    expect(await jobs.stats()).toMatchObject({ paused: true, waiting: 1, waitingChildren: 0 });
    await jobs.resume();
    expect(await cluster.jobQueues({ prefix: jobs.name })).toMatchObject([
      { name: jobs.name, paused: false, waiting: 1 },
    ]);
  });

  test("a scheduler is set, listed and removed", async () => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(uniqueName());
    const startAtMs = Date.UTC(2100, 0);
    const { nextJob } = await jobs.setScheduler("s", {
      everyMs: 1_500,
      startAtMs,
      data: [7],
      backoff: { delayMs: 20 },
    });
    expect(await jobs.schedulers()).toMatchObject([{ scheduler: "s", everyMs: 1_500, startAtMs, data: [7] }]);
    expect((await jobs.get(nextJob))?.options).toMatchObject({ backoff: { delay: 20 } });
    expect(await jobs.restartScheduler("s")).toBe(false);
    expect(await jobs.removeScheduler("s")).toBe(true);
    expect(await jobs.removeScheduler("s")).toBe(false);
  });

  test("failures are counted by their error, and retried by it", async () => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(uniqueName());
    await jobs.addBatch([1, 2, 3].map((data) => ({ name: "a", data })));
    await failJobs(cluster, jobs.name, (id) => (id === "1" ? "refused" : "timeout"));
    expect(await jobs.errors()).toMatchObject([
      { error: "timeout", count: 2 },
      { error: "refused", count: 1 },
    ]);
    expect((await jobs.retryMatches({ errorGroup: "timeout" })).count).toBe(2);
    expect(await idsOf(jobs, { state: "failed" })).toEqual(["1"]);
  });

  test("removeMatches takes several requests, and spares what has arrived since its dry run", async () => {
    await using cluster = subject.connect();
    const jobs = cluster.jobQueue(uniqueName());
    for (const length of [1_000, 200]) await jobs.addBatch(Array.from({ length }, () => ({ name: "a", data: {} })));
    const { count, start } = await jobs.removeMatches({ name: "a", dryRun: true });
    expect(count).toBe(1_200);
    const late = await jobs.add("a", {});
    expect((await jobs.removeMatches({ name: "a", after: start })).count).toBe(1_200);
    expect(await idsOf(jobs)).toEqual([late.id]);
  });
}
