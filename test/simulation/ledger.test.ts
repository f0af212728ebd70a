import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { adversaryNames } from "../../src/sim/ledger/adversary/library.ts";
import { LedgerSimulation } from "../../src/sim/ledger/ledger-simulation.ts";
import { fixedAndVariedSeeds, fixedSeeds, variedSeed, variedSeeds } from "../support/seed.ts";
import { TIMEOUT_MS, runLedger, seeds as clusterSeeds } from "./runs.ts";

setDefaultTimeout(TIMEOUT_MS);

const seeds = Math.ceil(clusterSeeds / 4);
const BATCH = 25;

describe("a simulated ledger", () => {
  // Rule P5.
  for (let first = 1; first <= seeds; first += BATCH) {
    const last = Math.min(first + BATCH - 1, seeds);
    test(`keeps every invariant while f replicas lie, and recovers, seeds ${variedSeed(first)} to ${variedSeed(last)}`, () => {
      for (let seed = first; seed <= last; seed++) runLedger({ seed: variedSeed(seed) });
    });
  }

  test("ends no view without a fault, although slow disks order one bundle at a time", () => {
    for (const seed of [187, 383]) expect(runLedger({ seed, isCalm: true }).figures.view).toBe(0);
  });

  test.each([...adversaryNames])("keeps every invariant against the adversary %s", (adversary) => {
    for (const seed of variedSeeds(1, Math.ceil(seeds / 25))) runLedger({ seed, adversary });
  });

  // Rule P6.
  test.each([...adversaryNames])("changes its validators against the adversary %s", (adversary) => {
    const first = 1 + 100 * adversaryNames.indexOf(adversary);
    const count = Math.ceil(seeds / 50);
    for (const seed of fixedAndVariedSeeds(first, count)) {
      const { changes } = runLedger({ seed, adversary, changes: true }).figures;
      if (fixedSeeds(first, count).includes(seed)) expect(changes).toBeGreaterThan(0);
    }
  });
});

/** Simulates four replicas for ten seconds, with the given adversary as the only fault. */
function ordered(adversary: string | undefined): LedgerSimulation {
  const simulation = new LedgerSimulation(1, { nodes: 4, isCalm: true, adversary });
  simulation.runFor(10_000);
  return simulation;
}

describe("one Byzantine replica of four", () => {
  const undisturbed = ordered(undefined).checks.entries;

  test.each([...adversaryNames])("acting as %s leaves at least a quarter of the throughput", (adversary) => {
    expect(ordered(adversary).checks.entries).toBeGreaterThan(undisturbed / 4);
  });

  test.each(["equivocator", "twoFacedVoter"])(
    "acting as %s is proven faulty by all other replicas within seconds",
    (adversary) => {
      const { checks } = ordered(adversary);
      expect(checks.proofs.size).toBe(3);
    },
  );
});
