// BullMQ passes on whatever a JavaScript caller gives it: `null`, fractions, numeric text, `NaN` and `Infinity`. If the
// intent of such a value is obvious, these functions follow it, even where BullMQ on Redis behaves differently.
import { MAX_MS } from "../../core/jobs/fields.ts";

/** Rounds down to an integer in 0…`max`. A value that is not a number becomes 0. */
export function toNonNegativeInteger(value: unknown, max = MAX_MS): number {
  return Math.min(Math.max(Math.floor(Number(value)) || 0, 0), max);
}

/**
 * Reads a number, numeric text or an object such as a date library's duration. Unlike `Number`, it does not take
 * `null`, `false` or "" for 0, or a Date for a duration.
 */
export function toNumber(value: unknown): number | undefined {
  const plain: unknown = typeof value === "object" && !(value instanceof Date) ? value?.valueOf?.() : value;
  const number =
    typeof plain === "bigint" || (typeof plain === "string" && plain.trim() !== "") ? Number(plain) : plain;
  return typeof number === "number" && !Number.isNaN(number) ? number : undefined;
}

/** Rounds a limit down to an integer. A positive limit below 1 becomes 1, because 0 would stop the queue. */
export function toLimit(value: unknown): number | undefined {
  return Number(value) > 0 && Number(value) < 1 ? 1 : toIntegerIfSet(value);
}

export function toIntegerIfSet(value: unknown): number | undefined {
  return toNumber(value) === undefined ? undefined : toNonNegativeInteger(value);
}

/** A count for which a negative number means "no limit". */
export function toCount(value: unknown): number | undefined {
  return Number(value) < 0 ? undefined : toIntegerIfSet(value);
}

/** Rounds up a limit that BullMQ compares with a counter in its own code. With 2.5 attempts, BullMQ makes three. */
export function toThreshold(value: unknown): number | undefined {
  return toIntegerIfSet(Math.ceil(toNumber(value) ?? NaN));
}
