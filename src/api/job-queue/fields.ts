/** The parts that the operations on jobs as JSON share. */
import { z } from "zod";
import { splitQueueKey } from "../../core/jobs/fields.ts";
import { limits } from "../../core/kernel/limits.ts";
import { utf8Length } from "../../core/kernel/utf8.ts";
import { duration, integer, Switch, text } from "../names.ts";
import { numberedErrors, readErrors } from "../queues/fields.ts";

/** The highest priority number that BullMQ allows. A higher number means that the job runs later. */
const MAX_PRIORITY = 2 ** 21 - 1;
const MAX_COUNT = 2 ** 31;

/** Adds BullMQ's default prefix to a name without one. */
export function withPrefix(name: string): string {
  return name.includes(":") ? name : `bull:${name}`;
}

function isQueueKey(key: string): boolean {
  const { prefix, queue } = splitQueueKey(key);
  return queue !== "" && Math.max(utf8Length(prefix), utf8Length(queue)) <= limits.maxNameBytes;
}

/** Yields `PREFIX:NAME`. */
export const JobQueueName = text(2 * limits.maxNameBytes + 1)
  .refine((name) => name === "" || isQueueKey(withPrefix(name)), {
    error: `must be NAME or PREFIX:NAME, each of at most ${limits.maxNameBytes} bytes`,
  })
  .meta({ description: "PREFIX:NAME, or NAME if the prefix is bull" })
  .transform(withPrefix);

export const JobId = text(limits.maxJobIdBytes);
export const oneJob = { queue: JobQueueName, id: JobId };

/** `waiting` includes the jobs that have a priority. */
export const JOB_STATE_NAMES = ["waiting", "delayed", "waiting_children", "active", "completed", "failed"] as const;
export const JobStateName = z.enum(JOB_STATE_NAMES, { error: `must be one of ${JOB_STATE_NAMES.join(", ")}` });
export type JobStateName = z.output<typeof JobStateName>;

export const JobDelay = duration(0, limits.maxJobDelayMs);
export const Count = integer(0, MAX_COUNT);
export const PositiveCount = integer(1, MAX_COUNT);

/** At most `max` jobs start in each `duration`. */
export const StartLimit = z.strictObject(
  { max: PositiveCount, duration: duration(1, limits.maxJobDelayMs) },
  { error: 'must be an object such as {"max": 10, "duration": 1}' },
);
export const groupLimitInputs = { concurrency: PositiveCount.optional(), limit: StartLimit.optional() };

const retentionError = "must be true, false, a count of jobs to keep, or an object with `count` or `age`";
const Retention = z.union(
  [
    z.boolean(),
    z.int({ error: retentionError }).min(0).max(MAX_COUNT),
    z
      .strictObject({ count: Count.optional(), age: JobDelay.optional() })
      .refine((rule) => Object.keys(rule).length > 0),
  ],
  { error: retentionError },
);

/** The options that single jobs and job schedulers have in common. */
export const jobOptionInputs = {
  name: text(limits.maxNameBytes).default("job"),
  /** As in BullMQ, jobs without a priority run first, then those with 1, 2 and so on. */
  priority: integer(0, MAX_PRIORITY).default(0),
  /** How often the job runs at most, including the first time. */
  attempts: PositiveCount.default(1),
  /**
   * The wait before the next attempt. `exponential` doubles it each time, and `jitter` shortens it by up to that
   * fraction.
   */
  backoff: z
    .strictObject(
      {
        type: z.enum(["fixed", "exponential"], { error: 'must be "fixed" or "exponential"' }).default("fixed"),
        delay: JobDelay,
        jitter: z.number({ error: "must be a number from 0 to 1" }).min(0).max(1).optional(),
      },
      { error: 'must be an object such as {"type": "exponential", "delay": 1}' },
    )
    .optional(),
  /**
   * The job's group. Workers serve the groups round-robin. Limits given here override the workers' limits for this
   * group.
   */
  group: z
    .strictObject(
      { id: text(limits.maxGroupKeyBytes), ...groupLimitInputs },
      { error: 'must be an object such as {"id": "tenant-7"}' },
    )
    .optional(),
  /** `true` removes the job when it completes. A count or an age limits the completed jobs that the queue keeps. */
  remove_on_complete: Retention.optional(),
  remove_on_fail: Retention.optional(),
};
export type JobOptionInput = z.output<z.ZodObject<typeof jobOptionInputs>>;

/**
 * Skips adding a job while another with the same deduplication `id` is unfinished. With `ttl`, duplicates are skipped
 * for that long instead.
 */
export const Deduplication = z.strictObject(
  {
    id: JobId,
    ttl: duration(1, limits.maxJobDelayMs).optional(),
    /** Each duplicate restarts the `ttl`. */
    extend: Switch.optional(),
    /** A duplicate replaces the existing job if that job is still delayed. */
    replace: Switch.optional(),
  },
  { error: 'must be an object such as {"id": "sync-7"}' },
);

export const shownJob = {
  id: z.string(),
  name: z.string(),
  state: JobStateName,
  data: z.unknown(),
  /** The job's return value. Only a completed job has one. */
  result: z.unknown().optional(),
  /** Why its last attempt has failed. */
  reason: z.string().optional(),
  /** The stack traces of its failed attempts, the latest last. */
  stack: z.array(z.string()).readonly().optional(),
  progress: z.unknown().optional(),
  priority: z.int(),
  /** The maximum number of attempts, and the number that have ended. */
  attempts: z.int(),
  attempts_made: z.int(),
  /** How often the job has stalled, which means that its worker stopped renewing the job's lock. */
  stalls: z.int(),
  group: z.string().optional(),
  deduplication_id: z.string().optional(),
  scheduler: z.string().optional(),
  parent: z.strictObject({ queue: z.string(), id: z.string() }).optional(),
  /** The name of the last named worker that took the job. */
  worker: z.string().optional(),
  added_at_ms: z.int(),
  /** When the job becomes ready to run. Present only for a delayed job. */
  due_at_ms: z.int().optional(),
  started_at_ms: z.int().optional(),
  finished_at_ms: z.int().optional(),
  /** All its options, with BullMQ's names and units. */
  options: z.unknown(),
};
/** Changes with the job's state, attempt or data. Pass it as `if_version` to act only on the job that you have seen. */
export const jobVersion = { version: z.string().optional() };
export const ShownJob = z.strictObject({ ...shownJob, ...jobVersion });

/** A change with `if_version` gets `version_mismatch` if the job has changed since that version was read. */
export const ifVersion = {
  if_version: z
    .string()
    .regex(/^[\da-z]{1,11}$/, { error: "must be the `version` of a job" })
    .optional(),
};

/** A flow's child that its parent waits for is removed only with this, because the parent then runs without it. */
export const letParentRun = { let_parent_run: Switch.optional() };
export type ShownJob = z.input<typeof ShownJob>;

/** The reply of an operation that moves one job. */
export const MovedJob = z.strictObject({ queue: z.string(), id: z.string(), state: JobStateName });

/** A page cursor: the numeric position of an item in its list. */
export const Rank = z
  .string()
  .regex(/^\d{1,9}$/, { error: "must be the `next` of the previous page" })
  .transform(Number);

const names = ({ queue }: { readonly queue: string }): string[] => [queue];

/** What the declarations of all reads have in common. */
export const jobRead = {
  errors: readErrors,
  access: { role: "reader", scope: "jobs", names },
  retry: "read",
  audit: false,
  returnsPayload: true,
} as const;

/**
 * The fields shared by the declarations of ordinary writes to jobs. The input of such an operation must include
 * `numbered`, which adds `request_id`.
 */
export const jobChange = {
  errors: numberedErrors,
  access: { role: "writer", scope: "jobs", names },
  retry: "request_id",
  audit: false,
} as const;

export const operatorAccess = { role: "operator", scope: "jobs", names } as const;
