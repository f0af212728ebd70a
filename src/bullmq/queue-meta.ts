import type { CommandOf } from "../jobs/commands.ts";
import { badValue, toNumber } from "./numbers.ts";

/**
 * Converts a queue's metadata. The table rounds the global limits down and takes a negative duration for 0, whereas
 * Redis rounds them up and ignores the sign. A limit without a value is removed.
 *
 * @throws {MufakatError} for a rate limit without a duration
 */
export function toMetaFields(values: Record<string, string | number>): CommandOf<"setMeta">["fields"] {
  return Object.entries(values).map(([name, value]) => {
    const number = toNumber(value);
    if (name === "concurrency" || name === "max") {
      return { name, value: number === undefined ? undefined : String(Math.ceil(number)) };
    }
    if (name !== "duration") return { name, value: String(value) };
    if (number !== undefined) return { name, value: String(Math.abs(number)) };
    if (toNumber(values["max"]) !== undefined) throw badValue("A global rate limit's duration", "a number", value);
    return { name, value: undefined };
  });
}
