import { hash } from "node:crypto";
import { encodeAckToken } from "../../../../api/ack-token.ts";
import type { OperationInput } from "../../../../api/operation.ts";
import { actions } from "../../../../api/sqs/actions.ts";
import { ACCOUNT, isFifo } from "../../../../api/sqs/fields.ts";
import type { Delivery } from "../../../../core/queue/types.ts";
import type { Register, RunContext } from "../../plumbing/handlers/handler.ts";
import { decodeEnvelope, type Envelope } from "../queues/envelope.ts";
import { delivered } from "../queues/operations/messages.ts";
import { arnOf } from "./addresses.ts";
import { digestOf, isRequested } from "./message-attributes.ts";
import { messageIdOf, sequenceNumberOf } from "./message-ids.ts";
import { mapOf } from "./queue-views.ts";
import { NO_VISIBILITY_MS, type SqsQueue, type SqsQueues, visibilityMsOf } from "./records.ts";

type Input = OperationInput<typeof actions.ReceiveMessage>;

export function receiveAction(register: Register, queues: SqsQueues, clusterId: string): void {
  const { store } = queues;
  register(actions.ReceiveMessage, async (input, context) => {
    const queue = await queues.recent(input.queue);
    const deliveries = await receive(queues, queue, input, context);
    if (deliveries.length === 0) return {};
    const systemNames = [...input.AttributeNames, ...input.MessageSystemAttributeNames];
    const Messages = deliveries.map((delivery) => {
      const envelope = decodeEnvelope(delivery.body);
      const { body, attributes = {}, moved } = envelope;
      const requested = Object.entries({ ...attributes, ...originAttributes(delivery) }).filter(([name]) =>
        isRequested(name, input.MessageAttributeNames),
      );
      const MessageId = messageIdOf(queue.firstClusterId ?? clusterId, moved?.id ?? delivery.id);
      const system =
        systemNames.length === 0 ? [] : systemAttributes(delivery, envelope, MessageId, store.wallMs(), context);
      return {
        MessageId,
        ReceiptHandle: encodeAckToken(delivery.receipt),
        MD5OfBody: hash("md5", body, "hex"),
        Body: body,
        Attributes: mapOf(system.filter(([name]) => isRequested(name, systemNames))),
        MD5OfMessageAttributes: digestOf(requested),
        MessageAttributes: mapOf(requested),
      };
    });
    return { Messages };
  });
}

async function receive(
  queues: SqsQueues,
  queue: SqsQueue,
  input: Input,
  { signal }: RunContext,
): Promise<readonly Delivery[]> {
  const { MaxNumberOfMessages: max, VisibilityTimeout: visibility } = input;
  const { backend } = queues.store;
  const waitMs = (input.WaitTimeSeconds ?? queue.attributes.ReceiveMessageWaitTimeSeconds ?? 0) * 1000;
  const request = { max, waitMs, visibilityMs: visibility === undefined ? undefined : visibilityMsOf(visibility) };
  const deliveries = await delivered(backend, queues.receive(queue, request, { signal }), signal);
  if (deliveries[0]?.visibilityMs === NO_VISIBILITY_MS) {
    const receipts = deliveries.map(({ receipt }) => receipt);
    await backend.settle(queue.name, receipts, { type: "nack", delayMs: 0 });
  }
  return deliveries;
}

/** The message attributes that name the event from which a subscription has made the message. */
function originAttributes({ origin }: Delivery): Envelope["attributes"] {
  return (
    origin && {
      "mufakat.topic": { DataType: "String", StringValue: origin.topic },
      ...(origin.key !== "" && { "mufakat.key": { DataType: "String", StringValue: origin.key } }),
    }
  );
}

function systemAttributes(
  { id, attempt, publishedAtMs, groupKey, receipt, firstReceivedAtMs }: Delivery,
  { body, moved, group, dedupe_id, trace_header }: Envelope,
  messageId: string,
  nowMs: number,
  context: RunContext,
): (readonly [string, string])[] {
  const isOrdered = isFifo(receipt.queue);
  const receives = attempt + (moved?.receives ?? 0);
  const all = {
    SenderId: ACCOUNT,
    // A FIFO queue's dead letter counts as sent when it was moved.
    SentTimestamp: isOrdered ? publishedAtMs : (moved?.sent_at_ms ?? publishedAtMs),
    ApproximateReceiveCount: receives,
    // A shard at the base level does not keep the time, so only the first receive knows it.
    ApproximateFirstReceiveTimestamp: firstReceivedAtMs ?? (receives === 1 ? Math.floor(nowMs) : undefined),
    // A message published through the native API may have no group. It waits for no other message, so it is shown as
    // its own group.
    MessageGroupId: groupKey ?? group ?? (isOrdered ? messageId : undefined),
    // A dead letter gets a new deduplication id. Its source queue may remember the original one, and would drop the
    // message if a script sent it back with that id.
    MessageDeduplicationId: isOrdered ? (moved ? messageId : (dedupe_id ?? hash("sha256", body, "hex"))) : dedupe_id,
    SequenceNumber: isOrdered ? sequenceNumberOf(id) : undefined,
    AWSTraceHeader: trace_header,
    DeadLetterQueueSourceArn: moved && arnOf(moved.source, context),
  };
  return Object.entries(all).flatMap(([name, value]) => (value === undefined ? [] : [[name, String(value)] as const]));
}
