/** Listings that take several answers, while another process changes the queue between them (rule J8). */
import { afterEach, beforeEach, expect, test } from "bun:test";
import type { Job, Queue, Worker } from "bullmq";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { changeLimits } from "../../../support/engine/change-limits.ts";
import { BullmqApp, failure, jobs } from "../../../support/jobs/bullmq-app.ts";

const COUNT = 14;
const ALL = Array.from({ length: COUNT }, (_, at) => `${at + 1}`);

let stack: AsyncDisposableStack;
let reader: BullmqApp;
let other: BullmqApp;
let queue: Queue;
let worker: Worker;

beforeEach(() => {
  stack = new AsyncDisposableStack();
  stack.use(changeLimits({ maxJobsPerStep: 4 }));
  reader = stack.use(new BullmqApp(memoryCluster()));
  other = stack.use(new BullmqApp({ ...reader.cluster, close: async () => {} }));
  queue = other.queue();
  worker = other.worker(null);
});
afterEach(() => stack.disposeAsync());

/** Runs `change` before the reader's later queries about a list, at most `times` times. */
function meanwhile(change: () => Promise<unknown>, times = 1): void {
  let left = times;
  reader.beforeQuery = (query) => query.type === "list" && query.cursor && left-- > 0 && change();
}

function idsOf(listed: readonly Job[]): string[] {
  return listed.map(({ id }) => id!);
}

async function completeNext(): Promise<void> {
  await (await worker.getNextJob("t"))!.moveToCompleted(1, "t", false);
}

async function addFamily(): Promise<Job> {
  const children = ALL.map((id) => ({ name: "", queueName: "mail", opts: { jobId: `c${id}` } }));
  const { job } = await other.flows().add({ name: "", queueName: "mail", children });
  return (await reader.queue().getJob(job.id!))!;
}

test.each([
  [0, -1, ALL],
  [2, 10, ALL.slice(2, 11)],
  [-12, -2, ALL.slice(2, 13)],
])("the waiting jobs from %d to %d are all listed beside a worker", async (start, end, expected) => {
  await queue.addBulk(jobs(COUNT));
  meanwhile(completeNext, 2);
  expect(idsOf(await reader.queue().getWaiting(start, end))).toEqual(expected);
});

test.each([true, false])("a listing ends beside a faster producer (ascending: %p)", async (ascending) => {
  await queue.addBulk(jobs(COUNT));
  meanwhile(() => queue.addBulk([...jobs(5), ...jobs(1, { lifo: true })]), 20);
  expect(idsOf(await reader.queue().getJobs("wait", 0, -1, ascending))).toEqual(ascending ? ALL : ALL.toReversed());
});

test("jobs that change their places are listed once, in their new places", async () => {
  const added = await queue.addBulk(jobs(COUNT, { priority: 5 }));
  meanwhile(() => Promise.all([added[0]!.changePriority({ priority: 9 }), added[13]!.changePriority({ priority: 1 })]));
  expect(idsOf(await reader.queue().getPrioritized())).toEqual(["14", ...ALL.slice(1, -1), "1"]);
});

test("a job that moves between the listed states is listed", async () => {
  const added = await queue.addBulk(jobs(COUNT, { delay: 60_000 }));
  meanwhile(() => added[13]!.promote());
  expect(idsOf(await reader.queue().getJobs(["wait", "delayed"], 0, -1, true))).toEqual(["14", ...ALL.slice(0, -1)]);
});

test.each([true, false])("log rows are listed once while the log rolls on (ascending: %p)", async (ascending) => {
  await queue.add("", {});
  for (const row of ALL) await queue.addJobLog("1", row);
  meanwhile(() => queue.addJobLog("1", "new", COUNT));
  const { logs } = await reader.queue().getJobLogs("1", 0, -1, ascending);
  expect(logs).toEqual(ascending ? ALL : ALL.slice(1).toReversed());
});

test("a scheduler whose due time changes is listed once", async () => {
  const set = (id: string, hours: number) =>
    queue.upsertJobScheduler(id, { every: hours, startDate: Date.now() + hours * 3_600_000 });
  for (const id of ALL) await set(id, Number(id));
  meanwhile(() => set("1", 99));
  expect((await reader.queue().getJobSchedulers()).map(({ key }) => key)).toEqual(["1", ...ALL.slice(1).toReversed()]);
});

test("each child is listed as either processed or unprocessed while they finish", async () => {
  const parent = await addFamily();
  meanwhile(() => Promise.all([completeNext(), completeNext(), completeNext()]), 2);
  const { processed, unprocessed } = await parent.getDependencies();
  expect([...Object.keys(processed!), ...unprocessed!]).toEqual(ALL.map((id) => `bull:mail:c${id}`));
});

test("the cursor of `getDependencies` passes over no child while others finish", async () => {
  const parent = await addFamily();
  const seen: string[] = [];
  let cursor = 0;
  do {
    const page = await parent.getDependencies({ unprocessed: { cursor, count: 3 } });
    seen.push(...page.unprocessed!);
    cursor = page.nextUnprocessedCursor!;
    await completeNext();
  } while (cursor !== 0);
  expect(seen).toEqual(ALL.map((id) => `bull:mail:c${id}`));
});

test("a listing that cannot catch up says so", async () => {
  stack.use(changeLimits({ maxCatchUpSteps: 2 }));
  await queue.addBulk(jobs(COUNT));
  meanwhile(() => queue.addBulk(jobs(40)), 10);
  expect((await failure(reader.queue().getWaiting())).message).toContain("smaller range");
});
