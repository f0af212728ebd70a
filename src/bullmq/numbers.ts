// BullMQ passes on whatever a JavaScript caller gives it: `null`, fractions, numeric text, `NaN` and `Infinity`.
// A value that works on Redis means the same here. One that fails there gets its plain meaning, or is refused.
import { MufakatError } from "../client/errors.ts";
import { MAX_MS } from "../jobs/fields.ts";

/** Rounds down to an integer in 0…`max`. A value that is not a number becomes 0. */
export function toNonNegativeInteger(value: unknown, max = MAX_MS): number {
  return Math.min(Math.max(Math.floor(Number(value)) || 0, 0), max);
}

/** Reads a number or numeric text. Unlike `Number`, it does not take `null`, `false` or "" for 0. */
export function toNumber(value: unknown): number | undefined {
  const number =
    typeof value === "bigint" || (typeof value === "string" && value.trim() !== "") ? Number(value) : value;
  return typeof number === "number" && !Number.isNaN(number) ? number : undefined;
}

export function toIntegerIfSet(value: unknown): number | undefined {
  return toNumber(value) === undefined ? undefined : toNonNegativeInteger(value);
}

/** A count for which a negative number means "no limit". */
export function toCount(value: unknown): number | undefined {
  return Number(value) < 0 ? undefined : toIntegerIfSet(value);
}

/** The first count that reaches a limit. A limit of 2.5 admits three jobs, because two are still below it. */
export function toThreshold(value: unknown): number | undefined {
  return toIntegerIfSet(Math.ceil(toNumber(value) ?? NaN));
}

/** @throws {MufakatError} unless the value is a number of at least `least` */
export function requireAtLeast(least: number, name: string, value: unknown): number {
  if ((toNumber(value) ?? -Infinity) < least) throw badValue(name, `a number of at least ${least}`, value);
  return toNonNegativeInteger(value);
}

export function badValue(name: string, wanted: string, value: unknown): MufakatError {
  const given = typeof value === "string" ? JSON.stringify(value) : String(value);
  return new MufakatError("bad_request", `${name} must be ${wanted}, not ${given}.`);
}
