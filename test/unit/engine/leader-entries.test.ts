import { expect, test } from "bun:test";
import { LeaderEntries } from "../../../src/engine/consensus/leader-entries.ts";
import { FIRST_FEATURE_LEVEL, MOMENT_LEVEL } from "../../../src/kernel/feature-level.ts";

/** Returns the kinds of the entries that an established leader proposes. Its no-op is entry 9, the first of term 2. */
function proposalsAt(appliedIndex: number): string[] {
  const kinds: string[] = [];
  const log = { appliedIndex, lastIndex: 9, term: (index: number) => (index < 9 ? 1 : 2) };
  const raft = { established: true, term: 2, log, propose: (kind: string) => (kinds.push(kind), "accepted") };
  const features = { ceiling: () => MOMENT_LEVEL, common: () => MOMENT_LEVEL, policy: { wallMs: () => 1 } };
  const machine = { featureLevel: FIRST_FEATURE_LEVEL };
  new LeaderEntries(raft as never, machine as never, { takesTime: true }, { features } as never).raiseFeatureLevel(0);
  return kinds;
}

test("the leader of a new group raises the level and logs the time", () => {
  expect(proposalsAt(9)).toEqual(["feature", "time"]);
});

// A second time would move the tokens of a cluster that was founded with `--numbers-from 1`.
test("a restarted leader that still replays its log does not take its group for a new one", () => {
  expect(proposalsAt(0)).toEqual([]);
});
