/** Workers of two versions work together (rule J7), and order their jobs alike (rule J6). */
import { expect, test } from "bun:test";
import { once } from "node:events";
import type { Processor } from "bullmq";
import { connect } from "../../../src/library/client/index.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { BullmqApp, jobs } from "../../support/jobs/bullmq-app.ts";
import { has } from "../../support/needs.ts";
import { currentLibrary, type Library, libraryOf } from "../../support/releases/clients.ts";
import { lastRelease } from "../../support/releases/releases.ts";

const SLOTS = 20;
const LIMIT_MS = 300_000;

const ids = (count: number): string[] => Array.from({ length: count }, (_, at) => String(at + 1));

/** BullMQ's objects on a client of that library. */
function application(library: Library, url: string) {
  const opened = new AsyncDisposableStack();
  const { Queue, Worker } = library.bullmq(opened.adopt(library.connect(url), (client) => client.close()));
  const errors: Error[] = [];
  return {
    errors,
    queue: opened.adopt(new Queue("mail", { connection: {} }), (queue) => queue.close()),
    work(processor: Processor, concurrency: number) {
      const worker = new Worker("mail", processor, { connection: {}, concurrency });
      opened.defer(() => worker.close(true));
      return worker.on("error", (error) => errors.push(error));
    },
    [Symbol.asyncDispose]: () => opened.disposeAsync(),
  };
}

test.if(has("history"))(
  "Workers of the last release and of this version share a queue, and run every job once",
  async () => {
    await using nodes = await ProcessCluster.start({ size: 3 });
    await nodes.featureLevelRaised();
    await using released = application(await libraryOf(lastRelease), nodes.url("node1"));
    await using current = new BullmqApp(connect(nodes.url("node3")));
    const started: string[] = [];
    const gate = Promise.withResolvers<void>();
    const processor: Processor = (job) => {
      started.push(job.id!);
      return gate.promise;
    };
    const workers = [released.work(processor, SLOTS), current.worker(processor, { concurrency: SLOTS })];
    await Promise.all(workers.map((worker) => once(worker, "drained")));

    const queue = current.queue();
    await queue.addBulk(jobs(workers.length * SLOTS));
    await eventually(() => started.length === workers.length * SLOTS, { what: "each Worker fills its slots" });
    gate.resolve();
    await released.queue.addBulk(jobs(100));
    const total = workers.length * SLOTS + 100;
    await eventually(async () => (await queue.getCompletedCount()) === total, { what: "every job completes" });

    expect(started.toSorted()).toEqual(ids(total).toSorted());
    for (const job of await queue.getCompleted()) expect([job.attemptsStarted, job.stalledCounter]).toEqual([1, 0]);
    expect(current.sent("claimBatch")).not.toBeEmpty();
    expect([...released.errors, ...current.errors]).toEqual([]);
  },
  LIMIT_MS,
);

async function startsUngroupedFirst(concurrency: number): Promise<void> {
  await using nodes = await ProcessCluster.start({ size: 1 });
  await nodes.featureLevelRaised();
  await using app = application(currentLibrary, nodes.url("node1"));
  await app.queue.addBulk(ids(50).flatMap((id) => jobs(5, { group: { id: `group-${id}` } })));
  const ungrouped = await app.queue.addBulk(jobs(5));
  const started: unknown[] = [];
  app.work(async ({ id }) => void started.push(id), concurrency);
  await eventually(async () => (await app.queue.getCompletedCount()) === 255, { what: "every job completes" });
  expect(started.slice(0, 5)).toEqual(ungrouped.map(({ id }) => id));
  expect([started.length, app.errors]).toEqual([255, []]);
}

test.each([1, SLOTS])(
  "five jobs without a group start before those of 50 groups, at concurrency %d",
  startsUngroupedFirst,
  LIMIT_MS,
);
