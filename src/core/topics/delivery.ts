/** How a topic's events enter a subscribed queue, in the queue's shard. */
import { limits } from "../kernel/limits.ts";
import { utf8Prefix } from "../kernel/utf8.ts";
import { boundsInForce, countAdmitted } from "../queue/bounds.ts";
import { changeQueue } from "../queue/command.ts";
import type { EventOrigin } from "../queue/message-attributes.ts";
import { checkCapacity, sendOne } from "../queue/publish.ts";
import type { Queue } from "../queue/queue.ts";
import { sqsDelayMs } from "../queue/sqs.ts";
import type { NewMessage } from "../queue/types.ts";
import { noteWallTime } from "../queue/wall-clock.ts";
import type { ShardRefusal } from "../tenant/results.ts";
import type { NewEvent } from "./fields.ts";
import { findInbox, type Inbox, MISSING_INBOX, setMark } from "./inboxes.ts";
import type { SubscriptionKey } from "./subscriptions.ts";
import type { TopicHost } from "./table.ts";

interface Delivery<Event> extends SubscriptionKey {
  readonly inbox: number;
  readonly wallMs: number;
  readonly events: readonly Event[];
}

/**
 * Publishes the events to the queue, in order. It skips those that the queue already has (up to the inbox's `mark`),
 * and stops at the queue's size limits (rules E4, U9).
 */
export function deliver<Event extends { readonly position: number; readonly body: Uint8Array }>(
  { tables: { topics, queues } }: TopicHost,
  request: Delivery<Event>,
  toMessage: (event: Event, queue: Queue) => NewMessage,
): ({ readonly type: "inbox" } & Inbox) | ShardRefusal {
  const known = findInbox(topics, request);
  if (known.id !== request.inbox) return { type: "inbox", ...MISSING_INBOX };
  const fresh = request.events.filter(({ position }) => position > known.mark);
  if (known.state !== "open" || fresh.length === 0) return { type: "inbox", ...known };
  return changeQueue(queues, request.queue, (queue) => {
    const bounds = boundsInForce(queue.settings, queues.defaultBounds);
    const admitted = fresh.slice(0, countAdmitted(bounds, { messages: queue.messageCount, bytes: queue.bytes }, fresh));
    const messages = admitted.map((event) => toMessage(event, queue));
    const refusal = checkCapacity(queues, messages, queue);
    if (refusal !== undefined) return refusal;
    noteWallTime(queues, request.wallMs);
    for (const message of messages) sendOne(queues, queue, message, messages.length, request.wallMs);
    const updated = { ...known, mark: admitted.at(-1)?.position ?? known.mark };
    setMark(topics, request, updated);
    return { type: "inbox" as const, ...updated };
  });
}

export function plainMessage({ body }: Pick<NewEvent, "body">): NewMessage {
  return { body, delayMs: 0, priority: 0, expiresMs: 0, dedupeId: undefined, groupKey: undefined };
}

/** @returns a function that makes an event's message, with its topic and key, its group and the queue's SQS delay */
export function keyedMessages({
  topic,
  groupByKey,
}: {
  readonly topic: string;
  readonly groupByKey: boolean;
}): (event: NewEvent, queue: Queue) => NewMessage {
  // A topic's name can be longer than a group's. Topics whose names begin alike then share a group, which keeps order.
  const topicGroup = utf8Prefix(topic, limits.maxGroupKeyBytes);
  let origin: EventOrigin = { topic, key: "" };
  return ({ key, body }, { record }) => {
    // Consecutive events with one key share the object, to save memory.
    if (key !== origin.key) origin = { topic, key };
    const groupKey = groupByKey ? origin.key || topicGroup : undefined;
    return { body, delayMs: sqsDelayMs(record), priority: 0, expiresMs: 0, dedupeId: undefined, groupKey, origin };
  };
}
