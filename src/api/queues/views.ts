import { z } from "zod";
import { NamePart } from "../names.ts";
import { operation } from "../operation.ts";
import {
  confirmed,
  Durability,
  MessageId,
  MessageState,
  Page,
  QueueName,
  readErrors,
  shownMessage,
  sqsOutputs,
} from "./fields.ts";
import { PushState } from "./push.ts";

const DEFAULT_PAGE = 100;

const figures = {
  queue: z.string(),
  paused: z.boolean(),
  ready: z.int(),
  delayed: z.int(),
  in_flight: z.int(),
  dead: z.int(),
  /** The total size of all message bodies. */
  bytes: z.int(),
  /** Requests that wait for a message. */
  receivers: z.int(),
  /** The age of the oldest ready message, or null if none is ready. */
  oldest_ready_ms: z.int().nullable(),
  /** This and the following counters are totals since the queue was created. */
  published: z.int(),
  duplicates: z.int(),
  delivered: z.int(),
  acked: z.int(),
  nacked: z.int(),
  timed_out: z.int(),
  returned: z.int(),
  dead_lettered: z.int(),
  redriven: z.int(),
  purged: z.int(),
  /** The messages that an SQS queue has moved to another queue: dead letters, or those of a move task. */
  moved: z.int().optional(),
  ...sqsOutputs,
  /** Present if the queue is bounded, by its own settings or by the cluster's default. 0 stands for no bound. */
  max_messages: z.int().optional(),
  max_bytes: z.int().optional(),
  /** The state of the queue's webhook push, if one is set. */
  push: PushState.optional(),
};

export const queueStatistics = operation({
  name: "queues.stats",
  summary: "Get a queue's message counts and lifetime counters.",
  input: () => z.strictObject({ queue: QueueName }),
  output: () => z.strictObject({ ...figures, node: z.string(), durability: Durability }),
  errors: readErrors,
  access: { role: "reader", scope: "queues", names: ({ queue }) => [queue] },
  retry: "read",
  audit: false,
});

export const listWorkers = operation({
  name: "queues.workers",
  summary: "List a queue's workers by name.",
  input: () => z.strictObject({ queue: QueueName }),
  output: () =>
    z.strictObject({
      ...confirmed,
      workers: z
        .array(
          z.strictObject({
            /** The name of the worker's client. */
            name: z.string(),
            /** Tells apart the workers of one client. */
            subscription: z.int(),
            /** The messages that it holds, running or prefetched. */
            in_flight: z.int(),
            /** The most messages that it holds at once. */
            capacity: z.int(),
            /** The worker is stopping, and takes no more messages. */
            stopping: z.boolean(),
            /** The time since its last report. */
            last_seen_ms: z.int(),
          }),
        )
        .readonly(),
      /** Whether the queue has more workers than a reply lists. */
      truncated: z.boolean(),
    }),
  errors: readErrors,
  access: { role: "reader", scope: "queues", names: ({ queue }) => [queue] },
  retry: "read",
  audit: false,
});

export const listQueues = operation({
  name: "queues.list",
  summary: "List queues by name, a page at a time.",
  input: () =>
    z.strictObject({
      prefix: NamePart.default(""),
      /** The last name of the previous page. */
      after: NamePart.default(""),
      limit: Page.default(DEFAULT_PAGE),
    }),
  output: () =>
    z.strictObject({
      queues: z.array(z.strictObject(figures)).readonly(),
      /** The `after` of the next page, if there is one. */
      next: z.string().optional(),
      node: z.string(),
      durability: Durability,
    }),
  errors: readErrors,
  // The request names no queue to check. Instead, the reply leaves out the queues that the token may not see.
  access: { role: "reader", scope: "queues", names: () => [] },
  retry: "read",
  audit: false,
});

const page = {
  queue: QueueName,
  /**
   * The `next` of the previous page, or a message's id. A listing of dead letters restarts at the oldest if that
   * message is gone.
   */
  after: MessageId.optional(),
  limit: Page.default(DEFAULT_PAGE),
};
const Messages = z.strictObject({
  ...confirmed,
  state: MessageState,
  messages: z.array(z.strictObject(shownMessage)).readonly(),
  /** The `after` of the next page, if there may be one. */
  next: z.string().optional(),
});

export const browseMessages = operation({
  name: "queues.browse",
  summary: "List messages without receiving them.",
  input: () => z.strictObject({ ...page, state: MessageState.default("ready") }),
  output: () => Messages,
  errors: readErrors,
  access: { role: "reader", scope: "queues", names: ({ queue }) => [queue] },
  retry: "read",
  audit: false,
  returnsPayload: true,
});

export const deadMessages = operation({
  name: "queues.dead",
  summary: "List dead letters: messages that failed or expired.",
  input: () => z.strictObject(page),
  output: () => Messages,
  errors: readErrors,
  access: { role: "reader", scope: "queues", names: ({ queue }) => [queue] },
  retry: "read",
  audit: false,
  returnsPayload: true,
});

export const largestQueues = operation({
  name: "queues.largest",
  summary: "List the queues and job queues that take the most space on the nodes, the largest first.",
  input: () => z.strictObject({}),
  output: () =>
    z.strictObject({
      queues: z
        .array(
          z.strictObject({
            /** A job queue's name is `PREFIX:NAME`. */
            queue: z.string(),
            kind: z.enum(["messages", "jobs"]),
            /** Includes a job queue's events. */
            bytes: z.int(),
            /** What takes most of the queue's bytes: `live` or `dead` messages, `events`, or the jobs in one state. */
            mostly: z.string(),
            /** Present if a job queue has reached its size limit. Such queues come first. */
            full: z.boolean().optional(),
          }),
        )
        .readonly(),
    }),
  errors: readErrors,
  access: { role: "reader", scope: "all" },
  retry: "read",
  audit: false,
});
