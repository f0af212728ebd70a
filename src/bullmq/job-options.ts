// Checks, stores and reads the options of jobs and schedulers.
import type { JobsOptions, RepeatableOptions } from "bullmq";
import { warnOnce } from "../client/warnings.ts";
import { MAX_MS } from "../jobs/fields.ts";
import { badValue } from "./numbers.ts";

/**
 * Only new jobs are checked, so that a stored scheduler goes on and `moveJobs` leaves nothing behind.
 *
 * @throws {MufakatError} for a value that the table cannot hold
 */
export function checkJobOptions({ priority, timestamp = 0 }: JobsOptions): void {
  checkPriority(priority);
  if (timestamp < 0 || timestamp > MAX_MS) throw badValue("A job's timestamp", "in milliseconds since 1970", timestamp);
}

/** Redis and release 0.3.0 accept a negative priority, so it is not refused. */
export function checkPriority(priority = 0): void {
  if (priority < 0) warnOnce("A job's priority is negative, so it counts as 0. Pass a number from 0 on.");
}

/** @throws {MufakatError} if the options describe no series of times */
export function checkSchedule({ every, offset, startDate, endDate }: RepeatableOptions): void {
  if (every && !(every > 0 && every < Infinity)) throw badValue("A scheduler's every", "finite and above 0", every);
  if (offset === Infinity) throw badValue("A scheduler's offset", "finite", offset);
  if (Number.isNaN(startDate)) throw badValue("A scheduler's startDate", "a valid date", "Invalid Date");
  if (Number.isNaN(endDate)) throw badValue("A scheduler's endDate", "a valid date", "Invalid Date");
}

/** Redis ignores a delay that is no number, except for a parent that waits for its children. */
export function effectiveDelay({ delay }: JobsOptions, waitsForChildren: boolean): number | undefined {
  if (!delay || typeof delay === "number" || waitsForChildren) return delay;
  warnOnce("A job's delay is no number, so the job is not delayed, as on Redis. Pass Number(delay).");
  return undefined;
}

/** Reads a flag as BullMQ's scripts do. In Lua, 0 and "" are true. */
export function isOn(flag: unknown): boolean {
  return Boolean(flag) || flag === 0 || flag === "";
}

/** JSON would turn `Infinity` into `null`, so that `attempts: Infinity` would allow one attempt. */
export function stringifyOptions(options: object): string {
  const json = JSON.stringify(options);
  if (!json.includes(":null")) return json;
  return JSON.stringify(options, (_, value: unknown) =>
    value === Infinity ? MAX_MS : value === null || Number.isNaN(value) ? undefined : value,
  );
}

/** Redis drops an option that is `null`, which BullMQ would take for 0. Jobs of 0.3.0 may have such options. */
export function parseOptions(json: string): JobsOptions {
  return JSON.parse(
    json,
    json.includes(":null") ? (_, value: unknown) => value ?? undefined : undefined,
  ) as JobsOptions;
}
