/** The unusual values that release 0.3.0 handled well. The same assertions run with its library and with today's. */
import { afterAll, beforeAll, describe, expect, spyOn, test } from "bun:test";
import type { Cluster } from "../../../src/library/client/index.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { jobs } from "../../support/jobs/bullmq-app.ts";
import { type Bullmq, currentLibrary, type Library, libraryOf } from "../../support/releases/clients.ts";
import { hasHistory, releases } from "../../support/releases/releases.ts";

const DAY_MS = 86_400_000;
const libraries: [string, Library][] = [["today", currentLibrary]];
if (hasHistory()) libraries.push(["0.3.0", await libraryOf(releases.find(({ version }) => version === "0.3.0")!)]);

let nodes: ProcessCluster;
const warn = spyOn(console, "warn");
beforeAll(async () => {
  warn.mockImplementation(() => {});
  nodes = await ProcessCluster.start({ size: 1, ledger: true });
  await nodes.featureLevelRaised();
});
afterAll(async () => {
  warn.mockRestore();
  await nodes[Symbol.asyncDispose]();
});

/** A new job queue, with a Worker that fetches only when asked unless it has a processor. */
function openJobs({ Queue, Worker }: Bullmq, options: object = {}, processor: (() => Promise<void>) | null = null) {
  const name = crypto.randomUUID();
  const worker = new Worker(name, processor, { ...options, connection: {} });
  const queue = new Queue(name, { connection: {} });
  return {
    queue,
    /** @returns the ids of all jobs that may start now */
    async start(): Promise<unknown[]> {
      const job = await worker.getNextJob(crypto.randomUUID(), { block: false });
      return job ? [job.id, ...(await this.start())] : [];
    },
    [Symbol.asyncDispose]: async () => void (await Promise.all([worker.close(true), queue.close()])),
  };
}

describe.each(libraries)("the library of %s", (version, library) => {
  let cluster: Cluster;
  let bullmq: Bullmq;
  beforeAll(() => {
    cluster = library.connect(nodes.url("node1"));
    bullmq = library.bullmq(cluster);
  });
  afterAll(() => cluster.close());

  /** Release 0.3.0 was silent. */
  function expectOneWarning(part: string): void {
    if (version === "today") expect(warn.mock.calls.filter(([text]) => String(text).includes(part))).toHaveLength(1);
  }

  test.each([`${DAY_MS}`, { valueOf: () => DAY_MS }])("delays a job by %p", async (delay) => {
    await using app = openJobs(bullmq);
    await app.queue.addBulk(jobs(1, { delay }));
    expect([await app.start(), (await app.queue.getJob("1"))?.delay]).toEqual([[], DAY_MS]);
  });

  test.each([0, ""])("takes a flag of %p for false", async (flag) => {
    await using app = openJobs(bullmq);
    await app.queue.addBulk(jobs(2, { lifo: flag }));
    const scheduled = await app.queue.upsertJobScheduler("s", { every: DAY_MS }, { opts: { lifo: flag as never } });
    const [first, second] = await app.queue.addBulk(
      jobs(2, { delay: DAY_MS, deduplication: { id: "d", replace: flag } }),
    );
    expect([await app.start(), second?.id]).toEqual([["1", "2", scheduled.id], first?.id]);
  });

  test.each(["limiter", "global rate", "global concurrency"])("stays within a %s of 2.5", async (kind) => {
    await using app = openJobs(bullmq, kind === "limiter" ? { limiter: { max: 2.5, duration: DAY_MS } } : {});
    if (kind === "global rate") await app.queue.setGlobalRateLimit(2.5, DAY_MS);
    if (kind === "global concurrency") await app.queue.setGlobalConcurrency(2.5);
    await app.queue.addBulk(jobs(4));
    expect(await app.start()).toEqual(["1", "2"]);
  });

  test.each([-1, Date.UTC(2030) * 1000, Infinity])("runs a job with the timestamp %p", async (timestamp) => {
    await using app = openJobs(bullmq);
    await app.queue.addBulk(jobs(1, { timestamp }));
    expect(await app.start()).toEqual(["1"]);
    expectOneWarning("timestamp");
  });

  test.each([NaN, Infinity])("runs a Worker with a stalledInterval of %p", async (stalledInterval) => {
    await using app = openJobs(bullmq, { stalledInterval }, async () => {});
    const job = await app.queue.add("job", {});
    await eventually(() => job.isCompleted(), { what: "the job is completed" });
    expectOneWarning(`stalledInterval is ${stalledInterval}`);
  });

  test("gives a global rate limit without a duration that of the Worker", async () => {
    await using app = openJobs(bullmq, { limiter: { max: 3, duration: DAY_MS } });
    await app.queue.setGlobalRateLimit(1, NaN);
    await app.queue.addBulk(jobs(4));
    expect(await app.start()).toEqual(["1"]);
    expectOneWarning("global rate limit's duration");
  });

  test.each(["maxDeliveries", "maxInFlight", "rateLimit"])("keeps %s for NaN, and applies the rest", async (name) => {
    const queue = cluster.queue(crypto.randomUUID());
    await queue.configure({ [name]: 3 });
    for (const backoffMs of [2_000, 3_000]) {
      expect(await queue.configure({ [name]: NaN, backoffMs })).toMatchObject({ [name]: 3, backoffMs });
    }
    expectOneWarning(name);
  });

  const queue = () => cluster.queue("values");
  test.each<[string, () => Promise<unknown>]>([
    ["The settings must", () => queue().configure(false as never)],
    ["priority must", () => queue().publish(1, { priority: Infinity })],
    ["queue.redrive takes", () => queue().redrive(Infinity as never)],
    ["value must", () => cluster.withLock("values", () => {}, { value: NaN as never })],
    ["from must", () => Array.fromAsync(cluster.ledger.entries({ from: NaN }))],
    ["attemptMs must", () => cluster.call("cluster.status", {}, { attemptMs: NaN })],
    ["retryMs must", () => cluster.call("cluster.status", {}, { retryMs: "" as never })],
    [": limit must", () => cluster.call("queues.dead", { queue: "values", limit: Infinity })],
    ["max_deliveries must", () => cluster.call("queues.configure", { queue: "values", max_deliveries: NaN })],
  ])("goes on where today's warning says %p", async (warning, call) => {
    await call();
    expectOneWarning(warning);
  });
});
