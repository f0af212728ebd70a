import { expect, test } from "bun:test";
import { LeaderEntries } from "../../../../src/node/engine/consensus/leader-entries.ts";
import { BASE_LEVEL, decodeFeatureLevel, FIRST_FEATURE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";

/** A leader, and the kinds of the entries that it proposes. Its no-op is entry 9, the first of term 2. */
function leaderAt(appliedIndex: number, nowMs = () => 0, established = true, featureLevel = FIRST_FEATURE_LEVEL) {
  const kinds: string[] = [];
  const log = { appliedIndex, lastIndex: 9, term: (index: number) => (index < 9 ? 1 : 2) };
  const levels: number[] = [];
  const propose = (kind: string, payload: Uint8Array) => {
    kinds.push(kind);
    if (kind === "feature") levels.push(decodeFeatureLevel(payload));
    return "accepted";
  };
  const raft = { role: "leader", established, term: 2, log, propose };
  const features = {
    ceiling: (): number => BASE_LEVEL,
    common: (): number => BASE_LEVEL,
    policy: { wallMs: () => 1 },
  };
  const machine = { featureLevel };
  const entries = new LeaderEntries(raft as never, machine as never, { takesTime: true }, { features, nowMs } as never);
  entries.leaderChanged(nowMs());
  entries.raiseFeatureLevel(0);
  return { entries, raft, features, log, kinds, levels };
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
  expect(entries.awaitsBaseLevel()).toBe(true);
  log.appliedIndex = 9;
  expect(entries.awaitsBaseLevel()).toBe(true);
  entries.raiseFeatureLevel(0);
  expect([kinds, entries.awaitsBaseLevel()]).toEqual([["feature", "time"], false]);
});

test("a new group holds its commands while slow disks delay the commit of its leader's first entry", () => {
  let nowMs = 0;
  const { entries, raft, log, kinds } = leaderAt(8, () => nowMs, false);
  nowMs = 10_000;
  expect(entries.awaitsBaseLevel()).toBe(true);
  raft.established = true;
  log.appliedIndex = 9;
  expect(entries.awaitsBaseLevel()).toBe(true);
  entries.raiseFeatureLevel(0);
  expect([kinds, entries.awaitsBaseLevel()]).toEqual([["feature", "time"], false]);
});

test("a new shard holds its commands until the control group has reached the base level", () => {
  let nowMs = 0;
  const { entries, raft, features, kinds } = leaderAt(9, () => nowMs, false);
  nowMs = 10_000;
  raft.established = true;
  features.ceiling = () => BASE_LEVEL - 1;
  entries.raiseFeatureLevel(1);
  expect(kinds).toEqual([]);
  expect(entries.awaitsBaseLevel()).toBe(true);
});

// A later entry of the log may be one that stops the group.
test("a leader raises an old group only after it has replayed the log, and logs no time", () => {
  const { entries, log, kinds } = leaderAt(8, () => 0, true, BASE_LEVEL - 1);
  expect(kinds).toEqual([]);
  log.appliedIndex = 9;
  entries.raiseFeatureLevel(0);
  expect(kinds).toEqual(["feature"]);
});

// A node of the last release with an outdated hold announces less while it catches up.
test("a new shard rises straight to the base level, even if a replica announces less", () => {
  const { entries, raft, features, levels } = leaderAt(9, () => 0, false);
  raft.established = true;
  features.common = () => BASE_LEVEL - 1;
  entries.raiseFeatureLevel(1);
  expect(levels).toEqual([BASE_LEVEL]);
});
