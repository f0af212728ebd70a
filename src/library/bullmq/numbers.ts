// Warnings and errors for numeric options that are not numbers or are out of range.
import { MufakatError } from "../client/errors.ts";
import { warnOnce } from "../client/warnings.ts";
import { toNonNegativeInteger, toNumber } from "../../api/job-options/numbers.ts";

/** Warns of each value that is set but is no number. The message omits the value, so each name is printed once. */
export function warnOfNonNumbers(owner: string, values: Readonly<Record<string, unknown>>): void {
  for (const name in values) {
    const value = values[name] ?? false;
    if (value === false || toNumber(value) !== undefined) continue;
    warnOnce(`${owner} ${name} is not a number, so it counts as not set. Pass a number.`);
  }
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
