import { expect, test } from "bun:test";
import { nodeLimits } from "../../../../src/node/limits.ts";
import { SearchPacer } from "../../../../src/node/server/plumbing/search/pacer.ts";

const STEP_MS = 4;

/** A node in virtual time that applies `entriesPerSecond` while no step runs. */
function node(entriesPerSecond: number) {
  const time = { nowMs: 0, idleMs: 0, steps: 0 };
  const after = (delayMs: number, run: () => void) => {
    time.nowMs += delayMs;
    time.idleMs += delayMs;
    queueMicrotask(run);
    return () => {};
  };
  const clock = { monotonicMs: () => time.nowMs, wallMs: () => 0, after, defer: (run: () => void) => after(0.1, run) };
  const pacer = new SearchPacer(clock, () => Math.floor((time.idleMs * entriesPerSecond) / 1_000));
  const step = async () => {
    time.nowMs += STEP_MS;
    time.steps++;
    return true;
  };
  return { pacer, time, step, share: () => (time.steps * STEP_MS) / time.nowMs };
}

test.each([
  [0, 0.9, 1],
  [50, 0.6, 1],
  [500, 0.05, 0.1],
  [20_000, 0.05, 0.1],
])("beside %d entries a second, searches get between %p and %p of the node's time", async (rate, least, most) => {
  const { pacer, step, share } = node(rate);
  for (let round = 0; round < 5; round++) await Promise.all([pacer.run(step, false), pacer.run(step, false)]);
  expect(share()).toBeWithin(least, most);
});

test("a request ends after its time, with steps left", async () => {
  const { pacer, step, time } = node(0);
  await pacer.run(step, false);
  expect(time.nowMs).toBeWithin(nodeLimits.maxSearchMs, nodeLimits.maxSearchMs + 2 * STEP_MS);
});

test("a failed step does not hold up the next search", async () => {
  const { pacer } = node(0);
  const failed = pacer.run(() => Promise.reject(new Error("no leader")), false).catch((error: Error) => error.message);
  await pacer.run(async () => false, false);
  expect(await failed).toBe("no leader");
});

test("one search too many is refused", async () => {
  const { pacer } = node(0);
  const all = Array.from({ length: nodeLimits.maxSearches + 1 }, () => pacer.run(async () => false, false));
  expect((await Promise.allSettled(all)).filter(({ status }) => status === "rejected")).toHaveLength(1);
});
