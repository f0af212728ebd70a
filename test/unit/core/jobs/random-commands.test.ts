/** No sequence of commands reaches an assertion or damages the rows (rules J1, J3, J4, J6). */
import { expect, test } from "bun:test";
import type { JobCommand } from "../../../../src/core/jobs/commands.ts";
import { MAX_MS } from "../../../../src/core/jobs/fields.ts";
import { UNGROUPED } from "../../../../src/core/jobs/groups.ts";
import { GROUPED } from "../../../../src/core/jobs/moves.ts";
import type { Job } from "../../../../src/core/jobs/records.ts";
import type { JobTableDependencies } from "../../../../src/core/jobs/table.ts";
import { FEATURE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";
import { LEVEL_0_4 } from "../../../support/levels.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { RandomJobs } from "../../../support/jobs/random-jobs.ts";
import { TestTable } from "../../../support/jobs/test-table.ts";
import { variedSeeds } from "../../../support/seed.ts";

const SEEDS = Number(process.env["MUFAKAT_JOBS_RUNS"] ?? 9);
/** The feature levels in the first and second half of a run: 0.3.0 throughout, an upgrade, or the current level. */
const LEVELS = [
  [LEVEL_0_4 - 1, LEVEL_0_4 - 1],
  [LEVEL_0_4 - 1, FEATURE_LEVEL],
  [LEVEL_0_4, FEATURE_LEVEL],
  [FEATURE_LEVEL, FEATURE_LEVEL],
] as const;
const RUNS = variedSeeds(0, SEEDS).map((seed): [number, number, number] => [seed, ...LEVELS[seed % LEVELS.length]!]);
const STEPS = 500;
const ALL = { limit: Infinity };

/** Small limits make commands stop halfway, and fill the shard. */
function drawBounds(prng: Prng): Partial<JobTableDependencies["limits"]> {
  return {
    maxJobsPerStep: prng.pick([2, 4, 4, 50]),
    maxJobStepGapMs: prng.pick([20, 200]),
    maxJobs: prng.pick([6, 24, 60]),
    maxJobRecords: prng.pick([15, 1_000, 1_000]),
    maxKeptJobBytes: prng.pick([8_000, 1_000_000, 1_000_000]),
    maxLargeFlowJobs: prng.pick([3, 100]),
    maxJobChildren: prng.pick([2, 6]),
    maxJobLogRows: 3,
    maxJobClients: 2,
    maxJobQueues: prng.pick([2, 5]),
    pageBytes: 1024,
  };
}

/** What is wrong with the rows, if anything. @param moved the serials of the jobs whose fields a transfer has chosen */
function findFaults({ table: { tables, store } }: TestTable, moved: ReadonlySet<number>): string[] {
  const faults: string[] = [];
  const check = (holds: boolean, fault: string): unknown => holds || faults.push(fault);
  let reached = tables.tasks.size;
  for (const { head } of tables.tasks.range({ scope: 0 }, ALL)) {
    const { logs, children, clients, flowParts, flowNotes } = tables;
    if ("scope" in head)
      for (const rows of [logs, children, clients, flowParts, flowNotes]) reached += rows.count(head);
  }
  for (const { id: key, head } of tables.queues.range({ scope: 0 }, ALL)) {
    const range = { scope: head.serial };
    const jobs = tables.jobs.range(range, ALL);
    const { meta, deduplications, successors, schedulers, groups, cancellations, metrics, clients } = tables;
    reached += 1 + jobs.length + tables.events.count(head.serial);
    for (const rows of [meta, deduplications, successors, schedulers, groups, cancellations, metrics, clients]) {
      reached += rows.count(range);
    }
    for (const { id, list, score, head: job } of jobs) {
      reached += tables.logs.count({ scope: job.serial }) + tables.children.count({ scope: job.serial });
      check((job.token !== undefined) === (list === "active"), `${key}:${id} is ${list}, and its token disagrees`);
      const isFinished = list === "completed" || list === "failed";
      check(moved.has(job.serial) || (job.finishedOn !== undefined) === isFinished, `${key}:${id} has a wrong end`);
      check(!isWaiting({ list }) || score >= GROUPED === (job.group !== undefined), `${key}:${id} has a wrong score`);
      const hasGroup = job.group === undefined || groups.get(head.serial, job.group.id) !== undefined;
      check(hasGroup || (list !== "active" && !isWaiting({ list })), `${key}:${id} has lost its group`);
    }
    for (const { id } of cancellations.range(range, ALL)) {
      check(tables.jobs.get(head.serial, id)?.list === "active", `${key}:${id} is cancelled but not active`);
    }
    for (const group of groups.range(range, ALL).filter(({ id }) => id !== UNGROUPED.id)) {
      const members = jobs.filter((job) => job.head.group?.id === group.id);
      const line = tables.lines.range({ scope: group.head.serial }, ALL).map(({ id }) => id);
      const active = members.filter(({ list }) => list === "active").length;
      reached += line.length;
      check(String(line) === String(members.filter(isWaiting).map(({ id }) => id)), `the line of ${group.id} is wrong`);
      check(group.head.active === active, `${group.id} miscounts its active jobs`);
      check((group.list === "idle") === (line.length === 0), `${group.id} is ${group.list} with ${line.length} jobs`);
      check(group.list !== "full" || active > 0, `${group.id} is full forever`);
    }
  }
  check(reached === store.rows, `${store.rows - reached} rows belong to nothing`);
  return faults;
}

function isWaiting({ list }: Pick<Job, "list">): boolean {
  return list === "waiting" || list === "prioritized";
}

/** Whether a command would complete a job that has an unprocessed child. */
function completesEarly(jobs: TestTable, command: JobCommand): boolean {
  if (command.type !== "finish" || command.state !== "completed") return false;
  const { queue, id } = command;
  return jobs.ask({ type: "children", queue, id, kind: "unprocessed", start: 0, end: 0, ascending: true }).total > 0;
}

test.each(RUNS)(
  "seed %d keeps the rows sound from level %d to level %d, also after a restore",
  (seed, firstLevel, lastLevel) => {
    const prng = new Prng(seed);
    const jobs = new TestTable(drawBounds(prng), firstLevel);
    const moved = new Set<number>();
    const random = new RandomJobs(prng, jobs);
    let copy: TestTable | undefined;
    for (let step = 0; step < STEPS; step++) {
      if (step === STEPS / 2) {
        copy = jobs.restored();
        jobs.host.featureLevel = copy.host.featureLevel = lastLevel;
      }
      jobs.host.nowMs += prng.int(prng.chance(0.02) ? 500 : 10);
      // `copy` gets no queries, so the two tables would diverge if a query changed the state.
      jobs.ask(random.query());
      const command = random.command();
      const isEarly = completesEarly(jobs, command);
      const serial = jobs.table.store.lastSerial + 1;
      const result = jobs.attempt(command);
      if (command.type === "transfer" && result !== undefined && jobs.table.store.lastSerial >= serial)
        moved.add(serial);
      if (step % 3 === 0) jobs.tick();
      if (isEarly && result !== undefined) expect(result).toEqual({ type: "refused", reason: "pendingChildren" });
      if (step % 5 === 0) expect(findFaults(jobs, moved)).toEqual([]);
      if (copy === undefined) continue;
      copy.host.nowMs = jobs.host.nowMs;
      expect(copy.attempt(command)).toEqual(result);
      if (step % 3 === 0) copy.tick();
      expect(copy.hash.hash).toBe(jobs.hash.hash);
    }
    expect(copy?.snapshot()).toEqual(jobs.snapshot());

    while (jobs.tick());
    for (const { id } of jobs.table.tables.queues.range({ scope: 0 }, ALL)) {
      const queue = id.slice("bull:".length);
      jobs.run({ type: "pause", queue, paused: true });
      for (let step = 0; step < 10 * STEPS && jobs.table.tables.queues.get(0, id); step++) {
        jobs.run({ type: "obliterate", queue, force: true });
      }
    }
    jobs.host.nowMs += MAX_MS;
    while (jobs.tick());
    expect(jobs.table.store.rows).toBe(0);
  },
);
