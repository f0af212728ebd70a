import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";
import { utf8Prefix } from "../../core/kernel/utf8.ts";
import { AnyJson } from "../json-text.ts";
import { duration, integer, Name, PageLimit, text } from "../names.ts";
import { attributeInputs, attributeOutputs, originOutputs } from "./declared.ts";

/** Names that would collide with other `/queue/…` routes. */
const RESERVED: ReadonlySet<string> = new Set(["ack", "nack", "extend"]);

export const QueueName = Name.refine((name) => !RESERVED.has(name), {
  error: "is reserved: no queue can be named ack, nack or extend",
});
/** How durable a confirmed change is (rule U2). */
export const Durability = z.enum(["majority_disk", "redis_always", "redis_everysec", "redis_memory"]);

export const replicated = {
  /** At least this many replicas of Redis have confirmed the change. Only with `--redis-wait`. */
  replicas: z.int().optional(),
};
/** Fields common to all queue replies. */
export const confirmed = { queue: z.string(), node: z.string(), durability: Durability };

/** The publisher's options for one message. */
export const messageOptions = {
  /** How long to wait before the first delivery. */
  delay: duration(0, limits.maxDelayMs).default(0),
  /** Higher priorities are delivered first. */
  priority: integer(0, limits.maxPriority).default(0),
  /** Dead-letter the message if it is not received this long after the publish. Defaults to the queue's setting. */
  expires: duration(0, limits.maxExpiresMs).default(0),
  ...attributeInputs,
};
/** For `refine`: a message that expires before it is due could never be delivered. */
export const outlivesDelay = {
  check: ({ delay, expires }: { readonly delay: number; readonly expires: number }): boolean =>
    expires === 0 || expires > delay,
  params: {
    error: "must be longer than `delay`: both count from the publish, so the message would expire before it is due",
    path: ["expires"],
  },
};
/** Publishes with the same id create one message, which makes retries safe. */
export const DedupeId = text(limits.maxDedupeIdBytes);
export const MessageData = AnyJson;

export const Visibility = duration(limits.minVisibilityMs, limits.maxVisibilityMs);
export const ReceiveWait = duration(0, limits.maxWaitMs);
export const ReceiveMax = integer(1, limits.maxReceiveMessages);
/** Truncated to `maxReasonBytes`, so that a nack with a long error text is not rejected. */
export const Reason = z
  .string({ error: "must be text" })
  .meta({ description: `Text, of which the first ${limits.maxReasonBytes} bytes of UTF-8 are kept` })
  .transform((reason) => utf8Prefix(reason.toWellFormed(), limits.maxReasonBytes));
export const MessageId = text(limits.maxNameBytes);
/** A message as shown by browsing. */
export const shownMessage = {
  id: z.string(),
  data: z.unknown(),
  attempt: z.int(),
  /** Deliveries that ended in a nack or timeout. These count towards `max_deliveries`. */
  failures: z.int(),
  priority: z.int(),
  ...attributeOutputs,
  ...originOutputs,
  published_at_ms: z.int(),
  /** Time until the delay or visibility timeout ends; otherwise 0. */
  due_in_ms: z.int(),
  /** `deliveries`: it failed too often, or a nack set `dead_letter`. `expired`: no consumer received it in time. */
  dead_reason: z.enum(["deliveries", "expired"]).optional(),
  /** The most recent reason given in a nack. */
  reason: z.string().optional(),
};
export const MessageState = z.enum(["ready", "delayed", "in_flight", "dead"], {
  error: 'must be "ready", "delayed", "in_flight" or "dead"',
});
export const Page = PageLimit;

export const readErrors = ["no_leader", "store_unavailable", "group_stopped", "disk_full"] as const;
export const changeErrors = [...readErrors, "store_full", "outcome_unknown"] as const;
/** The errors of an operation that takes a `request_id`. */
export const numberedErrors = [...changeErrors, "stale_request", "feature_level"] as const;

const REQUEST_ID = /^([1-9]\d{0,15}):([1-9]\d{0,15}):([1-9]\d{0,15})$/;
const requestIdError = "must be CLIENT:SEQUENCE:FLOOR, three integers from 1 to 2^53-1 with FLOOR at most SEQUENCE";

/** The field with which a client numbers its requests, so that a retry gets the first result (rule Q1). */
export const numbered = {
  request_id: z
    .string({ error: requestIdError })
    .meta({ description: "CLIENT:SEQUENCE:FLOOR. A retry with the same CLIENT and SEQUENCE gets the first result" })
    .transform((value, context) => {
      const parts = REQUEST_ID.exec(value);
      const client = Number(parts?.[1]);
      const sequence = Number(parts?.[2]);
      const floor = Number(parts?.[3]);
      if (Number.isSafeInteger(client) && Number.isSafeInteger(sequence) && floor <= sequence) {
        return { client, sequence, floor };
      }
      context.issues.push({ code: "custom", message: requestIdError, input: value });
      return z.NEVER;
    })
    .optional(),
};

/**
 * The reply fields that only an SQS queue has: one that `CreateQueue` has created, or has made visible to SQS clients.
 */
export const sqsOutputs = {
  /** Whether the SQS queue is a FIFO queue. Absent unless the queue is visible to SQS clients. */
  fifo: z.boolean().optional(),
  /** The SQS queue drops a message after this time, or never if it is 0. */
  retention_ms: z.int().optional(),
  /** The queue to which the SQS queue moves its dead letters. */
  dead_letter_queue: z.string().optional(),
};
