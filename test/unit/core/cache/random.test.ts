import { expect, test } from "bun:test";
import { RandomCache } from "../../../support/cache/random-cache.ts";
import { fixedAndVariedSeeds } from "../../../support/seed.ts";

const SEEDS = 75;
const STEPS = 3_000;

test.each(["none", "store"] as const)(
  "random schedules cause no stale read and keep line counts exact (backend: %s)",
  (backing) => {
    let ended = 0;
    for (const seed of fixedAndVariedSeeds(1, SEEDS)) {
      const cache = new RandomCache(seed, backing);
      try {
        cache.run(STEPS);
      } catch (error) {
        throw new Error(`seed ${seed}: ${String(error)}`, { cause: error });
      }
      ended += cache.ended;
    }
    expect(ended).toBeGreaterThan(200 * SEEDS);
  },
  120_000,
);
