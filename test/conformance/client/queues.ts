import { expect, test } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import { DeadLetterError, type MufakatError, RetryLaterError } from "../../../src/library/client/index.ts";
import type { Queue, QueueStats } from "../../../src/library/client/queue.ts";
import type { Job } from "../../../src/library/client/queue/delivery.ts";
import { eventually } from "../../support/eventually.ts";
import { type ClientSubject, uniqueName } from "./subject.ts";

const range = (length: number) => Array.from({ length }, (_, at) => at);
const failure = (call: Promise<unknown>) =>
  call.then(
    () => undefined,
    (error: MufakatError) => error,
  );

function reaches(queue: Queue, wanted: Partial<QueueStats>) {
  let stats: QueueStats;
  return eventually(async () => Bun.deepMatch(wanted, (stats = await queue.stats())), {
    what: () => `${JSON.stringify(wanted)} in ${JSON.stringify(stats)}`,
  });
}

export function describeArea(subject: Pick<ClientSubject, "connect">): void {
  test("a worker gets the message with its facts and acks it", async () => {
    await using cluster = subject.connect();
    const queue = cluster.queue(uniqueName());
    const seen: [unknown, Job][] = [];
    queue.work((data, job) => seen.push([data, job]));
    await reaches(queue, { receivers: 1 });
    const { id } = await queue.publish({ a: "é" }, { priority: 3, group: "g" });
    await reaches(queue, { acked: 1, inFlight: 0 });
    const job = {
      id,
      attempt: 1,
      failures: 0,
      isLastAttempt: false,
      group: "g",
      priority: 3,
      raw: '{"a":"é"}',
      publishedAtMs: expect.any(Number),
    };
    expect(JSON.parse(JSON.stringify(seen))).toEqual([[{ a: "é" }, job]]);
    expect(seen[0]![1].signal.aborted).toBe(false);
  });

  test("publishes of one turn keep their own options and results", async () => {
    await using cluster = subject.connect();
    const queue = cluster.queue(uniqueName());
    const options = [{ dedupeId: "a" }, { delayMs: 600_000 }, { dedupeId: "a" }, { expiresMs: 1 }];
    const results = await Promise.all(options.map((each) => queue.publish(null, each)));
    expect(results.map(({ duplicate }) => duplicate)).toEqual([false, false, true, false]);
    expect(results[2]!.id).toBe(results[0]!.id);
    await reaches(queue, { ready: 1, delayed: 1, dead: 1 });
  });

  test("an invalid message does not fail its neighbours", async () => {
    await using cluster = subject.connect();
    const queue = cluster.queue(uniqueName());
    const calls: [Promise<unknown>, string?][] = [
      [queue.publish(1, { group: "g" })],
      [queue.publish(2, { group: "g", priority: 10 }), "priority"],
      [queue.publish(3, { delayMs: -1 }), "delayMs"],
      [queue.publish(4n), "JSON"],
      [queue.publish(undefined), "data"],
      [queue.publish("é".repeat(600_000)), "limit"],
      [queue.publish(JSON.parse("[".repeat(1100) + "]".repeat(1100))), "1000"],
      [queue.publishBatch([{ data: 5 }, { data: 6, group: "" }]), "group"],
      [queue.publish(7, { signal: AbortSignal.abort() }), "aborted"],
      [queue.publish(8, { group: "g" })],
    ];
    const errors = await Promise.all(calls.map(([call]) => failure(call)));
    expect(errors.map((error) => error?.message)).toEqual(
      calls.map(([, word]) => word && expect.stringContaining(word)),
    );
    expect(await queue.stats()).toMatchObject({ published: 2 });
  });

  test("a batch is split at the count and byte limits", async () => {
    await using cluster = subject.connect();
    const queue = cluster.queue(uniqueName());
    const values = [...range(1001), ...range(3).map(() => "é".repeat(200_000))];
    const results = await queue.publishBatch(values.map((data) => ({ data })));
    expect(new Set(results.map(({ id }) => id)).size).toBe(1004);
    expect(await queue.publishBatch([])).toEqual([]);
    const seen: unknown[] = [];
    queue.work((data) => seen.push(data), { prefetch: 999 });
    await reaches(queue, { acked: 1004 });
    expect(seen).toEqual(values);
  });

  test("a batch that fails in its second part reports the first and omits the third", async () => {
    await using cluster = subject.connect();
    const queue = cluster.queue(uniqueName());
    const error = await failure(
      queue.publishBatch(range(2001).map((data) => ({ data, priority: data === 1500 ? 10 : 0 }))),
    );
    expect(error).toMatchObject({ code: "bad_request", outcome: "unknown", details: { uncertain: 0 } });
    expect(error?.details?.["published"]).toHaveLength(1000);
    expect(await queue.purge()).toBe(1000);
  });

  test("stop returns prefetched messages at once and waits for running ones", async () => {
    await using cluster = subject.connect();
    const queue = cluster.queue(uniqueName());
    await queue.configure({ maxDeliveries: 1 });
    await queue.publishBatch(range(9).map((data) => ({ data })));
    const gate = Promise.withResolvers<void>();
    let started = 0;
    const worker = queue.work(() => ++started && gate.promise, { concurrency: 2, prefetch: 3 });
    await eventually(() => started === 2, { what: "two handlers" });
    await reaches(queue, { inFlight: 5 });
    const stopped = worker.stop();
    await reaches(queue, { inFlight: 2, returned: 3 });
    gate.resolve();
    await stopped;
    expect(await queue.stats()).toMatchObject({ acked: 2, ready: 7, dead: 0, receivers: 0 });
    expect(started).toBe(2);
  });

  test("stop with a timeout aborts a handler that hangs", async () => {
    await using cluster = subject.connect();
    const queue = cluster.queue(uniqueName());
    await queue.publish(1);
    const started = Promise.withResolvers<Job>();
    const errors: unknown[] = [];
    const worker = queue.work((_, job) => new Promise(() => started.resolve(job)), {
      onError: (error) => errors.push(error),
    });
    const job = await started.promise;
    await worker.stop({ timeoutMs: 10 });
    expect(job.signal.reason).toMatchObject({ code: "delivery_lost" });
    expect(errors).toEqual([job.signal.reason]);
    expect(await queue.stats()).toMatchObject({ inFlight: 1 });
  });

  test("a signal, disposal and close each end the polls, and close finishes publishes", async () => {
    await using cluster = subject.connect();
    await using other = subject.connect();
    const queue = cluster.queue(uniqueName());
    const controller = new AbortController();
    const signalled = queue.work(() => {}, { signal: controller.signal });
    other.queue(queue.name).work(() => {});
    {
      await using _ = queue.work(() => {});
      await reaches(queue, { receivers: 3 });
    }
    controller.abort();
    await signalled.done;
    await Promise.all([other.queue(queue.name).publish(1), other.close()]);
    expect(await queue.stats()).toMatchObject({ ready: 1 });
    // A node does not wait until Redis has unregistered a receiver.
    await reaches(queue, { receivers: 0, ready: 1 });
    expect(() => other.queue("q").work(() => {})).toThrow("closed");
    expect(await failure(other.queue("q").publish(1))).toMatchObject({ code: "closed" });
  });

  test("running and prefetched messages outlast their visibility", async () => {
    await using cluster = subject.connect();
    const [queue, timer] = [cluster.queue(uniqueName()), cluster.queue(uniqueName())];
    await queue.publishBatch([{ data: 1 }, { data: 2 }]);
    const gate = Promise.withResolvers<void>();
    queue.work(() => gate.promise, { prefetch: 1, visibilityMs: 4_000 });
    await reaches(queue, { inFlight: 2 });
    await timer.publish(0, { delayMs: 4_200 });
    timer.work(() => gate.resolve());
    await gate.promise;
    await reaches(queue, { acked: 2 });
    expect(await queue.stats()).toMatchObject({ delivered: 2, timedOut: 0 });
  });

  test("failed and unparsable messages become dead letters with their reasons", async () => {
    await using cluster = subject.connect({ parse: BigInt });
    const queue = cluster.queue(uniqueName());
    await queue.configure({ maxDeliveries: 2, backoffMs: 0 });
    await queue.publishBatch([
      { data: 1, group: "g" },
      { data: "x", group: "g" },
    ]);
    const attempts: unknown[] = [];
    const worker = queue.work((_, job) => Promise.reject(new Error(`try ${job.attempt}`)), {
      onError: (_, job) => attempts.push(job?.attempt),
    });
    await reaches(queue, { dead: 2 });
    await worker.stop();
    expect(attempts).toEqual([1, 2, 1, 2]);
    expect(await Array.fromAsync(queue.deadLetters())).toMatchObject([
      { data: 1n, reason: "try 2", deadReason: "deliveries" },
      { data: undefined, raw: '"x"', reason: expect.stringContaining("cannot be parsed") },
    ]);
    expect(await queue.redrive({ max: 1 })).toBe(1);
    expect(await queue.purge({ part: "dead" })).toBe(1);
  });

  test("dead letters are listed across pages, even if the loop drops them", async () => {
    await using cluster = subject.connect();
    const queue = cluster.queue(uniqueName());
    await queue.publishBatch(range(150).map((data) => ({ data, expiresMs: 1 })));
    await reaches(queue, { dead: 150 });
    const seen = new Set<unknown>();
    for await (const { id, data } of queue.deadLetters()) {
      if (seen.add(data).size % 10 === 0) await cluster.call("queues.drop", { queue: queue.name, id });
    }
    expect(seen).toEqual(new Set(range(150)));
  });

  test("an invalid name ends the worker, and invalid options do not start one", async () => {
    await using cluster = subject.connect();
    const errors: unknown[] = [];
    const error = await failure(
      cluster.queue("x".repeat(513)).work(() => {}, { onError: (each) => errors.push(each) }).done,
    );
    expect(error?.message).toStartWith("queue:");
    expect(errors).toEqual([error]);
    for (const options of [{ concurrency: 0 }, { concurrency: 1.5 }, { prefetch: 1000 }, { visibilityMs: 30 }]) {
      expect(() => cluster.queue("q").work(() => {}, options)).toThrow(Object.keys(options)[0]);
    }
  });

  test("settings, pauses and schedules use the client's names and units", async () => {
    await using cluster = subject.connect();
    const queue = cluster.queue(uniqueName());
    const settings = { ...(await queue.configure({})), visibilityMs: 1_234, rateLimit: 5, rateIntervalMs: 70 };
    expect(await queue.configure(settings)).toEqual(settings);
    expect((await failure(queue.configure({ backoff: 1000 } as never)))?.message).toContain("backoff");
    await queue.pause();
    expect((await queue.stats()).paused).toBe(true);
    await queue.resume();
    expect((await queue.stats()).paused).toBe(false);
    const { nextAtMs } = await queue.schedule("s", { cron: "0 3 * * *", zone: "Asia/Jakarta", data: 1 });
    expect(new Date(nextAtMs).getUTCHours()).toBe(20);
    expect([await queue.unschedule("s"), await queue.unschedule("s")]).toEqual([true, false]);
  });

  test("a schedule can have an interval and skip a tick", async () => {
    await using cluster = subject.connect();
    const queue = cluster.queue(uniqueName());
    const { nextAtMs } = await queue.schedule("s", { everyMs: 3_600_000, overlap: "skip", data: 1 });
    expect(nextAtMs % 3_600_000).toBe(0);
    const { schedules } = await cluster.call("schedules.list", { queue: queue.name });
    expect(schedules).toMatchObject([{ every_ms: 3_600_000, overlap: "skip" }]);
    expect((await failure(queue.schedule("s", { everyMs: 5, data: 1 })))?.message).toStartWith("everyMs");
    await queue.unschedule("s");
  });

  test("a DeadLetterError skips the retries, and onDeadLetter sees each dead letter of its worker once", async () => {
    await using cluster = subject.connect();
    const queue = cluster.queue<string>(uniqueName());
    await queue.configure({ maxDeliveries: 2, backoffMs: 0 });
    await queue.publishBatch(["invalid", "flaky", "fine"].map((data) => ({ data, group: "g" })));
    const dead: unknown[] = [];
    const worker = queue.work(
      (data) => {
        if (data !== "fine") throw data === "invalid" ? new DeadLetterError("no address") : new Error("busy");
      },
      { onDeadLetter: (data, job, error) => dead.push([data, job.attempt, String(error)]), onError() {} },
    );
    await reaches(queue, { acked: 1, dead: 2 });
    await worker.stop();
    expect(dead).toEqual([
      ["invalid", 1, "DeadLetterError: no address"],
      ["flaky", 2, "Error: busy"],
    ]);
    expect(await Array.fromAsync(queue.deadLetters())).toMatchObject([{ reason: "no address" }, { reason: "busy" }]);
  });

  test("a RetryLaterError replaces the back-off, and an invalid delay does not end the worker", async () => {
    await using cluster = subject.connect();
    const queue = cluster.queue<number>(uniqueName());
    await queue.configure({ backoffMs: 600_000, maxBackoffMs: 600_000 });
    const delays = [0.5, -1, Number.NaN, Infinity];
    await queue.publishBatch(range(4).map((data) => ({ data })));
    const worker = queue.work(
      (at, job) => job.failures > 0 || Promise.reject(new RetryLaterError("busy", { delayMs: delays[at]! })),
      { onError() {} },
    );
    await reaches(queue, { acked: 2, nacked: 4, delayed: 2 });
    expect(worker.health().state).toBe("working");
  });

  test("a handler that ignores its time limit fails, and gives up its slot and its group", async () => {
    await using cluster = subject.connect();
    const queue = cluster.queue<string>(uniqueName());
    await queue.configure({ maxDeliveries: 2, backoffMs: 0 });
    await queue.publishBatch(["hangs", "next"].map((data) => ({ data, group: "g" })));
    const gate = Promise.withResolvers<void>();
    const jobs: Job[] = [];
    const errors: unknown[] = [];
    const worker = queue.work((data, job) => data === "hangs" && jobs.push(job) && gate.promise, {
      handlerTimeoutMs: 10,
      onError: (error) => errors.push(error),
    });
    await reaches(queue, { acked: 1, dead: 1 });
    gate.resolve();
    await worker.stop();
    expect(errors).toMatchObject([{ code: "job_timeout" }, { code: "job_timeout" }]);
    expect(jobs.map(({ signal }) => signal.reason)).toEqual(errors);
    expect(jobs.map(({ stopSignal }) => stopSignal.reason)).toEqual(errors);
    expect(await queue.stats()).toMatchObject({ acked: 1, nacked: 2 });
  });

  test("a job knows its failures and its last attempt, although returns raise its attempt", async () => {
    await using cluster = subject.connect();
    const queue = cluster.queue(uniqueName());
    await queue.configure({ maxDeliveries: 2, backoffMs: 0 });
    await queue.publish(1);
    const { messages } = await cluster.call("queues.receiveBatch", { queue: queue.name });
    await cluster.call("queues.nack", { ack_token: messages[0]!.ack_token, unstarted: true });
    const seen: unknown[] = [];
    const fail = (_: unknown, job: Job) => Promise.reject(seen.push([job.attempt, job.failures, job.isLastAttempt]));
    queue.work(fail, { onError() {} });
    await reaches(queue, { dead: 1 });
    expect(seen).toEqual([
      [2, 0, false],
      [3, 1, true],
    ]);
  });

  test.each(["stop", "signal", "close"])("a job that ends because of %s returns uncounted", async (way) => {
    await using cluster = subject.connect();
    await using own = subject.connect();
    const queue = cluster.queue<string>(uniqueName());
    await queue.configure({ maxDeliveries: 1 });
    await queue.publishBatch(["aborts", "finishes", "fails"].map((data) => ({ data })));
    const controller = new AbortController();
    const errors: unknown[] = [];
    const handler = async (data: string, job: Job) => {
      await sleep(600_000, undefined, { signal: job.stopSignal }).catch((error) => {
        if (data === "aborts") throw new Error("wrapped", { cause: error });
      });
      job.signal.throwIfAborted();
      if (data === "fails") throw new Error("a real failure");
    };
    const options = { concurrency: 3, signal: controller.signal, onError: (error: unknown) => errors.push(error) };
    const worker = own.queue<string>(queue.name).work(handler, options);
    await eventually(() => worker.health().running === 3, { what: "three handlers" });
    if (way === "signal") controller.abort();
    await (way === "stop" ? worker.stop() : way === "close" ? own.close() : worker.done);
    expect(await queue.stats()).toMatchObject({ ready: 1, returned: 1, acked: 1, dead: 1, inFlight: 0 });
    expect(errors).toMatchObject([{ message: "a real failure" }]);
  });

  test("workers are listed by their client's name, and know their health", async () => {
    await using cluster = subject.connect({ name: "mailer é" });
    const queue = cluster.queue(uniqueName());
    const gate = Promise.withResolvers<void>();
    const worker = queue.work(() => gate.promise, { concurrency: 2, prefetch: 1 });
    expect(worker.health()).toEqual({ state: "connecting", running: 0, error: undefined });
    await eventually(() => worker.health().state === "working", { what: "a working worker" });
    await queue.publish(1);
    await eventually(() => worker.health().running === 1, { what: "a handler" });
    expect(await queue.workers()).toMatchObject([{ name: "mailer é", capacity: 3, inFlight: 1, stopping: false }]);
    const stopped = worker.stop();
    expect(worker.health().state).toBe("stopping");
    await eventually(async () => (await queue.workers())[0]?.stopping, { what: "a stopping worker" });
    gate.resolve();
    await stopped;
    expect(worker.health().state).toBe("stopped");
    expect(await queue.workers()).toEqual([]);
  });

  test("every handler and callback starts in the context of its registration", async () => {
    await using cluster = subject.connect();
    const queue = cluster.queue<number>(uniqueName());
    await queue.configure({ maxDeliveries: 1 });
    await queue.publishBatch(range(4).map((data) => ({ data })));
    const tenant = new AsyncLocalStorage<string>();
    const seen: unknown[] = [];
    const visit = (): void => {
      seen.push(tenant.getStore());
      tenant.enterWith("alpha");
    };
    const handler = (data: number): void => {
      visit();
      if (data % 2 === 0) throw new Error("even");
    };
    const options = { prefetch: 3, onCompleted: visit, onDeadLetter: visit, onError: visit };
    tenant.run("home", () => queue.work(handler, options));
    await eventually(() => seen.length === 10, { what: "ten calls" });
    expect(new Set(seen)).toEqual(new Set(["home"]));
  });
}
