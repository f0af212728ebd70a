import { crc32c } from "../kernel/crc32c.ts";
import { limits } from "../kernel/limits.ts";
import { flag, list, name, optional, positive, struct, varint } from "../machine/fields.ts";
import { commandsOf } from "../machine/commands.ts";
import { variant } from "../machine/variants.ts";
import { limitReached } from "../machine/types.ts";
import { capacity, eventBody, inboxFields, keyFilters, newEvents, retention, topicSettings } from "./fields.ts";
import * as inboxes from "./inboxes.ts";
import { appendEvents } from "./publish.ts";
import { configureTopic as configure } from "./retention.ts";
import * as subscriptions from "./subscriptions.ts";
import { boundsInForce, countAdmitted } from "../queue/bounds.ts";
import { changeQueue } from "../queue/command.ts";
import { checkCapacity, sendOne } from "../queue/publish.ts";
import type { QueueState } from "../queue/state.ts";
import { counted, done } from "../tenant/results.ts";
import type { Shard, TenantContext } from "../tenant/tenant.ts";
import type { TopicTable } from "./table.ts";
import { noteWallTime } from "../queue/wall-clock.ts";
import { introduced } from "../migrate/introduced.ts";

// The commands of topics, and their results. `subscriptions.ts` explains the protocol of subscriptions.

export type TopicHost = Shard<{ readonly topics: TopicTable; readonly queues: QueueState }>;

const command = commandsOf<TenantContext<TopicHost>>();

export const inbox = variant({ type: "inbox", code: 14, fields: inboxFields });
export const topicConfigured = variant({
  type: "topicConfigured",
  code: 15,
  fields: { settings: topicSettings },
});

const since = introduced.topics;
const DONE = { type: "done" } as const;
const subscriptionKey = { topic: name, queue: name };
const PLAIN_MESSAGE = { delayMs: 0, priority: 0, expiresMs: 0, dedupeId: undefined, groupKey: undefined };

/** The result's `count` is the position of the first event. The others have consecutive positions. */
export const publishEvents = command({
  type: "publishEvents",
  code: 43,
  since,
  keyed: true,
  fields: { topic: name, wallMs: varint, events: newEvents },
  result: counted,
  // Omit `wallMs` from the fingerprint, because it differs in a retry.
  fingerprint: (hash, { topic, events }) =>
    events.reduce((sum, { key, body }) => sum.text(key).integer(crc32c(body, 0, body.length) >>> 0), hash.text(topic)),
  execute(state, { topic, wallMs, events }) {
    const first = appendEvents(state.tables.topics, topic, events, wallMs);
    return typeof first === "number" ? { type: "counted", count: first } : limitReached(first);
  },
});

/** It may use reserved capacity, because shortening the retention frees space on a full disk. */
export const configureTopic = command({
  type: "configureTopic",
  code: 44,
  since,
  keyed: true,
  reserved: true,
  fields: { topic: name, retentionMs: optional(retention), maxBytes: optional(capacity) },
  result: topicConfigured,
  execute(state, request) {
    const settings = configure(state.tables.topics, request.topic, request);
    return typeof settings === "string" ? limitReached(settings) : { type: "topicConfigured", settings };
  },
});

/**
 * Subscribes a queue to a topic. It follows {@link openInbox} in the queue's shard, and carries the id and `version`
 * that it returned.
 */
export const subscribeQueue = command({
  type: "subscribeQueue",
  code: 45,
  since,
  keyed: true,
  fields: { ...subscriptionKey, inbox: positive, version: positive, keys: optional(keyFilters) },
  result: done,
  // Omit `inbox` and `version` from the fingerprint, because a retry has another version.
  fingerprint: (hash, { topic, queue, keys }) => hash.text(topic).text(queue).value(keys),
  execute(state, request) {
    const limit = subscriptions.subscribe(state.tables.topics, request, request, request.keys);
    return limit === undefined ? DONE : limitReached(limit);
  },
});

/** The result's `count` is 1 if the queue was subscribed. */
export const unsubscribeQueue = command({
  type: "unsubscribeQueue",
  code: 46,
  since,
  keyed: true,
  reserved: true,
  fields: { ...subscriptionKey, dropsBacklog: flag },
  result: counted,
  execute: (state, request) => ({
    type: "counted",
    count: Number(subscriptions.unsubscribe(state.tables.topics, request, request.dropsBacklog)),
  }),
});

export const advanceSubscriptions = command({
  type: "advanceSubscriptions",
  code: 47,
  since,
  keyed: false,
  reserved: true,
  fields: { topic: name, cursors: list(struct({ queue: name, through: varint }), 1, limits.maxSubscriptionsPerTopic) },
  result: done,
  execute(state, { topic, cursors }) {
    subscriptions.advance(state.tables.topics, topic, cursors);
    return DONE;
  },
});

/**
 * Forgets a finished subscription, or one whose queue was deleted, unless the queue has subscribed again since
 * `version`.
 */
export const forgetSubscription = command({
  type: "forgetSubscription",
  code: 48,
  since,
  keyed: false,
  reserved: true,
  fields: { ...subscriptionKey, version: positive, isQueueDeleted: flag },
  result: done,
  execute(state, request) {
    const isOver = (known: subscriptions.Subscription): boolean =>
      known.version <= request.version && (request.isQueueDeleted || subscriptions.isFinished(known));
    subscriptions.forget(state.tables.topics, request, isOver);
    return DONE;
  },
});

export const openInbox = command({
  type: "openInbox",
  code: 49,
  since,
  keyed: false,
  fields: { ...subscriptionKey, wallMs: varint },
  result: inbox,
  execute(state, request) {
    const opened = inboxes.openInbox(state.tables.topics, request, request.wallMs);
    return typeof opened === "string" ? limitReached(opened) : { type: "inbox", ...opened };
  },
});

/**
 * Publishes a topic's events to a subscribed queue, in order. It skips those that the queue already has (up to the
 * inbox's `mark`), and stops at the queue's size limits (rules E4, U9).
 */
export const deliverEvents = command({
  type: "deliverEvents",
  code: 50,
  since,
  keyed: false,
  fields: {
    ...subscriptionKey,
    inbox: positive,
    wallMs: varint,
    events: list(struct({ position: positive, body: eventBody }), 1, limits.maxPublishMessages),
  },
  result: inbox,
  execute(state, request) {
    const known = inboxes.findInbox(state.tables.topics, request);
    if (known.id !== request.inbox) return { type: "inbox", ...inboxes.MISSING_INBOX };
    const fresh = request.events.filter(({ position }) => position > known.mark);
    if (known.state !== "open" || fresh.length === 0) return { type: "inbox", ...known };
    const { queues } = state.tables;
    return changeQueue(queues, request.queue, (queue) => {
      const bounds = boundsInForce(queue.settings, queues.defaultBounds);
      const admitted = fresh.slice(
        0,
        countAdmitted(bounds, { messages: queue.messageCount, bytes: queue.bytes }, fresh),
      );
      const messages = admitted.map(({ body }) => ({ ...PLAIN_MESSAGE, body }));
      const refusal = checkCapacity(queues, messages, queue);
      if (refusal !== undefined) return refusal;
      noteWallTime(queues, request.wallMs);
      for (const message of messages) sendOne(queues, queue, message, messages.length, request.wallMs);
      const updated = { ...known, mark: admitted.at(-1)?.position ?? known.mark };
      inboxes.setMark(state.tables.topics, request, updated);
      return { type: "inbox" as const, ...updated };
    });
  },
});

export const removeInbox = command({
  type: "removeInbox",
  code: 51,
  since,
  keyed: false,
  reserved: true,
  fields: { ...subscriptionKey, version: positive },
  result: done,
  execute(state, request) {
    inboxes.removeInbox(state.tables.topics, request, request.version);
    return DONE;
  },
});

export const topicCommands = [
  publishEvents,
  configureTopic,
  subscribeQueue,
  unsubscribeQueue,
  advanceSubscriptions,
  forgetSubscription,
  openInbox,
  deliverEvents,
  removeInbox,
];
