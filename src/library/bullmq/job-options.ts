// Checks, stores and reads the options of jobs and schedulers.
import type { JobsOptions, RateLimiterOptions, RepeatableOptions } from "bullmq";
import { toNumber } from "../../api/job-options/numbers.ts";
import { nestedOptions, type OptionReaders, readOptions } from "../client/options.ts";
import { readLimit, readText } from "../client/values.ts";
import { warnOnce } from "../client/warnings.ts";
import { MAX_MS } from "../../core/jobs/fields.ts";
import { badValue, warnOfNonNumbers } from "./numbers.ts";
import type { GroupOptions, JobGroup } from "./options.ts";
import { checkRetention } from "./retention.ts";

/**
 * Only new jobs are checked, so that an existing scheduler keeps running and `moveJobs` can move any stored job.
 *
 * @throws {MufakatError} if the job would never be due, or its group is invalid
 */
export function checkJobOptions(options: JobsOptions): void {
  const { timestamp = 0, delay, attempts, keepLogs, backoff, deduplication } = options;
  if (timestamp > MAX_MS && Number(delay) > 0)
    throw badValue("A job's timestamp", "in milliseconds since 1970", timestamp);
  if (timestamp < 0 || timestamp > MAX_MS) {
    warnOnce("A job's timestamp is out of range, so the nearest valid one is stored. Pass milliseconds since 1970.");
  }
  warnOfNonNumbers("A job's", {
    delay,
    attempts,
    keepLogs,
    backoff: typeof backoff === "string" && backoff,
    "backoff.delay": typeof backoff === "object" && backoff?.delay,
    "deduplication.ttl": deduplication?.ttl,
  });
  // A `repeat` with a count was copied from the options of a scheduler's job, and deserves no warning.
  const { repeat } = options as { readonly repeat?: { readonly count?: number } };
  if (repeat && repeat.count === undefined) {
    warnOnce("BullMQ 6 ignores a job's option repeat, so the job runs once. Use upsertJobScheduler.");
  }
  checkPriority(options.priority);
  readOptions("group", options.group, jobGroup);
  checkRetention("job", "removeOnComplete", options.removeOnComplete);
  checkRetention("job", "removeOnFail", options.removeOnFail);
}

const readRate = nestedOptions({ max: readLimit, duration: readLimit });
/** The members of a Worker's option `group`. */
export const groupLimits: OptionReaders<GroupOptions> = {
  concurrency: readLimit,
  limit(value, name) {
    if (!value) return;
    const { max, duration } = readRate(value, `group.${name}`) as Partial<RateLimiterOptions>;
    if (max) readLimit(duration, "group.limit.duration");
  },
};
const jobGroup: OptionReaders<JobGroup> = { id: readText, ...groupLimits };

/** Only warns of a negative priority, because BullMQ on Redis accepts one. */
export function checkPriority(priority = 0): void {
  warnOfNonNumbers("A job's", { priority });
  if (priority < 0) warnOnce("A job's priority is negative, so it counts as 0. Pass a number from 0 on.");
}

/** @throws {MufakatError} if the options describe no series of times */
export function checkSchedule({ every, offset, limit, startDate, endDate }: RepeatableOptions): void {
  warnOfNonNumbers("A scheduler's", { offset, limit });
  if (every && !(every > 0 && every < Infinity)) throw badValue("A scheduler's every", "finite and above 0", every);
  if (offset === Infinity) throw badValue("A scheduler's offset", "finite", offset);
  if (Number.isNaN(startDate)) throw badValue("A scheduler's startDate", "a valid date", "Invalid Date");
  if (Number.isNaN(endDate)) throw badValue("A scheduler's endDate", "a valid date", "Invalid Date");
}

/**
 * Serializes job options, with `Infinity` as `MAX_MS`. Plain JSON would write `null`, so that `attempts: Infinity`
 * would allow one attempt.
 */
export function stringifyOptions(given: JobsOptions): string {
  // BullMQ expands only a numeric `backoff` to a fixed delay. It would treat a string as an unknown strategy, and leave
  // a failed job active.
  const delay = toNumber(given.backoff);
  const options = typeof given.backoff === "string" ? { ...given, backoff: delay && { type: "fixed", delay } } : given;
  const json = JSON.stringify(options);
  if (!json.includes(":null")) return json;
  return JSON.stringify(options, (_, value: unknown) =>
    value === Infinity ? MAX_MS : value === null || Number.isNaN(value) ? undefined : value,
  );
}
