import { afterEach, beforeEach, describe, expect, jest, spyOn, test } from "bun:test";
import { type MemoryCluster, memoryCluster } from "../../../../src/testing/index.ts";

const SECOND = 1_000;
const MINUTE = 60_000;
const HOUR = 3_600_000;
const DAY = 86_400_000;

// Under fake timers no real time passes, so these tests can be exact.
let cluster: MemoryCluster;
let errors: unknown[];
const onError = (error: unknown): number => errors.push(error);
beforeEach(() => {
  jest.useFakeTimers();
  cluster = memoryCluster();
  errors = [];
});
afterEach(async () => {
  await cluster.close({ timeoutMs: 0 });
  jest.useRealTimers();
});

/** Starts a worker. @returns a list that collects the time of each run, in ms since this call */
function runsOf(queue: string, handler: () => unknown = () => {}): number[] {
  const startMs = cluster.now();
  const runs: number[] = [];
  cluster.queue(queue).work(() => (runs.push(cluster.now() - startMs), handler()), { onError });
  return runs;
}

describe("advance", () => {
  test("delivers a delayed message at its time, and an idle worker notices nothing before", async () => {
    const runs = runsOf("q");
    await cluster.queue("q").publish(1, { delayMs: 30 * DAY });
    await cluster.advance(30 * DAY - 1);
    expect(runs).toEqual([]);
    await cluster.advance(HOUR);
    expect([runs, errors]).toEqual([[30 * DAY], []]);
  });

  test("skips the polls of an idle worker", async () => {
    runsOf("q");
    await cluster.idle();
    const entries = async () => (await cluster.status()).groups.reduce((sum, group) => sum + group.commit_index, 0);
    const before = await entries();
    await cluster.advance(DAY);
    expect((await entries()) - before).toBeLessThan(20);
  });

  test("runs every retry and every tick of a schedule", async () => {
    const failures = runsOf("failing", () => Promise.reject(new Error("no")));
    await cluster.queue("failing").configure({ maxDeliveries: 4, backoffMs: MINUTE });
    await cluster.queue("failing").publish(1);
    const ticks = runsOf("ticking");
    await cluster.queue("ticking").schedule("s", { cron: "* * * * *", data: 1 });
    await cluster.advance(HOUR);
    expect([failures.length, (await cluster.queue("failing").stats()).dead]).toEqual([4, 1]);
    expect(ticks.map((atMs) => atMs - ticks[0]!)).toEqual(Array.from({ length: 60 }, (_, at) => at * MINUTE));
  });

  test("sets a schedule by the cluster's time", async () => {
    await cluster.advance(DAY);
    const { nextAtMs } = await cluster.queue("q").schedule("s", { cron: "* * * * *", data: 1 });
    expect(nextAtMs).toBeWithin(cluster.now(), cluster.now() + MINUTE + 1);
  });

  test("keeps held locks, and ends leases and waits that nothing renews", async () => {
    const held = await cluster.lock("held", { ttlMs: SECOND });
    await cluster.call("locks.acquire", { lock_name: "left", owner: "gone", ttl: 30 });
    const other = cluster.connect();
    const waiting = other.lock("held", { waitMs: MINUTE }).catch((error: unknown) => error);
    await cluster.advance(2 * MINUTE);
    expect(held.signal.aborted).toBe(false);
    expect(await waiting).toMatchObject({ code: "lock_held" });
    expect(await other.tryLock("left")).toBeDefined();
  });

  test("expires cached values at their time, and keeps the others", async () => {
    await cluster.cache("short").set(1, { ttlMs: HOUR });
    await cluster.cache("kept").set(2);
    await cluster.advance(HOUR - SECOND);
    expect(await cluster.cache("short").get()).toBe(1);
    await cluster.advance(SECOND);
    expect([await cluster.cache("short").get(), await cluster.cache("kept").get()]).toEqual([undefined, 2]);
  });

  test("leaves the ledger and observers working", async () => {
    const changes = cluster.call("locks.inspect", { lock_name: "a", after: 0, wait: 20 });
    await cluster.advance(DAY);
    expect(await changes).toMatchObject({ owners: [] });
    expect(await cluster.ledger.submit({ a: 1 }, { genesis: cluster.genesis })).toMatchObject({ sequence: 1 });
  });

  test("extends the message of a handler that does not end, and idle names its queue", async () => {
    const gate = Promise.withResolvers<void>();
    const runs = runsOf("stuck", () => gate.promise);
    await cluster.queue("stuck").publish(1);
    await cluster.advance(2 * MINUTE);
    await expect(cluster.idle({ timeoutMs: 50 })).rejects.toThrow('Handlers of "stuck" are still running.');
    gate.resolve();
    await cluster.idle();
    expect([runs, errors, (await cluster.queue("stuck").stats()).acked]).toEqual([[0], [], 1]);
  });

  test.each([200, MINUTE])("starts a partial batch after a waitMs of %d, and acks it", async (waitMs) => {
    const [startMs, runs] = [cluster.now(), [] as number[]];
    cluster.queue("q").workBatch(() => runs.push(cluster.now() - startMs), { size: 10, waitMs, onError });
    await cluster.queue("q").publishBatch([{ data: 1 }, { data: 2 }]);
    await cluster.advance(DAY);
    expect(runs).toEqual([waitMs]);
    expect(await cluster.queue("q").stats()).toMatchObject({ acked: 2, dead: 0 });
  });

  test("stops at a timer of the client, such as a loader's time limit", async () => {
    const startMs = cluster.now();
    const loading = cluster.cache("key").getOrLoad(() => new Promise(() => {}), { loaderTimeoutMs: 20 * SECOND });
    const failedAt = loading.catch(() => cluster.now() - startMs);
    await cluster.advance(DAY);
    expect(await failedAt).toBe(20 * SECOND);
  });

  test.each<[string, (n: number) => Promise<unknown>]>([
    ["a topic's events", (n) => cluster.topic("t").publish(n)],
    ["a store's effects", (n) => cluster.store("s").transaction().publish(cluster.queue("q"), n).commit()],
  ])("moves %s into a full queue as its worker makes room", async (_, send) => {
    await cluster.queue("q").configure({ maxMessages: 1 });
    await cluster.topic("t").subscribe("q");
    for (let n = 0; n < 10; n++) await send(n);
    await cluster.advance(HOUR);
    const runs = runsOf("q");
    await cluster.advance(HOUR);
    expect(runs).toHaveLength(10);
  });

  test.each([-1, Number.NaN, "5s" as never])("refuses %p", async (ms) => {
    await expect(cluster.advance(ms)).rejects.toThrow(/^ms must be a .*number/);
  });
});

test("idle waits for the messages that handlers publish, in any client", async () => {
  const seen: unknown[] = [];
  cluster.queue<number>("first").work((n) => cluster.queue("second").publish(n + 1));
  cluster
    .connect()
    .queue("second")
    .work((n) => seen.push(n));
  await cluster.queue("first").publishBatch([{ data: 1 }, { data: 2 }]);
  await cluster.queue("first").publish(9, { delayMs: HOUR });
  await cluster.idle();
  expect(seen).toEqual([2, 3]);
});

test("idle waits for a batch handler", async () => {
  const gate = Promise.withResolvers<void>();
  cluster.queue("q").workBatch(() => gate.promise, { size: 10 });
  await cluster.queue("q").publish(1);
  await expect(cluster.idle({ timeoutMs: 50 })).rejects.toThrow('Handlers of "q" are still running.');
  gate.resolve();
  await cluster.idle();
  expect((await cluster.queue("q").stats()).acked).toBe(1);
});

test("expect(call).rejects gets the error of a call that follows another", async () => {
  await cluster.lock("held");
  await cluster.idle();
  await expect(cluster.connect().lock("held", { waitMs: 0 })).rejects.toMatchObject({ code: "lock_held" });
});

test("the cluster follows a jump of the fake clock", async () => {
  const runs = runsOf("q");
  await cluster.queue("q").publish(1, { delayMs: HOUR });
  jest.advanceTimersByTime(HOUR);
  await cluster.idle();
  expect([runs, errors]).toEqual([[HOUR], []]);
});

test("a client that never rests leaves room for real timers, and for its own renewals", async () => {
  jest.useRealTimers();
  const held = await cluster.lock("held", { ttlMs: 3 * SECOND });
  const expiresInMs = async () =>
    (await cluster.call("locks.inspect", { lock_name: "held" })).holders[0]!.expires_in_ms;
  let hasFired = false;
  setTimeout(() => (hasFired = true));
  // oxlint-disable-next-line no-unmodified-loop-condition -- the timer sets it
  while (!hasFired) await cluster.status();
  for (let last = Infinity, now = await expiresInMs(); now <= last + 100; now = await expiresInMs()) last = now;
  expect(held.signal.aborted).toBe(false);
});

test("an onWaiting that throws leaves the connection open", async () => {
  using warn = spyOn(console, "warn").mockImplementation(() => {});
  await cluster.queue("q").publish(1);
  const { messages } = await cluster.call("queues.subscribe", { queue: "q", subscription: 1, epoch: 1, credit: 1 });
  const input = { queue: "q", subscription: 1, epoch: 1, credit: 1, wait: 5, ack_tokens: [messages[0]!.ack_token] };
  const onWaiting = (): void => {
    throw new Error("failed");
  };
  const [reply] = await Promise.all([cluster.call("queues.subscribe", input, { onWaiting }), cluster.advance(6_000)]);
  expect([reply.results, warn.mock.calls.length]).toEqual([["acknowledged"], 1]);
});
