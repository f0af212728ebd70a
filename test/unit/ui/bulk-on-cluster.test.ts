// The console's bulk actions change only what the user has confirmed.
import { expect, test } from "bun:test";
import type { Caller } from "../../../src/library/client/caller.ts";
import { BulkRun } from "../../../src/ui/data/items/bulk-run.ts";
import { type Planner, planMatches, planSelected } from "../../../src/ui/data/items/bulk.ts";
import { jobSource } from "../../../src/ui/data/items/jobs.ts";
import { messageSource } from "../../../src/ui/data/items/messages.ts";
import { parseQuery } from "../../../src/ui/data/items/query.ts";
import { listSchedulers } from "../../../src/ui/data/items/schedulers.ts";
import { type Filter, type ItemSource, matchesFor } from "../../../src/ui/data/items/source.ts";
import { JsonJobs } from "../../support/jobs/json-jobs.ts";
import { deadLetter } from "../../support/telemetry/sample-data.ts";

async function counted({ cluster }: JsonJobs, planner: Planner) {
  const caller = cluster as unknown as Caller;
  const outcomes: string[] = [];
  const run = new BulkRun(
    { noun: "item", pastTense: "Changed" },
    () => {},
    (outcome) => outcomes.push(outcome),
  );
  await run.count(planner, caller);
  return { run, confirm: () => run.start(() => caller).then(() => outcomes.at(-1)) };
}

const removal =
  (source: ItemSource, filter: Filter): Planner =>
  (caller) =>
    planMatches(caller, source, source.verbs.at(-1)!, filter);
const messagesOf = async ({ cluster }: JsonJobs) => messageSource(await cluster.call("queues.stats", { queue: "q" }));

test("a removal leaves the older jobs that enter the state after the count", async () => {
  await using jobs = new JsonJobs();
  await jobs.call("add", { id: "older", attempts: 2, backoff: { type: "fixed", delay: 60 } });
  await jobs.call("add", { delay: 60 });
  const { confirm } = await counted(jobs, removal(jobSource(await jobs.call("stats")), { state: "delayed" }));
  await jobs.call("fail", { ...(await jobs.take()), reason: "no" });
  expect(await confirm()).toBe("Changed 1 item.");
  expect(await jobs.stateOf("older")).toBe("delayed");
});

test("a drop leaves the messages that become dead letters after the count", async () => {
  await using jobs = new JsonJobs();
  await jobs.cluster.queue("q").publishBatch([{ data: 1 }, { data: 2 }, { data: 3 }]);
  await deadLetter(jobs.cluster, "q", 1, "no");
  const { confirm } = await counted(jobs, removal(await messagesOf(jobs), { state: "dead" }));
  await deadLetter(jobs.cluster, "q", 2, "no");
  expect(await confirm()).toBe("Changed 1 item.");
});

test("a drop asks again if more messages have become ready", async () => {
  await using jobs = new JsonJobs();
  for (const delay of [0, 5, 5]) await jobs.cluster.call("queues.publish", { queue: "q", data: 1, delay });
  const { run, confirm } = await counted(jobs, removal(await messagesOf(jobs), { state: "ready" }));
  await jobs.cluster.advance(6_000);
  expect(await confirm()).toBeUndefined();
  expect(run.plan.total).toBe(3);
  expect(await confirm()).toBe("Changed 3 items.");
});

test("a retry of a row skips a job that has completed since", async () => {
  await using jobs = new JsonJobs();
  await jobs.call("add", { id: "a" });
  await jobs.call("fail", { ...(await jobs.take()), reason: "no" });
  const row = await jobs.call("get", { id: "a" });
  await jobs.call("retry", { id: "a" });
  await jobs.call("complete", await jobs.take());
  const [retry] = jobSource(await jobs.call("stats")).verbs;
  const { confirm } = await counted(jobs, () => planSelected(retry!, [row]));
  expect(await confirm()).toContain("Skipped 1");
  expect(await jobs.stateOf("a")).toBe("completed");
});

test("a removal says before and afterwards how many children it leaves to their parents", async () => {
  await using jobs = new JsonJobs();
  await jobs.bullmq.flows().add({ name: "ship", queueName: "ship", children: [{ name: "pay", queueName: "mail" }] });
  await jobs.call("add");
  const { run, confirm } = await counted(jobs, removal(jobSource(await jobs.call("stats")), { state: "waiting" }));
  expect(run.plan).toMatchObject({ total: 1, awaited: 1 });
  expect(await confirm()).toStartWith("Changed 1 item. Left 1 job for which a parent waits");
});

test.each([
  [{ anywhere: "ani" }, { Retry: "failed", Remove: "all" }],
  [{ error: "timeout" }, { Retry: "failed", Remove: "failed" }],
  [{ state: "delayed", error: "timeout" }, { Remove: "delayed" }],
  [{ state: "completed" }, { Rerun: "completed", Remove: "completed" }],
  [{}, {}],
])("the actions on the matches of %j take the states %j", async (filter: Filter, states) => {
  await using jobs = new JsonJobs();
  const source = jobSource(await jobs.call("stats"));
  const taken = source.verbs.flatMap((verb) => {
    const matches = matchesFor(verb, source, filter);
    return matches === undefined ? [] : [[verb.label, matches.state ?? "all"]];
  });
  expect(Object.fromEntries(taken)).toEqual(states);
});

test("a removal says beforehand that it skips a running job", async () => {
  await using jobs = new JsonJobs();
  for (const id of ["a", "b"]) await jobs.call("add", { id, data: "ani" });
  await jobs.take();
  const { run } = await counted(jobs, removal(jobSource(await jobs.call("stats")), { anywhere: "ani" }));
  expect(run.plan).toMatchObject({ total: 1, leftText: expect.stringContaining("skips 1 ") });
});

test.each([
  [{ limit: 1 }, 0, false],
  [{ limit: 1 }, 1, true],
  [{ limit: 2 }, 1, false],
  [{}, 1, false],
])("a scheduler with %j has ended after %d jobs: %p", async (options, runs, hasEnded) => {
  await using jobs = new JsonJobs();
  await jobs.call("setScheduler", { scheduler: "s", every: 60, ...options });
  if (runs > 0) await jobs.call("complete", await jobs.take());
  const { schedulers } = await listSchedulers(jobs.cluster as unknown as Caller, "mail", undefined);
  expect(schedulers).toMatchObject([{ hasEnded }]);
});

test("a quoted phrase beside a term loses its quotes", () => {
  expect(parseQuery('name:send "timed out"', "job", 0)).toEqual({
    conditions: { name: "send", anywhere: "timed out" },
  });
});
