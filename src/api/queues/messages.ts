import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";
import { AckToken } from "../ack-token.ts";
import { integer, Switch, text } from "../names.ts";
import { operation } from "../operation.ts";
import {
  changeErrors,
  confirmed,
  replicated,
  DedupeId,
  MessageData,
  messageOptions,
  numbered,
  numberedErrors,
  outlivesDelay,
  QueueName,
  ReceiveMax,
  ReceiveWait,
  Visibility,
} from "./fields.ts";
import { attributeOutputs, originOutputs } from "./declared.ts";

export const publishMessage = operation({
  name: "queues.publish",
  summary: "Publish any JSON value to a queue.",
  input: () =>
    z
      .strictObject({
        queue: QueueName,
        data: MessageData,
        ...messageOptions,
        dedupe_id: DedupeId.optional(),
        /** Whether the reply repeats the message. */
        echo: Switch.default(true),
        ...numbered,
      })
      .refine(outlivesDelay.check, outlivesDelay.params),
  output: () =>
    z.strictObject({
      status: z.literal("produced"),
      ...confirmed,
      ...replicated,
      message: z.unknown().optional(),
      id: z.string(),
      /** True if the dedupe id was already known. `id` is then the original message's id. */
      duplicate: z.boolean(),
    }),
  errors: numberedErrors,
  access: { role: "writer", scope: "queues", names: ({ queue }) => [queue] },
  retry: "request_id",
  audit: false,
  stores: true,
  payload: { whole: "data" },
  returnsPayload: true,
});

export const publishBatch = operation({
  name: "queues.publishBatch",
  summary: "Publish several messages atomically.",
  input: () =>
    z.strictObject({
      queue: QueueName,
      messages: z
        .array(
          z
            .strictObject({ data: MessageData, ...messageOptions, dedupe_id: DedupeId.optional() })
            .refine(outlivesDelay.check, outlivesDelay.params),
          { error: `must be a list of 1 to ${limits.maxPublishMessages} messages` },
        )
        .min(1, { error: `must be a list of 1 to ${limits.maxPublishMessages} messages` })
        .max(limits.maxPublishMessages, { error: `must be a list of 1 to ${limits.maxPublishMessages} messages` }),
      ...numbered,
    }),
  output: () =>
    z.strictObject({
      status: z.literal("produced"),
      ...confirmed,
      ...replicated,
      /** In the order of the request. */
      ids: z.array(z.string()).readonly(),
      /** Zero-based positions of the messages whose dedupe ids were already known. */
      duplicates: z.array(z.int()).readonly(),
    }),
  errors: numberedErrors,
  access: { role: "writer", scope: "queues", names: ({ queue }) => [queue] },
  retry: "request_id",
  audit: false,
  stores: true,
  payload: { list: "messages", member: "data" },
});

const delivery = {
  id: z.string(),
  /** The number of this delivery, starting at 1. */
  attempt: z.int(),
  /** The token for acking, nacking or extending this delivery. */
  ack_token: z.string(),
  data: z.unknown(),
  priority: z.int(),
  ...attributeOutputs,
  ...originOutputs,
  published_at_ms: z.int(),
  /** How long the ack_token is valid. */
  visibility_ms: z.int(),
  /** With `with_failures`: the earlier deliveries that count towards `max_deliveries`. */
  failures: z.int().optional(),
  /** With `with_failures`: whether a nack of this delivery makes the message a dead letter. */
  last_attempt: z.boolean().optional(),
};

const withFailures = {
  /** Adds `failures` and `last_attempt` to each message. */
  with_failures: Switch.default(false),
};

export const receiveMessage = operation({
  name: "queues.receive",
  summary: "Receive a message, waiting up to `wait` seconds for one.",
  input: () =>
    z.strictObject({
      queue: QueueName,
      wait: ReceiveWait.default(0),
      /** Defaults to the queue's setting. */
      visibility: Visibility.optional(),
      ...withFailures,
    }),
  output: () =>
    z.discriminatedUnion("status", [
      z.strictObject({
        status: z.literal("consumed"),
        ...confirmed,
        ...delivery,
        /** An alias of `data` for legacy clients. */
        message: z.unknown(),
      }),
      z.strictObject({ status: z.literal("empty"), ...confirmed }),
    ]),
  errors: changeErrors,
  access: { role: "writer", scope: "queues", names: ({ queue }) => [queue] },
  retry: "unsafe",
  audit: false,
  returnsPayload: true,
  echo: "message",
});

export const receiveBatch = operation({
  name: "queues.receiveBatch",
  summary: "Receive up to `max` messages, waiting up to `wait` seconds for the first.",
  input: () =>
    z.strictObject({
      queue: QueueName,
      max: ReceiveMax.default(1),
      wait: ReceiveWait.default(0),
      visibility: Visibility.optional(),
      ...withFailures,
    }),
  output: () =>
    z.strictObject({
      status: z.enum(["consumed", "empty"]),
      ...confirmed,
      messages: z.array(z.strictObject(delivery)).readonly(),
    }),
  errors: changeErrors,
  access: { role: "writer", scope: "queues", names: ({ queue }) => [queue] },
  retry: "unsafe",
  audit: false,
  returnsPayload: true,
});

const tokensError = `must be a list of at most ${limits.maxReceiveMessages} ack_tokens`;
const Tokens = z.array(AckToken, { error: tokensError }).max(limits.maxReceiveMessages, { error: tokensError });

export const subscribe = operation({
  name: "queues.subscribe",
  summary: "Acknowledge a worker's finished messages and receive up to `credit` more, in one step.",
  input: () =>
    z.strictObject({
      queue: QueueName,
      /** A random id that identifies the worker. */
      subscription: integer(1, Number.MAX_SAFE_INTEGER),
      /** A counter that the worker increments whenever it may have missed a reply. */
      epoch: integer(1, Number.MAX_SAFE_INTEGER),
      /** The most messages that this request may deliver. */
      credit: integer(0, limits.maxReceiveMessages),
      wait: ReceiveWait.default(0),
      visibility: Visibility.optional(),
      ack_tokens: Tokens.optional(),
      /**
       * The deliveries that the worker still holds. If this is given, the worker is resuming, and its deliveries from
       * lower epochs that are not listed return to the queue (rule U4).
       */
      held: Tokens.optional(),
      ...withFailures,
      /**
       * The worker's description of itself, for the queue's list of workers. Send it with the first request, and then
       * every few seconds.
       */
      worker: z
        .strictObject({
          name: text(limits.maxClientNameBytes),
          /**
           * The most messages that the worker holds at once. If this is above 1, a message that is suspected of crashing
           * workers is delivered on its own, so that it cannot take others down with it (rule U5).
           */
          capacity: integer(1, limits.maxWorkerMessages),
          /** Whether the worker is stopping. The queue lists a stopping worker only while the worker holds messages. */
          stopping: Switch.default(false),
        })
        .optional(),
    }),
  output: () =>
    z.strictObject({
      ...confirmed,
      /** One result per token of `ack_tokens`, in order. */
      results: z.array(z.enum(["acknowledged", "stale_attempt", "unknown_receipt"])).readonly(),
      messages: z.array(z.strictObject(delivery)).readonly(),
    }),
  errors: changeErrors,
  access: {
    role: "writer",
    scope: "queues",
    names: ({ queue, ack_tokens = [], held = [] }) => [queue, ...[...ack_tokens, ...held].map((each) => each.queue)],
    spared: "renewals",
  },
  retry: { insteadOfKey: "`epoch` and `held`" },
  audit: false,
  reserved: "renewals",
  returnsPayload: true,
});
