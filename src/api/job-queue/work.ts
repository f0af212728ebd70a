/** What a worker does: it claims jobs, and ends each attempt with the job's token. */
import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";
import { AnyJson } from "../json-text.ts";
import { integer, Switch, text, Wait } from "../names.ts";
import { operation } from "../operation.ts";
import { changeErrors, numbered, Visibility } from "../queues/fields.ts";
import {
  Count,
  groupLimitInputs,
  jobChange,
  JobDelay,
  JobQueueName,
  MovedJob,
  oneJob,
  shownJob,
  StartLimit,
} from "./fields.ts";

/** These are BullMQ's defaults. */
const DEFAULT_VISIBILITY_MS = 30_000;
const DEFAULT_MAX_STALLS = 1;

export const claimJobs = operation({
  ...jobChange,
  name: "jobs.claim",
  summary: "Take jobs to run. With `wait`, wait that long for the first.",
  input: () =>
    z.strictObject({
      queue: JobQueueName,
      max: integer(1, limits.maxClaimedJobs).default(1),
      wait: Wait.default(0),
      /** Unless its attempt is ended or extended within this time, a job stalls and another worker gets it. */
      visibility: Visibility.default(DEFAULT_VISIBILITY_MS),
      /** The worker's name in listings. */
      worker: text(limits.maxClientNameBytes).default("http"),
      /** A job that stalls more often than this fails. */
      max_stalls: Count.default(DEFAULT_MAX_STALLS),
      /** Limits the rate at which the queue's jobs start, across all workers. */
      limiter: StartLimit.optional(),
      /** Limits each group, across all workers. */
      group: z.strictObject(groupLimitInputs, { error: 'must be an object such as {"concurrency": 1}' }).optional(),
      ...numbered,
    }),
  output: () =>
    z.strictObject({
      queue: z.string(),
      jobs: z.array(z.strictObject({ ...shownJob, token: z.string() })).readonly(),
      visibility_ms: z.int(),
      /** Warnings for the worker to log, for example about a scheduler whose jobs need a BullMQ Worker. */
      warnings: z.array(z.string()).readonly().optional(),
    }),
  returnsPayload: true,
});

/** The token "0" is refused, because in BullMQ's commands it overrides any worker's lock on the job. */
const Token = text(limits.maxJobIdBytes).refine((token) => token !== "0", {
  error: "must be the token from the job's claim",
});
const heldJob = { ...oneJob, token: Token, ...numbered };

/**
 * `stale_attempt` means that the request's token does not hold the job: its attempt has ended, its visibility has run
 * out, or the token belongs to another job.
 */
const settlement = {
  ...jobChange,
  output: () => MovedJob,
  errors: ["stale_attempt", ...jobChange.errors],
  access: { ...jobChange.access, spared: true },
  reserved: true,
} as const;

export const completeJob = operation({
  ...settlement,
  name: "jobs.complete",
  summary: "Complete a claimed job.",
  input: () => z.strictObject({ ...heldJob, result: AnyJson.optional() }),
  errors: ["wrong_job_state", ...settlement.errors],
  payload: { member: "result" },
});

const listError = `must be a list of 1 to ${limits.maxCompletedJobs} jobs`;

export const completeJobs = operation({
  ...settlement,
  name: "jobs.completeBatch",
  summary: "Complete several claimed jobs. Each succeeds or fails by itself.",
  input: () =>
    z.strictObject({
      queue: JobQueueName,
      jobs: z
        .array(z.strictObject({ id: oneJob.id, token: Token, result: AnyJson.optional() }), { error: listError })
        .min(1, { error: listError })
        .max(limits.maxCompletedJobs, { error: listError }),
    }),
  output: () =>
    z.strictObject({
      queue: z.string(),
      /** One result per job, in order. `limit`: the job is still held, and must be sent again. */
      results: z.array(z.enum(["completed", "stale_attempt", "wrong_job_state", "limit"])).readonly(),
    }),
  errors: [...changeErrors, "feature_level"],
  retry: { insteadOfKey: "the jobs' tokens" },
  payload: { list: "jobs", member: "result" },
});

export const failJob = operation({
  ...settlement,
  name: "jobs.fail",
  summary: "Fail the attempt of a claimed job. The job runs again after its backoff if it has attempts left.",
  input: () =>
    z.strictObject({
      ...heldJob,
      reason: z.string({ error: "must be text" }).default("The worker gave no reason."),
      stack: z.string({ error: "must be text" }).optional(),
      /** `false` fails the job without further attempts. A cancelled job never gets another. */
      retry: Switch.optional(),
      /** Replaces the job's backoff for this attempt. */
      delay: JobDelay.optional(),
    }),
  output: () => MovedJob.extend({ due_at_ms: shownJob.due_at_ms }),
});

export const releaseJob = operation({
  ...settlement,
  name: "jobs.release",
  summary: "Return a claimed job without using up an attempt.",
  input: () => z.strictObject({ ...heldJob, delay: JobDelay.default(0) }),
});

export const extendJob = operation({
  ...settlement,
  name: "jobs.extend",
  summary: "Keep a claimed job for another `visibility`, report its progress, and learn whether it was cancelled.",
  input: () =>
    z.strictObject({
      ...heldJob,
      visibility: Visibility.default(DEFAULT_VISIBILITY_MS),
      progress: AnyJson.optional(),
    }),
  output: () =>
    MovedJob.extend({
      /** If true, the worker should stop its work and fail the job. */
      cancelled: z.boolean(),
      /** The reason of the cancellation. */
      reason: z.string().optional(),
    }),
  payload: { member: "progress" },
});
