/** @jest-environment jsdom */
const { MufakatError } = require("mufakat");
const { cached } = require("mufakat/hono");
const { memoryCluster } = require("mufakat/testing");

test("locks, queues and the cache work among the globals of jsdom", async () => {
  expect(document.title).toBe("");
  const cluster = memoryCluster();
  expect(cached(cluster, { ttlMs: 1_000 })).toBeInstanceOf(Function);
  expect(await cluster.withLock("till", (lock) => lock.fencingToken)).toBeGreaterThan(0);
  expect(await cluster.cache("price").getOrLoad(() => 995)).toBe(995);
  await cluster.queue("mails").publish({ to: "ani" }, { delayMs: 60_000 });
  const mail = new Promise((resolve) => cluster.queue("mails").work(resolve));
  await cluster.advance(60_000);
  expect(await mail).toEqual({ to: "ani" });
  await expect(cluster.call("queues.stats", { queue: "" })).rejects.toBeInstanceOf(MufakatError);
  await cluster.close();
});
