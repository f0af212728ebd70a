/**
 * The due times of job schedulers with a cron pattern. Whoever claims a scheduler's job computes the next time, so the
 * node uses BullMQ's own cron library: `croner`, which fires the schedules of messages, accepts other patterns and
 * differs at daylight saving.
 */
import { CronExpressionParser } from "cron-parser";
import { toBullmqPattern } from "../../../../../api/job-options/cron-patterns.ts";
import { BY_REPEAT_STRATEGY, hasHash, nextInZone } from "../../../../../api/job-options/repeat-times.ts";
import type { BullmqOptions, Repeat } from "./options.ts";

export function storedPattern(cron: string): string {
  return toBullmqPattern(cron, (pattern) => CronExpressionParser.parse(pattern));
}

/**
 * As BullMQ's `defaultRepeatStrategy`.
 *
 * @returns undefined if the pattern has no further time before the scheduler's end
 * @throws if the pattern is invalid
 */
export function nextTimeOf(repeat: Repeat, zone: string, afterMs: number): number | undefined {
  const { pattern = "", hashSeed, startDate = 0, endDate } = repeat;
  const next = (currentDate: number, tz: string): number | undefined => {
    const times = CronExpressionParser.parse(pattern, { tz, currentDate, ...(hashSeed && { hashSeed }) });
    try {
      return times.next().getTime();
    } catch {
      return undefined;
    }
  };
  const nextMs = nextInZone(next, Math.max(afterMs, startDate), zone);
  return nextMs === undefined || nextMs > (endDate || Infinity) ? undefined : nextMs;
}

/**
 * Finds the time zone in which the node continues a scheduler's pattern.
 *
 * @param options those of the scheduler's latest job, which was added at `addedMs`
 * @returns undefined if the node would compute other times than the scheduler has had
 */
export function zoneOf(options: BullmqOptions, addedMs: number): string | undefined {
  const { repeat = {}, prevMillis: dueMs = 0, computedIn } = options;
  if (computedIn === BY_REPEAT_STRATEGY) return undefined;
  if (computedIn !== undefined && isZone(computedIn)) return computedIn;
  // Jobs that came from Redis, and old stored jobs, do not say how their time was computed, so check that time.
  const zone = repeat.tz || Intl.DateTimeFormat().resolvedOptions().timeZone;
  try {
    const isSame = [dueMs - 1, addedMs].some((afterMs) => nextTimeOf(repeat, zone, afterMs) === dueMs);
    // Two kinds of time prove nothing: `immediately` makes a first job due at once, and BullMQ picks an `H` at random.
    return isSame || dueMs <= addedMs || hasHash(repeat.pattern) ? zone : undefined;
  } catch {
    return undefined;
  }
}

export function isZone(timeZone: string): boolean {
  try {
    return Intl.DateTimeFormat("en", { timeZone }).resolvedOptions().timeZone !== "";
  } catch {
    return false;
  }
}
