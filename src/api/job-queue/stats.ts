import { z } from "zod";
import { jobQueueFigures } from "../jobs.ts";
import { operation } from "../operation.ts";
import { JobQueueName, jobRead } from "./fields.ts";

export const jobQueueStatistics = operation({
  ...jobRead,
  name: "jobs.stats",
  summary: "Get a job queue's counts, limits and workers. An unknown queue appears empty.",
  input: () => z.strictObject({ queue: JobQueueName }),
  output: () =>
    z.strictObject({
      ...jobQueueFigures,
      exists: z.boolean(),
      /** The total size of the queue's jobs, and the size at which the queue refuses new jobs (0 for no limit). */
      bytes: z.int(),
      max_bytes: z.int(),
      /** The limits for all workers together, if they are set. */
      concurrency: z.int().optional(),
      rate_limit: z.strictObject({ max: z.int(), duration_ms: z.int() }).optional(),
      /** The time until `rate_limit` lets the next job start, or 0. */
      rate_limited_ms: z.int(),
      /**
       * `name` is empty for an unnamed worker. `client` names the worker's process, or is `http` for a worker that uses
       * the JSON API.
       */
      workers: z.array(z.strictObject({ name: z.string(), client: z.string() })).readonly(),
      /** The number of all workers, including those that did not fit into `workers`. */
      worker_count: z.int(),
    }),
});
