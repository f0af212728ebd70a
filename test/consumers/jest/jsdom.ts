/** @jest-environment jsdom */
import { expect, test } from "@jest/globals";
import { MufakatError } from "mufakat";
import { cached } from "mufakat/hono";
import { memoryCluster } from "mufakat/testing";

test("the entries load among a browser's globals", async () => {
  const cluster = memoryCluster();
  expect(cached(cluster, { ttlMs: 1_000 })).toBeInstanceOf(Function);
  expect(await cluster.withLock("till", (lock) => lock.fencingToken)).toBeGreaterThan(0);
  await cluster.queue("mails").publish({ to: "ani" });
  expect(await new Promise((resolve) => cluster.queue("mails").work(resolve))).toEqual({ to: "ani" });
  await expect(cluster.call("queues.stats", { queue: "" })).rejects.toBeInstanceOf(MufakatError);
  await cluster.close();
});
