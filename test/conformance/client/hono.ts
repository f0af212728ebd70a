import { expect, spyOn, test } from "bun:test";
import { type Context, Hono } from "hono";
import { connectionError, MufakatError } from "../../../src/library/client/errors.ts";
import { cached, type CachedOptions, requireFence, withLock } from "../../../src/library/client/hono.ts";
import { type Cluster, connect } from "../../../src/library/client/index.ts";
import { eventually } from "../../support/eventually.ts";
import { type ClientSubject, uniqueName } from "./subject.ts";

export function describeArea(subject: ClientSubject): void {
  for (const group of [locking, sharing, notSharing, outages]) group(subject);
}

/** A cached route with a URL of its own. `runs` counts the calls of its handler. */
function site(
  cluster: Cluster,
  handler: (c: Context) => Response | Promise<Response>,
  options: Partial<CachedOptions> = {},
) {
  const path = `/${uniqueName()}`;
  let requests = 0;
  const app = new Hono().use((c, next) => {
    c.header("Request-Id", String(++requests));
    return next();
  });
  const get = async (headers: Record<string, string> = {}, query = "") => app.request(path + query, { headers });
  const route = { runs: 0, get, text: async (...request: Parameters<typeof get>) => (await get(...request)).text() };
  app.get(path, cached(cluster, { ttlMs: 60_000, waitMs: 60_000, ...options }), (c) => {
    route.runs++;
    return handler(c);
  });
  return route;
}

function locking(subject: ClientSubject): void {
  test("withLock nests, releases, and answers 423 and 400", async () => {
    await using cluster = subject.connect();
    const name = uniqueName();
    const locked = withLock(cluster, (c) => c.req.path.slice(1), { waitMs: 0 });
    const app = new Hono().get("*", locked, locked, (c) => c.text(c.var.lock.name satisfies string));
    expect(await (await app.request(`/${name}`)).text()).toBe(name);
    const { owner } = await cluster.lock(name, { waitMs: 0 });
    const refused = await app.request(`/${name}`);
    expect([refused.status, refused.headers.get("retry-after")]).toEqual([423, "1"]);
    expect(await refused.text()).not.toContain(owner);
    expect((await app.request(`/${"x".repeat(600)}`)).status).toBe(400);
    expect(() => withLock(cluster, name, { ttlMs: 30 })).toThrow("ttlMs");
  });

  test("withLock with a background release answers before the release has finished", async () => {
    const events: string[] = [];
    const cluster = subject.connect({ trace: (name, call) => call().finally(() => events.push(name)) });
    const app = new Hono().get("/", withLock(cluster, uniqueName(), { backgroundRelease: true }), (c) =>
      c.text("reply"),
    );
    events.push(await (await app.request("/")).text());
    await cluster.close();
    expect(events).toEqual(["locks.acquire", "reply", "locks.release"]);
  });

  test("withLock leaves errors to the app, and discards the response after a loss", async () => {
    await using cluster = subject.connect();
    const app = new Hono().onError((error, c) => c.text(error.message, 418)).use(withLock(cluster, uniqueName()));
    app.get("/throw", () => Promise.reject(new Error("failed")));
    app.get("/lose", async (c) => {
      await cluster.call("locks.release", { lock_name: c.var.lock.name, owner: c.var.lock.owner });
      return c.text("paid", 200, { "Set-Cookie": "paid=1" });
    });
    expect((await app.request("/throw")).status).toBe(418);
    const lost = await app.request("/lose");
    expect([lost.status, lost.headers.get("set-cookie")]).toEqual([500, null]);
    expect(await lost.json()).toMatchObject({ error: { code: "lock_lost" } });
  });

  test("requireFence refuses missing, malformed and stale tokens", async () => {
    await using cluster = subject.connect();
    const app = new Hono().get("/", requireFence(cluster, uniqueName()), (c) =>
      c.json(c.var.fencingToken satisfies number),
    );
    const send = async (token: string) => app.request("/", { headers: { "Fencing-Token": token } });
    expect((await app.request("/")).status).toBe(428);
    for (const token of ["-1", "1e3", "1.5", "9".repeat(20)]) expect((await send(token)).status).toBe(400);
    for (const token of ["2", "2"]) expect(await (await send(token)).text()).toBe(token);
    expect((await send("1")).status).toBe(409);
  });
}

function sharing(subject: ClientSubject): void {
  test("concurrent requests for a long URL share one binary response, but not their own headers", async () => {
    await using cluster = subject.connect();
    const bytes = Uint8Array.from({ length: 512 * 1024 }, (_, at) => at);
    const route = site(cluster, (c) => c.body(bytes, 200, { "Content-Type": "image/png" }));
    const query = `?${"q".repeat(2_000)}`;
    const responses = await Promise.all([1, 2, 3].map(() => route.get({}, query)));
    for (const [at, response] of responses.entries()) {
      expect(response.headers.toJSON()).toMatchObject({ "content-type": "image/png", "request-id": `${at + 1}` });
      expect(await response.bytes()).toEqual(bytes);
    }
    expect([route.runs, responses.filter(({ headers }) => headers.has("age")).length]).toEqual([1, 2]);
    await route.get({}, `${query}x`);
    expect(route.runs).toBe(2);
  });

  test("each value of a listed header has its own response", async () => {
    await using cluster = subject.connect();
    const route = site(cluster, (c) => c.text(c.req.header("lang")!, 200, { Vary: "LANG" }), { vary: ["Lang"] });
    for (const lang of ["id", "en", "id", "en"]) expect(await route.text({ lang })).toBe(lang);
    expect(route.runs).toBe(2);
  });

  test("deleting the key invalidates the response", async () => {
    await using cluster = subject.connect();
    const key = uniqueName();
    const route = site(cluster, (c) => c.text(uniqueName()), { key: () => key });
    const first = await route.text();
    expect(await route.text()).toBe(first);
    await cluster.cache(key).delete();
    expect(await route.text()).not.toBe(first);
  });

  test("a tag of the options, of an inner cached() or of the Cache-Tag header invalidates the response", async () => {
    await using cluster = subject.connect();
    const namespace = uniqueName();
    const options = { ttlMs: 60_000, waitMs: 60_000, namespace };
    const app = new Hono()
      .use(cached(cluster, { ...options, tags: async (c) => `path:${c.req.path}` }))
      .get("/a", cached(cluster, { ...options, tags: ["inner"] }), (c) =>
        c.text(uniqueName(), 200, { "Cache-Tag": "one, two words" }),
      );
    const text = async () => (await app.request("/a")).text();
    for (const tag of ["path:/a", "inner", "one", "two words"]) {
      const first = await text();
      await cluster.cacheNamespace(namespace).invalidate("other");
      expect(await text()).toBe(first);
      await cluster.cacheNamespace(namespace).invalidate(tag);
      expect(await text()).not.toBe(first);
    }
  });

  test("an inner cached() with another key inherits the outer tags, or else stores nothing", async () => {
    await using cluster = subject.connect();
    using warn = spyOn(console, "warn").mockImplementation(() => {});
    const namespace = uniqueName();
    const common = { ttlMs: 60_000, waitMs: 60_000, key: (c: Context) => namespace + c.req.path };
    const app = new Hono()
      .use(cached(cluster, { ttlMs: 60_000, waitMs: 60_000, namespace, tags: "outer" }))
      .get("/tagged", cached(cluster, { ...common, namespace }))
      .get("/plain", cached(cluster, common))
      .get("*", (c) => c.text(uniqueName()));
    const text = async (path: string) => (await app.request(path)).text();
    const first = await text("/tagged");
    expect(await text("/tagged")).toBe(first);
    await cluster.cacheNamespace(namespace).invalidate("outer");
    expect(await text("/tagged")).not.toBe(first);
    expect(await text("/plain")).not.toBe(await text("/plain"));
    for (const [message] of warn.mock.calls) expect(message).toContain("lacks the namespace");
  });

  test.each(["works", "fails for the outer one"])(
    "an outer cached() stores nothing if one further in has another key, whatever follows that, when the cache %s",
    async (cache) => {
      let failures = cache === "works" ? 0 : 1;
      await using cluster = subject.connect({
        trace: (operation, call) =>
          operation === "cache.beginFill" && failures-- > 0
            ? Promise.reject(new MufakatError("limit", "Full."))
            : call(),
      });
      const name = uniqueName();
      const under = (key: (c: Context) => string) =>
        cached(cluster, { ttlMs: 60_000, waitMs: 60_000, key, onError: () => {} });
      const app = new Hono()
        .use(
          under(() => name),
          under((c) => name + c.req.header("User")),
          under(() => name),
        )
        .get("/", (c) => c.text(c.req.header("User") ?? ""));
      const text = async (User: string) => (await app.request("/", { headers: { User } })).text();
      expect([await text("ann"), await text("bob")]).toEqual(["ann", "bob"]);
      expect(failures).toBeLessThan(0);
    },
  );

  test("an outer cached() with cookies does not store what an inner one without them has skipped", async () => {
    await using cluster = subject.connect();
    const key = uniqueName();
    const app = new Hono()
      .use(cached(cluster, { ttlMs: 60_000, cookies: true, key: () => key }))
      .get("/", cached(cluster, { ttlMs: 60_000 }), (c) => c.text(c.req.header("Cookie") ?? ""));
    for (const Cookie of ["user=ann", "user=bob"]) {
      expect(await (await app.request("/", { headers: { Cookie } })).text()).toBe(Cookie);
    }
  });

  test("with cookies, the application's key selects the response", async () => {
    await using cluster = subject.connect();
    const prefix = uniqueName();
    const key = (c: Context) => `${prefix}:${/lang=(\w+)/.exec(c.req.header("Cookie") ?? "")?.[1]}`;
    const route = site(cluster, (c) => c.text(c.req.header("Cookie") ?? ""), { cookies: true, key, tags: [] });
    const texts = [];
    for (const Cookie of ["lang=id; _ga=1", "lang=id; _ga=2", "lang=en"]) texts.push(await route.text({ Cookie }));
    expect(texts).toEqual(["lang=id; _ga=1", "lang=id; _ga=1", "lang=en"]);
    expect(await route.text({ Cookie: "lang=id", Authorization: "x" })).toBe("lang=id");
    await cluster.cacheNamespace("http").delete(`${prefix}:id`);
    expect(await route.text({ Cookie: "lang=id; _ga=3" })).toBe("lang=id; _ga=3");
    expect(() => cached(cluster, { ttlMs: 1, cookies: true })).toThrow("needs a `key`");
  });
}

function notSharing(subject: ClientSubject): void {
  test.each(["Authorization", "Cookie", "Range", "Cache-Control"])(
    "a request with %s skips the cache",
    async (name) => {
      await using cluster = subject.connect();
      const route = site(cluster, (c) => c.text(c.req.header(name) ?? "public"));
      const own = { [name]: "no-store" };
      expect([await route.text(own), await route.text(), await route.text(own)]).toEqual([
        "no-store",
        "public",
        "no-store",
      ]);
    },
  );

  test.each<ResponseInit>([
    { status: 500 },
    { headers: { "Set-Cookie": "a=1" } },
    { headers: { "Cache-Control": "max-age=5, Private" } },
    { headers: { "Cache-Control": "no-store" } },
    { headers: { "Content-Encoding": "br" } },
    { headers: { Vary: "Accept" } },
    { headers: { Vary: "*" } },
  ])("a response with %j is not shared", async (init) => {
    await using cluster = subject.connect();
    const route = site(cluster, () => new Response(uniqueName(), init));
    expect(new Set([...(await Promise.all([route.text(), route.text()])), await route.text()]).size).toBe(3);
  });

  test("requests that waited for a private response then run together", async () => {
    await using cluster = subject.connect();
    const route: ReturnType<typeof site> = site(cluster, async (c) => {
      await eventually(() => route.runs !== 2, { what: "the third request runs beside the second" });
      return c.text("own", 200, { "Cache-Control": "private" });
    });
    expect(await Promise.all([1, 2, 3].map(() => route.text()))).toEqual(["own", "own", "own"]);
  });

  test("a large body and an open stream pass through whole", async () => {
    await using cluster = subject.connect();
    const large = site(cluster, (c) => c.text("x".repeat(600_000)));
    expect([(await large.text()).length, (await large.text()).length, large.runs]).toEqual([600_000, 600_000, 2]);
    let source: ReadableStreamDefaultController<Uint8Array>;
    const stream = site(cluster, (c) =>
      c.body(new ReadableStream<Uint8Array>({ start: (given) => (source = given).enqueue(Buffer.from("a")) })),
    );
    for (const rest of ["b", "c"]) {
      const response = await stream.get();
      source!.enqueue(Buffer.from(rest));
      source!.close();
      expect(await response.text()).toBe(`a${rest}`);
    }
  });
}

function outages(subject: ClientSubject): void {
  test("without a cluster, cached routes still run and guarded routes answer 503", async () => {
    await using cluster = connect({
      timeoutMs: 20,
      transport: (url) => Promise.reject(connectionError(url, "down", "definite")),
    });
    const errors: unknown[] = [];
    const route = site(cluster, (c) => c.text("fresh"), { waitMs: 20, onError: (error) => errors.push(error) });
    expect([await route.text(), route.runs, errors.length]).toEqual(["fresh", 1, 1]);
    const app = new Hono().use("/a", withLock(cluster, "a", { waitMs: 0 })).use("/b", requireFence(cluster, "b"));
    for (const path of ["/a", "/b"]) {
      expect((await app.request(path, { headers: { "Fencing-Token": "1" } })).status).toBe(503);
    }
  });

  test("a route runs once if the cache fails while it runs", async () => {
    await using cluster = subject.connect();
    const route = site(cluster, (c) => cluster.close().then(() => c.text("fresh")));
    expect([await route.text(), route.runs]).toEqual(["fresh", 1]);
  });
}
