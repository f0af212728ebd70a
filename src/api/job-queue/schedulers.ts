/** Job schedulers, which add a job at each tick of a cron pattern or an interval. */
import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";
import { AnyJson } from "../json-text.ts";
import { duration, Name, PageLimit, text } from "../names.ts";
import { operation } from "../operation.ts";
import { numbered } from "../queues/fields.ts";
import { WallTime } from "../search.ts";
import { jobChange, jobOptionInputs, JobQueueName, jobRead, PositiveCount, Rank } from "./fields.ts";

const DEFAULT_PAGE = 100;

const oneScheduler = { queue: JobQueueName, scheduler: Name };

export const setJobScheduler = operation({
  ...jobChange,
  name: "jobs.setScheduler",
  summary: "Create or replace a scheduler. It adds its next job when a worker takes the present one.",
  input: () =>
    z.strictObject({
      ...oneScheduler,
      /** A cron expression: five fields, or six with seconds first. Give either this or `every`. */
      cron: text(limits.maxCronBytes).optional(),
      /** The interval between jobs. The first job is due at once. */
      every: duration(1, limits.maxJobDelayMs).optional(),
      /** The time zone of `cron`: an IANA name, such as Asia/Jakarta. The default is UTC. */
      zone: text(limits.maxZoneBytes).optional(),
      /** The scheduler ends after this many jobs. */
      limit: PositiveCount.optional(),
      start_at_ms: WallTime.optional(),
      end_at_ms: WallTime.optional(),
      /** The default is `{}`. */
      data: AnyJson.optional(),
      ...jobOptionInputs,
      ...numbered,
    }),
  output: () => z.strictObject({ queue: z.string(), scheduler: z.string(), next_job: z.string(), next_at_ms: z.int() }),
  errors: ["wrong_job_state", ...jobChange.errors],
  overwrites: true,
  stores: true,
  payload: { member: "data" },
});

export const restartJobScheduler = operation({
  ...jobChange,
  name: "jobs.restartScheduler",
  summary: "Add the next job of a scheduler that has stopped. A scheduler that has a next job stays as it is.",
  input: () => z.strictObject({ ...oneScheduler, ...numbered }),
  output: () =>
    z.strictObject({ queue: z.string(), scheduler: z.string(), restarted: z.boolean(), next_at_ms: z.int() }),
  errors: ["not_found", "wrong_job_state", ...jobChange.errors],
});

export const removeJobScheduler = operation({
  ...jobChange,
  name: "jobs.removeScheduler",
  summary: "Remove a scheduler, and its next job if that is still delayed.",
  input: () => z.strictObject({ ...oneScheduler, ...numbered }),
  output: () => z.strictObject({ queue: z.string(), scheduler: z.string(), status: z.literal("removed") }),
  errors: ["not_found", ...jobChange.errors],
  overwrites: true,
  reserved: true,
});

export const listJobSchedulers = operation({
  ...jobRead,
  name: "jobs.schedulers",
  summary: "List a queue's schedulers, the next due first.",
  input: () => z.strictObject({ queue: JobQueueName, after: Rank.optional(), limit: PageLimit.default(DEFAULT_PAGE) }),
  output: () =>
    z.strictObject({
      queue: z.string(),
      schedulers: z
        .array(
          z.strictObject({
            scheduler: z.string(),
            /** The name and the data of its jobs. */
            name: z.string(),
            data: z.unknown(),
            cron: z.string().optional(),
            /** Without a zone, the cron pattern is read in the time zone of the worker process that takes each job. */
            zone: z.string().optional(),
            every_ms: z.int().optional(),
            limit: z.int().optional(),
            start_at_ms: z.int().optional(),
            end_at_ms: z.int().optional(),
            /** How many jobs the scheduler has added, and when the latest of them is due. */
            iterations: z.int(),
            next_at_ms: z.int(),
          }),
        )
        .readonly(),
      total: z.int(),
      next: z.string().optional(),
    }),
});
