import { assert } from "../kernel/assert.ts";

/**
 * Identifies a grant of ownership. The encoded grant is the prefix of every version that the owner creates (rule C6).
 */
export interface Grant {
  readonly epoch: number;
  /** Increases with each grant of the same home. */
  readonly number: number;
}

/**
 * Encodes (epoch, grant, write) so that strings sort like the triples: each number is in base 32, prefixed with its
 * digit count.
 *
 * @example versionOf({ epoch: 3, number: 40 }, 1) // "13" + "218" + "11"
 */
export function versionOf(grant: Grant, write: number): string {
  // `join` yields a flat string. Concatenation would keep a rope, which takes three times the memory.
  return [...sortable(grant.epoch), ...sortable(grant.number), ...sortable(write)].join("");
}

function sortable(number: number): [length: string, digits: string] {
  assert(Number.isSafeInteger(number) && number >= 0, "version parts must be non-negative safe integers");
  const digits = number.toString(32);
  return [digits.length.toString(32), digits];
}
