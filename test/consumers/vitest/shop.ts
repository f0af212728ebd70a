import { Hono } from "hono";
import { MufakatError } from "mufakat";
import { cached, requireFence, withLock } from "mufakat/hono";
import { memoryCluster } from "mufakat/testing";
import { afterAll, expect, test } from "vitest";

const cluster = memoryCluster();
afterAll(() => cluster.close());

test("the middleware runs in the application's Hono", async () => {
  let loads = 0;
  const app = new Hono()
    .post("/pay", withLock(cluster, "till"), (c) => c.json(c.var.lock.fencingToken))
    .put("/file", requireFence(cluster, "file"), (c) => c.json(c.var.fencingToken))
    .get("/prices", cached(cluster, { ttlMs: 30_000, key: (c) => c.req.path }), (c) => c.json(++loads));
  expect(await (await app.request("/pay", { method: "POST" })).json()).toBeGreaterThan(0);
  expect(await (await app.request("/file", { method: "PUT", headers: { "Fencing-Token": "7" } })).json()).toBe(7);
  await app.request("/prices");
  expect(await (await app.request("/prices")).json()).toBe(1);
});

test("the entries share their classes", async () => {
  await expect(cluster.call("queues.stats", { queue: "" })).rejects.toBeInstanceOf(MufakatError);
});
