/** A flow in parts is added whole or not at all (rule J9). */
import { expect, test } from "bun:test";
import { jobCommands } from "../../../../src/core/jobs/batch.ts";
import { type CommandOf, queuesOf } from "../../../../src/core/jobs/commands.ts";
import { JOB_STATES, type NewJob } from "../../../../src/core/jobs/fields.ts";
import { beyond, type JobResult, refuse, type ResultOf } from "../../../../src/core/jobs/results.ts";
import { ByteReader, DecodeError } from "../../../../src/core/kernel/bytes.ts";
import { LEVEL_0_4 } from "../../../support/levels.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { encode } from "../../../../src/core/machine/variants.ts";
import { claimOf, finishOf, many, newJob, TestTable, under, WALL_MS } from "../../../support/jobs/test-table.ts";

const KEY = { queue: "q", flow: "f" };
const FAMILY = [newJob("p", { waitsForChildren: true }), ...many(7, under("p"))];

/** Splits a flow into `stage` commands of up to two jobs each. */
function partsOf(flow: readonly NewJob[]): CommandOf<"stage">[] {
  const length = Math.ceil(flow.length / 2);
  return Array.from({ length }, (_, index) => {
    const jobs = flow.slice(2 * index, 2 * index + 2);
    return { type: "stage", ...KEY, index, isLast: index === length - 1, wallMs: WALL_MS, jobs };
  });
}

function send(jobs: TestTable, parts: readonly CommandOf<"stage">[]): JobResult[] {
  return parts.map((part) => jobs.run(part));
}

test.each([1, 2, 3])("a sender that dies after %d of 4 parts leaves nothing", (count) => {
  const jobs = new TestTable();
  send(jobs, partsOf(FAMILY).slice(0, count));
  expect([jobs.tick(), jobs.claim(1), jobs.job("p")]).toEqual([false, [], undefined]);
  jobs.host.nowMs += limits.maxJobStepGapMs;
  while (jobs.tick());
  expect(send(jobs, partsOf(FAMILY).slice(count)).at(-1)).toEqual(refuse("missingPart"));
  expect(jobs.table.store.rows).toBe(0);
});

test("each entry adds one part, also on a replica that starts from a snapshot, and no claim comes between", () => {
  let jobs = new TestTable();
  for (const part of partsOf(FAMILY)) (jobs = jobs.restored()).run(part);
  for (const size of [2, 4, 6, 8]) {
    jobs = jobs.restored();
    if (size === 2) jobs.tick();
    else expect(jobs.attempt({ type: "claim", queue: "q", wallMs: WALL_MS, claim: claimOf(1) })).toBeUndefined();
    expect(jobs.table.tables.jobs.size).toBe(size);
  }
  expect(jobs.claim(9)).toHaveLength(7);
});

test.each([
  ["new", []],
  ["partly completed", many(3)],
  ["all completed", many(7)],
  ["completed, and one has another parent", [...many(6), newJob("o"), newJob("j6", under("o"))]],
])("the results, states and events are those of one command if the children are %s", (_, earlier) => {
  const outcome = (add: (jobs: TestTable) => unknown): unknown => {
    const jobs = new TestTable();
    jobs.add(...earlier);
    for (const id of jobs.claim(9)) jobs.run(finishOf(id));
    const results = add(jobs);
    while (jobs.tick());
    const { events } = jobs.ask({ type: "events", queue: "q", after: 0 });
    return [results, JOB_STATES.map((state) => jobs.ids(state)), events, jobs.table.store.rows];
  };
  const inParts = (jobs: TestTable): unknown =>
    send(jobs, partsOf(FAMILY)).flatMap(
      (_result, index) => (jobs.run({ type: "collect", ...KEY, index }) as ResultOf<"added">).jobs,
    );
  expect(outcome(inParts)).toEqual(outcome((jobs) => (jobs.add(...FAMILY) as ResultOf<"added">).jobs));
});

test.each([
  ["maxJobs", 8],
  ["maxLargeFlowJobs", 8],
  ["maxLargeFlowBytes", 1000],
  ["maxJobBytes", 1000],
  ["maxKeptJobBytes", 1200],
  ["maxJobRecords", 12],
  ["maxJobChildren", 7],
  ["maxJobQueues", 1],
] as const)("beyond %s in a late part, nothing is left", (limit, value) => {
  const jobs = new TestTable({ [limit]: value });
  const last = newJob("last", { ...under("p"), queue: "r", data: new Uint8Array(1000) });
  expect(send(jobs, partsOf([...FAMILY, last])).slice(1)).toContainEqual(beyond(limit));
  while (jobs.tick());
  expect(jobs.table.store.rows).toBe(0);
});

test("a part needs a grant for each of its queues, and the level of 0.4.0", () => {
  const parts = partsOf([newJob("c", { queue: "r", parent: { queue: "s", id: "p", onFailure: "wait" } })]);
  expect(parts.flatMap(queuesOf)).toEqual(["q", "r", "s"]);
  expect(() => jobCommands.read(new ByteReader(encode(jobCommands, parts)), LEVEL_0_4 - 1)).toThrow(DecodeError);
});

/** Sends a flow, whose five entries then take a second each. */
function addSlowly(jobs: TestTable, flow = "f"): void {
  for (const part of partsOf(FAMILY)) jobs.run({ ...part, flow });
  for (let entry = 0; entry < 5; entry++) {
    jobs.host.nowMs += 1_000;
    jobs.tick();
  }
}

function stalled(jobs: TestTable): readonly string[] {
  return (jobs.run({ type: "recoverStalled", queue: "q", maxStalls: 1, intervalMs: 0 }) as ResultOf<"ids">).ids;
}

test.each([1, 2])("a lock does not end while %d flows keep its holder waiting", (flows) => {
  let jobs = new TestTable();
  jobs.add(...["expired", "finished", "renewed", "abandoned"].map((id) => newJob(id)));
  jobs.claim(1);
  jobs.host.nowMs += 1_000;
  jobs.claim(3);
  for (let flow = 0; flow < flows; flow++) addSlowly(jobs, `f${flow}`);
  jobs = jobs.restored();
  while (jobs.tick());
  expect(stalled(jobs)).toEqual(["expired"]);
  expect(jobs.run(finishOf("finished")).type).toBe("claimed");
  jobs.run({ type: "extend", queue: "q", locks: [{ id: "renewed", token: "t" }], lockMs: 30_000 });
  jobs.host.nowMs += 5_000;
  while (jobs.tick());
  expect(stalled(jobs)).toEqual(["abandoned"]);
});

test("one flow after another does not keep a dead worker's lock forever", () => {
  const jobs = new TestTable({ maxJobStepGapMs: 12_000 });
  jobs.add(newJob("abandoned"));
  jobs.claim(1);
  const found = ["a", "b", "c"].map((flow) => {
    addSlowly(jobs, flow);
    return stalled(jobs);
  });
  expect(found).toEqual([[], [], ["abandoned"]]);
});

test("each part deletes expired rows, so that a producer of large flows does not fill the shard with them", () => {
  const jobs = new TestTable({ maxJobsPerStep: 2 });
  jobs.add(...many(6).map((job) => ({ ...job, group: { id: job.id, limits: undefined } })));
  for (const { id } of many(6)) jobs.run({ type: "remove", queue: "q", id, what: "job" });
  expect(jobs.table.tables.groups.size).toBe(6);
  send(jobs, partsOf(FAMILY));
  while (jobs.tick());
  expect(jobs.table.tables.groups.size).toBe(0);
});

test("a quick flow does not shorten the time that workers have after a slow one", () => {
  const jobs = new TestTable();
  jobs.add(newJob("running"));
  jobs.claim(1);
  addSlowly(jobs, "slow");
  send(jobs, partsOf(FAMILY));
  while (jobs.tick());
  expect(stalled(jobs)).toEqual([]);
});

test("a flow is added whole from a snapshot that lacks its grace", () => {
  const writer = new TestTable();
  send(writer, partsOf(FAMILY));
  expect(writer.table.tables.tasks.delete(0, "grace")).toBe(true);
  const jobs = writer.restored();
  while (jobs.tick());
  expect(jobs.claim(9)).toHaveLength(7);
});
