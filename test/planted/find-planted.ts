import { type Plant, ruleBroken } from "./plant.ts";

/** Every planted fault must be found within this many seeds. */
export const PLANT_SEEDS = 2_000;

/** Runs only the seed from the table, since a search can take thousands of runs. @throws unless it finds the fault */
export function replayPlanted(name: string, plant: Plant, seed: number | undefined): void {
  const broken = seed === undefined ? undefined : ruleBroken(seed, name, plant);
  if (broken !== undefined && broken === plant.check) return;
  const outcome = broken === undefined ? "no check" : `the check "${broken}"`;
  const cause =
    seed === undefined ? "has no seed" : `has seed ${seed}, which fails ${outcome} instead of "${plant.check}"`;
  throw new Error(
    "Run `npm run sim -- --table`, and commit test/planted/README.md. " +
      `There, ${name} ${cause}. Seeds become outdated when the simulator's order of events changes. ` +
      "If the command finds no new seed, the check has stopped finding the fault.",
  );
}

/**
 * Searches for a seed on which the plant's own check fails. Runs in which another check fails first do not count.
 *
 * @param first a seed that found the fault before, which is tried first
 * @returns the seed, or undefined if none of them finds the fault
 */
export function findPlanted(name: string, plant: Plant, first?: number, seeds = PLANT_SEEDS): number | undefined {
  const finds = (seed: number): boolean => ruleBroken(seed, name, plant) === plant.check;
  if (first !== undefined && finds(first)) return first;
  for (let seed = 1; seed <= seeds; seed++) if (finds(seed)) return seed;
  return undefined;
}
