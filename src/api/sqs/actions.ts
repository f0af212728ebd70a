/** The actions of the SQS protocol. Their inputs ignore unknown fields, as those of SQS do. */
import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";
import type { RankedRole } from "../../core/control/roles.ts";
import { NamePart } from "../names.ts";
import { type Operation, operation } from "../operation.ts";
import { invalidValue, REQUIRED } from "./errors.ts";
import {
  AnyMap,
  between,
  checkedEntries,
  Entries,
  isQueueName,
  MAX_DELAY_SECONDS,
  MAX_VISIBILITY_SECONDS,
  MAX_WAIT_SECONDS,
  queueAt,
  Text,
  TextMap,
  Texts,
} from "./fields.ts";
import { Arn, givenPolicies, parseAttributes, parseChanges, type QueueAttributes } from "./queue-attributes.ts";

interface Named {
  readonly queue?: string;
  readonly attributes?: QueueAttributes;
  readonly destination?: string;
  readonly sources?: readonly string[];
}

/** A redrive policy and a move task write to their targets, so they need grants for those queues too. */
function queuesOf({ queue, attributes, destination, sources = [] }: Named): string[] {
  return [queue, attributes?.RedrivePolicy?.deadLetterTargetArn, destination, ...sources].filter(
    (name) => name !== undefined,
  );
}

/**
 * The actions that could overwrite a newer write. They are refused if their client may have timed out and written again
 * (rule Q5).
 */
const OVERWRITING =
  /^(CreateQueue|DeleteQueue|PurgeQueue|SetQueueAttributes|TagQueue|UntagQueue|ChangeMessage.*|StartMessageMoveTask)$/;

const Reply = z.custom<object>();

/**
 * @param isSettlement whether the action ends or extends a delivery. Neither a rate limit nor a busy node refuses such
 * an action (rule R9).
 */
function action<Input extends z.ZodType>(
  name: string,
  role: RankedRole,
  input: Input,
  isSettlement: boolean = false,
): Operation<Input, typeof Reply> {
  return {
    name: `sqs.${name}`,
    summary: `The action ${name} of Amazon SQS.`,
    input,
    output: Reply,
    errors: [],
    access: { role, scope: "queues", names: queuesOf, ...(isSettlement && { spared: true }) },
    retry: role === "reader" ? "read" : "unsafe",
    audit: role === "operator" && ["queue", "seconds"],
    ...(isSettlement && { reserved: true }),
    ...(OVERWRITING.test(name) && { overwrites: true }),
  };
}

/** Adds `QueueUrl` to the fields, and gives the handler its last segment as `queue`. */
function onQueue<Shape extends z.ZodRawShape>(shape: Shape) {
  return z
    .object({ ...shape, QueueUrl: Text })
    .transform((input) => Object.assign(input, { queue: queueAt((input as { QueueUrl: string }).QueueUrl) }));
}

const page = { NextToken: NamePart.default(""), MaxResults: between(1, 1000).optional() };
const batch = onQueue({ Entries }).transform(({ queue, Entries: all }) => ({ queue, entries: checkedEntries(all) }));

const Token = Text.regex(/^[!-~]{1,128}$/, { error: "must be 1 to 128 letters, digits or punctuation marks" });
export const Sending = z.object({
  MessageBody: Text,
  DelaySeconds: between(0, MAX_DELAY_SECONDS).optional(),
  MessageAttributes: AnyMap.optional(),
  MessageSystemAttributes: AnyMap.optional(),
  MessageDeduplicationId: Token.optional(),
  MessageGroupId: Token.optional(),
});
export const Deletion = z.object({ ReceiptHandle: Text });
export const VisibilityChange = Deletion.extend({ VisibilityTimeout: between(0, MAX_VISIBILITY_SECONDS) });

const Creation = z
  .object({ QueueName: Text, Attributes: TextMap.default({}), tags: TextMap.default({}) })
  .transform(({ QueueName: queue, Attributes, tags }) => ({
    queue,
    attributes: parseAttributes(queue, Attributes),
    policies: givenPolicies(Attributes),
    tags,
  }));
const AttributeChange = onQueue({ Attributes: TextMap }).transform(({ queue, Attributes }) => ({
  queue,
  attributes: parseChanges(queue, Attributes),
  policies: givenPolicies(Attributes),
}));
const Lookup = z.object({ QueueName: Text }).transform(({ QueueName }) => ({ queue: QueueName }));
const Receiving = onQueue({
  AttributeNames: Texts.default([]),
  MessageSystemAttributeNames: Texts.default([]),
  MessageAttributeNames: Texts.default([]),
  MaxNumberOfMessages: between(1, limits.maxSqsBatchEntries).default(1),
  VisibilityTimeout: between(0, MAX_VISIBILITY_SECONDS).optional(),
  WaitTimeSeconds: between(0, MAX_WAIT_SECONDS).optional(),
  // `wait` tells the dispatcher how long the request may take, in ms. The queue's own default is not known here, so the
  // maximum is assumed.
}).transform((input) => Object.assign(input, { wait: (input.WaitTimeSeconds ?? MAX_WAIT_SECONDS) * 1000 }));

const MAX_MOVES_PER_SECOND = 500;
const TaskStart = z
  .object({
    SourceArn: Text.pipe(Arn),
    DestinationArn: Text.transform((arn) => arn || undefined)
      .pipe(Arn.optional())
      .optional(),
    MaxNumberOfMessagesPerSecond: between(1, MAX_MOVES_PER_SECOND).optional(),
  })
  .transform((input) => ({
    queue: input.SourceArn,
    destination: input.DestinationArn,
    perSecond: input.MaxNumberOfMessagesPerSecond,
  }));
const TaskListing = z
  .object({ SourceArn: Text.pipe(Arn), MaxResults: between(1, limits.maxMoveTasks).default(1) })
  .transform(({ SourceArn: queue, MaxResults: max }) => ({ queue, max }));
const TaskCancellation = z.object({ TaskHandle: Text }).transform(({ TaskHandle }) => {
  const [, id, queue = ""] = /^([1-9]\d{0,15}):(.{1,80})$/.exec(TaskHandle) ?? [];
  if (isQueueName(queue) && Number.isSafeInteger(Number(id))) return { queue, task: Number(id) };
  throw invalidValue("TaskHandle: must be the unmodified handle of a message move task");
});

/**
 * Builds the handle of a move task. The handle includes the queue's name, so that the token's grants can be checked.
 */
export function taskHandleOf(queue: string, task: number): string {
  return `${task}:${queue}`;
}

export const actions = {
  CreateQueue: action("CreateQueue", "writer", Creation),
  GetQueueUrl: action("GetQueueUrl", "reader", Lookup),
  ListQueues: action("ListQueues", "reader", z.object({ QueueNamePrefix: NamePart.default(""), ...page })),
  ListDeadLetterSourceQueues: action("ListDeadLetterSourceQueues", "reader", onQueue(page)),
  GetQueueAttributes: action("GetQueueAttributes", "reader", onQueue({ AttributeNames: Texts.default([]) })),
  SetQueueAttributes: action("SetQueueAttributes", "writer", AttributeChange),
  ListQueueTags: action("ListQueueTags", "reader", onQueue({})),
  TagQueue: action(
    "TagQueue",
    "writer",
    onQueue({ Tags: TextMap.refine((tags) => Object.keys(tags).length > 0, REQUIRED) }),
  ),
  UntagQueue: action("UntagQueue", "writer", onQueue({ TagKeys: Texts.min(1, REQUIRED) })),
  PurgeQueue: action("PurgeQueue", "operator", onQueue({})),
  DeleteQueue: action("DeleteQueue", "operator", onQueue({})),
  SendMessage: { ...action("SendMessage", "writer", onQueue(Sending.shape)), stores: true as const },
  SendMessageBatch: { ...action("SendMessageBatch", "writer", batch), stores: true as const },
  ReceiveMessage: action("ReceiveMessage", "writer", Receiving),
  DeleteMessage: action("DeleteMessage", "writer", onQueue(Deletion.shape), true),
  DeleteMessageBatch: action("DeleteMessageBatch", "writer", batch, true),
  ChangeMessageVisibility: action("ChangeMessageVisibility", "writer", onQueue(VisibilityChange.shape), true),
  ChangeMessageVisibilityBatch: action("ChangeMessageVisibilityBatch", "writer", batch, true),
  StartMessageMoveTask: action("StartMessageMoveTask", "writer", TaskStart),
  ListMessageMoveTasks: action("ListMessageMoveTasks", "reader", TaskListing),
  CancelMessageMoveTask: {
    ...action("CancelMessageMoveTask", "writer", TaskCancellation),
  },
};

/**
 * An internal step of StartMessageMoveTask. It is exempt from the token's rate, because the request that started the
 * task has already been counted.
 */
export const returnToSources = action("ReturnToSources", "writer", z.object({ sources: z.array(z.string()) }), true);

/** Stands for every unsupported action, so that the credentials are checked before the action is refused. */
export const otherAction = action("Other", "reader", z.object({}));

/** An internal step of CreateQueue and SetQueueAttributes. It drops messages, so it needs the same role as a purge. */
export const shortenRetention = action(
  "ShortenRetention",
  "operator",
  z.object({ queue: z.string(), seconds: z.int() }),
);

/** This is not an SQS action, so a client that has only an access key id and its secret cannot call it. */
export const readCredentials = operation({
  name: "sqs.credentials",
  summary: "Get the access key id and the secret with which SQS clients act as the request's token.",
  input: () => z.strictObject({}),
  output: () => z.strictObject({ access_key_id: z.string(), secret_access_key: z.string() }),
  errors: ["forbidden"],
  access: { role: "reader", scope: "queues", names: () => [], alwaysNeedsToken: true },
  retry: "read",
  audit: false,
});
