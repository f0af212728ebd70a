import { hash } from "node:crypto";
import type { z } from "zod";
import type { JsonBytes } from "../../api/json-text.ts";
import { actions, Sending } from "../../api/sqs/actions.ts";
import { invalidValue, sqsError } from "../../api/sqs/errors.ts";
import { isFifo } from "../../api/sqs/fields.ts";
import { limits } from "../../kernel/limits.ts";
import type { NewMessage } from "../../queue/types.ts";
import type { Register } from "../dispatch/handler.ts";
import { validated } from "../dispatch/validate.ts";
import { encodeEnvelope } from "../queues/envelope.ts";
import { batch, single } from "./batches.ts";
import { checkCharacters, digestOf, parseAttributes, sizeOf } from "./message-attributes.ts";
import { messageIdOf, sequenceNumberOf } from "./message-ids.ts";
import { mapOf } from "./queue-views.ts";
import type { SqsQueue, SqsQueues } from "./records.ts";

type Input = z.output<typeof Sending>;

interface Prepared {
  readonly message: NewMessage<JsonBytes>;
  readonly bodyDigest: string;
  readonly attributesDigest: string | undefined;
  readonly systemDigest: string | undefined;
}

export function sendActions(register: Register, queues: SqsQueues, clusterId: string): void {
  const publish = async (queue: string, all: readonly Prepared[]): Promise<object[]> => {
    const messages = all.map(({ message }) => message);
    if (messages.reduce((sum, { body }) => sum + body.length, 0) > limits.maxBodyBytes) {
      throw sqsError("BatchRequestTooLong", `The messages exceed ${limits.maxBodyBytes} bytes together: send fewer.`);
    }
    const published = await queues.store.backend.publish(queue, messages);
    return published.map(({ id }, place) => ({
      MessageId: messageIdOf(clusterId, id),
      MD5OfMessageBody: all[place]?.bodyDigest,
      MD5OfMessageAttributes: all[place]?.attributesDigest,
      MD5OfMessageSystemAttributes: all[place]?.systemDigest,
      SequenceNumber: isFifo(queue) ? sequenceNumberOf(id) : undefined,
    }));
  };

  register(actions.SendMessage, async (input) =>
    single(prepare(await queues.recent(input.queue), input), (all) => publish(input.queue, all)),
  );

  register(actions.SendMessageBatch, async ({ queue: name, entries }) => {
    const queue = await queues.recent(name);
    return batch(
      entries,
      (entry) => prepare(queue, validated(Sending, entry)),
      (all) => publish(name, all),
    );
  });
}

/** @throws {ApiError} */
function prepare(queue: SqsQueue, input: Input): Prepared {
  const { MessageBody: text, MessageGroupId: group } = input;
  const { DelaySeconds: defaultDelay = 0, MaximumMessageSize: maxBytes = limits.maxBodyBytes } = queue.attributes;
  if (text === "") throw sqsError("MissingRequiredParameterException", "MessageBody: must not be empty");
  checkCharacters("MessageBody", text);
  const attributes = parseAttributes(input.MessageAttributes);
  const system = parseAttributes(input.MessageSystemAttributes);
  if (system.some(([name, { DataType }]) => name !== "AWSTraceHeader" || DataType !== "String")) {
    throw invalidValue("MessageSystemAttributes: may hold only the String AWSTraceHeader");
  }
  if (Buffer.byteLength(text) + sizeOf(attributes) > maxBytes) {
    throw invalidValue(`The message with its attributes must be at most ${maxBytes} bytes.`);
  }
  const isOrdered = isFifo(queue.name);
  const dedupeId = dedupeIdOf(queue, input);
  const body = encodeEnvelope({
    body: text,
    attributes: mapOf(attributes),
    trace_header: system[0]?.[1].StringValue,
    dedupe_id: input.MessageDeduplicationId,
    // On a standard queue the group names a tenant, and must not make its messages wait for each other.
    group: isOrdered ? undefined : group,
  });
  if (body.length > limits.maxBodyBytes) {
    throw invalidValue(`The message must be at most ${limits.maxBodyBytes} bytes, also as a string in its envelope.`);
  }
  const delayMs = (isOrdered ? defaultDelay : (input.DelaySeconds ?? defaultDelay)) * 1000;
  return {
    message: { body, delayMs, priority: 0, dedupeId, expiresMs: 0, groupKey: isOrdered ? group : undefined },
    bodyDigest: hash("md5", text, "hex"),
    attributesDigest: digestOf(attributes),
    systemDigest: digestOf(system),
  };
}

/** Also checks the other fields that depend on the kind of queue. @throws {ApiError} */
function dedupeIdOf({ name, attributes }: SqsQueue, input: Input): string | undefined {
  const { MessageDeduplicationId: given, MessageGroupId: group, DelaySeconds: delay = 0 } = input;
  if (!isFifo(name)) {
    if (given === undefined) return undefined;
    throw invalidValue("MessageDeduplicationId: needs a FIFO queue");
  }
  if (group === undefined) throw sqsError("MissingRequiredParameterException", "A FIFO queue needs a MessageGroupId.");
  if (delay > 0) throw invalidValue("DelaySeconds: a FIFO queue has one delay for all messages; set it on the queue");
  if (given === undefined && attributes.ContentBasedDeduplication !== true) {
    throw invalidValue("MessageDeduplicationId: is needed unless the queue has ContentBasedDeduplication");
  }
  const id = given ?? hash("sha256", input.MessageBody, "hex");
  return attributes.DeduplicationScope === "messageGroup" ? hash("sha256", `${group} ${id}`, "hex") : id;
}
