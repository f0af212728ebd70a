import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { Totals } from "../../src/sim/report/totals.ts";
import { fixedAndVariedSeeds } from "../support/seed.ts";
import { TIMEOUT_MS, run, seeds } from "./runs.ts";

setDefaultTimeout(TIMEOUT_MS);

const totals = new Totals();
afterAll(() => console.log(totals.text()));

describe("a simulated cluster with a cache", () => {
  const count = Math.ceil(seeds / 10);
  test(`never serves a stale value and recovers, ${count} seeds`, () => {
    const cached = { hits: 0, nearHits: 0, misses: 0, changes: 0 };
    for (const seed of fixedAndVariedSeeds(1, count)) {
      const result = run({ seed, cache: true });
      totals.add(result);
      cached.hits += result.figures.cached.hits;
      cached.nearHits += result.figures.cached.nearHits;
      cached.misses += result.figures.cached.misses;
      cached.changes += result.figures.cached.changes;
    }
    // The checks mean nothing unless the runs include hits, changes and misses.
    expect(cached.hits).toBeGreaterThan(20 * count);
    expect(cached.nearHits).toBeGreaterThan(5 * count);
    expect(cached.changes).toBeGreaterThan(10 * count);
    expect(cached.misses).toBeGreaterThan(count);
  });
});
