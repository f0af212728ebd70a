import { expect, test } from "bun:test";
import { LeaderEntries } from "../../../../src/node/engine/consensus/leader-entries.ts";
import { FIRST_FEATURE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";
import { LEVEL_0_4 } from "../../../support/levels.ts";

/** A leader, and the kinds of the entries that it proposes. Its no-op is entry 9, the first of term 2. */
function leaderAt(appliedIndex: number, nowMs = () => 0, established = true) {
  const kinds: string[] = [];
  const log = { appliedIndex, lastIndex: 9, term: (index: number) => (index < 9 ? 1 : 2) };
  const raft = { role: "leader", established, term: 2, log, propose: (kind: string) => (kinds.push(kind), "accepted") };
  const features = {
    ceiling: () => LEVEL_0_4,
    common: () => LEVEL_0_4,
    policy: { wallMs: () => 1, isFirstLevelDue: () => false },
  };
  const machine = { featureLevel: FIRST_FEATURE_LEVEL };
  const entries = new LeaderEntries(raft as never, machine as never, { takesTime: true }, { features, nowMs } as never);
  entries.leaderChanged(nowMs());
  entries.raiseFeatureLevel(0);
  return { entries, raft, features, log, kinds };
}

test("the leader of a new group raises the level and logs the time", () => {
  expect(leaderAt(9).kinds).toEqual(["feature", "time"]);
});

// A second time entry would change the fencing tokens of a cluster that was created with `--numbers-from 1`.
test("a restarted leader that still replays its log does not take its group for a new one", () => {
  expect(leaderAt(0).kinds).toEqual([]);
});

// Rule M2. A command before the time entry would get a token that an earlier cluster has used.
test("a new group holds its commands while its leader's slow disk delays the first level", () => {
  let nowMs = 0;
  const { entries, log, kinds } = leaderAt(8, () => nowMs);
  nowMs = 10_000;
  expect(entries.awaitsFirstLevel()).toBe(true);
  log.appliedIndex = 9;
  expect(entries.awaitsFirstLevel()).toBe(true);
  entries.raiseFeatureLevel(0);
  expect([kinds, entries.awaitsFirstLevel()]).toEqual([["feature", "time"], false]);
});

test("a new group holds its commands while slow disks delay the commit of its leader's first entry", () => {
  let nowMs = 0;
  const { entries, raft, log, kinds } = leaderAt(8, () => nowMs, false);
  nowMs = 10_000;
  expect(entries.awaitsFirstLevel()).toBe(true);
  raft.established = true;
  log.appliedIndex = 9;
  expect(entries.awaitsFirstLevel()).toBe(true);
  entries.raiseFeatureLevel(0);
  expect([kinds, entries.awaitsFirstLevel()]).toEqual([["feature", "time"], false]);
});

test("a new shard holds its commands for the control group's first level, but not for an initial member that is down", () => {
  let nowMs = 0;
  const { entries, raft, features, kinds } = leaderAt(9, () => nowMs, false);
  nowMs = 10_000;
  raft.established = true;
  features.ceiling = () => FIRST_FEATURE_LEVEL;
  for (const areAllUp of [true, false]) {
    features.policy.isFirstLevelDue = () => areAllUp;
    entries.raiseFeatureLevel(1);
    expect([kinds, entries.awaitsFirstLevel()]).toEqual([[], areAllUp]);
  }
});
