/** How many jobs a batch has, and that returned jobs get their places back (rule J7). */
import { expect, test } from "bun:test";
import type { ClaimTerms, NewJob } from "../../../../src/core/jobs/fields.ts";
import type { ResultOf } from "../../../../src/core/jobs/results.ts";
import { LEVEL_0_4, LEVEL_0_5 } from "../../../support/levels.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { claimOf, many, newJob, TestTable, WALL_MS } from "../../../support/jobs/test-table.ts";
import { variedSeeds } from "../../../support/seed.ts";

const queue = "q";

function withWorkers(workers: number, ...added: NewJob[]): TestTable {
  const jobs = new TestTable();
  for (let at = 0; at < workers; at++) jobs.run({ type: "announce", queue, id: `${at}`, name: "bull:cQ==", forMs: 50 });
  jobs.add(...added);
  return jobs;
}

function share(jobs: TestTable, seen = 0, slots = 100, changes: Partial<ClaimTerms> = {}): string[] {
  const command = { type: "claimBatch", queue, wallMs: WALL_MS, tokenStem: "t", firstToken: 0, slots, seen } as const;
  return (jobs.run({ ...command, terms: claimOf(1, changes) }) as ResultOf<"batch">).jobs.map(({ id }) => id);
}

function fourShares(jobs: TestTable, seen: number, changes?: Partial<ClaimTerms>): number[] {
  return Array.from({ length: 4 }, () => share(jobs, seen, 100, changes).length);
}

test.each([{}, { priority: 2 }, { delayMs: 1, timestamp: WALL_MS - 1 }])(
  "four workers split jobs with %j",
  (changes) => {
    const jobs = withWorkers(4, ...many(12, changes));
    expect(fourShares(jobs, jobs.ask({ type: "backlog", queue, wallMs: WALL_MS }).jobs)).toEqual([3, 3, 3, 3]);
  },
);

test("a lone worker fills its slots, beside listeners and workers whose entries have ended", () => {
  const jobs = withWorkers(3, ...many(12));
  jobs.run({ type: "announce", queue, id: "own", name: "bull:cQ==:w:qe", forMs: 100 });
  jobs.run({ type: "announce", queue, id: "listener", name: "bull:cQ==:qe", forMs: 100 });
  jobs.host.nowMs += 50;
  expect(share(jobs, 0, 10)).toHaveLength(10);
});

test("workers divide what a limit allows, and not the backlog", () => {
  const limiter = { max: 12, durationMs: 1_000 };
  expect(fourShares(withWorkers(4, ...many(400)), 400, { limiter })).toEqual([3, 3, 3, 3]);

  const maxed = withWorkers(4, ...many(400));
  maxed.run({ type: "setMeta", queue, fields: [{ name: "concurrency", value: "12" }] });
  expect(fourShares(maxed, 400)).toEqual([3, 3, 3, 3]);

  const grouped = Array.from({ length: 12 }, (_, at) =>
    many(30, { group: { id: `${at}`, limits: undefined } }, `${at}-`),
  );
  const groups = { concurrency: 1, rate: undefined };
  expect(fourShares(withWorkers(4, ...grouped.flat()), 360, { groups })).toEqual([3, 3, 3, 3]);
});

test("a batch ends with a scheduler's job", () => {
  expect(share(withWorkers(1, newJob("a"), newJob("tick", { scheduler: "s" }), newJob("b")))).toEqual(["a", "tick"]);
});

test.each(variedSeeds(0, 20))("with seed %d, jobs that are returned start as if they had not been claimed", (seed) => {
  const prng = new Prng(seed);
  const drawGroup = () => (prng.chance(0.3) ? { id: prng.pick(["a", "b", "c"]), limits: undefined } : undefined);
  const jobs = withWorkers(1, ...many(60).map((job) => ({ ...job, priority: prng.int(3), group: drawGroup() })));
  jobs.claim(1 + prng.int(40), { lockMs: 0 });
  jobs.run({ type: "recoverStalled", queue, maxStalls: 1, intervalMs: 0 });
  const undisturbed = jobs.restored();
  const limiter = { max: 50, durationMs: 1_000 };
  const started: string[] = [];
  for (let ids; (ids = share(jobs, 0, 1 + prng.int(30), { limiter })).length > 0; jobs.host.nowMs++) {
    const kept = 1 + prng.int(3);
    started.push(...ids.slice(0, kept));
    jobs.run({ type: "unclaim", queue, locks: ids.map((id, at) => ({ id, token: `t${at}` })).slice(kept) });
  }
  expect(started).toEqual(undisturbed.claim(60, { limiter }));
  expect(started.map((id) => jobs.job(id))).toEqual(started.map((id) => undisturbed.job(id)));
});

test("workers divide what is left of a limit", () => {
  const limiter = { max: 48, durationMs: 1_000 };
  const limited = withWorkers(4, ...many(136));
  limited.claim(36, { limiter });
  const maxed = limited.restored();
  expect(fourShares(limited, 100, { limiter })).toEqual([3, 3, 3, 3]);
  maxed.run({ type: "setMeta", queue, fields: [{ name: "concurrency", value: "48" }] });
  expect(fourShares(maxed, 100)).toEqual([3, 3, 3, 3]);
});

test.each([
  [LEVEL_0_5, ["j0"]],
  [LEVEL_0_4, []],
])("at level %d, returning a job after its lock has ended leaves %j waiting", (level, waiting) => {
  const jobs = new TestTable({}, level);
  jobs.add(...many(2));
  jobs.claim(2, { lockMs: 0 });
  jobs.run({
    type: "unclaim",
    queue,
    locks: [
      { id: "j0", token: "t" },
      { id: "j1", token: "other" },
    ],
  });
  expect(jobs.ids("waiting")).toEqual(waiting);
});

test("a job that has stalled is claimed alone, so that a second crash does not fail a whole batch", () => {
  const jobs = withWorkers(1, ...many(4));
  jobs.claim(2, { lockMs: 0 });
  jobs.run({ type: "recoverStalled", queue, maxStalls: 1, intervalMs: 0 });
  jobs.add(newJob("front", { lifo: true }));
  expect(fourShares(jobs, 0)).toEqual([1, 1, 1, 2]);
});
