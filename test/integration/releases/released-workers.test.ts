/** Workers and nodes of different releases work together (rule J7), and order their jobs alike (rule J6). */
import { expect, spyOn, test } from "bun:test";
import { once } from "node:events";
import type { Processor } from "bullmq";
import { connect } from "../../../src/library/client/index.ts";
import { defaultProgram, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { BullmqApp, HeldJobs, jobs } from "../../support/jobs/bullmq-app.ts";
import { has } from "../../support/needs.ts";
import { currentLibrary, type Library, libraryOf } from "../../support/releases/clients.ts";
import { executableOf, releases } from "../../support/releases/releases.ts";

const SLOTS = 20;
const LIMIT_MS = 300_000;

const withHistory = test.if(has("history"));
const release = (wanted: string) => releases.find(({ version }) => version === wanted)!;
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

withHistory(
  "Workers of 0.3.0 to 0.7.0 and of this version share a queue, and run every job once",
  async () => {
    await using nodes = await ProcessCluster.start({ size: 3 });
    await nodes.featureLevelRaised();
    await using oldest = application(await libraryOf(release("0.3.0")), nodes.url("node1"));
    await using older = application(await libraryOf(release("0.4.0")), nodes.url("node2"));
    await using old = application(await libraryOf(release("0.5.0")), nodes.url("node3"));
    await using recent = application(await libraryOf(release("0.6.0")), nodes.url("node1"));
    await using latest = application(await libraryOf(release("0.7.0")), nodes.url("node2"));
    await using current = new BullmqApp(connect(nodes.url("node3")));
    const started: string[] = [];
    const gate = Promise.withResolvers<void>();
    const processor: Processor = (job) => {
      started.push(job.id!);
      return gate.promise;
    };
    const workers = [
      oldest.work(processor, SLOTS),
      older.work(processor, SLOTS),
      old.work(processor, SLOTS),
      recent.work(processor, SLOTS),
      latest.work(processor, SLOTS),
      current.worker(processor, { concurrency: SLOTS }),
    ];
    await Promise.all(workers.map((worker) => once(worker, "drained")));

    const queue = current.queue();
    await queue.addBulk(jobs(workers.length * SLOTS));
    await eventually(() => started.length === workers.length * SLOTS, { what: "each Worker fills its slots" });
    gate.resolve();
    for (const app of [oldest, older, old, recent, latest]) await app.queue.addBulk(jobs(100));
    await eventually(async () => (await queue.getCompletedCount()) === 620, { what: "every job completes" });

    expect(started.toSorted()).toEqual(ids(620).toSorted());
    for (const job of await queue.getCompleted()) expect([job.attemptsStarted, job.stalledCounter]).toEqual([1, 0]);
    expect(current.sent("claimBatch")).not.toBeEmpty();
    expect([oldest, older, old, recent, latest, current].flatMap(({ errors }) => errors)).toEqual([]);
  },
  LIMIT_MS,
);

// A process prints each warning once, so one test has all three stages.
withHistory(
  "a Worker claims single jobs on 0.4.0 and at a held level, warns once, and claims shares after the upgrade",
  async () => {
    await using nodes = await ProcessCluster.start({ size: 1, program: [executableOf(release("0.4.0"))] });
    await nodes.featureLevelRaised();
    using warn = spyOn(console, "warn").mockImplementation(() => {});
    const restart = async (flags = {}): Promise<void> => {
      await nodes.stop("node1");
      nodes.program = defaultProgram();
      nodes.startNode("node1", flags);
      await nodes.ready("node1");
    };
    await using first = new BullmqApp(connect(nodes.url("node1")));
    const burstOfFirst = burstsFor(first, "first");
    await burstOfFirst();
    expect([first.errors, first.sent("claimBatch")]).toEqual([[], []]);
    expect(warn).toHaveBeenCalledTimes(1);

    await restart({ "--hold-level": String(release("0.4.0").level) });
    await using second = new BullmqApp(connect(nodes.url("node1")));
    const burstOfSecond = burstsFor(second, "second");
    await Promise.all([burstOfFirst(), burstOfSecond()]);
    expect([second.errors, first.sent("claimBatch"), second.sent("claimBatch")]).toEqual([[], [], []]);

    await restart();
    // A Worker asks again after a minute, when it next has a job.
    const deadlineMs = performance.now() + 150_000;
    while ([first, second].some((app) => app.sent("claimBatch").length === 0)) {
      if (performance.now() > deadlineMs) throw new Error("A Worker still claims single jobs.");
      await Bun.sleep(5_000);
      await Promise.all([burstOfFirst(), burstOfSecond()]);
    }
    expect(warn.mock.calls).toEqual([[expect.stringContaining("one job at a time")]]);
    expect([...first.errors, ...second.errors]).toEqual([]);
  },
  LIMIT_MS,
);

/** Starts a Worker. @returns a function that fills all its slots, and checks that each job runs once and in order */
function burstsFor(app: BullmqApp, name: string): () => Promise<void> {
  const queue = app.queue(name);
  const held = new HeldJobs();
  app.worker(held.processor, { concurrency: SLOTS }, name);
  return async () => {
    const total = held.started.length + SLOTS;
    await queue.addBulk(jobs(SLOTS));
    await eventually(() => held.started.length >= total, { what: "every slot has a job" });
    held.end(...held.started);
    await eventually(async () => (await queue.getCompletedCount()) === total, { what: "every job completes" });
    expect(held.started).toEqual(ids(total));
  };
}

async function startsUngroupedFirst(program: readonly string[], library: Library, concurrency: number): Promise<void> {
  await using nodes = await ProcessCluster.start({ size: 1, program });
  await nodes.featureLevelRaised();
  await using app = application(library, nodes.url("node1"));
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
  (slots) => startsUngroupedFirst(defaultProgram(), currentLibrary, slots),
  LIMIT_MS,
);

withHistory.each([1, SLOTS])(
  "on 0.3.0, five jobs without a group also start first, at concurrency %d",
  async (slots) => startsUngroupedFirst([executableOf(release("0.3.0"))], await libraryOf(release("0.3.0")), slots),
  LIMIT_MS,
);
