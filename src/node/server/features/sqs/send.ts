import { hash } from "node:crypto";
import type { z } from "zod";
import type { JsonBytes } from "../../../../api/json-text.ts";
import { actions, Sending } from "../../../../api/sqs/actions.ts";
import { invalidValue, sqsError } from "../../../../api/sqs/errors.ts";
import { isFifo } from "../../../../api/sqs/fields.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import type { NewMessage } from "../../../../core/queue/types.ts";
import { nodeLimits } from "../../../limits.ts";
import type { Register, RunContext } from "../../plumbing/handlers/handler.ts";
import { validated } from "../../plumbing/dispatch/validate.ts";
import { encodeEnvelope } from "../queues/envelope.ts";
import { encodeTraced } from "../queues/traced-message.ts";
import { batch, single } from "./batches.ts";
import { digestOf, FORBIDDEN_CHARACTER, hasForbiddenCharacter, parseAttributes, sizeOf } from "./message-attributes.ts";
import { messageIdOf, sequenceNumberOf } from "./message-ids.ts";
import { mapOf } from "./queue-views.ts";
import type { SqsQueue, SqsQueues } from "./records.ts";

type Input = z.output<typeof Sending>;

const NO_GROUP = "MessageGroupId: a FIFO queue needs one for each message";

interface Prepared {
  readonly input: Input;
  /** The message as it is stored, with its SQS attributes. */
  readonly body: JsonBytes;
  /** The bytes of the body and the attributes, as SQS counts them. */
  readonly size: number;
  readonly attributesDigest: string | undefined;
  readonly systemDigest: string | undefined;
}

export function sendActions(register: Register, queues: SqsQueues, clusterId: string): void {
  const publish = async (queue: SqsQueue, all: readonly Prepared[]): Promise<object[]> => {
    const messages = all.map((each) => toNewMessage(queue, each));
    checkTotal(all.map(({ size }) => size));
    checkTotal(
      messages.map(({ body }) => body.length),
      limits.maxStoredBodyBytes,
    );
    const published = await queues.send(queue, messages);
    return published.map(({ id }, place) => ({
      MessageId: messageIdOf(queue.firstClusterId ?? clusterId, id),
      MD5OfMessageBody: hash("md5", all[place]?.input.MessageBody ?? "", "hex"),
      MD5OfMessageAttributes: all[place]?.attributesDigest,
      MD5OfMessageSystemAttributes: all[place]?.systemDigest,
      SequenceNumber: isFifo(queue.name) ? sequenceNumberOf(id) : undefined,
    }));
  };

  register(actions.SendMessage, async (input, context) => {
    const queue = await queues.recent(input.queue);
    const prepared = prepare(queue, input, traceHeaderOf(context));
    // SQS answers MissingParameter here, but InvalidParameterValue for an entry of a batch.
    if (isFifo(queue.name) && input.MessageGroupId === undefined)
      throw sqsError("MissingRequiredParameterException", NO_GROUP);
    return single(prepared, (all) => publish(queue, all));
  });

  register(actions.SendMessageBatch, async ({ queue: name, entries }, context) => {
    const queue = await queues.recent(name);
    // One oversized body fails the whole batch too, and not only its entry.
    checkTotal(
      entries.map(({ MessageBody }) => (typeof MessageBody === "string" ? Buffer.byteLength(MessageBody) : 0)),
    );
    return batch(
      entries,
      (entry) => prepare(queue, validated(Sending, entry), traceHeaderOf(context)),
      (all) => publish(queue, all),
    );
  });
}

function checkTotal(sizes: readonly number[], maxBytes: number = limits.maxBodyBytes): void {
  if (sizes.reduce((sum, size) => sum + size, 0) <= maxBytes) return;
  throw sqsError("BatchRequestTooLong", `The messages exceed ${maxBytes} bytes together: send fewer.`);
}

/** An overlong header is ignored, because a send must not fail for what a proxy has added. */
function traceHeaderOf({ request }: RunContext): string | undefined {
  const header = request?.headers.get("x-amzn-trace-id");
  return header && header.length <= nodeLimits.maxTraceHeaderBytes ? header : undefined;
}

/** @throws {ApiError} */
function prepare(queue: SqsQueue, input: Input, traceHeader: string | undefined): Prepared {
  const { MessageBody: text, MessageGroupId: group } = input;
  const { MaximumMessageSize: maxBytes = limits.maxBodyBytes } = queue.attributes;
  if (text === "") throw sqsError("MissingRequiredParameterException", "MessageBody: must not be empty");
  if (hasForbiddenCharacter(text)) throw sqsError("InvalidMessageContents", `MessageBody: ${FORBIDDEN_CHARACTER}`);
  const attributes = parseAttributes(input.MessageAttributes);
  const system = parseAttributes(input.MessageSystemAttributes);
  if (system.some(([name, { DataType }]) => name !== "AWSTraceHeader" || DataType !== "String")) {
    throw invalidValue("MessageSystemAttributes: may hold only the String AWSTraceHeader");
  }
  const size = Buffer.byteLength(text) + sizeOf(attributes);
  if (size > maxBytes) {
    throw invalidValue(`The message with its attributes must be at most ${maxBytes} bytes.`);
  }
  const envelope = {
    body: text,
    attributes: mapOf(attributes),
    trace_header: system[0]?.[1].StringValue,
    dedupe_id: input.MessageDeduplicationId,
    // On a standard queue the group names a tenant, and must not make its messages wait for each other.
    group: isFifo(queue.name) ? undefined : group,
  };
  const body = traceHeader === undefined ? encodeEnvelope(envelope) : encodeTraced(envelope, traceHeader);
  if (body.length > limits.maxStoredBodyBytes) {
    throw invalidValue(
      `The message must be at most ${limits.maxStoredBodyBytes} bytes, also as a string in its envelope.`,
    );
  }
  return { input, body, size, attributesDigest: digestOf(attributes), systemDigest: digestOf(system) };
}

/** @throws {ApiError} if the fields do not suit a FIFO queue. As in SQS, that fails a whole batch. */
function toNewMessage({ name, attributes }: SqsQueue, { input, body }: Prepared): NewMessage<JsonBytes> {
  const { MessageDeduplicationId: given, MessageGroupId: groupKey, DelaySeconds: delay } = input;
  const queueDelayMs = (attributes.DelaySeconds ?? 0) * 1000;
  if (!isFifo(name)) {
    const delayMs = delay === undefined ? queueDelayMs : delay * 1000;
    return { body, delayMs, priority: 0, dedupeId: undefined, expiresMs: 0, groupKey: undefined };
  }
  if (groupKey === undefined) throw invalidValue(NO_GROUP);
  if ((delay ?? 0) > 0) throw invalidValue("DelaySeconds: a FIFO queue has one for all messages; set it on the queue");
  if (given === undefined && attributes.ContentBasedDeduplication !== true) {
    throw invalidValue("MessageDeduplicationId: is needed unless the queue has ContentBasedDeduplication");
  }
  const id = given ?? hash("sha256", input.MessageBody, "hex");
  const dedupeId = attributes.DeduplicationScope === "messageGroup" ? hash("sha256", `${groupKey} ${id}`, "hex") : id;
  return { body, delayMs: queueDelayMs, priority: 0, dedupeId, expiresMs: 0, groupKey };
}
