/** No removal reads or deletes much more than one step's rows in an entry (rule J5). */
import { expect, test } from "bun:test";
import type { JobCommand } from "../../../../src/core/jobs/commands.ts";
import { counted, type JobResult, refuse } from "../../../../src/core/jobs/results.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { bytes, finishOf, many, newJob, TestTable, under } from "../../../support/jobs/test-table.ts";

const STEP = 10;
const MANY = 120;
const queue = "q";
const REMOVE_TREE = { type: "remove", queue, id: "root", what: "tree" } as const;

function bounded<Result>({ table }: TestTable, entry: () => Result): Result {
  const before = table.work;
  const result = entry();
  expect(table.work - before).toBeLessThanOrEqual(6 * STEP);
  return result;
}

/** Repeats a command as the backend does. */
function repeat(jobs: TestTable, command: JobCommand, between = (): void => {}): JobResult {
  for (let steps = 0; steps < MANY; steps++, between()) {
    const result = bounded(jobs, () => jobs.attempt(command));
    if (result !== undefined && !(result.type === "ids" && result.more)) return result;
  }
  throw new Error("the command never ended");
}

function rest(jobs: TestTable): void {
  while (bounded(jobs, () => jobs.tick()));
}

function withRoot(logRows = 0): TestTable {
  const jobs = new TestTable({ maxJobsPerStep: STEP });
  jobs.add(newJob("root", { waitsForChildren: true }));
  for (let at = 0; at < logRows; at++)
    jobs.run({ type: "log", queue, id: "root", row: bytes(`${at}`), keep: undefined });
  return jobs;
}

function withChain(): TestTable {
  const jobs = withRoot();
  for (let at = 0; at < MANY; at++) {
    jobs.add(newJob(`j${at}`, { waitsForChildren: at < MANY - 1, ...under(at === 0 ? "root" : `j${at - 1}`) }));
  }
  return jobs;
}

test("a job with many log rows and children is gone at once, and its rows follow", () => {
  const jobs = withRoot(MANY);
  jobs.add(...many(MANY, under("root")));
  repeat(jobs, { ...REMOVE_TREE, what: "job" });
  jobs.add(newJob("root"));
  expect(jobs.run({ type: "log", queue, id: "root", row: bytes("new"), keep: undefined })).toEqual(counted(1));
  const copy = jobs.restored();
  rest(copy);
  expect([copy.table.tables.logs.size, copy.table.tables.children.size]).toEqual([1, 0]);
});

test("a long log is cut in steps, and gets its new row once", () => {
  const jobs = withRoot(MANY);
  expect(repeat(jobs, { type: "log", queue, id: "root", row: bytes("new"), keep: 2 })).toEqual(counted(2));
  const { rows } = jobs.ask({ type: "logs", queue, id: "root", start: 0, end: -1, ascending: true });
  expect(rows).toEqual([bytes(`${MANY - 1}`), bytes("new")]);
});

test("a deep tree is read in steps, and none of its parents can start between them", () => {
  const jobs = withChain();
  repeat(jobs, REMOVE_TREE, () => expect(jobs.ids("waiting").filter((id) => id !== `j${MANY - 1}`)).toEqual([]));
  expect(jobs.table.tables.jobs.size + jobs.table.tables.tasks.size).toBe(0);
});

test("the shard ends a removal whose sender has died", () => {
  const jobs = withChain();
  while (jobs.table.tables.jobs.size > MANY) jobs.run(REMOVE_TREE);
  jobs.host.nowMs += limits.maxJobStepGapMs;
  rest(jobs);
  expect(jobs.table.tables.jobs.size + jobs.table.tables.tasks.size).toBe(0);
});

test("a removal that meets a locked job leaves no parent waiting for nothing", () => {
  const jobs = withChain();
  jobs.add(newJob("locked", { ...under("root"), lifo: true }));
  jobs.claim(1);
  expect(repeat(jobs, REMOVE_TREE)).toEqual(refuse("locked"));
  for (let id: string | undefined = "locked"; id !== undefined; [id] = jobs.claim(1)) jobs.run(finishOf(id));
  expect(jobs.job("root")?.state).toBe("completed");
});

test("removing unprocessed children passes over the failed and the locked ones once", () => {
  const jobs = withRoot();
  jobs.add(...many(2 * MANY, under("root")));
  for (const id of jobs.claim(MANY).slice(MANY / 2)) jobs.run(finishOf(id, { state: "failed" }));
  repeat(jobs, { ...REMOVE_TREE, what: "unprocessedChildren" });
  expect([jobs.ids("waiting"), jobs.table.tables.jobs.size]).toEqual([[], MANY + 1]);
});

test.each([STEP - 1, STEP, STEP + 1, 3 * STEP])(
  "a parent runs once its %d unprocessed children are removed",
  (count) => {
    const jobs = withRoot();
    jobs.add(...many(count, under("root")));
    repeat(jobs, { ...REMOVE_TREE, what: "unprocessedChildren" });
    expect(jobs.ids("waiting")).toEqual(["root"]);
  },
);
