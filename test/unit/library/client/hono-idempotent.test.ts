/** Hono's `idempotent` runs a route once for each caller and key. */
import { afterEach, beforeEach, describe, expect, jest, spyOn, test } from "bun:test";
import { type Context, type Handler, Hono, type MiddlewareHandler } from "hono";
import { setCookie } from "hono/cookie";
import { stream } from "hono/streaming";
import { idempotent, type IdempotentOptions, withLock } from "../../../../src/library/client/hono.ts";
import { type Cluster, connect } from "../../../../src/library/client/index.ts";
import { forgetWarnings } from "../../../../src/library/client/warnings.ts";
import { libraryLimits } from "../../../../src/library/limits.ts";
import { type MemoryCluster, memoryCluster } from "../../../../src/testing/index.ts";
import { LossyMemory } from "../../../support/client/lossy-memory.ts";
import { eventually } from "../../../support/eventually.ts";
import { withOutage } from "../../../support/store-outage.ts";

const DAY = 86_400_000;
let cluster: MemoryCluster;
let runs: number;
let warnings: string[];

beforeEach(() => {
  cluster = memoryCluster();
  runs = 0;
  warnings = [];
  forgetWarnings();
  spyOn(console, "warn").mockImplementation((text: string) => void warnings.push(text));
});
afterEach(async () => {
  await cluster.close({ timeoutMs: 0 });
  jest.useRealTimers();
  jest.restoreAllMocks();
});

const caller = (c: Context): string => c.req.header("X-User") ?? "ani";
const created: Handler = (c) => c.json({ run: runs }, 201, { Location: `/orders/${runs}` });

interface Setup extends Partial<IdempotentOptions> {
  readonly client?: Cluster;
  readonly before?: MiddlewareHandler;
  readonly after?: MiddlewareHandler;
}

/** @returns a function that sends a request, by default a POST with the key `k` */
function shop(handler: Handler = created, { client = cluster, before, after, ...options }: Setup = {}) {
  const pass: MiddlewareHandler = (_c, next) => next();
  const app = new Hono()
    .use(before ?? pass, idempotent(client, { caller, ...options }), after ?? pass)
    .all("*", (c, next) => (runs++, handler(c, next)))
    .onError((error, c) => c.text(error.message, 500));
  return async (init: RequestInit & { url?: string; key?: string | null } = {}): Promise<Response> => {
    const { url = "/orders", key = "k", ...rest } = init;
    const headers = new Headers(rest.headers);
    if (key !== null) headers.set("Idempotency-Key", key);
    return app.request(url, { method: "POST", ...rest, headers });
  };
}

/** A route whose first run waits until `end` is called. */
function slowRoute() {
  const [started, gate] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const handler: Handler = async (c) => {
    const run = runs;
    started.resolve();
    if (run === 1) await gate.promise;
    return c.text(`run ${run}`);
  };
  return { handler, started: started.promise, end: gate.resolve };
}

/** Restarts the cluster under fake timers. @returns a function that lets time pass for it and the middleware */
async function inVirtualTime(): Promise<(ms: number) => Promise<void>> {
  await cluster.close();
  jest.useFakeTimers();
  cluster = memoryCluster();
  return async (ms) => {
    for (let passedMs = 0; passedMs < ms; passedMs += 500) {
      jest.advanceTimersByTime(500);
      await cluster.idle();
    }
  };
}

describe("a retry", () => {
  test("gets the first response from another process", async () => {
    const first = await shop()();
    const retry = await shop(created, { client: cluster.connect() })();
    expect(runs).toBe(1);
    expect(first.headers.has("Idempotent-Replayed")).toBe(false);
    expect(retry.status).toBe(201);
    expect(retry.headers.get("Location")).toBe("/orders/1");
    expect(retry.headers.get("Content-Type")).toStartWith("application/json");
    expect(retry.headers.get("Idempotent-Replayed")).toBe("true");
    expect(await retry.json()).toEqual({ run: 1 });
  });

  test("gets a binary body of the largest size byte for byte", async () => {
    const bytes = Uint8Array.from({ length: libraryLimits.maxReplayedBytes }, (_, i) => i * 7);
    const send = shop(() => new Response(bytes));
    await send();
    expect(await (await send()).bytes()).toEqual(bytes);
  });

  test.each([204, 303, 404, 500, 503] as const)("gets a first status of %d too", async (status) => {
    const send = shop((c) => c.body(null, status));
    await send();
    expect((await send()).status).toBe(status);
    expect(runs).toBe(1);
  });

  test("gets the error of a route that has thrown", async () => {
    const send = shop(() => Promise.reject(new Error("after the charge")));
    await send();
    expect(await (await send()).text()).toBe("after the charge");
    expect(runs).toBe(1);
  });

  test("does not run a route again whose error escaped from Hono", async () => {
    const app = new Hono()
      .post("/", idempotent(cluster, { caller }), () => Promise.reject(new Error(`run ${++runs}`)))
      .onError((error) => Promise.reject(error));
    const send = async () => app.request("/", { method: "POST", headers: { "Idempotency-Key": "k" } });
    expect(await send().catch(String)).toBe("Error: run 1");
    expect((await send()).status).toBe(410);
  });

  test("runs the route if the first response asked for that", async () => {
    const send = shop(created, { after: withLock(cluster, "till", { waitMs: 0 }) });
    const till = await cluster.lock("till");
    expect((await send()).status).toBe(423);
    await till.release();
    expect((await send()).status).toBe(201);
  });

  test("gets no cookie of the route, and the store holds none", async () => {
    const send = shop((c) => (setCookie(c, "sid", "secret"), c.text("welcome")));
    expect((await send()).headers.get("Set-Cookie")).toContain("secret");
    expect((await send()).headers.has("Set-Cookie")).toBe(false);
    expect(JSON.stringify(await Array.fromAsync(cluster.store("idempotency").list()))).not.toContain("secret");
  });

  test("keeps the headers that earlier middleware sets for it", async () => {
    let visits = 0;
    const send = shop(created, { before: (c, next) => (c.header("X-Visit", `${++visits}`), next()) });
    await send();
    expect((await send()).headers.get("X-Visit")).toBe("2");
  });

  test("runs the route again after the TTL", async () => {
    const send = shop();
    await send();
    await cluster.advance(DAY - 60_000);
    expect(await (await send()).json()).toEqual({ run: 1 });
    await cluster.advance(120_000);
    expect(await (await send()).json()).toEqual({ run: 2 });
  });
});

describe("callers", () => {
  test("do not share a key", async () => {
    const send = shop((c) => c.text(c.get("idempotencyKey") as string));
    const ani = await (await send()).text();
    expect(await (await send({ headers: { "X-User": "budi" } })).text()).not.toBe(ani);
    expect(runs).toBe(2);
  });

  test("stay apart however their ids and keys join", async () => {
    const send = shop();
    await send({ key: "b:c", headers: { "X-User": "a" } });
    await send({ key: "c", headers: { "X-User": "a:b" } });
    expect(runs).toBe(2);
  });

  test("must be named by the application", () => {
    expect(() => idempotent(cluster, {} as IdempotentOptions)).toThrow("`caller`");
  });

  test.each([undefined, null, "", Number.NaN, { id: 7 }])("cannot be %p", async (id) => {
    const reply = await shop(created, { caller: () => id as string })();
    expect(await reply.text()).toContain("`caller`");
    expect(runs).toBe(0);
  });
});

describe("the header", () => {
  test("names the same key with and without quotes", async () => {
    const send = shop();
    await send({ key: String.raw`a"b\c` });
    await send({ key: String.raw`"a\"b\\c"` });
    expect(runs).toBe(1);
  });

  test.each(["", '""', '"open', '"a", "b"', "k".repeat(256)])("is refused if it is %p", async (key) => {
    expect((await shop()({ key })).status).toBe(400);
  });

  test("is optional by default", async () => {
    expect((await shop()({ key: null })).status).toBe(201);
  });

  test("can be required", async () => {
    expect((await shop(created, { required: true })({ key: null })).status).toBe(400);
  });

  test("has no effect on a GET", async () => {
    const send = shop();
    await send({ method: "GET" });
    await send({ method: "GET" });
    expect(runs).toBe(2);
  });

  test("works although the application has a variable of the same name", async () => {
    const send = shop(created, { before: (c, next) => (c.set("idempotencyKey", "own"), next()) });
    await send();
    await send();
    expect(runs).toBe(1);
  });

  test("is claimed once by nested middleware", async () => {
    expect((await shop(created, { after: idempotent(cluster, { caller, required: true }) })()).status).toBe(201);
  });
});

describe("the request", () => {
  test.each([
    ["body", { body: "2" }],
    ["method", { method: "PATCH" }],
    ["path", { url: "/refunds" }],
    ["query", { url: "/orders?all=1" }],
    ["host", { url: "http://other.example/orders" }],
  ])("gets 422 with another %s", async (_, change) => {
    const send = shop();
    await send({ body: "1" });
    expect((await send({ body: "1", ...change })).status).toBe(422);
    expect(runs).toBe(1);
  });

  test("may be retried at another port", async () => {
    const send = shop();
    await send({ url: "http://localhost:3001/orders" });
    expect((await send({ url: "http://localhost:3002/orders" })).status).toBe(201);
  });

  test.each<[string, (c: Context) => Promise<string>]>([
    ["Hono", (c) => c.req.text()],
    ["the raw request", (c) => c.req.raw.text()],
  ])("can still be read through %s", async (_, read) => {
    expect(await (await shop(async (c) => c.text(await read(c)))({ body: "tea" })).text()).toBe("tea");
  });

  test("is compared although earlier middleware has read it", async () => {
    const send = shop(created, { before: async (c, next) => (await c.req.json(), next()) });
    await send({ body: "1" });
    expect((await send({ body: "1" })).status).toBe(201);
    expect((await send({ body: "2" })).status).toBe(422);
  });

  test("fails with the cause if earlier middleware has consumed it", async () => {
    const send = shop(created, { before: async (c, next) => (await c.req.raw.text(), next()) });
    expect(await (await send({ body: "1" })).text()).toContain("consumed");
    expect(runs).toBe(0);
  });

  test.each<[string, Setup]>([
    ["", {}],
    [" that earlier middleware has parsed", { before: async (c, next) => (await c.req.parseBody(), next()) }],
  ])("is compared by the fields of a multipart form%s", async (_, setup) => {
    const send = shop(created, setup);
    const upload = (content: string) => {
      const body = new FormData();
      body.set("photo", new File([content], "a.png"));
      return send({ body });
    };
    await upload("1");
    expect((await upload("1")).status).toBe(201);
    expect((await upload("2")).status).toBe(422);
  });

  test("gets 413 beyond maxBodyBytes", async () => {
    const send = shop(created, { maxBodyBytes: 3 });
    expect((await send({ body: "1234" })).status).toBe(413);
    expect((await send({ body: "123" })).status).toBe(201);
  });
});

describe("while the first request runs", () => {
  test("only one of many concurrent requests runs the route", async () => {
    const replies = await Promise.all(Array.from({ length: 20 }, () => shop(created, { client: cluster.connect() })()));
    expect(runs).toBe(1);
    expect(replies.filter(({ status }) => status !== 201 && status !== 409)).toEqual([]);
  });

  test("a retry gets 409 for longer than the lease and the TTL", async () => {
    const pass = await inVirtualTime();
    const route = slowRoute();
    const send = shop(route.handler, { leaseMs: 3_000, ttlMs: 5_000 });
    const first = send();
    await route.started;
    await pass(20_000);
    const retry = await send();
    expect(retry.status).toBe(409);
    expect(retry.headers.get("Retry-After")).toBe("1");
    route.end();
    await first;
    expect(await (await send()).text()).toBe("run 1");
  });

  test("keeps its lease while an in-memory cluster advances", async () => {
    const route = slowRoute();
    const send = shop(route.handler);
    const first = send();
    await route.started;
    await cluster.advance(120_000);
    expect((await send()).status).toBe(409);
    route.end();
    await first;
  });

  test("a crash frees the key after the lease, but only for the same request", async () => {
    const route = slowRoute();
    const client = cluster.connect();
    void shop(route.handler, { client })();
    await route.started;
    await client.close();
    const send = shop(route.handler);
    expect((await send()).status).toBe(409);
    await cluster.advance(31_000);
    expect((await send({ body: "other" })).status).toBe(422);
    expect(await (await send()).text()).toBe("run 2");
    route.end();
  });

  test.each([
    ["keeps its response if no retry has come", false, "run 1"],
    ["does not overwrite the response of its successor", true, "run 2"],
  ])("a process that has missed its renewals %s", async (_, isRetried, replayed) => {
    const route = slowRoute();
    // With only this part of the client, the middleware times its renewals in real time, which `advance` does not move.
    const send = shop(route.handler, { client: { store: cluster.store.bind(cluster) } as Cluster });
    const first = send();
    await route.started;
    await cluster.advance(31_000);
    if (isRetried) await send();
    route.end();
    await first;
    expect(await (await send()).text()).toBe(replayed);
    expect(warnings.join().includes("twice")).toBe(isRetried);
  });
});

describe("a response that is streamed or cannot be kept", () => {
  test.each(["reads it", "leaves"])("is replayed whole if the first visitor %s", async (visitor) => {
    const gate = Promise.withResolvers<string>();
    const send = shop((c) => stream(c, async (out) => void (await (await out.write("a")).write(await gate.promise))));
    const first = await send();
    expect((await send()).status).toBe(409);
    if (visitor === "leaves") void first.body!.cancel();
    gate.resolve("b");
    if (visitor === "leaves") await eventually(async () => (await send()).ok, { what: "the replay", intervalMs: 5 });
    else expect(await first.text()).toBe("ab");
    expect(await (await send()).text()).toBe("ab");
    expect(runs).toBe(1);
  });

  test.each<[string, Handler, number]>([
    ["body", (c) => c.text("x".repeat(libraryLimits.maxReplayedBytes + 1), 201), libraryLimits.maxReplayedBytes + 1],
    ["header", (c) => c.text("x", 201, { "X-Large": "x".repeat(800_000) }), 1],
  ])("reaches the first visitor if its %s is too large, and a retry gets 410", async (_, handler, length) => {
    const send = shop(handler);
    expect(await (await send()).text()).toHaveLength(length);
    const retry = await send();
    expect(retry.status).toBe(410);
    expect(await retry.json()).toMatchObject({ error: { code: "response_not_kept", details: { status: 201 } } });
    expect(runs).toBe(1);
  });

  test("is not replayed in part after it has broken off", async () => {
    const chunks = [new Uint8Array(1)];
    const body = new ReadableStream({
      pull: (out) => (chunks.length > 0 ? out.enqueue(chunks.pop()) : out.error(new Error("broken"))),
    });
    const send = shop(() => new Response(body));
    await send();
    expect((await send()).status).toBe(410);
  });
});

describe("during an outage", () => {
  test("a request gets 503, and does not run", async () => {
    const fetch = (): Promise<never> => Promise.reject(new TypeError("fetch failed"));
    await using client = connect("http://127.0.0.1:1", { transport: "http", fetch });
    const reply = await shop(created, { client, timeoutMs: 50 })();
    expect(reply.status).toBe(503);
    expect(await reply.text()).not.toContain("127.0.0.1");
    expect(runs).toBe(0);
  });

  test("a request waits as long as the client's other calls", async () => {
    await using world = new LossyMemory();
    world.once("stores.read", "held");
    const reply = shop(created, { client: world.cluster })();
    await eventually(() => world.sent.length > 0, { what: "the read", intervalMs: 1 });
    await world.pass(6_000);
    world.release();
    expect((await reply).status).toBe(201);
  });

  test.each(["has", "has not"])("a retry runs the route if a claim that timed out %s committed", async (kind) => {
    const { client, outage } = withOutage(cluster);
    const late = Promise.withResolvers<() => Promise<unknown>>();
    outage.nextCommit = async (commit) => late.resolve(kind === "has" ? (await commit(), async () => {}) : commit);
    expect((await shop(created, { client })()).status).toBe(503);
    await cluster.idle();
    await (await late.promise)().catch(() => {});
    expect((await shop()()).status).toBe(201);
  });

  test("a claim that timed out does not release another request's key", async () => {
    const { client, outage } = withOutage(cluster);
    const route = slowRoute();
    let other: Promise<Response> | undefined;
    outage.nextCommit = () => ((other = shop(route.handler)()), route.started);
    await shop(created, { client })();
    await cluster.idle();
    expect((await shop()()).status).toBe(409);
    route.end();
    await other;
  });

  test("a route that has run delivers its response, which is stored afterwards", async () => {
    const { client, outage } = withOutage(cluster);
    const route: Handler = (c, next) => ((outage.isOn = true), created(c, next));
    expect((await shop(route, { client, timeoutMs: 200 })()).status).toBe(201);
    outage.isOn = false;
    await eventually(async () => (await shop()()).status === 201, { what: "the replay", intervalMs: 20 });
    expect(runs).toBe(1);
  });
});
