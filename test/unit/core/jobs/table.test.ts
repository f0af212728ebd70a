import { describe, expect, spyOn, test } from "bun:test";
import { BASE_LEVEL, FEATURE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";
import type { CommandOf, JobCommand } from "../../../../src/core/jobs/commands.ts";
import { jobEvent } from "../../../../src/core/jobs/events.ts";
import type { GroupLimits, NewJob } from "../../../../src/core/jobs/fields.ts";
import { isEmpty } from "../../../../src/core/jobs/queries.ts";
import { beyond, counted, type JobResult, refuse } from "../../../../src/core/jobs/results.ts";
import { LEVEL_0_4, LEVEL_0_5 } from "../../../support/levels.ts";
import { bytes, claimOf, finishOf, many, newJob, TestTable, under, WALL_MS } from "../../../support/jobs/test-table.ts";

const queue = "q";
const CHECK_STALLS = { type: "recoverStalled", queue, maxStalls: 1, intervalMs: 0 } as const;

const ITERATION = {
  queue,
  id: "s",
  wallMs: WALL_MS,
  nextMs: WALL_MS + 10,
  options: bytes("{}"),
  priority: 0,
  lifo: false,
  group: undefined,
};
const TEMPLATE = { name: "tick", data: bytes("{}"), details: bytes("{}"), offsetMs: undefined, startMs: undefined };

function inGroup(id: string, count: number, limits?: GroupLimits): NewJob[] {
  return many(count, { group: { id, limits } }, id);
}

function hasWork(jobs: TestTable): boolean {
  return jobs.ask({ type: "work", queue, wallMs: WALL_MS, knownDueMs: 0 }).isReady;
}

describe("a job", () => {
  test("is added once under its id, even after it has finished (rule J1)", () => {
    const jobs = new TestTable();
    jobs.add(newJob("a"), newJob("a", { name: "other" }));
    expect(jobs.claim(5)).toEqual(["a"]);
    jobs.run(finishOf("a"));
    expect(jobs.add(newJob("a"))).toEqual({ type: "added", jobs: [{ type: "job", id: "a" }] });
    expect(jobs.job("a")).toMatchObject({ state: "completed", name: "send", returnValue: bytes("1") });
  });

  test("gets a number that no other job has as its id", () => {
    expect(new TestTable().add(newJob("2"), newJob(""))).toMatchObject({ jobs: [{ id: "2" }, { id: "3" }] });
  });

  test("runs in the order of lifo, arrival and priority", () => {
    const jobs = new TestTable();
    jobs.add(newJob("p2", { priority: 2 }), newJob("p1", { priority: 1 }), ...many(2), newJob("last", { lifo: true }));
    expect(jobs.claim(9)).toEqual(["last", "j0", "j1", "p1", "p2"]);
  });

  test("is due by the clock of each claim, and a fast clock is not remembered (rule T3)", () => {
    const jobs = new TestTable();
    jobs.add(newJob("a", { delayMs: 500 }));
    expect(jobs.claim(1, {}, WALL_MS + 86_400_000)).toEqual(["a"]);
    jobs.add(newJob("b", { delayMs: 500 }));
    jobs.host.nowMs += 86_400_000;
    expect(jobs.claim(1, {}, WALL_MS + 499)).toEqual([]);
    expect(isEmpty(jobs.ask({ type: "work", queue, wallMs: WALL_MS, knownDueMs: 0 }))).toBe(false);
    expect(isEmpty(jobs.ask({ type: "work", queue, wallMs: WALL_MS, knownDueMs: WALL_MS + 500 }))).toBe(true);
  });

  test("is finished only under a lock that lasts, and fails after too many stalls (rule J2)", () => {
    const jobs = new TestTable();
    jobs.add(newJob("a"));
    jobs.claim(1);
    jobs.host.nowMs += 999;
    jobs.run({ type: "extend", queue, locks: [{ id: "a", token: "t" }], lockMs: 10 });
    jobs.host.nowMs += 9;
    expect(jobs.run(CHECK_STALLS)).toMatchObject({ ids: [] });
    jobs.host.nowMs += 1;
    expect(jobs.run(finishOf("a"))).toEqual(refuse("missingLock"));
    expect(jobs.run(CHECK_STALLS)).toMatchObject({ ids: ["a"] });
    expect(jobs.run(finishOf("a", { token: "0" }))).toEqual(refuse("wrongState"));
    jobs.claim(1, { tokens: ["second"] });
    expect(jobs.run(finishOf("a"))).toEqual(refuse("lockMismatch"));
    expect(jobs.job("a")?.deferredFailure).toBeUndefined();
    jobs.host.nowMs += 1000;
    jobs.run(CHECK_STALLS);
    expect(jobs.job("a")).toMatchObject({ stalls: 2, deferredFailure: "job stalled more than allowable limit" });
  });

  test("that is returned unstarted keeps its place and counts for nothing", () => {
    const jobs = new TestTable();
    const limiter = { max: 2, durationMs: 500 };
    jobs.add(...many(3));
    const before = jobs.job("j0");
    const locks = jobs.claim(3, { limiter, worker: "w" }).map((id) => ({ id, token: "t" }));
    expect(jobs.run({ type: "unclaim", queue, locks })).toMatchObject({ ids: [] });
    expect(jobs.job("j0")).toEqual(before);
    expect(jobs.claim(3, { limiter })).toEqual(["j0", "j1"]);
    jobs.host.nowMs += 500;
    expect(jobs.claim(1, { limiter: { max: 1, durationMs: 500 } })).toEqual(["j2"]);
    jobs.run({ type: "unclaim", queue, locks });
    expect(jobs.claim(3, { limiter })).toEqual(["j0"]);
  });
});

describe("a parent (rule J3)", () => {
  test("is released by the command that finishes its last child, which touches both queues", () => {
    const jobs = new TestTable();
    jobs.add(newJob("p", { queue: "parents", waitsForChildren: true }));
    jobs.add(...many(2, { parent: { queue: "parents", id: "p", onFailure: "wait" } }));
    jobs.claim(2);
    jobs.run(finishOf("j0"));
    expect(jobs.job("p", "parents")?.state).toBe("waiting-children");
    jobs.table.touched.clear();
    jobs.run(finishOf("j1", { keepCount: 0 }));
    expect(jobs.job("p", "parents")?.state).toBe("waiting");
    expect([...jobs.table.touched]).toEqual(["bull:q", "bull:parents"]);
  });

  test.each([
    ["wait", "waiting-children", "unprocessed", "waiting-children"],
    ["fail", "waiting", "failed", "waiting"],
    ["continue", "waiting", "ignored", "waiting"],
    ["ignore", "waiting-children", "ignored", "waiting"],
    ["remove", "waiting-children", undefined, "waiting"],
  ] as const)("whose child fails with %s is %s", (onFailure, state, kind, finalState) => {
    const jobs = new TestTable();
    jobs.add(newJob("p", { waitsForChildren: true }), ...many(2, under("p", onFailure)));
    jobs.claim(2);
    jobs.run(finishOf("j0", { state: "failed" }));
    const deferredFailure = onFailure === "fail" ? "child bull:q:j0 failed" : undefined;
    expect(jobs.job("p")).toMatchObject({ state, deferredFailure });
    jobs.run(finishOf("j1"));
    expect(jobs.job("p")?.state).toBe(finalState);
    for (const asked of ["unprocessed", "failed", "ignored"] as const) {
      const { total } = jobs.ask({ type: "children", queue, id: "p", kind: asked, start: 0, end: 0, ascending: true });
      expect(total).toBe(asked === kind ? 1 : 0);
    }
  });
});

describe("groups (rule J6)", () => {
  test("take turns", () => {
    const jobs = new TestTable();
    jobs.add(...inGroup("a", 3), ...inGroup("b", 1), ...inGroup("c", 2), newJob("plain", { priority: 9 }));
    expect(jobs.claim(3)).toEqual(["plain", "a0", "b0"]);
    expect(jobs.claim(9)).toEqual(["c0", "a1", "c1", "a2"]);
  });

  test.each([
    [LEVEL_0_5, "j0 j1 j2 a0 b0 a1 a2 a3"],
    [LEVEL_0_4, "j0 a0 b0 j1 a1 j2 a2 a3"],
    [LEVEL_0_4 - 1, "j0 j1 j2 a0 b0 a1 a2 a3"],
  ])("and the jobs without a group run at level %d as %s", (level, order) => {
    const jobs = new TestTable({}, level);
    jobs.add(...many(3), ...inGroup("a", 4), ...inGroup("b", 1));
    expect(Array.from({ length: 8 }, () => jobs.claim(1)).join(" ")).toBe(order);
    expect(hasWork(jobs)).toBe(false);
  });

  test("get one start in ten beside a backlog without a group, also after an upgrade from 0.4.0", () => {
    const jobs = new TestTable({}, LEVEL_0_4);
    jobs.add(...many(40), ...inGroup("a", 3), ...inGroup("b", 3));
    expect(jobs.claim(1)).toEqual(["j0"]);
    jobs.host.featureLevel = LEVEL_0_5;
    const places = jobs.claim(99).flatMap((id, at) => (id.startsWith("j") ? [] : [`${id}@${at + 1}`]));
    expect(places.join(" ")).toBe("a0@10 b0@20 a1@30 b1@40 a2@44 b2@45");
  });

  test.each([LEVEL_0_4, LEVEL_0_5])("that are full do not hold up the jobs without a group at level %d", (level) => {
    const jobs = new TestTable({}, level);
    jobs.add(...many(30), ...inGroup("a", 2, { concurrency: 1, rate: undefined }));
    expect([jobs.claim(99).length, jobs.ids("waiting")]).toEqual([31, ["a1"]]);
  });

  test("order their own jobs by priority", () => {
    const jobs = new TestTable();
    const group = { id: "a", limits: undefined };
    jobs.add(newJob("low", { group, priority: 5 }), newJob("high", { group, priority: 9 }), newJob("none", { group }));
    jobs.run({ type: "setPriority", queue, id: "high", priority: 1, lifo: false });
    expect(jobs.ask({ type: "counts", queue, dueBeforeMs: undefined, priorities: [0, 1, 9] }).priorities).toEqual([
      1, 1, 0,
    ]);
    expect(jobs.claim(9)).toEqual(["none", "high", "low"]);
  });

  test("keep to their concurrency, however a job ends", () => {
    const jobs = new TestTable();
    const groups = { concurrency: 1, rate: undefined };
    jobs.add(...inGroup("a", 3), ...inGroup("b", 3, { concurrency: 2, rate: undefined }));
    expect(jobs.claim(9, { groups })).toEqual(["a0", "b0", "b1"]);
    expect(hasWork(jobs)).toBe(false);
    jobs.run(finishOf("a0", { state: "failed", keepCount: 0 }));
    expect(hasWork(jobs)).toBe(true);
    expect(jobs.claim(9, { groups })).toEqual(["a1"]);
    jobs.host.nowMs += 1000;
    jobs.run(CHECK_STALLS);
    expect(jobs.claim(9, { groups }).toSorted()).toEqual(["a1", "b0", "b1"]);
  });

  test("keep to their rate, even while they are empty, and say when they go on", () => {
    const jobs = new TestTable();
    const groups = { concurrency: undefined, rate: { max: 2, durationMs: 300 } };
    jobs.add(...inGroup("a", 2));
    for (const id of jobs.claim(9, { groups })) jobs.run(finishOf(id, { keepCount: 0 }));
    jobs.host.nowMs += 100;
    jobs.add(...inGroup("a", 3), ...inGroup("b", 1));
    const claimed = jobs.run({ type: "claim", queue, wallMs: WALL_MS, claim: claimOf(9, { groups }) });
    expect(claimed).toMatchObject({ jobs: [{ id: "b0" }], limitedMs: 0, nextDueMs: WALL_MS + 200 });
    expect(hasWork(jobs)).toBe(false);
    jobs.host.nowMs += 200;
    expect(jobs.claim(9, { groups })).toEqual(["a0", "a1"]);
    jobs.run({ type: "unclaim", queue, locks: [{ id: "a1", token: "t" }] });
    expect(jobs.claim(9, { groups })).toEqual(["a1"]);
  });

  test("are forgotten with their last job", () => {
    const jobs = new TestTable();
    jobs.add(...inGroup("a", 1), ...inGroup("b", 1));
    jobs.run(finishOf(jobs.claim(1).join()));
    jobs.run({ type: "remove", queue, id: "b0", what: "job" });
    jobs.run(CHECK_STALLS);
    expect(jobs.table.tables.groups.size).toBe(0);
  });
});

describe("a cancellation", () => {
  function cancelled(): TestTable {
    const jobs = new TestTable();
    jobs.add(...many(2));
    jobs.claim(1);
    expect(jobs.run({ type: "cancel", queue, id: "j0", reason: "not needed" })).toEqual(counted(1));
    expect(jobs.run({ type: "cancel", queue, id: "j1", reason: "not running" })).toEqual(counted(0));
    return jobs;
  }

  test("reaches the holder once, and ends with the attempt", () => {
    const jobs = cancelled();
    const heard = jobs.ask({ type: "cancellations", queue, after: 0 });
    expect(heard.jobs).toEqual([{ id: "j0", token: "t", reason: "not needed" }]);
    expect(isEmpty(jobs.ask({ type: "cancellations", queue, after: heard.last }))).toBe(true);
    jobs.run(finishOf("j0"));
    expect(jobs.ask({ type: "cancellations", queue, after: 0 }).jobs).toEqual([]);
  });

  test.each<[string, JobCommand, number]>([
    ["stalls", CHECK_STALLS, 1000],
    ["is returned unstarted", { type: "unclaim", queue, locks: [{ id: "j0", token: "t" }] }, 0],
    ["is given back", { type: "giveBack", queue, id: "j0", token: "t" }, 0],
  ])("fails a job that %s", (_, command, afterMs) => {
    const jobs = cancelled();
    jobs.host.nowMs += afterMs;
    jobs.run(command);
    expect(jobs.job("j0")).toMatchObject({ state: "waiting", deferredFailure: "not needed" });
  });
});

describe("limits (rule J4)", () => {
  const parent = newJob("p", { waitsForChildren: true });

  test.each([
    ["maxJobBytes", 100, [parent, newJob("c", { ...under("p"), data: new Uint8Array(95) })]],
    ["maxJobs", 3, [parent, ...many(2, under("p"))]],
    ["maxKeptJobBytes", 500, [parent, newJob("c", { data: new Uint8Array(500) })]],
    ["maxJobRecords", 2, [parent, ...many(2, under("p"))]],
    ["maxJobQueues", 2, [newJob("a", { queue: "second" }), newJob("b", { queue: "third" })]],
    ["maxJobChildren", 2, [parent, ...many(3, under("p"))]],
  ] as const)("beyond %s, nothing of a flow is added", (limit, value, flow) => {
    const jobs = new TestTable({ [limit]: value });
    jobs.add(newJob("first"));
    const before = jobs.snapshot();
    expect(jobs.add(...flow)).toEqual(beyond(limit));
    expect(jobs.snapshot()).toEqual(before);
  });

  test("a full shard finishes and removes jobs, and then takes new ones", () => {
    const jobs = new TestTable({ maxJobs: 3, maxKeptJobBytes: 1000 });
    jobs.add(...many(3));
    expect(jobs.add(newJob("more"))).toEqual(beyond("maxJobs"));
    jobs.claim(3);
    for (const { id } of many(3)) jobs.run(finishOf(id, { value: new Uint8Array(1000) }));
    expect(jobs.ids("completed")).toHaveLength(3);
    jobs.run({ type: "remove", queue, id: "j0", what: "job" });
    expect(jobs.add(newJob("more"))).toEqual(beyond("maxKeptJobBytes"));
    jobs.run({ type: "pause", queue, paused: true });
    jobs.run({ type: "obliterate", queue, force: false });
    expect(jobs.table.store.bytes).toBe(0);
    expect(jobs.add(newJob("more")).type).toBe("added");
  });

  test("a scheduler goes on when the shard is full", () => {
    const jobs = new TestTable({ maxJobs: 10 });
    jobs.run({ type: "setScheduler", ...ITERATION, ...TEMPLATE, everyMs: 100 });
    jobs.add(...many(9));
    const advanced = jobs.run({ type: "advanceScheduler", ...ITERATION, producer: `repeat:s:${WALL_MS}` });
    expect(advanced).toEqual({ type: "scheduled", id: `repeat:s:${WALL_MS + 100}`, delayMs: 100 });
  });

  test("a scheduler that even the reserve cannot hold goes on after its job has stalled, however often", () => {
    const jobs = new TestTable({ maxJobs: 2 });
    const id = `repeat:s:${WALL_MS}`;
    const advance = (): JobResult => jobs.run({ type: "advanceScheduler", ...ITERATION, producer: id });
    jobs.run({ type: "setScheduler", ...ITERATION, ...TEMPLATE, everyMs: 100 });
    jobs.add(newJob("later", { delayMs: 1 }));
    // A Worker that cannot advance a scheduler leaves the job alone.
    for (let stalls = 0; stalls < 3; stalls++) {
      expect([jobs.claim(1), advance()]).toEqual([[id], beyond("maxJobs")]);
      jobs.host.nowMs += 1000;
      jobs.run(CHECK_STALLS);
    }
    jobs.run({ type: "remove", queue, id: "later", what: "job" });
    expect([jobs.claim(1), advance().type, jobs.job(id)!.deferredFailure]).toEqual([[id], "scheduled", undefined]);
  });

  test("a job whose result is too large can still fail, with any reason", () => {
    const jobs = new TestTable({ maxJobBytes: 100, maxJobNoteBytes: 10 });
    const large = bytes("x".repeat(101));
    jobs.add(newJob("a"));
    jobs.claim(1);
    expect(jobs.run({ type: "setProgress", queue, id: "a", progress: large })).toEqual(beyond("maxJobNoteBytes"));
    expect(jobs.run(finishOf("a", { value: large }))).toEqual(beyond("maxJobBytes"));
    jobs.run(finishOf("a", { state: "failed", value: large, stacktrace: large }));
    expect(jobs.job("a")).toMatchObject({ failedReason: large.subarray(0, 10), stacktrace: undefined });
  });

  test("a log that is full takes a row only if it drops one", () => {
    const jobs = new TestTable({ maxJobLogRows: 1 });
    const log = (keep?: number): JobResult => jobs.run({ type: "log", queue, id: "a", row: bytes("row"), keep });
    jobs.add(newJob("a"));
    expect([log(), log(), log(1)]).toEqual([counted(1), beyond("maxJobLogRows"), counted(1)]);
  });

  test("a claim and an answer end with the job that fills them", () => {
    const jobs = new TestTable({ maxAnswerBytes: 1500 });
    jobs.add(...many(3, { data: new Uint8Array(1000) }));
    expect(jobs.claim(3)).toEqual(["j0", "j1"]);
    expect(jobs.ask({ type: "jobs", queue, ids: ["j0", "j1", "j2"] }).jobs).toHaveLength(2);
  });
});

describe("bounded work (rule J5)", () => {
  const STEP = 10;
  const SWEEP = { type: "sweep", queue, untilMs: undefined, limit: undefined, cursor: undefined } as const;

  /** Repeats a command as the adapter does. No step may change more than twice `STEP` jobs. @returns the steps */
  function repeat(jobs: TestTable, first: JobCommand, between = (): unknown => undefined): number {
    for (let steps = 1, command = first; steps < 100; steps++) {
      const { size, sequence } = jobs.table.tables.jobs;
      const result = jobs.run(command);
      expect(size - jobs.table.tables.jobs.size).toBeLessThanOrEqual(2 * STEP);
      expect(jobs.table.tables.jobs.sequence - sequence).toBeLessThanOrEqual(2 * STEP);
      if (result.type === "swept" && result.cursor)
        command = { ...(first as CommandOf<"sweep">), cursor: result.cursor };
      else if (result.type !== "ids" || !result.more) return steps;
      between();
    }
    throw new Error("the command never ended");
  }

  function filled(count: number, changes?: Partial<NewJob>): TestTable {
    const jobs = new TestTable({ maxJobsPerStep: STEP });
    jobs.add(...many(count, changes));
    return jobs;
  }

  test("a drain ends beside a faster producer, and spares its jobs", () => {
    const jobs = filled(45);
    let round = 0;
    const produce = (): unknown => jobs.add(...many(20, {}, `new${round}-`), newJob(`new${round++}`, { lifo: true }));
    expect(repeat(jobs, { ...SWEEP, action: "drain", state: "waiting" }, produce)).toBe(5);
    expect(jobs.ids("waiting").filter((id) => id.startsWith("new"))).toHaveLength(4 * 21);
    expect(jobs.table.tables.jobs.size).toBe(4 * 21);
  });

  test("a clean misses no job while workers take those that it has spared, and emits one event", () => {
    const jobs = filled(25, { timestamp: WALL_MS + 1 });
    jobs.add(...many(25, {}, "old"));
    const after = jobs.ask({ type: "events", queue, after: undefined }).last;
    let claims = 2;
    repeat(
      jobs,
      { ...SWEEP, action: "clean", state: "waiting", untilMs: WALL_MS },
      () => claims-- > 0 && jobs.claim(1),
    );
    expect(jobs.ids("waiting")).toEqual(
      many(25)
        .slice(2)
        .map(({ id }) => id),
    );
    const { events } = jobs.ask({ type: "events", queue, after });
    expect(events.map(({ event }) => event).slice(2)).toEqual([{ event: "cleaned", count: 25 }]);
  });

  test("promotion, the check for stalls and retention each leave their rest to the next command", () => {
    const jobs = filled(25, { delayMs: 1 });
    expect([1, 2, 3].map(() => jobs.claim(99, {}, WALL_MS + 1).length)).toEqual([10, 10, 5]);
    jobs.host.nowMs += 1000;
    expect(repeat(jobs, { ...CHECK_STALLS, intervalMs: 5000 })).toBe(3);
    const ids = jobs.claim(99);
    for (const id of ids.slice(2)) jobs.run(finishOf(id));
    jobs.run(finishOf(ids[0] ?? "", { keepCount: 5 }));
    expect(jobs.ids("completed")).toHaveLength(14);
    jobs.run(finishOf(ids[1] ?? "", { keepCount: 5 }));
    expect(jobs.ids("completed")).toHaveLength(5);
  });

  test.each([
    [LEVEL_0_4, 4],
    [LEVEL_0_4 - 1, 3],
  ])("at level %d, a wide tree is removed in %d steps, and no parent is released between them", (level, steps) => {
    const jobs = new TestTable({ maxJobsPerStep: STEP }, level);
    jobs.add(newJob("root", { waitsForChildren: true }), ...many(3, { ...under("root"), waitsForChildren: true }, "p"));
    for (const id of ["p0", "p1", "p2"]) jobs.add(...many(10, under(id), `${id}-`));
    const check = (): void => expect(jobs.ids("waiting").filter((id) => !id.includes("-"))).toEqual([]);
    expect(repeat(jobs, { type: "remove", queue, id: "root", what: "tree" }, check)).toBe(steps);
    expect(jobs.table.tables.jobs.size + jobs.table.tables.children.size).toBe(0);
  });

  test.each<JobCommand>([
    { type: "remove", queue, id: "j0", what: "tree" },
    { type: "obliterate", queue, force: false },
  ])("a long chain of parents is removed in steps by $type", (command) => {
    const jobs = new TestTable({ maxJobsPerStep: STEP });
    jobs.add(
      ...many(60).map(({ id }, at) => newJob(id, { waitsForChildren: at < 59, ...(at > 0 && under(`j${at - 1}`)) })),
    );
    jobs.run({ type: "pause", queue, paused: true });
    expect(repeat(jobs, command)).toBeGreaterThan(2);
    expect(jobs.table.tables.jobs.size).toBe(0);
  });

  test("a job's way neither reads nor counts the other jobs, however many wait or are kept", () => {
    const workWith = (others: number): number => {
      const jobs = new TestTable();
      jobs.add(...many(2 * others), ...inGroup("a", others));
      for (const id of jobs.claim(others)) jobs.run(finishOf(id));
      const counts = [spyOn(jobs.table.tables.jobs, "count"), spyOn(jobs.table.tables.lines, "count")];
      const before = jobs.table.work;
      jobs.add(newJob("one"), newJob("two", { group: { id: "a", limits: undefined } }));
      hasWork(jobs);
      jobs.run(finishOf(jobs.claim(1).join()));
      for (const count of counts) expect(count).not.toHaveBeenCalled();
      return jobs.table.work - before;
    };
    expect(workWith(50)).toBe(workWith(2));
  });
});

describe("an operator", () => {
  test("sees each queue's counts, totals and oldest job", () => {
    const jobs = new TestTable();
    jobs.add(newJob("other", { queue: "r", delayMs: 10 }), ...many(3), newJob("hidden", { queue: "a" }));
    jobs.claim(2);
    jobs.run(finishOf("j0", { keepCount: 0 }));
    jobs.run(finishOf("j1", { state: "failed" }));
    jobs.host.nowMs += 70;
    const { queues } = jobs.ask({
      type: "queues",
      startsWith: "bull:",
      after: "bull:a",
      limit: 5,
      wallMs: WALL_MS + 50,
    });
    expect(queues).toMatchObject([
      {
        name: "bull:q",
        counts: { waiting: 1, completed: 0, failed: 1 },
        totals: { completed: 1, failed: 1 },
        oldestWaitingMs: 70,
      },
      { name: "bull:r", counts: { delayed: 1 }, oldestWaitingMs: 40 },
    ]);
  });

  test("sees the latest failures, with reasons that are cut between characters", () => {
    const jobs = new TestTable();
    jobs.add(...many(3));
    for (const id of jobs.claim(3)) jobs.run(finishOf(id, { state: "failed", value: bytes("€".repeat(400)) }));
    const failure = { name: "send", reason: "€".repeat(341), attemptsMade: 1, finishedOn: WALL_MS };
    expect(jobs.ask({ type: "failures", queue, limit: 2 }).failures).toEqual([
      { id: "j2", ...failure },
      { id: "j1", ...failure },
    ]);
  });
});

test("a listener misses no event of a queue that was obliterated and used again", () => {
  const jobs = new TestTable();
  jobs.add(...many(5));
  const after = jobs.ask({ type: "events", queue, after: undefined }).last;
  jobs.run({ type: "pause", queue, paused: true });
  jobs.run({ type: "obliterate", queue, force: false });
  jobs.add(newJob("a"));
  expect(jobs.ask({ type: "events", queue, after }).events.map(({ event }) => event.event)).toEqual([
    "added",
    "waiting",
  ]);
});

test("a scheduler that is replaced while its promoted job runs keeps that job, and its next one is due in time", () => {
  const jobs = new TestTable();
  const set = { type: "setScheduler", ...ITERATION, ...TEMPLATE, everyMs: undefined } as const;
  const first = `repeat:s:${WALL_MS + 10}`;
  const second = `repeat:s:${WALL_MS + 11}`;
  jobs.run(set);
  jobs.run({ type: "promote", queue, id: first });
  jobs.claim(1);
  jobs.run({ type: "advanceScheduler", ...ITERATION, nextMs: WALL_MS + 20, producer: first });
  expect(jobs.run(set)).toEqual({ type: "scheduled", id: second, delayMs: 10 });
  expect([jobs.ids("active"), jobs.ids("delayed")]).toEqual([[first], [second]]);
  expect(jobs.run({ type: "remove", queue, id: second, what: "job" })).toEqual(refuse("belongsToScheduler"));
});

test.each([
  [FEATURE_LEVEL, [`repeat:s:${WALL_MS + 21}`]],
  [BASE_LEVEL, []],
])("at level %d, a cron scheduler that is set again after two promotions goes on with %j", (level, delayed) => {
  const jobs = new TestTable({}, level);
  const set = { type: "setScheduler", ...ITERATION, ...TEMPLATE, everyMs: undefined, nextMs: WALL_MS + 10 } as const;
  const runNow = (idMs: number, nextMs: number): void => {
    const producer = `repeat:s:${WALL_MS + idMs}`;
    jobs.run({ type: "promote", queue, id: producer });
    jobs.claim(1);
    jobs.run({ type: "advanceScheduler", ...ITERATION, nextMs: WALL_MS + nextMs, producer });
  };
  jobs.run(set);
  runNow(10, 20);
  runNow(20, 30);
  jobs.run(set);
  runNow(11, 20);
  expect(jobs.ids("delayed")).toEqual(delayed);
});

test("the figures of one queue, and the empty page that greets a shard, need no look at the others", () => {
  const jobs = new TestTable();
  jobs.add(newJob("a"), newJob("a", { queue: "q2" }));
  const scans = spyOn(jobs.table.tables.queues, "range");
  const first = (limit: number) => jobs.ask({ type: "queues", startsWith: "bull:q", after: "", limit, wallMs: 0 });
  expect([first(0).queues, first(1).queues]).toMatchObject([[], [{ name: "bull:q" }]]);
  expect(scans).not.toHaveBeenCalled();
});

test.each([
  [LEVEL_0_4, 0],
  [LEVEL_0_4 - 1, 5],
])("at level %d, a queue's rate limit admits %d more jobs after the worker's own window", (level, more) => {
  const jobs = new TestTable({}, level);
  const limiter = { max: 100, durationMs: 1000 };
  const fields = Object.entries({ max: "5", duration: "60000" }).map(([name, value]) => ({ name, value }));
  jobs.run({ type: "setMeta", queue, fields });
  jobs.add(...many(30));
  expect(jobs.claim(30, { limiter })).toHaveLength(5);
  jobs.host.nowMs += 1000;
  expect(jobs.claim(30, { limiter })).toHaveLength(more);
});

test("large events give way only when those of the shard reach their limit, and an answer reads few of them", () => {
  const jobs = new TestTable({ maxJobEventBytes: 3000, maxShardEventBytes: 30_000, maxAnswerBytes: 1500 });
  const { events } = jobs.table.tables;
  const publish = (): unknown => jobs.run({ type: "publishEvent", queue, fields: ["x".repeat(1000)], keep: 10_000 });
  Array.from({ length: 25 }, publish);
  expect(events.size).toBe(25);
  using reads = spyOn(jobEvent, "read");
  expect(jobs.ask({ type: "events", queue, after: 0 }).events).toHaveLength(2);
  expect(reads.mock.calls.length).toBeLessThan(6);
  Array.from({ length: 25 }, publish);
  expect(events.bytes).toBeLessThanOrEqual(30_000);
});
