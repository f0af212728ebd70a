import { z } from "zod";
import { integer } from "../names.ts";
import { EVERY_NAME, operation } from "../operation.ts";
import { confirmed, numbered, numberedErrors, QueueName, readErrors, sqsOutputs } from "./fields.ts";
import { settingInputs, settingOutputs } from "./declared.ts";

const Settings = z.strictObject({ ...confirmed, ...settingOutputs });

export const readSettings = operation({
  name: "queues.settings",
  summary: "Get a queue's settings.",
  input: () =>
    z.strictObject({
      queue: QueueName,
      /** Asks for `source_queues`, which needs an answer from every shard. */
      include: z.enum(["sources"], { error: 'must be "sources"' }).optional(),
    }),
  output: () =>
    Settings.extend({
      ...sqsOutputs,
      /** The SQS queues that move their dead letters to this one, as far as the token may see them. */
      source_queues: z.array(z.string()).readonly().optional(),
    }),
  errors: readErrors,
  access: { role: "reader", scope: "queues", names: ({ queue }) => [queue] },
  retry: "read",
  audit: false,
});

export const changeSettings = operation({
  name: "queues.configure",
  summary: "Change a queue's settings. Omitted settings keep their values.",
  input: () => z.strictObject({ queue: QueueName, ...settingInputs, ...numbered }),
  output: () => Settings,
  errors: numberedErrors,
  access: { role: "writer", scope: "queues", names: ({ queue }) => [queue] },
  retry: "request_id",
  overwrites: true,
  audit: false,
});

const Defaults = z.strictObject({
  node: z.string(),
  /** 0 stands for no bound. */
  max_messages: z.int(),
  max_bytes: z.int(),
  /** Present if an interrupted change has reached only some shards. Repeat that change. */
  partial: z.literal(true).optional(),
});

export const readDefaults = operation({
  name: "queues.defaults",
  summary: "Get the bounds of the queues that have none of their own.",
  input: () => z.strictObject({}),
  output: () => Defaults,
  errors: readErrors,
  access: { role: "reader", scope: "queues", names: () => [] },
  retry: "read",
  audit: false,
});

export const changeDefaults = operation({
  name: "queues.setDefaults",
  summary: "Bound every queue that has no bound of its own. 0 removes a bound, and an omitted one stays.",
  input: () => z.strictObject({ max_messages: settingInputs.max_messages, max_bytes: settingInputs.max_bytes }),
  output: () => Defaults,
  errors: numberedErrors.filter((code) => code !== "stale_request"),
  access: { role: "operator", scope: "queues", names: () => [EVERY_NAME] },
  retry: "unsafe",
  overwrites: true,
  audit: ["max_messages", "max_bytes"],
});

export const purgeQueue = operation({
  name: "queues.purge",
  summary: "Drop all ready and delayed messages, or all dead letters. Messages in flight are kept.",
  input: () =>
    z.strictObject({
      queue: QueueName,
      part: z.enum(["live", "dead"], { error: 'must be "live" or "dead"' }).default("live"),
      ...numbered,
    }),
  output: () => z.strictObject({ status: z.literal("purged"), ...confirmed, purged: z.int() }),
  errors: numberedErrors,
  access: { role: "operator", scope: "queues", names: ({ queue }) => [queue] },
  retry: "request_id",
  overwrites: true,
  audit: ["queue", "part", "status", "purged"],
});

export const deleteQueue = operation({
  name: "queues.delete",
  summary:
    "Delete a queue with all its messages, dedupe ids, settings and schedules. A later publish starts a new one.",
  input: () => z.strictObject({ queue: QueueName, ...numbered }),
  /** `purged` counts the messages. Deleting a queue that does not exist succeeds. */
  output: () => z.strictObject({ status: z.literal("deleted"), ...confirmed, purged: z.int() }),
  errors: numberedErrors,
  access: { role: "operator", scope: "queues", names: ({ queue }) => [queue] },
  retry: "request_id",
  overwrites: true,
  audit: ["queue", "status", "purged"],
});

export const DEFAULT_REDRIVE = 1000;

export const redriveQueue = operation({
  name: "queues.redrive",
  summary: "Make the oldest dead letters ready again, as if they had never been delivered.",
  input: () =>
    z.strictObject({ queue: QueueName, max: integer(1, DEFAULT_REDRIVE).default(DEFAULT_REDRIVE), ...numbered }),
  output: () =>
    z.strictObject({
      status: z.literal("redriven"),
      ...confirmed,
      redriven: z.int(),
      /** The dead-letter queue of SQS from which the messages move back, if there is one. */
      dead_letter_queue: z.string().optional(),
    }),
  errors: ["change_under_way", ...numberedErrors],
  access: { role: "writer", scope: "queues", names: ({ queue }) => [queue] },
  retry: "request_id",
  overwrites: true,
  audit: false,
});

export const pauseQueue = operation({
  name: "queues.pause",
  summary: "Pause deliveries. All other operations keep working.",
  input: () => z.strictObject({ queue: QueueName, ...numbered }),
  output: () => z.strictObject({ status: z.literal("paused"), ...confirmed }),
  errors: numberedErrors,
  access: { role: "writer", scope: "queues", names: ({ queue }) => [queue] },
  retry: "request_id",
  overwrites: true,
  audit: false,
});

export const resumeQueue = operation({
  name: "queues.resume",
  summary: "Resume deliveries.",
  input: () => z.strictObject({ queue: QueueName, ...numbered }),
  output: () => z.strictObject({ status: z.literal("resumed"), ...confirmed }),
  errors: numberedErrors,
  access: { role: "writer", scope: "queues", names: ({ queue }) => [queue] },
  retry: "request_id",
  overwrites: true,
  audit: false,
});
