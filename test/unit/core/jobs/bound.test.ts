import { expect, test } from "bun:test";
import type { JobCommand } from "../../../../src/core/jobs/commands.ts";
import { beyond, BOUND_LIMIT, type ResultOf } from "../../../../src/core/jobs/results.ts";
import { setScheduler } from "../../../support/jobs/sample-jobs.ts";
import { bytes, finishOf, many, newJob, TestTable, under, WALL_MS } from "../../../support/jobs/test-table.ts";

const FULL = beyond(BOUND_LIMIT);
const data = bytes("x".repeat(1_000));

/** The queue `q` has ten jobs, which exceed its bound. */
function fullQueue(jobs = new TestTable()): TestTable {
  jobs.host.jobBoundBytes = 10_000;
  for (const job of many(10, { data })) expect(jobs.add(job).type).toBe("added");
  return jobs;
}

// Rule J10.
test("a full job queue refuses new jobs until some are gone, and other queues go on", () => {
  let jobs = fullQueue();
  expect(jobs.table.fill).toBeWithin(1, 1.1);
  jobs = jobs.restored();
  expect(jobs.add(newJob("late"))).toEqual(FULL);
  expect(jobs.add(newJob("other", { queue: "r", data })).type).toBe("added");
  const [kept = "", removed = ""] = jobs.claim(2);
  jobs.run(finishOf(kept));
  expect(jobs.add(newJob("late"))).toEqual(FULL);
  jobs.run(finishOf(removed, { keepCount: 0 }));
  expect(jobs.add(newJob("late")).type).toBe("added");
});

test("the jobs of a full queue report, finish with large results, and retry", () => {
  const jobs = fullQueue();
  const [id = "", other = ""] = jobs.claim(2);
  const large = bytes("y".repeat(100_000));
  const commands: JobCommand[] = [
    { type: "setProgress", queue: "q", id, progress: large },
    { type: "setData", queue: "q", id, data: large },
    finishOf(id, { value: large }),
    finishOf(other, { state: "failed", value: large }),
    {
      type: "sweep",
      queue: "q",
      action: "retry",
      state: "failed",
      untilMs: undefined,
      limit: undefined,
      cursor: undefined,
    },
  ];
  for (const command of commands) expect(["limit", "refused"]).not.toContain(jobs.run(command).type);
  expect(jobs.ids("completed")).toEqual([id]);
  expect(jobs.ids("waiting")).toContain(other);
});

test("a flow with a job for a full queue adds nothing, also if it comes in parts", () => {
  const jobs = fullQueue();
  const flow = [
    newJob("p", { queue: "r", waitsForChildren: true }),
    newJob("c", { parent: { ...under("p").parent!, queue: "r" } }),
  ];
  const { rows } = jobs.table.store;
  expect(jobs.add(...flow)).toEqual(FULL);
  const results = flow.map((job, index) =>
    jobs.run({ type: "stage", queue: "r", flow: "f", index, isLast: index === 1, wallMs: WALL_MS, jobs: [job] }),
  );
  expect(results.at(-1)).toEqual(FULL);
  while (jobs.tick());
  expect(jobs.table.store.rows).toBe(rows);
});

test("a scheduler of a full queue goes on and can be set again, but a new one is refused", () => {
  const jobs = new TestTable();
  const set = { ...setScheduler("q"), everyMs: 1_000 } as Extract<JobCommand, { type: "setScheduler" }>;
  jobs.run(set);
  fullQueue(jobs);
  let producer = (jobs.run(set) as ResultOf<"scheduled">).id;
  for (let turn = 0; turn < 100; turn++) {
    const next = jobs.run({ ...set, type: "advanceScheduler", producer });
    expect(next.type).toBe("scheduled");
    producer = (next as ResultOf<"scheduled">).id;
  }
  expect(jobs.run({ ...set, id: "new" })).toEqual(FULL);
});

test("a queue that is full of finished jobs gets room when they expire", () => {
  let jobs = fullQueue();
  for (const [at, id] of jobs.claim(10).entries()) jobs.run(finishOf(id, { keepMs: 60_000, wallMs: WALL_MS + at }));
  jobs = jobs.restored();
  jobs.host.nowMs += 59_000;
  while (jobs.tick());
  expect(jobs.add(newJob("early"))).toEqual(FULL);
  jobs.host.nowMs += 1_000;
  while (jobs.tick());
  expect(jobs.ids("completed")).toEqual([]);
  expect(jobs.add(newJob("late")).type).toBe("added");
  expect(jobs.table.nextTaskMs).toBeUndefined();
});

test("a full queue answers a duplicate as usual", () => {
  const jobs = new TestTable();
  const deduplication = {
    id: "d",
    ttlMs: 0,
    extend: false,
    replace: false,
    keepLastIfActive: false,
    reschedule: false,
  };
  jobs.add(newJob("first", { deduplication }));
  fullQueue(jobs);
  for (const job of [newJob("first"), newJob("second", { deduplication })]) {
    expect(jobs.add(job)).toEqual({ type: "added", jobs: [{ type: "job", id: "first" }] });
  }
  expect(jobs.add(newJob("first"), newJob("third"))).toEqual(FULL);
});
