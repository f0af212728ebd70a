import { describe, expect, spyOn, test } from "bun:test";
import { getEventListeners } from "node:events";
import { runInNewContext } from "node:vm";
import { connectionError, refusalError } from "../../../../src/library/client/errors.ts";
import { type ConnectOptions, type Job, type MufakatError } from "../../../../src/library/client/index.ts";
import { LossyQueues } from "../../../support/queues/lossy-queues.ts";

const failure = (call: Promise<unknown>) =>
  call.then(
    () => undefined,
    (error: MufakatError) => error,
  );
const aborted = (signal: AbortSignal) => new Promise((resolve) => signal.addEventListener("abort", resolve));

function setUp(options?: ConnectOptions) {
  const world = new LossyQueues();
  const cluster = world.connect(options);
  const errors: MufakatError[] = [];
  const onError = (error: unknown) => errors.push(error as MufakatError);
  const queue = cluster.queue<number>("mails");
  const stats = () => world.run(world.connect().queue("mails").stats());
  return { world, cluster, queue, errors, onError, stats };
}

test("whatever a handler throws leaves a reason that helps", async () => {
  const { world, queue, onError } = setUp();
  const refused = new AggregateError([
    new Error("connect ECONNREFUSED ::1:5432"),
    new Error("connect ECONNREFUSED 127.0.0.1:5432"),
  ]);
  const cycle = new Error("cycle");
  cycle.cause = cycle;
  const cases: [unknown, string][] = [
    [
      Object.assign(refused, { code: "ECONNREFUSED" }),
      "ECONNREFUSED: connect ECONNREFUSED ::1:5432: connect ECONNREFUSED 127.0.0.1:5432",
    ],
    [new TypeError("fetch failed", { cause: new Error("bad port") }), "fetch failed: bad port"],
    [new Error("query: timeout", { cause: new Error("timeout") }), "query: timeout"],
    [new RangeError(), "RangeError"],
    [runInNewContext('new Error("another realm")'), "another realm"],
    [{ status: 503 }, '{"status":503}'],
    [{ message: "plain" }, "plain"],
    [Object.assign(Object.create(null), { a: 1 }), '{"a":1}'],
    [cycle, "cycle"],
    [undefined, "undefined"],
    [null, "null"],
    [Symbol("s"), "Symbol(s)"],
    ["", "The handler threw a value without text."],
    [{ big: 1n }, "The handler threw a value without text."],
  ];
  await world.run(queue.configure({ maxDeliveries: 1 }));
  await world.run(queue.publishBatch(cases.map((_, data) => ({ data }))));
  queue.work((at) => Promise.reject(cases[at]![0]), { onError });
  await world.pass(1_000);
  const dead = await world.run(Array.fromAsync(queue.deadLetters()));
  expect(dead.map(({ reason }) => reason)).toEqual(cases.map(([, reason]) => reason));
});

describe("the time limit of a stop", () => {
  test.each(["stop", "close"])("returns the messages of the handlers that %s has aborted", async (way) => {
    const { world, cluster, queue, onError, stats } = setUp();
    await world.run(queue.publishBatch([0, 1, 2].map((data) => ({ data }))));
    const handler = async (data: number, job: Job) => {
      await (data === 2 ? new Promise(() => {}) : aborted(job.signal));
      if (data === 1) throw new Error("interrupted");
    };
    const worker = queue.work(handler, { concurrency: 3, handlerTimeoutMs: 60_000, onError });
    await world.pass(100);
    const startMs = world.clock.monotonicMs();
    await world.run(way === "stop" ? worker.stop({ timeoutMs: 1_000 }) : cluster.close({ timeoutMs: 1_000 }));
    expect(world.clock.monotonicMs() - startMs).toBeWithin(1_000, 1_251);
    expect(await stats()).toMatchObject({ returned: 2, ready: 2, inFlight: 1, acked: 0, nacked: 0 });
    // After the stop, the hanging handler's own time limit must not send another nack.
    await world.pass(61_000);
    expect(world.sent.filter(({ name }) => name === "queues.nack")).toHaveLength(2);
  });

  test("returns the message of a handler that ends later", async () => {
    const { world, queue, onError, stats } = setUp();
    await world.run(queue.publish(1));
    const worker = queue.work(() => world.sleep(5_000), { onError });
    await world.pass(100);
    await world.run(worker.stop({ timeoutMs: 0 }));
    await world.pass(5_000);
    expect(await stats()).toMatchObject({ returned: 1, ready: 1 });
  });
});

test("a worker that stops while its client connects takes no message afterwards", async () => {
  const { world, queue, stats } = setUp();
  await world.run(world.connect().queue("mails").publish(1));
  world.openMs = 100;
  const worker = queue.work(() => {});
  await world.pass(10);
  await world.run(worker.stop());
  await world.pass(1_000);
  expect(await stats()).toMatchObject({ ready: 1, inFlight: 0 });
});

test("a nack that keeps failing leaves no timer after the client has closed", async () => {
  const timers = new Set<object>();
  const world = new LossyQueues();
  const after = (delayMs: number, run: () => void) => {
    const timer = {};
    const stop = world.clock.after(delayMs, () => (timers.delete(timer), run()));
    timers.add(timer);
    return () => (timers.delete(timer), stop());
  };
  const cluster = world.connect({ clock: { ...world.clock, after } });
  await world.run(cluster.queue("mails").publish(1));
  world.fate = ({ name }) => {
    if (name !== "queues.nack") return "served";
    throw refusalError("http://node.invalid", 429, { code: "limit", message: "full" });
  };
  cluster.queue("mails").work(() => Promise.reject(new Error("no")), { onError() {} });
  await world.pass(20_000);
  await world.run(cluster.close({ timeoutMs: 0 }));
  expect(timers.size).toBe(0);
});

test.each([
  [connectionError("http://node.invalid", "refused", "definite"), false],
  [refusalError("http://node.invalid", 401, { code: "unauthorized", message: "void" }), true],
])("a busy worker that cannot connect again loses its job only if its token is refused: %#", async (error, isLost) => {
  const { world, queue, onError } = setUp();
  await world.run(queue.publish(1));
  const started = Promise.withResolvers<Job>();
  queue.work((_, job) => new Promise(() => started.resolve(job)), { onError });
  const { signal } = await world.run(started.promise);
  world.openError = error;
  world.restore();
  await world.pass(2_000);
  expect(signal.aborted).toBe(isLost);
});

test("a handler that throws the reason of its worker's signal is not counted", async () => {
  const { world, queue, errors, onError, stats } = setUp();
  await world.run(queue.publish(1));
  const controller = new AbortController();
  const { signal } = controller;
  const worker = queue.work(() => aborted(signal).then(() => signal.throwIfAborted()), { signal, onError });
  await world.pass(100);
  controller.abort("SIGTERM");
  await world.run(worker.done);
  expect([errors, await stats()]).toMatchObject([[], { returned: 1, nacked: 0 }]);
});

test.each(["queues.subscribe", "queues.nack"])("a stop does not wait for a silent %s", async (silent) => {
  const { world, queue, stats } = setUp();
  await world.run(queue.publish(1));
  let lost = 0;
  const handler = (): void => {
    world.fate = ({ name }) => (name === silent && lost++ < 2 ? "silent" : "served");
    if (silent === "queues.nack") throw new Error("failed");
  };
  const worker = queue.work(handler, { onError() {} });
  await world.pass(100);
  const startMs = world.clock.monotonicMs();
  await world.run(worker.stop());
  expect(world.clock.monotonicMs() - startMs).toBeLessThan(1_000);
  expect(await stats()).toMatchObject({ inFlight: 0, returned: 0 });
});

test("a stop is confirmed by a cluster whose replies take two seconds", async () => {
  const { world, queue, errors, onError } = setUp();
  await world.run(queue.publish(1));
  const worker = queue.work(() => world.sleep(1_000), { onError });
  await world.pass(100);
  world.fate = () => "slowReply";
  world.lateMs = () => 2_000;
  await world.run(worker.stop());
  expect(errors).toEqual([]);
});

test("a replaced cluster ends every delivery at once, and gets none of their tokens", async () => {
  const { world, queue, errors, onError, stats } = setUp();
  await world.run(queue.publishBatch([0, 1, 2, 3, 4].map((data) => ({ data }))));
  const jobs: Job[] = [];
  // The handlers of messages 0 and 1 end before the restore, and those of 2 and 3 after it. Message 4 waits in the
  // worker.
  const handler = async (data: number, job: Job) => {
    if (job.attempt > 1) return;
    jobs.push(job);
    await world.sleep(data < 2 ? 100 : 5_000);
    if (data % 2 === 1) throw new Error("odd");
  };
  queue.work(handler, { concurrency: 2, prefetch: 3, onError });
  await world.pass(50);
  world.fate = () => "silent";
  await world.pass(200);
  world.fate = () => "served";
  const before = world.sent.length;
  world.restore();
  await world.pass(200);
  expect(jobs.map(({ signal }) => signal.reason?.code)).toEqual(Array(4).fill("delivery_lost"));
  expect(errors.filter(({ code }) => code === "delivery_lost")).toHaveLength(5);
  await world.pass(10_000);
  expect(await stats()).toMatchObject({ returned: 5, acked: 5, nacked: 0 });
  const tokens = world.sent.slice(before).flatMap(({ input }) => input["ack_tokens"] ?? []);
  expect(tokens).toHaveLength(5);
});

describe("a worker's reports", () => {
  test("are silent about an interrupted poll, and name the queue and the operation in an outage", async () => {
    const { world, queue, errors, onError } = setUp();
    const worker = queue.work(() => {}, { onError });
    for (let restarts = 0; restarts < 6; restarts++) {
      await world.pass(4_000);
      world.sent.findLast(({ input }) => input["wait"] === 10)!.reject(connectionError("n", "it restarts", "unknown"));
    }
    await world.pass(4_000);
    expect([errors, worker.health().state]).toEqual([[], "working"]);
    world.fate = () => "refused";
    await world.pass(11_000);
    expect(worker.health()).toMatchObject({ state: "connecting", error: { code: "no_leader" } });
    await world.pass(20_000);
    expect(errors[0]?.message).toMatch(/queues\.subscribe.*mails|mails.*queues\.subscribe/);
    world.fate = () => "served";
    await world.pass(6_000);
    expect(worker.health()).toEqual({ state: "working", running: 0, error: undefined });
  });

  test("keep it listed while all its slots are busy", async () => {
    const { world, queue } = setUp({ name: "busy" });
    await world.run(queue.publish(1));
    queue.work(() => world.sleep(600_000), { visibilityMs: 600_000 });
    await world.pass(100_000);
    const [worker] = await world.run(queue.workers());
    expect(worker).toMatchObject({ name: "busy", inFlight: 1 });
    expect(worker?.lastSeenMs).toBeLessThan(13_000);
  });
});

test("publishes and workers share one listener on a signal", async () => {
  const { world, queue } = setUp();
  const { signal } = new AbortController();
  const calls = Array.from(
    { length: 11 },
    (_, data) => queue.work(() => {}, { signal }) && queue.publish(data, { signal }),
  );
  expect(getEventListeners(signal, "abort")).toHaveLength(1);
  await world.run(Promise.all(calls));
});

describe("a publish", () => {
  test("keeps the client's time limit in a request that a more patient call shares", async () => {
    const { world, queue } = setUp({ timeoutMs: 300 });
    world.fate = () => "silent";
    void failure(queue.publish(1, { timeoutMs: 4_000 }));
    expect(await world.run(failure(queue.publish(2)))).toMatchObject({ outcome: "unknown" });
    expect(world.clock.monotonicMs()).toBeWithin(300, 330);
  });

  test("that could not be deferred is not sent later, and does not block the next one", async () => {
    const { world, queue, stats } = setUp();
    spyOn(world.clock, "defer").mockImplementationOnce(() => {
      throw new Error("setImmediate is not supported");
    });
    expect(await failure(queue.publish(1))).toBeDefined();
    await world.run(queue.publish(2));
    expect(await stats()).toMatchObject({ published: 1 });
  });

  test("fails if its trace hook rejects without a value", async () => {
    const { world, queue } = setUp({ trace: () => Promise.reject() });
    expect(await world.run(failure(queue.publish(1, { group: "g" })))).toMatchObject({ outcome: "unknown" });
  });
});
