import { describe, expect, spyOn, test } from "bun:test";
import { type Context, Hono } from "hono";
import { cached, rateLimit, withLock } from "../../../../src/library/client/hono.ts";
import { type Cluster, type Job, MufakatError } from "../../../../src/library/client/index.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { scripted } from "../../../support/client/scripted-nodes.ts";

describe("drain", () => {
  test.each([1, 7])("handles what is or becomes ready, and leaves the rest (concurrency %d)", async (concurrency) => {
    await using cluster = memoryCluster();
    const queue = cluster.queue<number>("q");
    expect(await queue.drain(() => {})).toEqual({ completed: 0, isEmpty: true });
    await queue.configure({ backoffMs: 0 });
    await queue.publishBatch(Array.from({ length: 30 }, (_, data) => ({ data, group: `g${data % 2}` })));
    await queue.publish(-1, { delayMs: 3_600_000 });
    const handler = (data: number, { attempt }: { attempt: number }) => {
      if (data % 10 === 9 && attempt === 1) throw new Error("once");
    };
    expect(await queue.drain(handler, { concurrency, onError() {} })).toEqual({ completed: 30, isEmpty: true });
    expect(await queue.stats()).toMatchObject({ ready: 0, inFlight: 0, delayed: 1, receivers: 0 });
    expect(await queue.workers()).toEqual([]);
  });

  test("ends in time, and returns the running message without a failure", async () => {
    await using cluster = memoryCluster();
    const queue = cluster.queue("q");
    await queue.publishBatch([{ data: 1 }, { data: 2 }]);
    const hang = (_: unknown, { signal }: { signal: AbortSignal }) =>
      new Promise((end) => signal.addEventListener("abort", end));
    const drained = queue.drain(hang, { timeoutMs: 60_000, handlerTimeoutMs: 600_000, onError() {} });
    await cluster.advance(61_000);
    expect(await drained).toEqual({ completed: 0, isEmpty: false });
    expect(await queue.stats()).toMatchObject({ ready: 2, nacked: 0, timedOut: 0 });
  });

  test.each([
    ["ignores its signals", () => new Promise(() => {})],
    [
      "follows stopSignal",
      (_, { stopSignal }) => new Promise((_, fail) => (stopSignal.onabort = () => fail(stopSignal.reason))),
    ],
  ] as [string, (data: unknown, job: Job) => unknown][])(
    "fails a message that is too slow for any call, if its handler %s",
    async (_, handler) => {
      await using cluster = memoryCluster();
      const queue = cluster.queue("q");
      await queue.configure({ maxDeliveries: 1 });
      await queue.publish(1);
      const drained = queue.drain(handler, { timeoutMs: 60_000, handlerTimeoutMs: 49_000, onError() {} });
      await cluster.advance(61_000);
      await drained;
      expect((await queue.stats()).dead).toBe(1);
    },
  );

  test("returns a handler's message that the end cuts off, and fails it the fourth time", async () => {
    await using cluster = memoryCluster();
    const queue = cluster.queue("q");
    await queue.configure({ maxDeliveries: 1, visibilityMs: 3_600_000 });
    await queue.publish(1);
    for (const expected of [{ ready: 1 }, { ready: 1 }, { ready: 1 }, { dead: 1 }]) {
      const drained = queue.drain(() => new Promise(() => {}), {
        timeoutMs: 60_000,
        handlerTimeoutMs: 600_000,
        onError() {},
      });
      await cluster.advance(61_000);
      await drained;
      expect(await queue.stats()).toMatchObject(expected);
    }
    const [letter] = await Array.fromAsync(queue.deadLetters());
    expect(letter?.reason).toMatch(/the time of drain ended/);
  });

  /** A distant cluster whose queue is never empty. */
  function distant(replyMs: number) {
    const nodes = scripted({ a: "ok", b: "ok", c: "ok" });
    let count = 0;
    const message = () => ({
      id: `${++count}`,
      ack_token: `t${count}`,
      data: { text: "1" },
      attempt: 1,
      failures: 0,
      visibility_ms: 30_000,
    });
    nodes.timing.replyMs = replyMs;
    nodes.outputs["queues.subscribe"] = ({ credit }: { credit: number }) => ({
      results: [],
      messages: Array.from({ length: credit }, message),
    });
    return nodes;
  }

  test.each([100, 300])("confirms every finished message, although a reply takes %d ms", async (replyMs) => {
    for (let timeoutMs = 400; timeoutMs <= 1_500; timeoutMs += 50) {
      const { cluster, clock, end } = distant(replyMs);
      const errors: unknown[] = [];
      let finished = 0;
      const handler = () => new Promise((done) => clock.after(timeoutMs / 10, () => done(finished++)));
      const drained = await end(
        cluster.queue("q").drain(handler, { timeoutMs, onError: (error) => errors.push(error) }),
      );
      expect([timeoutMs, drained, errors]).toEqual([timeoutMs, { completed: finished, isEmpty: false }, []]);
    }
  });

  test("starts no handler late, although the reply comes before an overdue timer", async () => {
    const { cluster, clock, end, outputs } = distant(1);
    const reply = outputs["queues.subscribe"] as (input: unknown) => unknown;
    const monotonicMs = clock.monotonicMs.bind(clock);
    outputs["queues.subscribe"] = (input: unknown) => {
      clock.monotonicMs = () => monotonicMs() + 990;
      return reply(input);
    };
    let started = 0;
    await end(cluster.queue("q").drain(() => started++, { timeoutMs: 1_000 }));
    expect(started).toBe(0);
  });

  test("starts no handler late, although the earlier ones of the reply have blocked the process", async () => {
    const { cluster, clock, end } = distant(1);
    const monotonicMs = clock.monotonicMs.bind(clock);
    let started = 0;
    clock.monotonicMs = () => monotonicMs() + 300 * started;
    await end(cluster.queue("q").drain(() => started++, { timeoutMs: 1_000, concurrency: 10 }));
    expect(started).toBe(3);
  });

  test("returns the messages of a late reply over a slow link", async () => {
    const { cluster, end, sent } = distant(900);
    const errors: unknown[] = [];
    const drained = cluster.queue("q").drain(() => {}, { timeoutMs: 300, onError: (error) => errors.push(error) });
    expect(await end(drained)).toMatchObject({ code: "no_connection", message: expect.stringMatching(/timeoutMs/) });
    expect([sent.filter(({ input }) => input["held"] !== undefined).length, errors]).toEqual([1, []]);
  });

  test("reports that it may have left messages in flight", async () => {
    const { cluster, end } = distant(5_000);
    const errors: unknown[] = [];
    await end(cluster.queue("q").drain(() => {}, { timeoutMs: 300, onError: (error) => errors.push(error) }));
    expect(errors).toMatchObject([{ code: "delivery_lost" }]);
  });

  test("waits only briefly for acks that are never confirmed", async () => {
    const { cluster, clock, end, become } = distant(1);
    const startMs = clock.monotonicMs();
    const drained = cluster.queue("q").drain(() => become("silent"), { timeoutMs: 1_000, onError() {} });
    await end(drained);
    expect(clock.monotonicMs() - startMs).toBeLessThanOrEqual(3_000);
  });

  test("does not throw if the cluster comes back in time to confirm an ack", async () => {
    const { cluster, clock, end, become } = distant(1);
    clock.after(8_500, () => become("ok"));
    const drained = cluster.queue("q").drain(() => become("down"), { timeoutMs: 10_000, onError() {} });
    expect(await end(drained)).toEqual({ completed: 1, isEmpty: false });
  });

  test("starts no handler that the earlier ones show to be too late", async () => {
    await using cluster = memoryCluster();
    const queue = cluster.queue("q");
    await queue.publishBatch([{ data: 1 }, { data: 2 }]);
    const started: unknown[] = [];
    const first = Promise.withResolvers<void>();
    const drained = queue.drain((data) => (started.push(data), first.promise), { timeoutMs: 100_000 });
    await cluster.advance(60_000);
    first.resolve();
    expect([await drained, started]).toEqual([{ completed: 1, isEmpty: false }, [1]]);
  });

  test("takes no message ahead, which would later count as cut off", async () => {
    await using cluster = memoryCluster();
    const queue = cluster.queue("q");
    await queue.publishBatch([{ data: 1 }, { data: 2 }]);
    const held: number[] = [];
    await queue.drain(async () => held.push((await queue.stats()).inFlight));
    expect(held).toEqual([1, 1]);
  });

  test("throws if the cluster is down", async () => {
    const { cluster, end } = scripted({ a: "down", b: "down", c: "down" });
    const drained = cluster.queue("q").drain(() => {}, { timeoutMs: 1_000, onError() {} });
    expect(await end(drained.catch((error: unknown) => error))).toMatchObject({ code: "no_connection" });
  });
});

test("a rate limit refills evenly, counts each key and cost, and can be reset", async () => {
  await using cluster = memoryCluster();
  const limit = cluster.rateLimit("api", { limit: 4, windowMs: 4_000_000 });
  expect(await limit.take("a", { cost: 4 })).toEqual({
    allowed: true,
    remaining: 0,
    retryAfterMs: 0,
    resetMs: 4_000_000,
  });
  const { allowed, retryAfterMs } = await limit.take("a");
  expect([allowed, Math.round(retryAfterMs / 1e5), (await limit.take("b")).remaining]).toEqual([false, 10, 3]);
  await cluster.advance(retryAfterMs);
  expect([(await limit.take("a")).allowed, (await limit.take("a")).allowed]).toEqual([true, false]);
  expect(await limit.take("a", { cost: 0 })).toMatchObject({ allowed: false, retryAfterMs: expect.closeTo(1e6, -5) });
  await limit.reset("a");
  expect((await limit.take("a", { cost: 0 })).remaining).toBe(4);
  expect(await limit.take("a", { cost: 5 }).catch(String)).toMatch(/must not exceed.*"api"/);
});

describe("the middleware rateLimit", () => {
  const key = (c: Context) => c.req.query("user") as string;
  const appOf = (cluster: Cluster, options: object = {}) =>
    new Hono()
      .use(rateLimit(cluster, { limit: 1, windowMs: 60_000, key, ...options }))
      .get("/", () => new Response("own"))
      .onError((_, c) => c.text("", 500));

  test("answers 429, and no odd key gets past it", async () => {
    await using cluster = memoryCluster();
    const app = appOf(cluster);
    for (const user of ["a", "", "x".repeat(5_000)]) {
      const replies = [await app.request(`/?user=${user}`), await app.request(`/?user=${user}`)];
      expect(
        replies.map(({ status, headers }) => [status, headers.get("retry-after"), headers.get("ratelimit-policy")]),
      ).toEqual([
        [200, null, '"http";q=1;w=60'],
        [429, "60", '"http";q=1;w=60'],
      ]);
    }
    expect((await app.request("/")).status).toBe(500);
  });

  test.each([
    [true, 200, 5],
    [false, 503, 8],
  ])("with failOpen %p, an outage gives %d", async (failOpen, status, takes) => {
    const errors: unknown[] = [];
    const take = () => Promise.reject(new MufakatError("no_connection", "down", { retryable: true }));
    const app = appOf({ rateLimit: () => ({ take }) } as never, {
      failOpen,
      onError: (error: unknown) => errors.push(error),
    });
    for (let count = 0; count < 8; count++) expect((await app.request(`/?user=${count}`)).status).toBe(status);
    expect(errors).toHaveLength(takes);
  });

  test("keeps the limit by itself while the cluster refuses a flood, even if onError fails", async () => {
    using printed = spyOn(console, "error").mockImplementation(() => {});
    const take = () => Promise.reject(new MufakatError("limit", "too fast", { retryable: true }));
    const onError = () => Promise.reject(new Error("boom"));
    const app = appOf({ rateLimit: () => ({ take }) } as never, { limit: 5, onError });
    const replies = await Promise.all(Array.from({ length: 50 }, async () => app.request("/?user=a")));
    expect(replies.map(({ status }) => status)).toEqual([...Array(5).fill(200), ...Array(45).fill(429)]);
    expect(printed).toHaveBeenCalled();
  });

  test("refuses a cost above the limit: a visitor's with 429, and a fixed one at once", async () => {
    await using cluster = memoryCluster();
    const { status, headers } = await appOf(cluster, { cost: () => 2 }).request("/?user=a");
    expect([status, headers.get("retry-after")]).toEqual([429, null]);
    expect(() => appOf(cluster, { cost: 2 })).toThrow("cost");
  });
});

test("waitUntil covers a release in the background, and a cached response", async () => {
  await using cluster = memoryCluster();
  const app = new Hono()
    .use(withLock(cluster, "l", { backgroundRelease: true }), cached(cluster, { ttlMs: 1_000 }))
    .get("/", (c) => c.text(""));
  const kept: Promise<unknown>[] = [];
  await app.request("/", {}, {}, { waitUntil: (work: Promise<unknown>) => kept.push(work) } as never);
  expect(await Promise.all(kept)).toEqual([true, undefined]);
});
