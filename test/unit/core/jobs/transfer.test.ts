/** The steps with which jobs move into and out of the table. */
import { expect, test } from "bun:test";
import { queuesOf } from "../../../../src/core/jobs/commands.ts";
import { type JobView, MAX_MS } from "../../../../src/core/jobs/fields.ts";
import { beyond, counted, type JobLimit, type JobResult, refuse } from "../../../../src/core/jobs/results.ts";
import type { TransferStep } from "../../../../src/core/jobs/transfer-fields.ts";
import { bytes, newJob, TestTable, WALL_MS } from "../../../support/jobs/test-table.ts";

const ONE = bytes("1");
const LARGE = bytes("x".repeat(101));
const TIMING = { nextMs: 1, iterations: 4, everyMs: 5, offsetMs: undefined, startMs: undefined };
const SCHEDULER = { type: "scheduler", id: "s", name: "", data: ONE, details: ONE, ...TIMING } as const;
const CHILD = { type: "child", id: "a", child: { queue: "r", id: "c" }, kind: "processed", value: ONE } as const;
const LOG = { type: "log", id: "a", index: 0, row: ONE } as const;
const HOLD = { type: "hold", id: "a", ttlMs: 50, successor: newJob("later") } as const;

function jobStep(changes: Partial<JobView> = {}): TransferStep {
  const origin = new TestTable();
  origin.add(newJob("a"));
  const job = { ...origin.job("a")!, deduplicationId: "d", ...changes };
  return { type: "job", job, group: { id: "g", limits: undefined }, atMs: 0 };
}

function pausedTable(...bounds: ConstructorParameters<typeof TestTable>): TestTable {
  const jobs = new TestTable(...bounds);
  jobs.run({ type: "pause", queue: "q", paused: true });
  return jobs;
}

function run(jobs: TestTable, step: TransferStep): JobResult {
  return jobs.run({ type: "transfer", queue: "q", step });
}

test("only a paused queue takes a step, and takes it once, also after a restore", () => {
  const jobs = pausedTable();
  for (const step of [jobStep(), LOG, CHILD, HOLD, SCHEDULER]) {
    expect(run(new TestTable(), step)).toEqual(refuse("notPaused"));
    expect(run(jobs, step)).toEqual(counted(1));
    expect(run(jobs.restored(), step)).toEqual(counted(0));
  }
  jobs.host.nowMs += 20;
  expect(jobs.ask({ type: "export", queue: "q", ids: ["a", "b"], scheduler: "s" })).toMatchObject({
    jobs: [{ logs: 1, children: 1, hold: { ttlMs: 30, successor: { id: "later" } } }, undefined],
    latestJobId: "repeat:s:1",
  });
  jobs.run({ type: "pause", queue: "q", paused: false });
  expect(jobs.claim(2)).toEqual(["a"]);
});

test.each<[JobLimit, TransferStep]>([
  ["maxJobs", jobStep({ id: "b" })],
  ["maxJobBytes", jobStep({ id: "b", data: LARGE })],
  ["maxJobBytes", jobStep({ id: "b", returnValue: LARGE })],
  ["maxJobNoteBytes", jobStep({ id: "b", stacktrace: LARGE })],
  ["maxJobNoteBytes", { ...LOG, row: LARGE }],
  ["maxJobBytes", { ...CHILD, value: LARGE }],
  ["maxJobChildren", CHILD],
  ["maxJobBytes", { ...HOLD, successor: newJob("later", { data: LARGE }) }],
  ["maxJobBytes", { ...SCHEDULER, data: LARGE }],
  ["maxJobSchedulers", SCHEDULER],
])("a step beyond %s changes nothing", (limit, step) => {
  const jobs = pausedTable({
    maxJobs: 1,
    maxJobBytes: 100,
    maxJobNoteBytes: 100,
    maxJobChildren: 0,
    maxJobSchedulers: 0,
  });
  run(jobs, jobStep());
  const before = jobs.snapshot();
  expect(run(jobs, step)).toEqual(beyond(limit));
  expect(jobs.snapshot()).toEqual(before);
});

test.each<Partial<JobView>>([{ id: "" }, { state: "active" }, { attemptsMade: MAX_MS + 1 }])(
  "a job with %j is invalid",
  (changes) => {
    expect(() => run(pausedTable(), jobStep(changes))).toThrow("a moved job needs");
  },
);

test("a drop spares a locked job and a later one with the same id, and releases no parent", () => {
  const jobs = new TestTable();
  jobs.add(
    newJob("p", { waitsForChildren: true }),
    newJob("a", { parent: { queue: "q", id: "p", onFailure: "wait" } }),
  );
  const drop = { type: "dropJob", id: "a", timestamp: WALL_MS, maxPending: 0 } as const;
  expect(run(jobs, { ...drop, timestamp: WALL_MS - 1 })).toEqual(counted(0));
  jobs.claim(1);
  expect(run(jobs, drop)).toEqual(counted(0));
  jobs.host.nowMs += 1_000;
  expect(run(jobs, drop)).toEqual(counted(1));
  expect(jobs.ids("waiting-children")).toEqual(["p"]);
});

test("a step needs a grant for the queue of the parent or child that it names", () => {
  for (const step of [CHILD, jobStep({ parent: { queue: "r", id: "p", onFailure: "wait" } })]) {
    expect(queuesOf({ type: "transfer", queue: "q", step })).toEqual(["q", "r"]);
  }
});
