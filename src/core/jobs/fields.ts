import { limits } from "../kernel/limits.ts";
import {
  between,
  blob,
  checked,
  converted,
  type Field,
  flag,
  list,
  name,
  oneOf,
  optional,
  positive,
  string,
  struct,
  text,
  upTo,
  type ValueOf,
  varint,
} from "../machine/fields.ts";

// The parts that job commands, queries and answers share. A `blob` is UTF-8 that the table never reads.

/** About 35,000 years. The cap keeps sums of a few times and durations within the safe integers. */
export const MAX_MS = 2 ** 50;

/** A wall time or a duration. */
export const ms = upTo(MAX_MS);

/** An integer in −2⁵²…2⁵²−1. */
export const signed: Field<number> = converted<number, number>(varint, {
  write: (value) => (value < 0 ? -2 * value - 1 : 2 * value),
  read: (plain) => (plain % 2 === 1 ? -(plain + 1) / 2 : plain / 2),
});

/** BullMQ refuses a colon too. Otherwise `PREFIX:QUEUE` could name two queues. */
export const queueName = checked(name, (queue) => !queue.includes(":"), "the name of a job queue cannot contain :");

/** Splits `PREFIX:QUEUE`. The prefix may contain colons. */
export function splitQueueKey(key: string): { prefix: string; queue: string } {
  const colon = key.lastIndexOf(":");
  return { prefix: key.slice(0, colon), queue: key.slice(colon + 1) };
}

/** The id of a job or of a deduplication, or the token of a lock. */
export const id = text(0, limits.maxJobIdBytes);

/** 0 is no priority and comes first, then 1, 2 and so on. */
export const priority = upTo(2 ** 31);

/** A paused queue keeps its jobs `waiting`, as in BullMQ 6. */
export const JOB_STATES = [
  "waiting",
  "prioritized",
  "delayed",
  "waiting-children",
  "active",
  "completed",
  "failed",
] as const;
export const jobState = oneOf(JOB_STATES);
export type JobState = ValueOf<typeof jobState>;

export const finishedState = oneOf(["completed", "failed"]);
export type FinishedState = ValueOf<typeof finishedState>;

/** Identifies a job among the queues of one BullMQ key prefix. */
export const jobKey = struct({ queue: queueName, id });
export type JobKey = ValueOf<typeof jobKey>;

/** `onFailure` is what the child's final failure does to the parent: nothing, or BullMQ's fpof, cpof, idof or rdof. */
export const parentLink = struct({
  queue: queueName,
  id,
  onFailure: oneOf(["wait", "fail", "continue", "ignore", "remove"]),
});
export type ParentLink = ValueOf<typeof parentLink>;

/** The lists in which a parent keeps its children, by their outcome. */
export const CHILD_KINDS = ["processed", "ignored", "failed", "unprocessed"] as const;
export const childKind = oneOf(CHILD_KINDS);
export type ChildKind = ValueOf<typeof childKind>;

/** At most `max` jobs start in a window of `durationMs`. The window opens when its first job starts. */
export const rateLimit = struct({ max: positive, durationMs: ms });
export type RateLimit = ValueOf<typeof rateLimit>;

/** The limits of one group of jobs. */
export const groupLimits = struct({ concurrency: optional(positive), rate: optional(rateLimit) });
export type GroupLimits = ValueOf<typeof groupLimits>;

/**
 * A job's group. `limits` overrides the worker's limits for this group, starting with this job and for as long as the
 * group has jobs.
 */
export const jobGroup = struct({ id: text(1, limits.maxGroupKeyBytes), limits: optional(groupLimits) });

export const newJob = struct({
  queue: queueName,
  /** If it is empty, the job gets the queue's next number. */
  id,
  name: string,
  data: blob,
  options: blob,
  /** A delay counts from this wall time. */
  timestamp: ms,
  delayMs: ms,
  priority,
  lifo: flag,
  /** The job starts as `waiting-children`. Its delay then counts from when it stops waiting for them. */
  waitsForChildren: flag,
  parent: optional(parentLink),
  group: optional(jobGroup),
  /** BullMQ's `repeatJobKey`. */
  scheduler: optional(name),
  /** The `deduplication` option. With a `ttlMs` of 0, the deduplication id is held until the job finishes. */
  deduplication: optional(
    struct({ id, ttlMs: ms, extend: flag, replace: flag, reschedule: flag, keepLastIfActive: flag }),
  ),
});
export type NewJob = ValueOf<typeof newJob>;

const termFields = {
  lockMs: ms,
  /** The worker's name, for `processedBy`. */
  worker: optional(name),
  /** The worker's limit for the whole queue. The queue's own limit overrides it. */
  limiter: optional(rateLimit),
  /** The worker's limits for each group. */
  groups: optional(groupLimits),
};

/** The options of a worker that concern its claims. */
export const claimTerms = struct(termFields);
export type ClaimTerms = ValueOf<typeof claimTerms>;

/** A claim takes at most one job for each token, and locks the first job with the first token. */
export const claim = struct({ tokens: list(id, 1, limits.maxJobsPerStep), ...termFields });
export type Claim = ValueOf<typeof claim>;

/** A job as BullMQ's `JobJson` needs it. */
export const jobView = struct({
  id,
  state: jobState,
  name: string,
  data: blob,
  options: blob,
  timestamp: varint,
  delayMs: varint,
  priority,
  attemptsStarted: varint,
  attemptsMade: varint,
  stalls: varint,
  processedOn: optional(varint),
  finishedOn: optional(varint),
  processedBy: optional(string),
  progress: optional(blob),
  returnValue: optional(blob),
  failedReason: optional(blob),
  stacktrace: optional(blob),
  /** The worker must fail the job with this reason instead of running it. */
  deferredFailure: optional(string),
  parent: optional(parentLink),
  deduplicationId: optional(id),
  scheduler: optional(name),
});
export type JobView = ValueOf<typeof jobView>;

/** Where the next step of a sweep resumes. The sender passes it back unchanged. */
export const sweepCursor = struct({ key: varint, order: signed, lastOrder: varint, count: upTo(MAX_MS) });
export type SweepCursor = ValueOf<typeof sweepCursor>;

/** The fields of a job scheduler that the application sets. */
export const schedulerFields = {
  /** The name of the jobs that the scheduler creates. */
  name: string,
  data: blob,
  /** Opaque data that the BullMQ adapter reads back: pattern, time zone, limit, end and the template's options. */
  details: blob,
  /** If this interval is set, the shard computes each due time. Otherwise the command's sender does. */
  everyMs: optional(between(1, MAX_MS)),
  offsetMs: optional(ms),
  startMs: optional(ms),
};
