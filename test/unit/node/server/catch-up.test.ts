import { expect, test } from "bun:test";
import { CatchUp, describeBehind } from "../../../../src/node/server/plumbing/groups/catch-up.ts";

const TIMEOUT_MS = 4_000;
const HOUR_MS = 3_600_000;

function restarted(reached: readonly number[]) {
  const raft = {
    leader: 0,
    log: { lastIndex: 9, appliedIndex: 0 },
    snapshots: {},
    configuration: { voters: [1, 2, 3] },
  };
  const shard = { group: 1, ingress: { isRegistered: false }, raft, isApplying: false };
  const hosts = [{ ingress: { isRegistered: true } }, shard];
  const catchUp = new CatchUp(
    () => hosts as never,
    (replica) => reached.includes(replica),
    TIMEOUT_MS,
  );
  expect(catchUp.behind(1)).toEqual([{ shard: 1, appliedIndex: 0, lastIndex: 9, isElecting: true }]);
  return { shard, catchUp, isReady: (nowMs: number) => catchUp.behind(nowMs).length === 0 };
}

// Rule D11.
test("a node that has stopped waiting for a shard becomes unready for its replay, but not for a passing leader", () => {
  const { shard, isReady } = restarted([1]);
  expect(isReady(5_000)).toBe(true);
  shard.raft.leader = 2;
  expect(isReady(HOUR_MS)).toBe(true);
  shard.isApplying = true;
  expect(isReady(HOUR_MS + 100)).toBe(false);
  shard.ingress.isRegistered = true;
  expect(isReady(HOUR_MS + 200)).toBe(true);
});

test("a slow election is waited for longer while a majority of the shard is up, but not without end", () => {
  const { isReady } = restarted([1, 3]);
  expect([isReady(2 * TIMEOUT_MS), isReady(10 * TIMEOUT_MS)]).toEqual([false, true]);
});

test("the reason tells an election from a replay", () => {
  const { shard, catchUp } = restarted([1, 3]);
  expect(catchUp.behind(2).map(describeBehind)).toEqual(["shard 1 has no leader yet"]);
  shard.isApplying = true;
  expect(catchUp.behind(3).map(describeBehind)).toEqual(["shard 1 is catching up after the restart, at entry 0 of 9"]);
});

test("new entries in the place of those that a leader has cut do not count as a replay", () => {
  const { shard, isReady } = restarted([1]);
  expect(isReady(5_000)).toBe(true);
  Object.assign(shard.raft.log, { lastIndex: 4, appliedIndex: 4 });
  expect(isReady(6_000)).toBe(true);
  Object.assign(shard.raft.log, { lastIndex: 6 });
  shard.isApplying = true;
  expect(isReady(7_000)).toBe(true);
});
