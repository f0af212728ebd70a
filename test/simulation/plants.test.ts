import { describe, setDefaultTimeout, test } from "bun:test";
import { readFileSync } from "node:fs";
import { replayPlanted } from "../planted/find-planted.ts";
import { runPlanted } from "../planted/plant.ts";
import { plants } from "../planted/plants.ts";
import { readTable, TABLE_PAGE } from "../planted/table.ts";
import { variedSeeds } from "../support/seed.ts";
import { passed, TIMEOUT_MS, seeds } from "./runs.ts";

/** A harmless planted fault must pass this many seeds. */
const HARMLESS_SEEDS = Math.ceil(seeds / 10);

setDefaultTimeout(TIMEOUT_MS);

describe("the simulator's checks", () => {
  const table = readTable(readFileSync(TABLE_PAGE, "utf8"));
  const names = (harmless: boolean): string[] =>
    Object.keys(plants).filter((name) => (plants[name]?.harmless ?? false) === harmless);

  // Rules D7, D8, H1, M1, P1, R5, R7.
  test.each(names(false))("find the planted fault %s", (name) => {
    replayPlanted(name, plants[name]!, table.get(name)?.seeds);
  });

  test.each(names(true))("find nothing in %s, which the rules allow", (name) => {
    for (const seed of variedSeeds(1, HARMLESS_SEEDS)) passed(runPlanted({ seed }, name, plants[name]!));
  });
});
