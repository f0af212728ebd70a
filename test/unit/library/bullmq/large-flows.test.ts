/** Flows that take several commands (rule J9), with parts of four jobs. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import type { FlowJob, JobsOptions } from "bullmq";
import { MufakatError } from "../../../../src/library/client/errors.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { changeLimits } from "../../../support/engine/change-limits.ts";
import { eventually } from "../../../support/eventually.ts";
import { BullmqApp, failure } from "../../../support/jobs/bullmq-app.ts";

let stack: AsyncDisposableStack;
let app: BullmqApp;

beforeEach(() => {
  stack = new AsyncDisposableStack();
  stack.use(changeLimits({ maxFlowJobs: 4, maxJobsPerStep: 4 }));
  app = stack.use(new BullmqApp(memoryCluster()));
});
afterEach(() => stack.disposeAsync());

function family(count: number, opts: JobsOptions = {}, data: unknown = {}): FlowJob {
  const children = Array.from({ length: count }, () => ({ name: "child", queueName: "mail", data }));
  return { name: "parent", queueName: "mail", opts, children };
}

test("a parent gets the results of all its children, although a worker is waiting for the first", async () => {
  const events = app.events();
  const worker = app.worker(async (job) => Object.keys(await job.getChildrenValues()).length, { concurrency: 8 });
  await worker.waitUntilReady();
  const { job } = await app.flows().add(family(30));
  expect(await job.waitUntilFinished(events)).toBe(30);
  expect(app.errors).toEqual([]);
});

test("a flow may have more bytes than a request, and keeps its place among the producer's calls", async () => {
  const flows = app.flows();
  const data = "x".repeat(400_000);
  await Promise.all([flows.add(family(2, {}, data)), flows.add(family(1, {}, "later"))]);
  expect((await app.queue().getWaiting()).map((job) => job.data as string)).toEqual([data, data, "later"]);
});

test("a large flow is deduplicated, and needs its parent, like a small one", async () => {
  const flows = app.flows();
  const single = { name: "", queueName: "mail", opts: { deduplication: { id: "d" } } };
  const added = await flows.addBulk(Array<FlowJob>(9).fill(single));
  expect(new Set(added.map(({ job }) => job.id)).size).toBe(1);
  expect(await failure(flows.add(family(9, { parent: { id: "gone", queue: "bull:mail" } })))).toMatchObject({
    code: -5,
  });
  expect(await app.queue().count()).toBe(1);
});

test.each(["maxLargeFlowJobs", "maxLargeFlowBytes", "maxJobs", "maxJobChildren"])(
  "beyond %s, nothing is added",
  async (limit) => {
    stack.use(changeLimits({ [limit]: 20 }));
    expect((await failure(app.flows().add(family(21)))).details).toEqual({ limit });
    expect(await app.queue().count()).toBe(0);
  },
);

test("an invalid job in a middle part adds nothing", async () => {
  const flow = family(12);
  flow.children![5]!.opts = { jobId: "x".repeat(2_000) };
  expect((await failure(app.flows().add(flow))).message).toContain("0 to 1024 bytes");
  expect(await app.queue().count()).toBe(0);
});

test("the shard adds the rest by itself if the producer is cut off after the last part", async () => {
  const queue = app.queue();
  await queue.waitUntilReady();
  app.beforeSending = ([first]) => {
    if (first?.type === "collect") throw new MufakatError("no_connection", "No node answered.");
  };
  expect((await failure(app.flows().add(family(31)))).outcome).toBe("unknown");
  await eventually(async () => (await queue.count()) === 32, { what: "the whole flow" });
});
