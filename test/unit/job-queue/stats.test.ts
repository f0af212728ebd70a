import { expect, test } from "bun:test";
import { jobQuery } from "../../../src/core/jobs/queries.ts";
import { encode } from "../../../src/core/machine/variants.ts";
import { JsonJobs } from "../../support/jobs/json-jobs.ts";

test("an unknown queue appears empty", async () => {
  await using jobs = new JsonJobs();
  expect(await jobs.call("stats")).toMatchObject({ queue: "bull:mail", exists: false, waiting: 0, workers: [] });
});

test("the totals count new jobs and failed attempts, and no duplicate or release", async () => {
  await using jobs = new JsonJobs();
  await jobs.call("add", { id: "a", attempts: 3 });
  await jobs.call("add", { id: "a" });
  await jobs.call("release", await jobs.take());
  for (let attempt = 0; attempt < 3; attempt++) await jobs.call("fail", { ...(await jobs.take()), reason: "no" });
  expect((await jobs.call("stats")).totals).toEqual({ added: 1, retried: 2, failed: 1, completed: 0, stalled: 0 });
});

test("a queue shows its workers, or that it has none", async () => {
  await using jobs = new JsonJobs();
  await jobs.call("add", {});
  expect((await jobs.call("stats")).no_worker).toBe(true);
  await jobs.take({ worker: "web:w:1" });
  const stats = await jobs.call("stats");
  expect(stats.workers).toEqual([{ name: "web:w:1", client: "http" }]);
  expect(stats.no_worker).toBeUndefined();
});

test("a listing marks a queue that has reached its bound", async () => {
  await using jobs = new JsonJobs();
  await jobs.cluster.call("jobs.setBound", { max_bytes: 1_000 });
  await jobs.call("add", { data: "x".repeat(2_000) });
  await jobs.call("add", { queue: "small" });
  const { queues } = await jobs.cluster.call("jobs.list", {});
  expect(queues.map(({ full }) => full)).toEqual([true, undefined]);
});

test("a client cannot list all queues with a raw query, which no grant would limit", async () => {
  await using jobs = new JsonJobs();
  const bytes = encode(jobQuery, { type: "overview", startsWith: "", after: "", limit: 10, wallMs: 0 });
  const asked = jobs.cluster.call("jobs.ask", { key_prefix: "bull", question: Buffer.from(bytes).toString("base64") });
  await expect(asked).rejects.toThrow("must name a queue");
});
