/** How many of a node's 50 idle workers a change of their queue wakes (rule J7). */
import { expect, test } from "bun:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { NodeClock } from "../../../../src/node/io/clocks.ts";
import { IdleWorkers, type WorkSource } from "../../../../src/node/server/features/jobs/idle-workers.ts";

const STOPPED_CLOCK = { monotonicMs: () => 0, after: () => () => {} } as unknown as NodeClock;
const NO_WORK = { type: "work", isReady: false, nextDueMs: 0, isSooner: false } as const;

/** The waiting jobs that may start, and those that a pause or a limit holds back. */
type Backlog = readonly [free: number, held: number];

/** @returns for each change, how many workers it has woken */
async function wokenBy(first: Backlog, ...changes: Backlog[]): Promise<number[]> {
  let [free, held] = first;
  let notify = (): void => {};
  const source: WorkSource = {
    look: async () => ({ ...NO_WORK, isReady: free > 0 }),
    count: async () => free + held,
    changed: () => new Promise((resolve) => (notify = resolve)),
  };
  const idle = new IdleWorkers(STOPPED_CLOCK);
  let woken = 0;
  for (let at = 0; at < 50; at++) {
    void idle.wait("q", source, { wallMs: 0, sinceMs: 0, untilMs: 1, signal: undefined }, NO_WORK).then(() => woken++);
  }
  await nextTurn();
  const counts: number[] = [];
  for ([free, held] of changes) {
    woken = 0;
    notify();
    await nextTurn();
    counts.push(woken);
  }
  return counts;
}

test("a job wakes one worker, however many jobs of other groups are held back", async () => {
  expect(await wokenBy([0, 500], [1, 500], [0, 500], [1, 499])).toEqual([1, 0, 1]);
});

test("a claim does not wake a second worker for each remaining job of a burst", async () => {
  expect(await wokenBy([0, 0], [12, 0], [11, 0], [10, 0], [0, 0], [12, 0])).toEqual([12, 1, 1, 0, 12]);
});

test("the jobs that were added during a pause wake one worker each", async () => {
  expect(await wokenBy([0, 0], [0, 12], [12, 0])).toEqual([0, 12]);
});
