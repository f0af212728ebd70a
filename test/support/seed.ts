/**
 * The seeds of all random tests. Each test names fixed seeds, and MUFAKAT_TEST_SEED is added to them. Without the
 * variable every run draws the same inputs, and with it every run of the same value does.
 */
import { Prng } from "../../src/core/kernel/prng.ts";

const MAX_SEED = 2 ** 31 - 1;

/** The value of MUFAKAT_TEST_SEED, or 0 if it is not set. */
export const testSeed: number = parseSeed(process.env["MUFAKAT_TEST_SEED"] ?? "0");

function parseSeed(text: string): number {
  if (/^\d+$/.test(text) && Number(text) <= MAX_SEED) return Number(text);
  throw new Error(`MUFAKAT_TEST_SEED is "${text}". Set it to an integer from 0 to ${MAX_SEED}, or unset it.`);
}

/** The seed that this run uses in place of `fixed`. */
export function variedSeed(fixed: number): number {
  return fixed + testSeed;
}

/** Consecutive seeds that MUFAKAT_TEST_SEED does not change. */
export function fixedSeeds(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, at) => first + at);
}

/** The seeds that this run uses in place of the fixed ones. Use them for what must hold under every seed. */
export function variedSeeds(first: number, count: number): number[] {
  return fixedSeeds(variedSeed(first), count);
}

/**
 * The fixed seeds, and then the varied ones that differ from them. Use them if a test also asserts that its runs reached
 * some case: the fixed seeds are known to reach it, while others may miss it by chance.
 */
export function fixedAndVariedSeeds(first: number, count: number): number[] {
  return [...new Set([...fixedSeeds(first, count), ...variedSeeds(first, count)])];
}

/** Random bytes that depend only on `length` and MUFAKAT_TEST_SEED. */
export function seededBytes(length: number): Uint8Array {
  const random = new Prng(variedSeed(length));
  return Uint8Array.from({ length }, () => random.uint32());
}
