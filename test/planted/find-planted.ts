import { type Plant, ruleBroken } from "./plant.ts";

/** Every planted fault must be found within this many seeds. */
export const PLANT_SEEDS = 2_000;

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
