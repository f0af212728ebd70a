import { expect, test } from "bun:test";
import { hostname } from "node:os";
import { JobLink } from "../../../../src/library/bullmq/link.ts";
import { MufakatError } from "../../../../src/library/client/errors.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { eventually } from "../../../support/eventually.ts";
import { BullmqApp } from "../../../support/jobs/bullmq-app.ts";

test("a worker is listed with the id, address, age and name that bull-board shows", async () => {
  await using app = new BullmqApp(memoryCluster());
  await Promise.all([app.worker(null, { name: "night shift" }).waitUntilReady(), app.worker(null).waitUntilReady()]);
  const workers = await app.queue().getWorkers();
  expect(workers.map(({ rawname }) => rawname)).toEqual(["bull:bWFpbA==:w:night_shift", "bull:bWFpbA=="]);
  expect(new Set(workers.map(({ id }) => id)).size).toBe(2);
  expect(workers[0]).toMatchObject({ addr: `${hostname()}:${process.pid}`, age: expect.stringMatching(/^\d+$/) });
});

test("a worker whose id names no process has an address too", async () => {
  await using app = new BullmqApp(memoryCluster());
  const entry = { type: "announce", queue: "mail", id: "old", name: "bull:bWFpbA==", forMs: 600_000 } as const;
  await new JobLink(app.cluster, "bull").execute(entry);
  expect(await app.queue().getWorkers()).toMatchObject([{ id: "old", addr: "unknown", age: "0" }]);
});

test("a worker stays listed when its queue is obliterated and used again, until it closes", async () => {
  await using app = new BullmqApp(memoryCluster());
  const queue = app.queue();
  const worker = app.worker(null);
  await worker.waitUntilReady();
  await queue.obliterate();
  expect(await queue.getWorkersCount()).toBe(1);
  expect((await queue.add("", {})).id).toBe("1");
  expect(await queue.getWorkersCount()).toBe(1);
  await queue.obliterate();
  await worker.close();
  expect(await queue.getWorkersCount()).toBe(0);
  expect((await app.cluster.call("jobs.list", {})).queues).toEqual([]);
});

test("a worker notices that its entry is missing, as after an outage or a restore", async () => {
  await using app = new BullmqApp(memoryCluster());
  const queue = app.queue();
  let checks = 0;
  app.beforeQuery = (query) => query.type === "clientEntries" && query.id !== undefined && checks++;
  app.beforeSending = (commands) => {
    if (commands.some(({ type }) => type === "announce")) throw new MufakatError("no_leader", "No leader.");
  };
  await app.worker(null).waitUntilReady();
  app.beforeSending = () => {};
  await app.worker(null).waitUntilReady();
  await new JobLink(app.cluster, "bull").execute({ ...app.sent("announce").at(-1)!, forMs: 0 });
  await eventually(async () => (await queue.getWorkersCount()) === 2, { what: "both entries" });
  expect(checks).toBeGreaterThan(0);
}, 60_000);

test("a queue with jobs is flagged while it has no worker and is not paused", async () => {
  await using app = new BullmqApp(memoryCluster());
  const flag = async () => (await app.cluster.call("jobs.list", {})).queues[0]!.no_worker;
  const listener = { type: "announce", queue: "mail", id: "1", name: "bull:bWFpbA==:qe", forMs: 600_000 } as const;
  await new JobLink(app.cluster, "bull").execute(listener);
  const queue = app.queue();
  await queue.add("", {});
  expect(await flag()).toBe(true);
  await queue.pause();
  expect(await flag()).toBeUndefined();
  await queue.resume();
  await app.worker(null, { name: "night:qe" }).waitUntilReady();
  expect(await flag()).toBeUndefined();
});
