/** `pushed` behind middleware that has read the body. oldest-peers.test.ts runs this file with old versions of Hono too. */
import { afterAll, expect, spyOn, test } from "bun:test";
import { type Context, Hono, type MiddlewareHandler } from "hono";
import { validator } from "hono/validator";
import { Webhook } from "standardwebhooks";
import { pushed } from "../../../../../src/library/client/hono.ts";
import { memoryCluster } from "../../../../../src/testing/index.ts";

const secret = `whsec_${btoa("the only secret of this test")}`;
const PLAIN = '{"to":"ani"}';
/** `JSON.stringify` would print another text for its value. */
const ODD = '{"to": "\\u00e9", "price": 1.0}';
const warn = spyOn(console, "warn").mockImplementation(() => {});
afterAll(() => warn.mockRestore());

function reading(read: (c: Context) => unknown): MiddlewareHandler {
  return async (c, next) => {
    await read(c);
    await next();
  };
}

/** What `c.req.json()` does up to Hono 4.8.3. */
const keepingOnlyJson = reading((c) => Object.assign(c.req.bodyCache, { json: c.req.raw.json() }));

function appBehind(middleware: MiddlewareHandler) {
  const handled: string[] = [];
  const app = new Hono().use("*", middleware).post(
    "/hook",
    pushed({ secret }, (_, job) => void handled.push(job.raw)),
  );
  const post = async (body: string, key = secret): Promise<[number, string]> => {
    const now = new Date();
    const headers = {
      "content-type": "application/json",
      "webhook-id": "1",
      "webhook-timestamp": String(Math.floor(now.getTime() / 1000)),
      "webhook-signature": new Webhook(key).sign("1", now, body),
    };
    const response = await app.request("/hook", { method: "POST", headers, body });
    return [response.status, await response.text()];
  };
  return { app, handled, post };
}

test.each([
  ["text", reading((c) => c.req.text())],
  ["bytes", reading((c) => c.req.arrayBuffer())],
  ["a blob", reading((c) => c.req.blob())],
  ["a clone", reading((c) => c.req.raw.clone().json())],
])("every message verifies after middleware has read it as %s", async (_, middleware) => {
  const { post, handled } = appBehind(middleware);
  await post(ODD);
  expect(handled).toEqual([ODD]);
});

test.each([
  ["c.req.json()", reading((c) => c.req.json())],
  ["a validator", validator("json", (value: unknown) => value) as MiddlewareHandler],
  ["the json() of an old Hono", keepingOnlyJson],
])("after %s, a message verifies, or the answer names the cause", async (_, middleware) => {
  const { post, handled } = appBehind(middleware);
  expect(await post(PLAIN)).toEqual([204, ""]);
  expect((await post(PLAIN, `whsec_${btoa("another secret than that one")}`))[0]).toBe(401);
  const [status, text] = await post(ODD);
  expect(handled).toEqual(status === 204 ? [PLAIN, ODD] : [PLAIN]);
  if (status !== 204) expect([status, text]).toEqual([401, expect.stringContaining("Hono 4.8.4")]);
});

test("the first request warns of an old Hono, although its message verifies", async () => {
  expect(await appBehind(keepingOnlyJson).post(PLAIN)).toEqual([204, ""]);
  expect(warn.mock.calls.filter(([message]) => String(message).includes("Hono 4.8.4"))).toHaveLength(1);
});

test("a stranger's body that is no JSON gets 401 behind an old Hono whose middleware has ignored that", async () => {
  const { post } = appBehind(
    reading((c) => Object.assign(c.req.bodyCache, { json: c.req.raw.json() }).json.catch(() => {})),
  );
  expect((await post("{", `whsec_${btoa("another secret than that one")}`))[0]).toBe(401);
});

test.each([
  ["an old Hono", keepingOnlyJson, /^The endpoint answered 401: .*middleware.*Hono 4\.8\.4.*same secret\.$/],
  [
    "a consumed c.req.raw",
    reading((c) => c.req.raw.text()),
    /^The endpoint answered 500: .*c\.req\.raw\.clone\(\).*\.$/,
  ],
])("a dead letter's reason has the whole cause and remedy: %s", async (_, middleware, reason) => {
  await using cluster = memoryCluster({ fetch: appBehind(middleware).app.fetch });
  const queue = cluster.queue("q");
  await queue.configure({ maxDeliveries: 1 });
  await queue.push({ url: "https://shop.example/hook", secret });
  await cluster
    .connect({ stringify: () => ODD })
    .queue("q")
    .publish({});
  await cluster.idle();
  expect(await Array.fromAsync(queue.deadLetters())).toMatchObject([{ reason: expect.stringMatching(reason) }]);
});
