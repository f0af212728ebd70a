// The steps of a search, counted in pages (rule J11).
import { expect, test } from "bun:test";
import type { JobState } from "../../../../src/core/jobs/fields.ts";
import type { SearchCursor } from "../../../../src/core/jobs/search-fields.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { ShardState } from "../../../../src/core/shard/state.ts";
import { MemoryPages } from "../../../../src/core/shard/page-store.ts";
import { bytes, finishOf, newJob, NO_CONDITIONS, TestTable, under } from "../../../support/jobs/test-table.ts";
import { variedSeeds } from "../../../support/seed.ts";

const ALL: JobState[] = ["delayed", "waiting", "active", "failed", "completed"];

function step(jobs: TestTable, cursor: SearchCursor | undefined, limit = 1_000, queue = "q", isNewestFirst = false) {
  const filter = { states: ALL, id: undefined, name: undefined, content: { ...NO_CONDITIONS, text: "needle" } };
  return jobs.ask({ type: "search", queue, filter, wanted: "jobs", isNewestFirst, limit, cursor });
}

function fill(jobs: TestTable, count: number, queue: string, delayOf: (at: number) => number): void {
  for (let from = 0; from < count; from += 500) {
    const dataOf = (at: number) => bytes(JSON.stringify((at % 500 === 0 ? "needle" : "hay").padEnd(1_000)));
    jobs.add(...Array.from({ length: 500 }, (_, at) => newJob("", { queue, data: dataOf(at), delayMs: delayOf(at) })));
  }
}

/** Searches to the end. @returns the matches, and the bytes of bodies that each step has loaded */
function searchAll(jobs: TestTable, queue = "q"): { found: number; loaded: number[] } {
  const { host } = jobs;
  const [loaded, pages] = [[] as number[], new Map<number, number>()];
  const sum = () => pages.values().reduce((total, size) => total + size, 0);
  host.loadBodies = (id) => (pages.set(id, host.load(id).length), host.load(id));
  host.withOwnPageCache = (read) => read(sum);
  for (let cursor: SearchCursor | undefined, found = 0; ; pages.clear()) {
    const answer = step(jobs, cursor, 1_000, queue);
    found += answer.jobs.length;
    loaded.push(sum());
    if ((cursor = answer.cursor) === undefined) return { found, loaded };
  }
}

const total = (sizes: number[]) => sizes.reduce((sum, size) => sum + size, 0);

test.each([2_500, 25_000])(
  "a search of %d jobs with random delays loads each page about once, in bounded steps",
  (count) => {
    const [jobs, prng] = [new TestTable(), new Prng(1)];
    fill(jobs, count, "q", () => 1 + prng.int(1e9));
    const { found, loaded } = searchAll(jobs);
    expect(found).toBe(count / 500);
    expect(total(loaded)).toBeLessThan(1.1 * jobs.table.store.bytes);
    expect(Math.max(...loaded)).toBeLessThan(limits.maxSearchStepBytes + 2 * limits.pageBytes);
  },
);

test("a search of a small queue leaves the pages of a large one alone", () => {
  const jobs = new TestTable();
  fill(jobs, 5_000, "large", () => 0);
  fill(jobs, 500, "q", () => 0);
  fill(jobs, 5_000, "large", () => 0);
  expect(total(searchAll(jobs).loaded)).toBeLessThan(jobs.table.store.bytes / 10);
});

test.each(variedSeeds(0, 20).flatMap((seed) => [[seed, false] as const, [seed, true] as const]))(
  "a search misses no job while pages are compacted and replicas change (seed %d, newest first: %p)",
  (seed, isNewestFirst) => {
    const prng = new Prng(seed);
    let jobs = new TestTable({ pageBytes: 1024 });
    const addSome = (stem: string, count: number) => {
      const ids = Array.from({ length: count }, (_, at) => `${stem}-${at}`);
      jobs.add(...ids.map((id) => newJob(id, { data: bytes(`"needle ${"x".repeat(prng.int(200))}"`) })));
      return ids;
    };
    const first = addSome("first", 400);
    const kept = first.filter(() => prng.chance(0.2));
    const doomed = first.filter((id) => !kept.includes(id));
    const found = new Set<string>();
    for (let cursor: SearchCursor | undefined, round = 0; round === 0 || cursor !== undefined; round++) {
      const answer = step(jobs, cursor, 1 + prng.int(4), "q", isNewestFirst);
      for (const { view } of answer.jobs) found.add(view.id);
      ({ cursor } = answer);
      for (let count = 0; count < 12 && doomed.length > 0; count++) {
        jobs.run({ type: "remove", queue: "q", id: doomed.splice(prng.int(doomed.length), 1)[0]!, what: "job" });
      }
      if (round < 60) doomed.push(...addSome(`later${round}`, 6));
      for (const id of jobs.claim(2)) jobs.run(finishOf(id));
      if (!isNewestFirst) jobs.run({ type: "setData", queue: "q", id: prng.pick(kept), data: bytes('"needle"') });
      if (prng.chance(0.1)) jobs = jobs.restored();
    }
    expect(kept.filter((id) => !found.has(id))).toEqual([]);
  },
);

test.each([1, 7, 1_000])("a search for the newest, %d at a time, has each job once while others are added", (limit) => {
  const jobs = new TestTable({ pageBytes: 1024 });
  const add = (id: string) => jobs.add(newJob(id, { data: bytes('"needle"') }));
  const ids = Array.from({ length: 300 }, (_, at) => `job-${at}`);
  ids.forEach(add);
  const found: string[] = [];
  for (let cursor: SearchCursor | undefined; found.length === 0 || cursor !== undefined; add(`later-${found.length}`)) {
    const answer = step(jobs, cursor, limit, "q", true);
    found.push(...answer.jobs.map(({ view }) => view.id));
    ({ cursor } = answer);
  }
  expect(found).toEqual(ids.toReversed());
});

test("a search for the newest misses no job of a page that is sealed and compacted while it is there", () => {
  const jobs = new TestTable({ pageBytes: 4096 });
  const ids = Array.from({ length: 10 }, (_, at) => `job-${at}`);
  jobs.add(...ids.map((id) => newJob(id, { data: bytes('"needle"') })));
  const answers = [step(jobs, undefined, 3, "q", true)];
  const others = Array.from({ length: 600 }, (_, at) => `other-${at}`);
  jobs.add(...others.map((id) => newJob(id, { data: bytes(`"${"x".repeat(100)}"`) })));
  for (const [at, id] of others.entries())
    if (at < 30 || at % 3 > 0) jobs.run({ type: "remove", queue: "q", id, what: "job" });
  while (answers.at(-1)!.cursor !== undefined) answers.push(step(jobs, answers.at(-1)!.cursor, 3, "q", true));
  expect(new Set(answers.flatMap((answer) => answer.jobs.map(({ view }) => view.id)))).toEqual(new Set(ids));
});

test("a bulk action skips a job that has moved since the search", () => {
  const jobs = new TestTable();
  jobs.add(newJob("a"), newJob("b"));
  for (const id of jobs.claim(2)) jobs.run(finishOf(id, { state: "failed" }));
  const filter = { states: ALL, id: undefined, name: undefined, content: NO_CONDITIONS };
  const { places } = jobs.ask({
    type: "search",
    queue: "q",
    filter,
    wanted: "places",
    isNewestFirst: false,
    limit: 10,
    cursor: undefined,
  });
  jobs.run({
    type: "retry",
    queue: "q",
    id: "a",
    state: "failed",
    lifo: false,
    resetsMade: false,
    resetsStarted: false,
  });
  for (const id of jobs.claim(1)) jobs.run(finishOf(id, { state: "failed" }));
  jobs.run({ type: "actOnMatches", queue: "q", action: "remove", places });
  expect(jobs.ids("failed")).toEqual(["a"]);
});

test("a bulk removal takes a parent that the removal of its child releases", () => {
  const jobs = new TestTable();
  jobs.add(newJob("parent", { waitsForChildren: true }), newJob("child", under("parent")));
  const states = ["waiting", "waiting-children"] as const;
  const filter = { states, id: undefined, name: undefined, content: NO_CONDITIONS };
  const { places } = jobs.ask({
    type: "search",
    queue: "q",
    filter,
    wanted: "places",
    isNewestFirst: false,
    limit: 10,
    cursor: undefined,
  });
  expect(jobs.run({ type: "actOnMatches", queue: "q", action: "remove", places })).toEqual({ type: "count", count: 2 });
});

test("a scan evicts no page from the shard's cache", () => {
  const pages = new MemoryPages();
  const state = new ShardState(limits, pages);
  const ids = Array.from({ length: 40 }, () => state.store(new Uint8Array(limits.pageBytes)));
  state.loadBodies(ids[0]!);
  state.withOwnPageCache(() => ids.map((id) => state.loadBodies(id)));
  pages.close();
  expect(state.loadBodies(ids[0]!)).toHaveLength(limits.pageBytes);
});
