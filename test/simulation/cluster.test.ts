import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { SimResult } from "../../src/sim/run-seed.ts";
import { Totals } from "../../src/sim/report/totals.ts";
import { fixedSeeds, variedSeeds } from "../support/seed.ts";
import { batches, TIMEOUT_MS, run, seeds } from "./runs.ts";

setDefaultTimeout(TIMEOUT_MS);

const totals = new Totals();
afterAll(() => console.log(totals.text()));
/** Caches the figures of runs with default options, by seed. */
const figures = new Map<number, SimResult["figures"]>();

function figuresOf(seed: number): SimResult["figures"] {
  const known = figures.get(seed);
  if (known !== undefined) return known;
  const result = run({ seed });
  totals.add(result);
  figures.set(seed, result.figures);
  return result.figures;
}

describe("a simulated cluster", () => {
  for (const [first, last] of batches(seeds)) {
    test(`keeps every invariant and recovers, seeds ${first} to ${last}`, () => {
      for (let seed = first; seed <= last; seed++) figuresOf(seed);
    });
  }

  test("keeps every invariant with one and with seven nodes", () => {
    for (const seed of variedSeeds(1, 15)) {
      run({ seed, nodes: 1, events: 1500 });
      run({ seed, nodes: 7 });
    }
  });

  // Rule R5.
  test("covers elections, crashes, transfers, snapshots, membership changes, contention and deadlocks", () => {
    const ends = new Set<string>();
    let elections = 0;
    let crashes = 0;
    let handovers = 0;
    let stateChecks = 0;
    let snapshots = 0;
    let captured = 0;
    let installs = 0;
    const changes = { joins: 0, leaves: 0 };
    let undecided = 0;
    for (const seed of fixedSeeds(1, 100)) {
      const met = figuresOf(seed);
      elections += met.elections;
      crashes += met.crashes.process + met.crashes.power;
      handovers += met.handovers;
      stateChecks += met.stateChecks;
      snapshots += met.snapshots.taken;
      captured += met.snapshots.captured;
      installs += met.snapshots.installed;
      changes.joins += met.changes.joins;
      changes.leaves += met.changes.leaves;
      undecided += met.undecided;
      for (const end of met.ends.keys()) ends.add(end);
    }
    // Few runs fill a majority of the disks, so the first hundred may have none.
    for (let seed = 101; seed <= 1_000 && !ends.has("disk_full"); seed++) {
      for (const end of figuresOf(seed).ends.keys()) ends.add(end);
    }
    expect(elections).toBeGreaterThan(150);
    expect(crashes).toBeGreaterThan(150);
    expect(handovers).toBeGreaterThan(40);
    expect(stateChecks).toBeGreaterThan(500);
    expect(snapshots).toBeGreaterThan(500);
    expect(Math.min(captured, snapshots - captured)).toBeGreaterThan(50);
    expect(installs).toBeGreaterThan(30);
    expect(Math.min(changes.joins, changes.leaves)).toBeGreaterThan(15);
    // Only about 2 % of runs lose a vote or replace a disk, so these checks need many runs.
    if (seeds >= 200) {
      expect(fixedSeeds(1, seeds).some((seed) => figuresOf(seed).amnesiacs > 0)).toBe(true);
      expect(fixedSeeds(1, seeds).some((seed) => figuresOf(seed).changes.replacements > 0)).toBe(true);
    }
    // An undecided history would be an unchecked one.
    expect(undecided).toBe(0);
    for (const end of [
      "granted",
      "grantedAll",
      "permitsGranted",
      "semaphore_limit",
      "permits_conflict",
      "deadlock",
      "upgrade_conflict",
      "lock_held",
      "stale_token",
      "session_expired",
      "disk_full",
    ]) {
      expect(ends).toContain(end);
    }
  });
});
