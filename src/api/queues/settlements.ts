import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";
import { AckToken } from "../ack-token.ts";
import { duration, Switch } from "../names.ts";
import { operation } from "../operation.ts";
import { changeErrors, Durability, numbered, numberedErrors, Reason, Visibility } from "./fields.ts";

const tokensError = `must be a list of 1 to ${limits.maxReceiveMessages} ack_tokens`;
/** One delivery, or a list of deliveries that may span queues. */
const tokens = {
  ack_token: AckToken.optional(),
  ack_tokens: z
    .array(AckToken, { error: tokensError })
    .min(1, { error: tokensError })
    .max(limits.maxReceiveMessages, { error: tokensError })
    .optional(),
  ...numbered,
};
const oneOrMore = {
  check: (input: { readonly ack_token?: unknown; readonly ack_tokens?: unknown }) =>
    (input.ack_token === undefined) !== (input.ack_tokens === undefined),
  params: { error: "exactly one of `ack_token` and `ack_tokens` is required", path: ["ack_token"] },
};

function queuesOf({ ack_token: one, ack_tokens: several = [] }: z.output<z.ZodObject<typeof tokens>>): string[] {
  return one === undefined ? several.map(({ queue }) => queue) : [one.queue];
}

const errors = ["unknown_receipt", "stale_attempt", ...numberedErrors] as const;
/** A failed token in a list reports the error code that it would have returned on its own. */
const failures = ["unknown_receipt", "stale_attempt", ...changeErrors] as const;

/** @param done the statuses that mean success */
function replies<const Done extends string>(done: readonly [Done, ...Done[]]) {
  return z.union([
    /** The reply to `ack_token`. */
    z.strictObject({ status: z.enum(done), queue: z.string(), node: z.string(), durability: Durability }),
    /** The reply to `ack_tokens`, with one result per token in order. `partial` means that some failed. */
    z.strictObject({
      status: z.enum([done[0], "partial"]),
      node: z.string(),
      durability: Durability,
      results: z.array(z.enum([...done, ...failures])).readonly(),
    }),
  ]);
}

export const ackMessages = operation({
  name: "queues.ack",
  summary: "Acknowledge a delivery and delete its message.",
  input: () => z.strictObject(tokens).refine(oneOrMore.check, oneOrMore.params),
  output: () => replies(["acknowledged"]),
  errors,
  access: { role: "writer", scope: "queues", names: queuesOf, spared: true },
  retry: "request_id",
  audit: false,
  reserved: true,
});

export const nackMessages = operation({
  name: "queues.nack",
  summary: "Report a failed delivery. The message is redelivered after `delay` seconds or the queue's backoff.",
  input: () =>
    z
      .strictObject({
        ...tokens,
        delay: duration(0, limits.maxDelayMs).optional(),
        /** Why the delivery failed. It is shown with the message, even after dead-lettering. */
        reason: Reason.optional(),
        /** Processing never began or was called off: requeue the message at once and count no failure (rule U1). */
        unstarted: Switch.default(false),
        /** A retry cannot help: make the message a dead letter at once. */
        dead_letter: Switch.default(false),
      })
      .refine(oneOrMore.check, oneOrMore.params)
      .refine(({ delay, unstarted }) => delay === undefined || !unstarted, {
        error: "cannot be combined with `unstarted`, which requeues the message at once",
        path: ["delay"],
      })
      .refine(({ reason, unstarted }) => reason === undefined || !unstarted, {
        error: "cannot be combined with `unstarted`, which records no failure",
        path: ["reason"],
      })
      .refine(({ dead_letter, delay, unstarted }) => !dead_letter || (delay === undefined && !unstarted), {
        error: "cannot be combined with `delay` or `unstarted`, which requeue the message",
        path: ["dead_letter"],
      }),
  /** `dead_lettered`: the message reached `max_deliveries` or had expired, or the nack set `dead_letter`. */
  output: () => replies(["returned", "dead_lettered"]),
  errors,
  access: { role: "writer", scope: "queues", names: queuesOf, spared: true },
  retry: "request_id",
  audit: false,
  reserved: true,
});

const DEFAULT_EXTENSION_MS = 30_000;

export const extendMessages = operation({
  name: "queues.extend",
  summary: "Extend a delivery: its ack_token stays valid for `visibility` seconds from now.",
  input: () =>
    z
      .strictObject({ ...tokens, visibility: Visibility.default(DEFAULT_EXTENSION_MS) })
      .refine(oneOrMore.check, oneOrMore.params),
  output: () => replies(["extended"]),
  errors,
  access: { role: "writer", scope: "queues", names: queuesOf, spared: true },
  retry: "request_id",
  audit: false,
  reserved: true,
});
