/** What a node finds in its replicas. */
import { expect, test } from "bun:test";
import { JobReader } from "../../../src/core/jobs/reader.ts";
import { stoppedSchedulers } from "../../../src/node/server/features/monitor/obstacles.ts";
import { ApiError } from "../../../src/api/errors.ts";
import { addJob } from "../../../src/api/job-queue/jobs.ts";
import { BOUND_LIMIT } from "../../../src/core/jobs/results.ts";
import { runAtOnce } from "../../../src/core/kernel/steps.ts";
import { Refusals } from "../../../src/node/server/plumbing/telemetry/refusals.ts";
import { bytes, finishOf, many, newJob, TestTable, WALL_MS } from "../../support/jobs/test-table.ts";
import { Harness, message } from "../core/queue/harness.ts";

const HOUR_MS = 3_600_000;

test.each([
  [1, 1_000, 0],
  [1, HOUR_MS, 1],
  [3, 1_000, 1],
])("a group whose first message has failed %d times, and waits %d ms, counts %d", (failures, delayMs, found) => {
  const harness = new Harness();
  harness.publish("q", message("first", { groupKey: "g" }), message("second", { groupKey: "g" }));
  for (let left = failures; left > 0; left--) harness.nack("q", harness.take("q"), left > 1 ? 0 : delayMs);
  expect(runAtOnce(harness.machine.queues.blockedGroups(Number.MAX_SAFE_INTEGER))).toHaveLength(found);
});

test.each([
  ["waiting", {}, 0],
  ["active", {}, 0],
  ["completed", {}, 1],
  ["removed", {}, 1],
  ["completed", { limit: 2 }, 1],
  ["completed", { limit: 1 }, 0],
  ["completed", { endDate: WALL_MS + 1 }, 0],
])("a scheduler whose latest job is %s, with %j, counts %d as stopped", (state, details, found) => {
  const jobs = new TestTable();
  jobs.run({
    type: "setScheduler",
    queue: "q",
    id: "s",
    name: "tick",
    wallMs: WALL_MS,
    nextMs: WALL_MS,
    data: bytes("{}"),
    options: bytes("{}"),
    details: bytes(JSON.stringify(details)),
    priority: 0,
    lifo: false,
    group: undefined,
    everyMs: undefined,
    offsetMs: undefined,
    startMs: undefined,
  });
  const [id] = state === "waiting" ? [] : jobs.claim(1);
  if (id !== undefined && state !== "active") jobs.run(finishOf(id, { keepCount: state === "removed" ? 0 : 1 }));
  expect(stoppedSchedulers(new JobReader(jobs.table), WALL_MS + HOUR_MS)).toHaveLength(found);
});

test.each([
  [4, "bull:q"],
  [5, undefined],
])("a shard with 4 of at most %d jobs names %p as the queue to shrink", (maxJobs, queue) => {
  const jobs = new TestTable({ maxJobs });
  jobs.add(newJob("a", { queue: "a" }), ...many(3));
  expect(new JobReader(jobs.table).largestOfFullShard()).toBe(queue);
});

test("a job queue at its own size limit is not taken for a fixed limit", () => {
  const refusals = new Refusals();
  refusals.note(addJob, { queue: "bull:q" }, new ApiError("limit", { details: { limit: BOUND_LIMIT } }), 0, 0);
  expect(refusals.recent(0)).toEqual([]);
});

test("a queue has had a consumer until its last ack, and a timeout does not count", () => {
  const harness = new Harness();
  const attendedSince = (leaseMs: number) => harness.machine.queues.attendedSince(5_000 + leaseMs);
  harness.publish("q", "1", "2", "3");
  expect(attendedSince(-1_000)).toEqual([]);
  const [first] = harness.receive("q", { max: 2, visibilityMs: 120_000 })!;
  harness.pass(60_000);
  expect(attendedSince(30_000)).toEqual([]);
  harness.ack("q", first!);
  expect(attendedSince(30_000)).toEqual(["q"]);
  harness.pass(61_000);
  expect(attendedSince(90_000)).toEqual([]);
});
