/** `sessionStore` under the real `@hono/session`. */
import { afterEach, beforeEach, expect, jest, setSystemTime, spyOn, test } from "bun:test";
import { type SessionEnv, useSession } from "@hono/session";
import { Hono } from "hono";
import { sessionStore, type SessionStoreOptions } from "../../../../src/library/client/hono.ts";
import type { Cluster } from "../../../../src/library/client/index.ts";
import { type MemoryCluster, memoryCluster } from "../../../../src/testing/index.ts";
import { LossyMemory } from "../../../support/client/lossy-memory.ts";
import { eventually } from "../../../support/eventually.ts";
import { withOutage } from "../../../support/store-outage.ts";

const HOUR = 3_600_000;
const secret = "5".repeat(64);
let cluster: MemoryCluster;
/** `/slow` reads the session, refreshes it if its cookie has expired, and then waits for `gate`. */
let hasRead: PromiseWithResolvers<void>;
let gate: PromiseWithResolvers<void>;

beforeEach(() => {
  cluster = memoryCluster();
  [hasRead, gate] = [Promise.withResolvers(), Promise.withResolvers()];
});
afterEach(async () => {
  setSystemTime();
  jest.restoreAllMocks();
  await cluster.close({ timeoutMs: 0 });
});

function site(client: Cluster = cluster, cookieSeconds = 86_400) {
  const app = new Hono<SessionEnv>()
    .use(sessionStore(client, { ttlMs: HOUR }), useSession({ secret, duration: { absolute: cookieSeconds } }))
    .get("/login", async (c) => (await c.var.session.update({ user: "ani" }), c.text(c.var.session.id!)))
    .get("/me", async (c) => c.json(await c.var.session.get()))
    .get("/logout", async (c) => (await c.var.session.get(), c.var.session.delete(), c.text("")))
    .get("/logout-unread", (c) => (c.var.session.delete(), c.text("")))
    .get("/logout-and-read", async (c) => (c.var.session.delete(), c.json(await c.var.session.get())))
    .get("/logout-with-notice", async (c) => {
      await c.var.session.get();
      c.var.session.delete();
      await c.var.session.update((data) => ({ ...data, notice: "bye" }));
      return c.text("");
    })
    .get("/switch", async (c) => (c.var.session.delete(), await c.var.session.update({ user: "budi" }), c.text("")))
    .get("/slow/:when", async (c) => {
      const data = await c.var.session.get(async (expired) => expired);
      const update = () => c.var.session.update({ ...data, cart: 1 });
      if (c.req.param("when") === "before") await update();
      hasRead.resolve();
      await gate.promise;
      if (c.req.param("when") === "after") await update();
      return c.text("");
    })
    .onError((error, c) => c.text(error.message, 500));
  return async (path: string, cookie = ""): Promise<Response> => app.request(path, { headers: { cookie } });
}

const cookieOf = (reply: Response): string => reply.headers.get("Set-Cookie")?.split(";")[0] ?? "";
const login = async (visit = site()): Promise<string> => cookieOf(await visit("/login"));
const dataOf = async (cookie: string): Promise<unknown> => (await site(cluster.connect())("/me", cookie)).json();
const sessions = () => Array.fromAsync(cluster.store("sessions").list());

test("another process knows a session as soon as the login has answered", async () => {
  expect(await dataOf(await login())).toEqual({ user: "ani" });
});

test("an update reaches the other processes", async () => {
  const cookie = await login();
  gate.resolve();
  await site()("/slow/after", cookie);
  expect(await dataOf(cookie)).toEqual({ user: "ani", cart: 1 });
});

test("a visitor who does not log in leaves no key", async () => {
  await site()("/me");
  expect(await sessions()).toEqual([]);
});

test.each(["/logout", "/logout-unread"])("a copy of the cookie is useless after %s", async (path) => {
  const cookie = await login();
  expect(cookieOf(await site()(path, cookie))).toBe("sid=");
  expect(await dataOf(cookie)).toBeNull();
});

test.each([
  ["/logout-and-read", null],
  ["/logout-with-notice", { notice: "bye" }],
  ["/switch", { user: "budi" }],
])("%s ends the old session, although it uses the session after deleting it", async (path, data) => {
  const old = await login();
  const reply = await site()(path, old);
  expect(await dataOf(old)).toBeNull();
  expect(await dataOf(cookieOf(reply))).toEqual(data);
});

test("deleting a session's key logs its user out", async () => {
  const reply = await site()("/login");
  await cluster.store("sessions").delete(await reply.text());
  expect(await dataOf(cookieOf(reply))).toBeNull();
});

test.each([
  ["before", "valid", 86_400],
  ["after", "valid", 86_400],
  ["before", "expired", 60],
  ["after", "expired", 60],
])("an update %s a concurrent logout does not revive a session whose cookie is %s", async (when, _, cookieSeconds) => {
  const visit = site(cluster, cookieSeconds);
  const cookie = await login(visit);
  setSystemTime(Date.now() + 120_000);
  const slow = visit(`/slow/${when}`, cookie);
  await hasRead.promise;
  await site(cluster.connect())("/logout-unread", cookie);
  gate.resolve();
  await slow;
  expect(await sessions()).toEqual([]);
});

test.each(["/logout", "/logout-unread"])("%s ends a session that could still be refreshed", async (path) => {
  const cookie = await login(site(cluster, 60));
  setSystemTime(Date.now() + 120_000);
  await site()(path, cookie);
  expect(await sessions()).toEqual([]);
});

test("a login with an expired cookie replaces the old session", async () => {
  const visit = site(cluster, 60);
  const old = await login(visit);
  setSystemTime(Date.now() + 120_000);
  expect(await dataOf(cookieOf(await visit("/login", old)))).toEqual({ user: "ani" });
  expect(await dataOf(old)).toBeNull();
});

test("a session's key expires", async () => {
  await login();
  await cluster.advance(HOUR + 60_000);
  expect(await sessions()).toEqual([]);
});

test("a session ends on time although an outage has stopped its key's TTL", async () => {
  const cookie = await login();
  const { key, value } = (await sessions())[0]!;
  await cluster.store("sessions").set(key, value, { ttlMs: 10 * HOUR });
  setSystemTime(Date.now() + HOUR + 1);
  expect(await dataOf(cookie)).toBeNull();
  expect(await sessions()).toHaveLength(1);
});

test.each(["/login", "/logout-unread"])("during an outage, %s fails and leaves the cookie as it is", async (path) => {
  spyOn(console, "warn").mockImplementation(() => {});
  const { client, outage } = withOutage(cluster);
  const cookie = path === "/login" ? "" : await login();
  outage.isOn = true;
  const reply = await site(client)(path, cookie);
  expect(reply.status).toBe(500);
  expect(reply.headers.has("Set-Cookie")).toBe(false);
});

test("during an outage, a session is not mistaken for a missing one", async () => {
  const { client, outage } = withOutage(cluster);
  const cookie = await login();
  outage.isOn = true;
  expect((await site(client)("/me", cookie)).status).toBe(500);
});

test("the wrong order of the middleware is refused", async () => {
  const app = new Hono()
    .use(useSession({ secret }), sessionStore(cluster, { ttlMs: HOUR }))
    .onError((error, c) => c.text(error.message, 500));
  expect(await (await app.request("/")).text()).toContain("before useSession");
});

test("a session must have a TTL", () => {
  expect(() => sessionStore(cluster, {} as SessionStoreOptions)).toThrow("ttlMs");
});

test("a login waits as long as the client's other calls", async () => {
  await using world = new LossyMemory();
  world.once("stores.batch", "held");
  const reply = site(world.cluster)("/login");
  await eventually(() => world.sent.length > 0, { what: "the write", intervalMs: 1 });
  await world.pass(6_000);
  world.release();
  expect((await reply).status).toBe(200);
});
