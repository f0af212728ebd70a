/** Adding, reading and changing single jobs. */
import { z } from "zod";
import { CHILD_KINDS } from "../../core/jobs/fields.ts";
import { limits } from "../../core/kernel/limits.ts";
import { AnyJson } from "../json-text.ts";
import { PageLimit, Switch, Wait } from "../names.ts";
import { operation } from "../operation.ts";
import { numbered, Reason } from "../queues/fields.ts";
import {
  Deduplication,
  ifVersion,
  jobChange,
  JobDelay,
  JobId,
  jobOptionInputs,
  JobQueueName,
  jobRead,
  jobVersion,
  letParentRun,
  MovedJob,
  oneJob,
  operatorAccess,
  Rank,
  shownJob,
} from "./fields.ts";

const DEFAULT_PAGE = 100;

export const newJobInputs = {
  ...jobOptionInputs,
  /** The default is `{}`. */
  data: AnyJson.optional(),
  /** While a job with this id exists, another one is not added. The default is the queue's next number. */
  id: JobId.refine((id) => !/^-?\d+$/.test(id) && !id.includes(":"), {
    error: "must not be an integer or contain a colon, because automatic ids do: add a word, as in order-7",
  })
    .refine((id) => id !== "." && id !== "..", { error: "must not be . or .., which no URL can name" })
    .optional(),
  delay: JobDelay.default(0),
  deduplication: Deduplication.optional(),
};
export type NewJobInput = z.output<z.ZodObject<typeof newJobInputs>>;

export const added = {
  queue: z.string(),
  /** A cursor to pass to `jobs.get`, which then finds the job's outcome even if the job is removed when it finishes. */
  after: z.string(),
};

export const addJob = operation({
  ...jobChange,
  name: "jobs.add",
  summary: "Add a job. For a duplicate, the reply has the id of the existing job.",
  input: () => z.strictObject({ queue: JobQueueName, ...newJobInputs, ...numbered }),
  output: () =>
    z.strictObject({
      ...added,
      id: z.string(),
      /** The job was not added, because of its `id` or `deduplication`. Absent until an upgrade from 0.7.0 has finished. */
      duplicate: z.boolean().optional(),
    }),
  stores: true,
  payload: { member: "data" },
});

const batchError = `must be a list of 1 to ${limits.maxFlowJobs} jobs`;

export const addJobs = operation({
  ...jobChange,
  name: "jobs.addBatch",
  summary: "Add several jobs: all of them, or none.",
  input: () =>
    z.strictObject({
      queue: JobQueueName,
      jobs: z
        .array(z.strictObject(newJobInputs), { error: batchError })
        .min(1, { error: batchError })
        .max(limits.maxFlowJobs, { error: batchError }),
      ...numbered,
    }),
  output: () =>
    z.strictObject({
      ...added,
      ids: z.array(z.string()).readonly(),
      /** The indexes of the jobs that were duplicates. Absent until an upgrade from 0.7.0 has finished. */
      duplicates: z.array(z.int()).readonly().optional(),
    }),
  stores: true,
  payload: { list: "jobs", member: "data" },
});

export const getJob = operation({
  ...jobRead,
  name: "jobs.get",
  summary: "Get a job. With `wait`, wait that long for it to complete or fail.",
  input: () =>
    z.strictObject({
      ...oneJob,
      wait: Wait.default(0),
      /** The `after` cursor from the reply of `jobs.add`, or from the previous `jobs.get` with a wait. */
      after: z
        .string()
        .regex(/^\d{1,15}$/, { error: "must be the `after` of an earlier reply" })
        .transform(Number)
        .optional(),
    }),
  output: () =>
    z.union([
      /** If the request had a `wait` above 0, the reply has the `after` to pass in the next request. */
      z.strictObject({ queue: z.string(), ...shownJob, ...jobVersion, after: z.string().optional() }),
      z.strictObject({
        queue: z.string(),
        id: z.string(),
        state: z.enum(["completed", "failed"]),
        result: shownJob.result,
        reason: shownJob.reason,
        /** The job has been removed, so the reply has only its outcome. */
        removed: z.literal(true),
      }),
    ]),
  errors: ["not_found", ...jobRead.errors],
});

const changeOfOne = {
  ...jobChange,
  errors: ["not_found", "wrong_job_state", "version_mismatch", ...jobChange.errors],
  overwrites: true,
} as const;

export const setJobData = operation({
  ...changeOfOne,
  name: "jobs.setData",
  summary: "Replace a job's data. An attempt that is under way keeps the old data.",
  input: () => z.strictObject({ ...oneJob, data: AnyJson, ...ifVersion, ...numbered }),
  /** The reply has the new `version` if the request had `if_version`. */
  output: () => z.strictObject({ queue: z.string(), id: z.string(), status: z.literal("changed"), ...jobVersion }),
  errors: ["not_found", "version_mismatch", ...jobChange.errors],
  stores: true,
  payload: { whole: "data" },
});

/** Without `reset_attempts`, a retried job that has used up its attempts gets just one more. */
export const resetAttempts = { reset_attempts: Switch.default(false) };

export const retryJob = operation({
  ...changeOfOne,
  name: "jobs.retry",
  summary: "Run a failed or completed job again.",
  input: () => z.strictObject({ ...oneJob, ...resetAttempts, ...ifVersion, ...numbered }),
  output: () => MovedJob,
});

export const promoteJob = operation({
  ...changeOfOne,
  name: "jobs.promote",
  summary: "End a job's delay.",
  input: () => z.strictObject({ ...oneJob, ...ifVersion, ...numbered }),
  output: () => MovedJob,
});

export const cancelJob = operation({
  ...changeOfOne,
  name: "jobs.cancel",
  summary: "Ask the worker of an active job to stop. If the worker dies first, the job fails.",
  input: () => z.strictObject({ ...oneJob, reason: Reason.default(""), ...ifVersion, ...numbered }),
  output: () => z.strictObject({ queue: z.string(), id: z.string(), status: z.literal("cancelling") }),
  reserved: true,
});

export const removeJob = operation({
  ...changeOfOne,
  name: "jobs.remove",
  summary: "Remove a job with its children, unless one of them is running or its parent waits for it.",
  input: () => z.strictObject({ ...oneJob, ...letParentRun, ...ifVersion, ...numbered }),
  output: () => z.strictObject({ queue: z.string(), id: z.string(), status: z.literal("removed") }),
  reserved: true,
});

const page = { after: Rank.optional(), limit: PageLimit.default(DEFAULT_PAGE) };
const paged = { queue: z.string(), id: z.string(), total: z.int(), next: z.string().optional() };

export const readJobLogs = operation({
  ...jobRead,
  name: "jobs.logs",
  summary: "Read a job's log, the oldest row first.",
  input: () => z.strictObject({ ...oneJob, ...page }),
  output: () => z.strictObject({ ...paged, rows: z.array(z.string()).readonly() }),
  errors: ["not_found", ...jobRead.errors],
});

export const appendJobLog = operation({
  ...jobChange,
  name: "jobs.log",
  summary: "Append a row to a job's log.",
  input: () => z.strictObject({ ...oneJob, row: z.string({ error: "must be text" }), ...numbered }),
  output: () => z.strictObject({ queue: z.string(), id: z.string(), total: z.int() }),
  errors: ["not_found", ...jobChange.errors],
  stores: true,
});

export const listJobChildren = operation({
  ...jobRead,
  name: "jobs.children",
  summary: "List the children of a job in a flow, with their results.",
  input: () =>
    z.strictObject({
      ...oneJob,
      /** A child is `processed` once it has completed, and `ignored` if it has failed without failing its parent. */
      kind: z.enum(CHILD_KINDS, { error: `must be one of ${CHILD_KINDS.join(", ")}` }).default("processed"),
      ...page,
    }),
  output: () =>
    z.strictObject({
      ...paged,
      children: z
        .array(z.strictObject({ queue: z.string(), id: z.string(), result: shownJob.result, reason: shownJob.reason }))
        .readonly(),
    }),
  errors: ["not_found", ...jobRead.errors],
});

const pausing = {
  ...jobChange,
  input: () => z.strictObject({ queue: JobQueueName, ...numbered }),
  output: () => z.strictObject({ queue: z.string(), paused: z.boolean() }),
  access: operatorAccess,
  audit: ["queue"],
  overwrites: true,
  reserved: true,
} as const;

export const pauseJobs = operation({
  ...pausing,
  name: "jobs.pause",
  summary: "Start no further job of a queue. Active jobs go on, and new jobs are accepted.",
});

export const resumeJobs = operation({
  ...pausing,
  name: "jobs.resume",
  summary: "Let a paused queue start jobs again.",
});
