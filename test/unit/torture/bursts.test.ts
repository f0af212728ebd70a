/** The checks of rule J7. */
import { describe, expect, test } from "bun:test";
import { figuresOf } from "../../torture/figures.ts";
import type { BurstRecord, RunRecord } from "../../torture/history.ts";
import { broken } from "./records.ts";

type Changes = Partial<BurstRecord>;

const LATE = { from_us: 600, to_us: 600 };
const OTHER = { worker: "b" };

function note(event: BurstRecord["event"], changes: Changes = {}): BurstRecord {
  return { type: "burst", n: 0, event, queue: "q", worker: "a", from_us: 0, to_us: 0, ...changes };
}

function steps(...events: BurstRecord["event"][]): (job: number, changes?: Changes) => BurstRecord[] {
  return (job, changes) =>
    events.map((event) => note(event, { job, starts: 1, attempts: 0, stalls: 0, lock_us: 1_000, ...changes }));
}

const claims = steps("claimed");
const runs = steps("claimed", "fetched", "started");
const returns = steps("claimed", "returning", "returned");
const kept = (changes?: Changes) => steps("kept")(1, { attempts: 1, ...changes });
const splits = (...split: number[]) => note("split", { count: 12, split });

describe("the burst checks", () => {
  test("find a start out of order, also after the Worker's own return", () => {
    const rule = ["a Worker starts jobs in the queue's order"];
    expect(broken(...runs(2), ...runs(1, LATE))).toEqual(rule);
    expect(broken(...returns(1), ...runs(2), ...runs(1, LATE))).toEqual(rule);
  });

  test("let later jobs pass one that has stalled, has failed or was with another Worker", () => {
    for (const changes of [{ stalls: 1 }, { attempts: 1 }, OTHER])
      expect(broken(...runs(2), ...runs(1, { ...LATE, ...changes }))).toEqual([]);
    expect(broken(...returns(1, OTHER), ...runs(2), ...runs(1, LATE))).toEqual([]);
  });

  test("find a start before its claim, with another Worker's claim or after a return", () => {
    for (const before of [[], claims(1, OTHER), returns(1)]) {
      expect(broken(...before, ...steps("started", "claimed")(1))).toEqual([
        "a job starts after its claim is committed",
      ]);
    }
  });

  test.each(["extended", "returned"] as const)(
    "find a job that cannot be %s, unless its lock may have ended",
    (event) => {
      const refusal = note(event, { job: 1, is_refused: true });
      expect(broken(...claims(1), refusal)).toEqual(["a job's token holds its lock"]);
      expect(broken(...claims(1), ...claims(1, { ...LATE, starts: 2 }), { ...refusal, ...LATE })).toEqual([]);
    },
  );

  test("find a job that a quiet Worker keeps, unless a request has failed", () => {
    expect(broken(...claims(1), note("quiet"))).toEqual(["no job waits in a Worker without a slot"]);
    expect(broken(...claims(1), note("failed"), note("quiet"))).toEqual([]);
    expect(broken(...runs(1), ...returns(2), ...claims(3, OTHER), note("quiet"))).toEqual([]);
  });

  test.each([{ starts: 2 }, { starts: 2, attempts: 2 }])("find the counters %j after one run", (counters) => {
    expect(broken(...returns(1), ...runs(1), ...kept(counters))).toEqual(["a returned job spends no attempt"]);
  });

  test("find a stall after a return, unless another lock may have ended", () => {
    expect(broken(...returns(1), ...runs(1, { stalls: 1 }))).toEqual(["a returned job spends no stall"]);
    expect(broken(...returns(1), ...runs(1, { stalls: 1, ...LATE }))).toEqual([]);
  });

  test("require that the rate limit counts exactly the attempts and stalls", () => {
    const counts = (count: number) =>
      broken(...returns(1), ...runs(1), ...kept({ starts: 2, stalls: 1 }), note("counted", { count }));
    expect([1, 2, 3].map(counts)).toEqual([["a returned job spends no rate"], [], ["a returned job spends no rate"]]);
  });

  test("find too large a share, and mostly uneven splits only in a simulated run", () => {
    const rule = ["idle Workers split a burst evenly"];
    const simulated = { type: "run", network: "virtual", nodes: [], faults: [] } as unknown as RunRecord;
    const [even, uneven] = [splits(4, 3, 3, 2), splits(6, 3, 3, 0)];
    expect(broken(note("share", { count: 4 }), even)).toEqual(rule);
    expect(broken(note("share", { count: 3 }), uneven)).toEqual([]);
    expect(broken(simulated, even, uneven, uneven)).toEqual(rule);
    expect(broken(simulated, even, even, uneven)).toEqual([]);
  });
});

test("the figures count shares and confirmed returns", () => {
  const records = [note("share"), ...runs(1), ...returns(2), ...returns(3, { is_refused: true }), splits(12, 0)];
  expect(figuresOf(records, []).bursts).toEqual({ shares: 1, starts: 1, "returned jobs": 1, "uneven splits": 1 });
});
