/** Rule U8, from the client through the in-memory cluster to `pushed`. */
import { afterEach, describe, expect, test } from "bun:test";
import { Hono } from "hono";
import { Webhook } from "standardwebhooks";
import { pushed } from "../../../../../src/library/client/hono.ts";
import {
  DeadLetterError,
  handlePush,
  type PushOptions,
  RetryLaterError,
} from "../../../../../src/library/client/index.ts";
import { outcomeOf } from "../../../../../src/node/server/features/push/retry-decision.ts";
import { memoryCluster } from "../../../../../src/testing/index.ts";

const secret = `whsec_${btoa("the first secret of this test!!!")}`;
const other = `whsec_${btoa("the second secret of a test")}`;
const url = "https://shop.example/hook";
const HOUR_MS = 3_600_000;
const closers: (() => Promise<void>)[] = [];
afterEach(() => Promise.all(closers.splice(0).map((close) => close())));

type Answer = (data: unknown, request: Request) => number | Response | Promise<number | Response>;

async function site(answer: Answer, options: Partial<PushOptions> = {}) {
  const seen: unknown[] = [];
  const cluster = memoryCluster({
    async fetch(request) {
      const data: unknown = await request.clone().json();
      seen.push(data);
      const reply = await answer(data, request);
      return typeof reply === "number" ? new Response(null, { status: reply }) : reply;
    },
  });
  closers.push(() => cluster.close());
  const queue = cluster.queue("q");
  await queue.configure({ maxDeliveries: 2, backoffMs: 1_000 });
  await queue.push({ url, secret, ...options });
  const publish = async (...all: unknown[]) => {
    await queue.publishBatch(all.map((data) => ({ data })));
    await cluster.advance(0);
  };
  const reasons = async () => (await Array.fromAsync(queue.deadLetters())).map(({ reason }) => reason);
  return { cluster, queue, seen, publish, reasons };
}

const never = () => new Promise<never>(() => {});
const refused = (): never => {
  throw new Error("refused");
};

test("the official verifier accepts both secrets of a rotation, and the id stays the same", async () => {
  const ids: unknown[] = [];
  const answer: Answer = async (data, request) => {
    const body = await request.text();
    for (const each of [secret, other]) expect(new Webhook(each).verify(body, request.headers.toJSON())).toEqual(data);
    return ids.push(request.headers.get("webhook-id")) === 1 ? 500 : 200;
  };
  const { cluster, queue } = await site(answer, { previousSecret: other });
  const { id } = await queue.publish({ tea: "téh" });
  await cluster.advance(HOUR_MS);
  expect(ids).toEqual([id, id]);
  expect(await queue.stats()).toMatchObject({ acked: 1, nacked: 1 });
});

test("setting it again changes nothing, and each change replaces the headers", async () => {
  const keys: unknown[] = [];
  const options = { url, secret, headers: { "X-Key": "k1" } };
  const { queue, publish } = await site((_, { headers }) => (keys.push(headers.get("x-key")), 200), options);
  expect(await queue.push(options)).toBe(false);
  await publish(1);
  expect(await queue.push({ url, secret })).toBe(true);
  await publish(2);
  expect([await queue.stopPush(), await queue.stopPush(), await queue.pushStatus()]).toEqual([true, false, undefined]);
  await publish(3);
  expect(keys).toEqual(["k1", null]);
});

test("freeMisses is shown while it is set, and setting the push without it restores the default", async () => {
  const { queue } = await site(() => 200, { freeMisses: 0 });
  expect(await queue.pushStatus()).toMatchObject({ freeMisses: 0 });
  expect(await queue.push({ url, secret, freeMisses: 0 })).toBe(false);
  expect(await queue.push({ url, secret })).toBe(true);
  expect(await queue.pushStatus()).not.toHaveProperty("freeMisses");
});

test("concurrency holds, also across a change of the target", async () => {
  const { queue, seen, publish } = await site(never, { concurrency: 3 });
  await publish(1, 2, 3, 4, 5, 6);
  await queue.push({ url: `${url}2`, secret, concurrency: 4 });
  await publish(7);
  expect(seen).toEqual([1, 2, 3, 4]);
  expect((await queue.pushStatus())?.inFlight).toBe(4);
});

test("delays, groups, rate limits, pauses and schedules apply", async () => {
  const { cluster, queue, seen } = await site((data) => (data === "a1" && seen.length === 1 ? 500 : 200));
  await queue.publishBatch(["a1", "a2"].map((data) => ({ data, group: "a" })));
  await queue.publish("late", { delayMs: 60_000 });
  await cluster.advance(59_000);
  expect(seen.splice(1)).toEqual(["a1", "a2"]);
  await cluster.advance(2_000);
  expect(seen.splice(1)).toEqual(["late"]);
  await queue.pause();
  await queue.configure({ rateLimit: 2, rateIntervalMs: 10_000 });
  await queue.publishBatch([1, 2, 3, 4, 5].map((data) => ({ data })));
  await cluster.advance(HOUR_MS);
  expect(seen).toHaveLength(1);
  await queue.resume();
  await cluster.advance(15_000);
  expect(seen.splice(1)).toEqual([1, 2, 3, 4]);
  await queue.schedule("hourly", { everyMs: HOUR_MS, data: "tick" });
  await cluster.advance(2 * HOUR_MS);
  expect(seen.splice(1)).toEqual([5, "tick", "tick"]);
});

test.each([
  ["cannot be reached", refused, "down"],
  ["answers 502", () => 502, "down"],
  ["answers 530", () => 530, "down"],
  ["answers 503", () => 503, "throttled"],
])("an endpoint that %s for an hour makes no dead letter", async (_, fail, state) => {
  let isUp = false;
  const { cluster, queue, seen, publish } = await site(() => (isUp ? 200 : fail()));
  await queue.configure({ maxDeliveries: 1 });
  await publish(...Array.from({ length: 30 }, (_, number) => number));
  await cluster.advance(HOUR_MS);
  expect(await queue.pushStatus()).toMatchObject({ state, lastFailure: { reason: expect.any(String) } });
  expect(seen.length).toBeLessThan(350);
  isUp = true;
  await cluster.advance(15_000);
  expect(await queue.stats()).toMatchObject({ acked: 30, dead: 0, nacked: 0 });
  expect((await queue.pushStatus())?.state).toBe("working");
});

test.each([1, 10])("messages that never get an answer block no others (concurrency %d)", async (concurrency) => {
  const { cluster, queue, publish } = await site((data) => (data === "bad" ? 504 : 200), { concurrency });
  await publish("bad", "bad", "bad");
  await cluster.advance(600_000);
  expect(await queue.stats()).toMatchObject({ dead: 0, nacked: 0 });
  for (let round = 1; round <= 30; round++) {
    await publish(1, 2);
    await cluster.advance(60_000);
    expect(await queue.stats()).toMatchObject({ acked: 2 * round });
  }
  expect(await queue.stats()).toMatchObject({ dead: 3 });
});

test("a message that crashes the endpoint fails no other", async () => {
  let isDown = false;
  const { cluster, queue, publish } = await site((data) => {
    isDown ||= data === 0;
    return isDown ? 502 : 200;
  });
  await publish(...Array.from({ length: 40 }, (_, number) => number));
  for (let restarts = 0; restarts < 160; restarts++) {
    isDown = false;
    await queue.publish("later");
    await cluster.advance(2_000);
  }
  expect(await queue.stats()).toMatchObject({ acked: 199, nacked: 0 });
});

test("one answer amid 503s does not hide the outage", async () => {
  const { cluster, queue, seen, publish } = await site(() => (seen.length === 11 ? 200 : 503));
  await publish(...Array.from({ length: 10 }, (_, number) => number));
  await cluster.advance(HOUR_MS);
  expect([(await queue.pushStatus())?.state, seen.length < 350]).toEqual(["throttled", true]);
});

test("two outages close together fail no message", async () => {
  let answers = 0;
  const { cluster, queue, publish } = await site(() => (answers-- > 0 ? 200 : 502));
  await queue.configure({ maxDeliveries: 1 });
  await publish(...Array.from({ length: 30 }, (_, number) => number));
  for (answers of [0, 3, Infinity]) await cluster.advance(600_000);
  expect(await queue.stats()).toMatchObject({ acked: 30, nacked: 0 });
});

test("a message that is throttled again and again waits alone", async () => {
  const busy = () => new Response(null, { status: 429, headers: { "Retry-After": "30" } });
  const { cluster, queue, seen, publish } = await site((data) => (data === 0 ? busy() : 200));
  await publish(...Array.from({ length: 201 }, (_, number) => number));
  await cluster.advance(100_000);
  expect(await queue.stats()).toMatchObject({ acked: 200, nacked: 0 });
  expect(seen.filter((data) => data === 0)).toHaveLength(4);
});

test("an endpoint with a rate limit gets few requests for each that it admits", async () => {
  let tokens = 0;
  const busy = () => new Response(null, { status: 429, headers: { "Retry-After": "2" } });
  const { cluster, queue, seen, publish } = await site(() => (tokens-- > 0 ? 200 : busy()));
  await publish(...Array.from({ length: 200 }, (_, number) => number));
  for (let round = 0; round < 50; round++) {
    tokens = 1;
    await cluster.advance(2_100);
  }
  expect((await queue.stats()).acked).toBeGreaterThan(40);
  expect(seen.length).toBeLessThan(50 * 13);
});

test.each([1, 2])("a push catches up with a rate limit of 10 a second that allows bursts of %d", async (burst) => {
  let tokens: number = burst;
  const busy = () => new Response(null, { status: 429, headers: { "Retry-After": "1" } });
  const { cluster, queue, publish } = await site(() => (tokens >= 1 ? (tokens--, 200) : busy()));
  await publish(...Array.from({ length: 20 }, () => 1));
  for (let step = 0; step < 2_000; step++) {
    tokens = Math.min(burst, tokens + 0.25);
    if (step % 8 === 0) await publish(1);
    await cluster.advance(25);
  }
  // Of 270 messages, some may still wait alone.
  expect((await queue.stats()).acked).toBeGreaterThan(225);
});

test("the probes slow down while all of them are throttled", async () => {
  const { cluster, seen, publish } = await site(() => 429);
  await publish(...Array.from({ length: 900 }, (_, number) => number));
  await cluster.advance(120_000);
  const before = seen.length;
  await cluster.advance(10_000);
  expect(seen.length - before).toBeLessThan(5);
});

test("messages that are always throttled come to wait alone, although few others are answered", async () => {
  const busy = () => new Response(null, { status: 429, headers: { "Retry-After": "6" } });
  const { cluster, queue, publish } = await site((data) => (data === "bad" ? busy() : 200));
  await publish(...Array.from({ length: 20 }, () => "bad"));
  for (let second = 0; second < 260; second++) {
    await publish("good");
    await cluster.advance(1_000);
  }
  expect((await queue.stats()).acked).toBe(260);
});

test("one wave of throttled requests causes only a short pause", async () => {
  let status = 503;
  const { cluster, queue, publish } = await site(() => status, { concurrency: 200 });
  await publish(...Array.from({ length: 400 }, (_, number) => number));
  status = 200;
  await cluster.advance(1_000);
  expect((await queue.stats()).acked).toBe(400);
});

test("the probes are quick again once the endpoint can be reached", async () => {
  let isUp = false;
  const { cluster, queue, publish } = await site((data) => (isUp ? (data === "bad" ? 504 : 200) : refused()));
  await publish(...Array.from({ length: 31 }, (_, at) => (at < 30 ? "bad" : "good")));
  isUp = true;
  await cluster.advance(15_000);
  expect((await queue.stats()).acked).toBe(1);
});

test("a new message does not wait for the next probe of a lone one", async () => {
  const { cluster, queue, publish } = await site((data) => (data === "bad" ? 504 : 200));
  await publish("bad");
  await cluster.advance(600_000);
  await publish(1);
  await cluster.advance(300);
  expect((await queue.stats()).acked).toBe(1);
});

test("the headers that steer a retry may be written as other languages print their values", async () => {
  const headers = [{ "Mufakat-Retry-In-Ms": "1.5" }, { "Mufakat-Dead-Letter": "True" }];
  const { cluster, publish, reasons } = await site(
    () => new Response("a\0b", { status: 503, headers: headers.shift()! }),
  );
  await publish(1);
  await cluster.advance(1_000);
  expect(await reasons()).toEqual(["The endpoint answered 503: a b"]);
});

test.each([1, 10])("a probe with one of %d hanging messages does not hold up a new one", async (count) => {
  const { cluster, queue, publish } = await site((data) => (data === "bad" ? never() : 200), { timeoutMs: HOUR_MS });
  await publish(...Array.from({ length: count }, () => "bad"));
  await cluster.advance(HOUR_MS + 60_000);
  await publish(1);
  await cluster.advance(300);
  expect((await queue.stats()).acked).toBe(1);
});

test("a request that is too late returns its message", async () => {
  const { cluster, queue, seen, publish } = await site(() => (seen.length === 1 ? never() : 200), { timeoutMs: 5_000 });
  await publish(1);
  await cluster.advance(6_000);
  expect(await queue.stats()).toMatchObject({ acked: 1, nacked: 0, returned: 1 });
});

test.each([
  ["120", 120_000],
  ["Tue, 01 Jan 2030 00:02:00 GMT", 120_000],
  ["99999999", 600_000],
])("the push waits for Retry-After: %s", async (value, waitMs) => {
  const headers = { "Retry-After": value, Date: "Tue, 01 Jan 2030 00:00:00 GMT" };
  const { cluster, seen, publish } = await site(() =>
    seen.length > 1 ? 200 : new Response(null, { status: 429, headers }),
  );
  await publish(1);
  await publish(2);
  await cluster.advance(waitMs - 5_000);
  expect(seen).toEqual([1]);
  await cluster.advance(6_000);
  expect(seen).toEqual([1, 2, 1]);
});

test("a 503 with a Retry-After that cannot be read fails no message, and still slows the push", () => {
  const reply = { status: 503, header: (name: string) => (name === "retry-after" ? "soon" : undefined), body: "" };
  expect(outcomeOf(reply, (body) => body, 0)).toMatchObject({ type: "throttled", waitMs: 1_000 });
});

test("a redirect fails, and no reason or status shows a secret", async () => {
  const echo: Answer = (data, request) =>
    data === "moved"
      ? Response.redirect("https://elsewhere.example/", 307)
      : new Response(
          `${"-".repeat(data as number)}${JSON.stringify([request.url, request.headers.get("authorization"), request.headers.get("x-key"), secret])}`,
          { status: 400 },
        );
  const options = {
    url: "https://ani:hunter22@shop.example/hook?token=sesame%2Fopen",
    headers: { "X-Key": 'key"4711abcd' },
  };
  const { cluster, queue, publish, reasons } = await site(echo, options);
  await publish("moved", ...Array.from({ length: 40 }, (_, at) => 8 * at));
  await cluster.advance(HOUR_MS);
  const shown = JSON.stringify([await reasons(), await queue.pushStatus()]);
  expect(shown).toContain("307: redirects are not followed");
  expect(shown).toContain("https://shop.example/hook?[hidden]");
  for (const part of ["hunt", "ses", "4711", btoa("ani:hunter22").slice(0, 3), secret.slice(6, 10)])
    expect(shown).not.toContain(part);
});

test("deleting the queue removes its push", async () => {
  const { cluster, queue } = await site(() => 200);
  await cluster.call("queues.delete", { queue: "q" });
  expect(await queue.pushStatus()).toBeUndefined();
});

test.each([
  [{ url: "shop.example" }, "url"],
  [{ url: "file:///etc/passwd" }, "url"],
  [{ secret: undefined }, "secret"],
  [{ secret: "hunter22" }, "secret"],
  [{ headers: { a: "hunter22\r\nb: c" } }, "printable"],
  [{ headers: { Host: "a" } }, "set by the cluster"],
  [{ concurrency: 0 }, "concurrency"],
  [{ freeMisses: -1 }, "from 0 to 1"],
])("%j is refused without being quoted", async (options, word) => {
  const message = await site(() => 200, options).then(String, String);
  expect(message).toContain(word);
  expect(message).not.toContain("hunter22");
});

describe("pushed", () => {
  test("gives the job, and passes on the errors that steer a retry", async () => {
    const jobs: unknown[] = [];
    const handler = pushed({ secret: other, previousSecret: secret, onError() {} }, (_, job) => {
      jobs.push({ ...job });
      throw job.failures === 0 ? new RetryLaterError("busy", { delayMs: HOUR_MS }) : new DeadLetterError("no address");
    });
    // Earlier middleware may have read the body.
    const app = new Hono().use(async (c, next) => (await c.req.json(), next())).post("/hook", handler);
    const { cluster, queue, reasons } = await site((_, request) => app.fetch(request));
    await queue.configure({ maxDeliveries: 9 });
    const { id } = await queue.publish("a", { group: "ä +\n", priority: 3 });
    await cluster.advance(HOUR_MS - 5_000);
    expect(jobs).toMatchObject([{ id, queue: "q", group: "ä +\n", priority: 3, attempt: 1, raw: '"a"' }]);
    await cluster.advance(6_000);
    expect(await reasons()).toEqual(["The endpoint answered 500: no address"]);
  });

  test("answers with an error response that the handler returns", async () => {
    const app = new Hono().post(
      "/hook",
      pushed<502 | 200>({ secret }, (status, _, c) => c.text("as it is", status)),
    );
    const { cluster, queue, publish, reasons } = await site((_, request) => app.fetch(request));
    await publish(502, 200);
    await cluster.idle();
    await cluster.advance(HOUR_MS);
    expect([await reasons(), (await queue.stats()).acked]).toEqual([["The endpoint answered 500: as it is"], 1]);
  });

  test("fails a handler that hangs while the node still waits for the answer", async () => {
    const date = new Date();
    const headers = {
      "webhook-id": "m",
      "webhook-timestamp": String(Math.floor(date.getTime() / 1000)),
      "webhook-signature": new Webhook(secret).sign("m", date, "1"),
      "mufakat-timeout-ms": "100",
    };
    const errors: unknown[] = [];
    const request = new Request(url, { method: "POST", headers, body: "1" });
    const onError = (error: unknown) => (errors.push(error), never());
    const response = await handlePush(request.clone(), { secret, onError }, never);
    expect([response.status, await response.text()]).toEqual([500, expect.stringContaining("longer than 90 ms")]);
    expect(errors).toMatchObject([{ code: "job_timeout" }]);
    expect((await handlePush(request, { secret, onError }, refused)).status).toBe(500);
  }, 5_000);

  test("refuses what the secret has not signed, and runs no handler", async () => {
    const handled: unknown[] = [];
    const status = async (signer: string, body: string, ageMs = 0, signed = body) => {
      const date = new Date(Date.now() - ageMs);
      const headers = {
        "webhook-id": "m",
        "webhook-timestamp": String(Math.floor(date.getTime() / 1000)),
        "webhook-signature": new Webhook(signer).sign("m", date, signed),
      };
      return (
        await handlePush(new Request(url, { method: "POST", headers, body }), { secret }, (data) => handled.push(data))
      ).status;
    };
    expect(await status(secret, "1")).toBe(204);
    expect([await status(other, "2"), await status(secret, "3", 0, "4"), await status(secret, "5", 400_000)]).toEqual([
      401, 401, 401,
    ]);
    expect(await status(secret, " ".repeat(3_000_000), 0, "")).toBe(413);
    expect(handled).toEqual([1]);
    expect(() => pushed({ secret: undefined }, () => {})).toThrow("secret is missing");
  });
});
