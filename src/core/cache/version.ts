import { assert } from "../kernel/assert.ts";

/** Identifies a grant of ownership. It is the prefix of every version that the owner creates (rule C6). */
export interface Grant {
  readonly epoch: number;
  /** Increases with each grant of the same home. */
  readonly number: number;
}

/** Enough base-32 digits for any safe integer. */
const MAX_DIGITS = 11;
const VERSION = /^(?:[1-9ab][0-9a-v]+){3}$/;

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

/** Whether `text` is a well-formed version. */
export function isVersion(text: string): boolean {
  if (!VERSION.test(text)) return false;
  let at = 0;
  let numbers = 0;
  while (at < text.length) {
    const digits = parseInt(text[at] ?? "", 32);
    const hasLeadingZero = digits > 1 && text[at + 1] === "0";
    if (digits < 1 || digits > MAX_DIGITS || hasLeadingZero) return false;
    at += 1 + digits;
    numbers++;
  }
  return at === text.length && numbers === 3;
}

function sortable(number: number): [length: string, digits: string] {
  assert(Number.isSafeInteger(number) && number >= 0, "version parts must be non-negative safe integers");
  const digits = number.toString(32);
  return [digits.length.toString(32), digits];
}
