import { expect, expectTypeOf, test } from "bun:test";
import { type BatchDelivery, DeadLetterError, RetryLaterError } from "../../../src/library/client/index.ts";
import type { Queue } from "../../../src/library/client/queue.ts";
import { eventually } from "../../support/eventually.ts";
import { type ClientSubject, uniqueName } from "./subject.ts";

const HOUR_MS = 3_600_000;
const range = (length: number) => Array.from({ length }, (_, at) => at);
const dataOf = (batch: BatchDelivery<number>[]) => batch.map(({ data }) => data);
const until = (what: string, probe: () => boolean | Promise<boolean>) => eventually(probe, { what, intervalMs: 5 });
const fill = (queue: Queue<number>, count: number) => queue.publishBatch(range(count).map((data) => ({ data })));
const acked = (queue: Queue<number>, count: number) =>
  until(`${count} acks`, async () => (await queue.stats()).acked === count);
const retryNow = () => new RetryLaterError("busy", { delayMs: 0 });

export function describeArea(subject: Pick<ClientSubject, "connect">): void {
  function queueTest(name: string, body: (queue: Queue<number>) => Promise<void> | void): void {
    test(name, async () => {
      await using cluster = subject.connect();
      await body(cluster.queue<number>(uniqueName()));
    });
  }

  queueTest("a batch handler gets a backlog in order, and the rest without a wait", async (queue) => {
    const batches: number[][] = [];
    await fill(queue, 7);
    queue.workBatch(
      (batch) => {
        expectTypeOf(batch[0]!.data).toEqualTypeOf<number>();
        batches.push(dataOf(batch));
      },
      { size: 3 },
    );
    await acked(queue, 7);
    expect(batches).toEqual([[0, 1, 2], [3, 4, 5], [6]]);
  });

  queueTest("fail throws if the handler has returned, because its message is acked", async (queue) => {
    const late: BatchDelivery<number>[] = [];
    await fill(queue, 1);
    queue.workBatch((batch) => void late.push(...batch), { size: 1 });
    await acked(queue, 1);
    expect(() => late[0]!.fail(new Error("broken"))).toThrow("Await");
  });

  queueTest("one delivery fails alone, and is retried", async (queue) => {
    const batches: number[][] = [];
    const reported: unknown[] = [];
    await fill(queue, 3);
    const handler = (batch: BatchDelivery<number>[]): void => {
      batches.push(dataOf(batch));
      for (const { data, failures, fail } of batch) if (data === 1 && failures === 0) fail(retryNow());
    };
    queue.workBatch(handler, { size: 3, onError: (_, job) => reported.push(job?.raw) });
    await acked(queue, 3);
    expect(batches).toEqual([[0, 1, 2], [1]]);
    expect(reported).toEqual(["1"]);
  });

  queueTest("a throw fails the whole batch, and a delivery keeps its own error", async (queue) => {
    await fill(queue, 3);
    const handler = (batch: BatchDelivery<number>[]): void => {
      batch[1]!.fail(new DeadLetterError("own"));
      throw new DeadLetterError("shared");
    };
    queue.workBatch(handler, { size: 3, onError() {} });
    await until("3 dead letters", async () => (await queue.stats()).dead === 3);
    const letters = await Array.fromAsync(queue.deadLetters());
    expect(letters.map(({ data, reason }) => `${data} ${reason}`).sort()).toEqual(["0 shared", "1 own", "2 shared"]);
  });

  queueTest("a partial batch starts after waitMs", async (queue) => {
    const startsMs: number[] = [];
    queue.workBatch(() => startsMs.push(performance.now()), { size: 10, waitMs: 60 });
    const publishedMs = performance.now();
    await fill(queue, 2);
    await acked(queue, 2);
    expect(startsMs).toHaveLength(1);
    expect(startsMs[0]! - publishedMs).toBeGreaterThan(55);
  });

  queueTest("a trickle is gathered until the batch is full", async (queue) => {
    const batches: number[][] = [];
    queue.workBatch((batch) => batches.push(dataOf(batch)), { size: 4, waitMs: HOUR_MS });
    for (const data of range(4)) await queue.publish(data);
    await acked(queue, 4);
    expect(batches.map((batch) => batch.toSorted((a, b) => a - b))).toEqual([[0, 1, 2, 3]]);
  });

  queueTest("stopping starts the partial batch, and waits for its acks", async (queue) => {
    const batches: number[][] = [];
    await fill(queue, 2);
    const worker = queue.workBatch(async (batch) => batches.push(dataOf(batch)), { size: 10, waitMs: HOUR_MS });
    await until("the first reply", () => worker.health().state === "working");
    await worker.stop();
    expect(batches).toEqual([[0, 1]]);
    expect((await queue.stats()).acked).toBe(2);
  });

  queueTest("stopping returns the prefetched messages that have no free slot", async (queue) => {
    await fill(queue, 4);
    const untilStop = ([first]: BatchDelivery[]) =>
      new Promise((resolve) => first!.stopSignal.addEventListener("abort", resolve));
    const worker = queue.workBatch(untilStop, { size: 2, prefetch: 2 });
    await until("a running batch", () => worker.health().running === 1);
    await worker.stop();
    expect(await queue.stats()).toMatchObject({ acked: 2, ready: 2, inFlight: 0 });
  });

  queueTest("handlerTimeoutMs aborts and fails every delivery of a batch", async (queue) => {
    const signals: AbortSignal[] = [];
    const codes: unknown[] = [];
    await fill(queue, 2);
    const hang = (batch: BatchDelivery[]) => new Promise(() => signals.push(...batch.map(({ signal }) => signal)));
    const onError = (error: unknown) => codes.push((error as { code: string }).code);
    queue.workBatch(hang, { size: 2, handlerTimeoutMs: 10, onError });
    await until("two failures", () => codes.length >= 2);
    expect(codes.slice(0, 2)).toEqual(["job_timeout", "job_timeout"]);
    expect(signals.slice(0, 2).map(({ aborted }) => aborted)).toEqual([true, true]);
  });

  queueTest("a group's order holds in batches, also through a failure", async (queue) => {
    const handled: Record<string, number[]> = { g0: [], g1: [], g2: [] };
    await queue.publishBatch(range(12).map((data) => ({ data, group: `g${data % 3}` })));
    const handler = (batch: BatchDelivery<number>[]): void => {
      for (const { data, group, failures, fail } of batch) {
        handled[group!]!.push(data);
        if (data === 4 && failures === 0) fail(retryNow());
      }
    };
    queue.workBatch(handler, { size: 10, concurrency: 2, onError() {} });
    await acked(queue, 12);
    expect(handled).toEqual({ g0: [0, 3, 6, 9], g1: [1, 4, 4, 7, 10], g2: [2, 5, 8, 11] });
  });

  queueTest("concurrency counts batches", async (queue) => {
    const release = Promise.withResolvers<void>();
    await fill(queue, 20);
    const worker = queue.workBatch(() => release.promise, { size: 5, concurrency: 2 });
    await until("two batches", () => worker.health().running === 2);
    const { inFlight } = await queue.stats();
    release.resolve();
    expect(inFlight).toBe(10);
  });

  for (const [size, concurrency] of [
    [10, 1],
    [10, 8],
    [50, 4],
    [500, 2],
  ] as const) {
    queueTest(`a backlog fills ${concurrency} batches of ${size} to 90 %, despite failures`, async (queue) => {
      const count = Math.max(1_000, size * (size < 500 ? 30 : 10));
      const sizes: number[] = [];
      let [backlog, batches] = [count, 0];
      await fill(queue, count);
      const handler = async (batch: BatchDelivery<number>[]): Promise<void> => {
        // Once the backlog cannot fill every slot, timing decides how many batches share the rest.
        if (backlog >= size * concurrency) sizes.push(batch.length);
        backlog -= batch.filter(({ failures }) => failures === 0).length;
        if (batches++ % 3 === 0 && batch.length > 1) batch[0]!.fail(retryNow());
      };
      queue.workBatch(handler, { size, concurrency, onError() {} });
      await acked(queue, count);
      expect(sizes.reduce((sum, each) => sum + each) / sizes.length / size).toBeGreaterThanOrEqual(0.9);
    });
  }

  queueTest("workBatch names an invalid option", (queue) => {
    const start = (options: object) => () => queue.workBatch(() => {}, options as never);
    expect(start({})).toThrow("size must be");
    expect(start({ size: 1.5 })).toThrow("size must be an integer");
    expect(start({ size: 2, waitMs: -1 })).toThrow("waitMs must be");
    expect(start({ size: 500, concurrency: 3 })).toThrow("size × concurrency may be at most 1000");
    expect(start({ size: 500, prefetch: 501 })).toThrow("prefetch must be");
  });
}
