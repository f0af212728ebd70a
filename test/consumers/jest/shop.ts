import { afterAll, expect, test } from "@jest/globals";
import { Hono } from "hono";
import { connect, MufakatError, RawJson } from "mufakat";
import { cached, withLock } from "mufakat/hono";
import { memoryCluster } from "mufakat/testing";

const cluster = memoryCluster();
afterAll(() => cluster.close());

test("the middleware runs in the application's Hono", async () => {
  let loads = 0;
  const app = new Hono()
    .post("/pay", withLock(cluster, "till"), (c) => c.json(c.var.lock.fencingToken))
    .get("/prices", cached(cluster, { ttlMs: 30_000, key: (c) => c.req.path }), (c) => c.json(++loads));
  expect(await (await app.request("/pay", { method: "POST" })).json()).toBeGreaterThan(0);
  await app.request("/prices");
  expect(await (await app.request("/prices")).json()).toBe(1);
});

test("a worker gets a message", async () => {
  const mails = cluster.queue<{ to: string }>("mails");
  await mails.publish({ to: "ani" });
  expect(await new Promise((resolve) => mails.work(resolve))).toEqual({ to: "ani" });
});

test("the entries share their classes", async () => {
  const { result } = await cluster.call("ledger.submit", { operation: { amount: 1 } });
  expect(result).toBeInstanceOf(RawJson);
  await expect(cluster.call("queues.stats", { queue: "" })).rejects.toBeInstanceOf(MufakatError);
  expect(() => connect("no address")).toThrow(MufakatError);
});
