import { z } from "zod";
import { limits } from "../../kernel/limits.ts";
import { duration, integer } from "../names.ts";
import { operation } from "../operation.ts";
import { confirmed, numbered, numberedErrors, QueueName, readErrors, Visibility } from "./fields.ts";

const Settings = z.strictObject({
  ...confirmed,
  visibility_ms: z.int(),
  max_deliveries: z.int(),
  backoff_ms: z.int(),
  max_backoff_ms: z.int(),
  dedupe_window_ms: z.int(),
  max_in_flight: z.int(),
  rate_limit: z.int(),
  rate_interval_ms: z.int(),
  expires_ms: z.int(),
});

export const readSettings = operation({
  name: "queues.settings",
  summary: "Get a queue's settings.",
  input: z.strictObject({ queue: QueueName }),
  output: Settings,
  errors: readErrors,
  access: { role: "reader", scope: "queues", names: ({ queue }) => [queue] },
  retry: "read",
  audit: false,
});

export const changeSettings = operation({
  name: "queues.configure",
  summary: "Change a queue's settings. Omitted settings keep their values.",
  input: z.strictObject({
    queue: QueueName,
    /** How long a delivery may stay in flight without an ack. */
    visibility: Visibility.optional(),
    /** Failed deliveries before a message is dead-lettered, or 0 for no limit. */
    max_deliveries: integer(0, limits.maxDeliveries).optional(),
    /** The delay after the first nack. It doubles with each further nack. */
    backoff: duration(0, limits.maxBackoffMs).optional(),
    max_backoff: duration(0, limits.maxBackoffMs).optional(),
    /** How long dedupe ids are remembered. */
    dedupe_window: duration(0, limits.maxDedupeWindowMs).optional(),
    /** The maximum number of messages in flight, or 0 for the system limit. */
    max_in_flight: integer(0, limits.maxInFlight).optional(),
    /** The maximum number of deliveries per `rate_interval`, or 0 for no limit. */
    rate_limit: integer(0, limits.maxRate).optional(),
    rate_interval: duration(1, limits.maxRateIntervalMs).optional(),
    /** The default expiry of messages, or 0 for none. */
    expires: duration(0, limits.maxExpiresMs).optional(),
    ...numbered,
  }),
  output: Settings,
  errors: numberedErrors,
  access: { role: "writer", scope: "queues", names: ({ queue }) => [queue] },
  retry: "request_id",
  audit: false,
});

export const purgeQueue = operation({
  name: "queues.purge",
  summary: "Drop all ready and delayed messages, or all dead letters. Messages in flight are kept.",
  input: z.strictObject({
    queue: QueueName,
    part: z.enum(["live", "dead"], { error: 'must be "live" or "dead"' }).default("live"),
    ...numbered,
  }),
  output: z.strictObject({ status: z.literal("purged"), ...confirmed, purged: z.int() }),
  errors: numberedErrors,
  access: { role: "operator", scope: "queues", names: ({ queue }) => [queue] },
  retry: "request_id",
  audit: ["queue", "part", "status", "purged"],
});

const DEFAULT_REDRIVE = 1000;

export const redriveQueue = operation({
  name: "queues.redrive",
  summary: "Make the oldest dead letters ready again, as if they had never been delivered.",
  input: z.strictObject({ queue: QueueName, max: integer(1, DEFAULT_REDRIVE).default(DEFAULT_REDRIVE), ...numbered }),
  output: z.strictObject({ status: z.literal("redriven"), ...confirmed, redriven: z.int() }),
  errors: numberedErrors,
  access: { role: "writer", scope: "queues", names: ({ queue }) => [queue] },
  retry: "request_id",
  audit: false,
});

export const pauseQueue = operation({
  name: "queues.pause",
  summary: "Pause deliveries. All other operations keep working.",
  input: z.strictObject({ queue: QueueName, ...numbered }),
  output: z.strictObject({ status: z.literal("paused"), ...confirmed }),
  errors: numberedErrors,
  access: { role: "writer", scope: "queues", names: ({ queue }) => [queue] },
  retry: "request_id",
  audit: false,
});

export const resumeQueue = operation({
  name: "queues.resume",
  summary: "Resume deliveries.",
  input: z.strictObject({ queue: QueueName, ...numbered }),
  output: z.strictObject({ status: z.literal("resumed"), ...confirmed }),
  errors: numberedErrors,
  access: { role: "writer", scope: "queues", names: ({ queue }) => [queue] },
  retry: "request_id",
  audit: false,
});
