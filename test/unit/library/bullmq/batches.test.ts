import { describe, expect, expectTypeOf, test } from "bun:test";
import { once } from "node:events";
import { type JobsOptions, type Queue, UnrecoverableError, type Worker } from "bullmq";
import {
  acceptCancellations,
  backend,
  type BatchJob,
  type BatchProcessor,
  batchWorker,
  type BatchWorkerOptions,
  cancelJob,
} from "../../../../src/library/bullmq/index.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { type Bullmq, onStore, VERSIONS } from "../../../conformance/bullmq/versions.ts";
import { changeLimits } from "../../../support/engine/change-limits.ts";
import { eventually } from "../../../support/eventually.ts";
import { BullmqApp } from "../../../support/jobs/bullmq-app.ts";

const until = (what: string, probe: () => boolean | Promise<boolean>) => eventually(probe, { what, intervalMs: 5 });
const dataOf = (job: BatchJob<number>) => job.getBatch().map(({ data }) => data);
const NEVER_FULL = { size: 10, minSize: 10 };

/** A queue of numbers, and the batches that its workers have started. */
class Scene implements AsyncDisposable {
  readonly batches: number[][] = [];
  readonly queue: Queue;
  private readonly app = new BullmqApp(memoryCluster());
  private readonly workers: Worker[] = [];
  private added = 0;
  private active = 0;
  private completed = 0;

  constructor(private readonly bullmq: Bullmq) {
    this.queue = this.app.queue();
  }

  async add(length: number, opts: JobsOptions = {}): Promise<void> {
    await this.queue.addBulk(Array.from({ length }, () => ({ name: "row", data: ++this.added, opts })));
  }

  work(options: BatchWorkerOptions, processor: BatchProcessor<number> = () => {}): Worker {
    const record: BatchProcessor<number> = (job, token, signal) => {
      this.batches.push(dataOf(job));
      return processor(job, token, signal);
    };
    const store = { connection: {}, factory: backend(this.app.cluster) };
    const worker = onStore(this.bullmq, store, () => batchWorker("mail", record, options));
    worker.on("active", () => this.active++).on("completed", () => this.completed++);
    this.workers.push(worker.on("error", (error) => this.app.errors.push(error)));
    return worker;
  }

  async untilFetched(count: number): Promise<void> {
    await until(`${count} fetched jobs`, () => this.active === count);
  }

  async untilCompleted(count: number): Promise<void> {
    await until(`${count} completed jobs`, () => this.completed === count);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.workers.map((worker) => worker.close(true)));
    await this.app[Symbol.asyncDispose]();
    expect(this.app.errors).toEqual([]);
  }
}

describe.each(VERSIONS)("a batch worker of the %s BullMQ", (_, bullmq) => {
  test("is a Worker of the copy whose default backend is set", async () => {
    await using scene = new Scene(bullmq);
    expect(scene.work({ batch: { size: 3 } })).toBeInstanceOf(bullmq.Worker);
  });

  test.each(["setAsFailed", "setResult"] as const)("throws from %s once the job has completed", async (method) => {
    await using scene = new Scene(bullmq);
    const batches: BatchJob<number>[] = [];
    await scene.add(1);
    scene.work({ batch: { size: 1 } }, (job) => void batches.push(job));
    await scene.untilCompleted(1);
    expect(() => batches[0]!.getBatch()[0]![method]("late")).toThrow("Await");
  });

  test("gets a backlog in order, and the rest without a wait", async () => {
    await using scene = new Scene(bullmq);
    await scene.add(7);
    scene.work({ batch: { size: 3 } });
    await scene.untilCompleted(7);
    expect(scene.batches).toEqual([[1, 2, 3], [4, 5, 6], [7]]);
  });

  test("stores the processor's result, unless a job has its own", async () => {
    await using scene = new Scene(bullmq);
    await scene.add(2);
    scene.work({ batch: { size: 2 } }, (job) => (job.getBatch()[1]!.setResult("own"), "shared"));
    await scene.untilCompleted(2);
    expect((await scene.queue.getJob("1"))?.returnvalue).toBe("shared");
    expect((await scene.queue.getJob("2"))?.returnvalue).toBe("own");
  });

  test("retries one failed job alone, until its attempts are used", async () => {
    await using scene = new Scene(bullmq);
    await scene.add(3, { attempts: 3, backoff: 1 });
    scene.work({ batch: { size: 3 } }, (job) => {
      for (const each of job.getBatch()) if (each.data === 2) each.setAsFailed(new Error("bad row"));
    });
    await until("a failed job", async () => (await scene.queue.getFailedCount()) === 1);
    expect(scene.batches).toEqual([[1, 2, 3], [2], [2]]);
    expect(await scene.queue.getJob("2")).toMatchObject({ failedReason: "bad row", attemptsMade: 3 });
    expect(await scene.queue.getCompletedCount()).toBe(2);
  });

  test("fails the whole batch on a throw, and a job keeps its own error", async () => {
    await using scene = new Scene(bullmq);
    await scene.add(3);
    scene.work({ batch: { size: 3 } }, (job) => {
      job.getBatch()[0]!.setAsFailed("text");
      job.getBatch()[1]!.setAsFailed(new UnrecoverableError("own"));
      throw new Error("shared");
    });
    await until("3 failed jobs", async () => (await scene.queue.getFailedCount()) === 3);
    const reasons = (await scene.queue.getFailed()).map(({ id, failedReason }) => `${id} ${failedReason}`);
    expect(reasons.sort()).toEqual(["1 text", "2 own", "3 shared"]);
  });

  test("gathers a trickle up to minSize", async () => {
    await using scene = new Scene(bullmq);
    scene.work({ batch: { size: 10, minSize: 3 } });
    for (const count of [1, 2, 3]) await scene.add(1).then(() => scene.untilFetched(count));
    await scene.untilCompleted(3);
    expect(scene.batches).toEqual([[1, 2, 3]]);
  });

  test("starts fewer than minSize jobs after the timeout", async () => {
    await using scene = new Scene(bullmq);
    await scene.add(2);
    const beforeMs = performance.now();
    scene.work({ batch: { ...NEVER_FULL, timeout: 60 } });
    await scene.untilCompleted(2);
    expect(performance.now() - beforeMs).toBeGreaterThan(55);
    expect(scene.batches).toEqual([[1, 2]]);
  });

  test.each(["close", "pause"] as const)("starts and finishes its gathered jobs on %s", async (method) => {
    await using scene = new Scene(bullmq);
    await scene.add(2);
    const worker = scene.work({ batch: NEVER_FULL });
    await scene.untilFetched(2);
    await worker[method]();
    expect(await scene.queue.getCompletedCount()).toBe(2);
  });

  test("gathers again after it has resumed", async () => {
    await using scene = new Scene(bullmq);
    const worker = scene.work({ batch: { size: 2, minSize: 2 } });
    await once(worker, "drained");
    await worker.pause();
    await worker.resume();
    for (const count of [1, 2]) await scene.add(1).then(() => scene.untilFetched(count));
    await scene.untilCompleted(2);
    expect(scene.batches).toEqual([[1, 2]]);
  });

  test("returns its gathered jobs in order on a forced close", async () => {
    await using scene = new Scene(bullmq);
    await scene.add(3);
    const worker = scene.work({ batch: NEVER_FULL });
    await scene.untilFetched(3);
    await worker.close(true);
    scene.work({ batch: { size: 3, minSize: 3 } });
    await scene.untilCompleted(3);
    expect(scene.batches).toEqual([[1, 2, 3]]);
  });

  test("renews the locks of gathered and running jobs", async () => {
    await using scene = new Scene(bullmq);
    await scene.add(3);
    const options = { batch: { size: 2, minSize: 2 }, concurrency: 2, lockRenewTime: 20 };
    const worker = scene.work(options, () => new Promise(() => {}));
    const renewed = new Set<string>();
    worker.on("locksRenewed", ({ jobIds }) => jobIds.forEach((id) => renewed.add(id)));
    await until("3 renewals", () => renewed.size === 3);
    expect(scene.batches).toEqual([[1, 2]]);
  });

  test("fails a cancelled job that has not started, and leaves it out of its batch", async () => {
    await using scene = new Scene(bullmq);
    await scene.add(2);
    const worker = scene.work({ batch: NEVER_FULL });
    acceptCancellations(worker);
    await scene.untilFetched(2);
    await Promise.all([once(worker, "failed"), cancelJob(scene.queue, "1", "not needed")]);
    await worker.close();
    expect((await scene.queue.getJob("1"))?.failedReason).toBe("not needed");
    expect(scene.batches).toEqual([[2]]);
  });

  test("aborts the signal of a cancelled job, and that of the batch once all are cancelled", async () => {
    await using scene = new Scene(bullmq);
    await scene.add(2);
    const started = Promise.withResolvers<{ job: BatchJob<number>; signal: AbortSignal }>();
    const worker = scene.work({ batch: { size: 2 } }, (job, _token, signal) => {
      started.resolve({ job, signal: signal! });
      return once(signal!, "abort");
    });
    const { job, signal } = await started.promise;
    worker.cancelJob("2", "not needed");
    expect(job.getBatch().map((each) => each.getSignal().reason)).toEqual([undefined, "not needed"]);
    expect(signal.aborted).toBe(false);
    worker.cancelAllJobs();
    expect(signal.aborted).toBe(true);
  });

  test("counts batches in its concurrency, also after a change", async () => {
    await using scene = new Scene(bullmq);
    await scene.add(40);
    const ends: (() => void)[] = [];
    const worker = scene.work({ batch: { size: 5 }, concurrency: 2 }, () => new Promise<void>((end) => ends.push(end)));
    await until("2 batches", () => ends.length === 2);
    expect(await scene.queue.getActiveCount()).toBe(10);
    worker.concurrency += 1;
    ends[0]!();
    await until("4 batches", () => ends.length === 4);
    expect(await scene.queue.getActiveCount()).toBe(15);
  });

  test("fills a batch only up to its group's concurrency", async () => {
    await using scene = new Scene(bullmq);
    await scene.add(6, { group: { id: "ani" } });
    scene.work({ batch: { size: 10 }, group: { concurrency: 2 } });
    await scene.untilCompleted(6);
    expect(scene.batches.map(String)).toEqual(["1,2", "3,4", "5,6"]);
  });

  test.each([
    [10, 1],
    [10, 8],
    [50, 4],
    [500, 2],
  ])("fills batches of %d to 90 %% from a backlog, with a concurrency of %d and retries", async (size, concurrency) => {
    // This limit runs in real time, so a stall would start a partial batch.
    using _ = changeLimits({ maxBatchRefillMs: 600_000 });
    await using scene = new Scene(bullmq);
    const count = size < 500 ? 30 * size : 10 * size - 10;
    await scene.add(count, { attempts: 100, removeOnComplete: true });
    scene.work({ batch: { size }, concurrency }, (job) => {
      const [first, second] = job.getBatch();
      if (scene.batches.length % 3 === 1 && second !== undefined) first!.setAsFailed(new Error("again"));
    });
    await scene.untilCompleted(count);
    expect(scene.batches.flat().length / scene.batches.length / size).toBeGreaterThanOrEqual(0.9);
  });
});

test("batchWorker takes a backend as its last argument, and types its jobs", async () => {
  await using app = new BullmqApp(memoryCluster());
  await app.queue().add("row", { count: 2 });
  const worker = batchWorker<{ count: number }, string>(
    "mail",
    (job) => job.getBatch().forEach((each) => each.setResult(each.data.count.toFixed(1))),
    { batch: { size: 5 } },
    backend(app.cluster),
  );
  expectTypeOf(worker).toEqualTypeOf<Worker<{ count: number }, string>>();
  const [, result] = await once(worker, "completed");
  await worker.close();
  expect(result).toBe("2.0");
});

test.each<[string, unknown, unknown]>([
  ["a file as its processor", "./processor.js", { batch: { size: 2 } }],
  ["a file as its processor", new URL("file:///processor.js"), { batch: { size: 2 } }],
  ["The processor must be a function", null, { batch: { size: 2 } }],
  ["useWorkerThreads", () => {}, { batch: { size: 2 }, useWorkerThreads: true }],
  ["The option batch must be an object", () => {}, undefined],
  ["batch.size must be", () => {}, { batch: {} }],
  ["batch.size must be a number from 1 to 1000", () => {}, { batch: { size: 1_001 } }],
  ["batch.minSize must be a number from 1 to 2", () => {}, { batch: { size: 2, minSize: 3 } }],
  ["batch.timeout must be", () => {}, { batch: { size: 2, minSize: 2, timeout: -1 } }],
  ["batch.groupAffinity is not supported", () => {}, { batch: { size: 2, groupAffinity: true } }],
  ["concurrency must be", () => {}, { batch: { size: 2 }, concurrency: 0 }],
  ["needs mufakat's backend", () => {}, { batch: { size: 2 }, connection: { host: "127.0.0.1", port: 0 } }],
])("batchWorker refuses with %p", (message, processor, options) => {
  expect(() => batchWorker("mail", processor as never, options as never)).toThrow(message);
});
