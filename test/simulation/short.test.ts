/** A few runs of each simulation, for `npm test`. The other files here run many, and start at seed 1. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { fixedAndVariedSeeds, variedSeed } from "../support/seed.ts";
import { TIMEOUT_MS, run, runLedger } from "./runs.ts";

setDefaultTimeout(TIMEOUT_MS);

describe("a simulated cluster", () => {
  test("repeats a run for the same seed and varies it for another", () => {
    const fingerprints = [11, 12, 13, 11, 12, 13].map((seed) => run({ seed: variedSeed(seed) }).fingerprint);
    expect(fingerprints.slice(3)).toEqual(fingerprints.slice(0, 3));
    expect(new Set(fingerprints).size).toBe(3);
  });

  test("keeps every invariant with queues", () => {
    expect(run({ seed: variedSeed(0), queues: true }).figures.elections).toBeGreaterThan(0);
  });

  test("never serves a stale value from its cache", () => {
    const hits = fixedAndVariedSeeds(0, 1).map((seed) => run({ seed, cache: true }).figures.cached.hits);
    expect(hits[0]).toBeGreaterThan(0);
  });
});

test("a simulated ledger repeats a run for the same seed and varies it for another", () => {
  const [first, again, other] = [5, 5, 6].map(
    (seed) => runLedger({ seed: variedSeed(seed), events: 1_000 }).fingerprint,
  );
  expect(again).toBe(first!);
  expect(other).not.toBe(first!);
});
