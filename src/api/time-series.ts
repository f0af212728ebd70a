/** The last 24 hours of one queue, as one node has recorded them. */
import { z } from "zod";
import { JobQueueName } from "./job-queue/fields.ts";
import { operation } from "./operation.ts";
import { QueueName } from "./queues/fields.ts";

/** The last hour is reported in steps of one minute, and the last day in steps of five minutes. */
const range = z.enum(["hour", "day"], { error: 'must be "hour" or "day"' }).default("day");

const TimeSeries = z.strictObject({
  queue: z.string(),
  node_id: z.string(),
  now_ms: z.int(),
  step_ms: z.int(),
  /** Oldest first. A step that this node has not recorded is left out. */
  points: z.array(
    z.strictObject({
      /** The start of the step. */
      at_ms: z.int(),
      added: z.int(),
      completed: z.int(),
      /** Failed attempts or deliveries, whether or not another followed. */
      failed: z.int(),
      /** The most jobs that were waiting, or messages that were ready, at one of the step's samples. */
      depth: z.int(),
      oldest_wait_ms: z.int(),
      /** Present if the node has missed a sample, or the step is not over. */
      partial: z.literal(true).optional(),
    }),
  ),
  /** Whether this queue is not recorded. The nodes record a limited number of queues, the first ones by name. */
  beyond_limit: z.boolean(),
});
export type TimeSeriesReply = z.output<typeof TimeSeries>;

const read = { output: () => TimeSeries, errors: ["not_found"], retry: "read", audit: false } as const;

export const queueTimeSeries = operation({
  ...read,
  name: "queues.timeSeries",
  summary: "Get a queue's counts and backlog over the last hour or day, as this node has recorded them.",
  input: () => z.strictObject({ queue: QueueName, range }),
  access: { role: "reader", scope: "queues", names: ({ queue }) => [queue] },
});

export const jobTimeSeries = operation({
  ...read,
  name: "jobs.timeSeries",
  summary: "Get a job queue's counts and backlog over the last hour or day, as this node has recorded them.",
  input: () => z.strictObject({ queue: JobQueueName, range }),
  access: { role: "reader", scope: "jobs", names: ({ queue }) => [queue] },
});
