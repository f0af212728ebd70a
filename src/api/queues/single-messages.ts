import { z } from "zod";
import { operation } from "../operation.ts";
import {
  confirmed,
  MessageId,
  MessageState,
  numbered,
  numberedErrors,
  QueueName,
  readErrors,
  shownMessage,
} from "./fields.ts";

/** `id` is the message id returned by publish, receive or browse. */
const input = z.strictObject({ queue: QueueName, id: MessageId });
const errors = ["not_found"] as const;

export const showMessage = operation({
  name: "queues.message",
  summary: "Get one message, in any state, without receiving it.",
  input: () => input,
  output: () => z.strictObject({ ...confirmed, state: MessageState, ...shownMessage }),
  errors: [...errors, ...readErrors],
  access: { role: "reader", scope: "queues", names: ({ queue }) => [queue] },
  retry: "read",
  audit: false,
  returnsPayload: true,
});

export const dropMessage = operation({
  name: "queues.drop",
  summary: "Drop one message that is ready, delayed or a dead letter. With `state`, only if it is in that state.",
  input: () =>
    input.extend({
      state: z.enum(["ready", "delayed", "dead"], { error: 'must be "ready", "delayed" or "dead"' }).optional(),
      ...numbered,
    }),
  output: () => z.strictObject({ status: z.literal("dropped"), ...confirmed, id: z.string() }),
  errors: ["not_found", "message_in_flight", ...numberedErrors],
  access: { role: "operator", scope: "queues", names: ({ queue }) => [queue] },
  retry: "request_id",
  overwrites: true,
  audit: ["queue", "id", "status"],
});

export const redriveMessage = operation({
  name: "queues.redriveMessage",
  summary: "Make one dead letter ready again, as if it had never been delivered.",
  input: () => input.extend(numbered),
  output: () => z.strictObject({ status: z.literal("redriven"), ...confirmed, id: z.string() }),
  errors: ["not_found", "not_dead_letter", ...numberedErrors],
  access: { role: "writer", scope: "queues", names: ({ queue }) => [queue] },
  retry: "request_id",
  overwrites: true,
  audit: false,
});

const repair = {
  input: () => input.extend(numbered),
  errors: ["not_found", "message_in_flight", ...numberedErrors],
  retry: "request_id",
  overwrites: true,
} as const;

export const promoteMessage = operation({
  ...repair,
  name: "queues.promoteMessage",
  summary: "End one message's delay, or its wait for a retry. It needs the embedded queue store.",
  output: () => z.strictObject({ status: z.literal("ready"), ...confirmed, id: z.string() }),
  access: { role: "writer", scope: "queues", names: ({ queue }) => [queue] },
  audit: false,
});

export const deadLetterMessage = operation({
  ...repair,
  name: "queues.deadLetterMessage",
  summary:
    "Make one ready or delayed message a dead letter, so that its group goes on. It keeps its last failure's reason. It needs the embedded queue store.",
  output: () => z.strictObject({ status: z.literal("dead"), ...confirmed, id: z.string() }),
  access: { role: "operator", scope: "queues", names: ({ queue }) => [queue] },
  audit: ["queue", "id", "status"],
});
