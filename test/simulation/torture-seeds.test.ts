import { expect, test } from "bun:test";
import { variedSeeds } from "../support/seed.ts";
import { runSeed } from "../torture/seeds.ts";
import { loads } from "../torture/workload/kinds.ts";

// Consecutive seeds begin with different loads, so these reach all of them.
test.each(variedSeeds(100, loads.length))("npm run torture -- --simulated --seed %d passes", async (seed) => {
  const { code, output } = await runSeed(seed, { flags: [] });
  expect(code, output).toBe(0);
});
