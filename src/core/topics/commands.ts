import { crc32c } from "../kernel/crc32c.ts";
import { capability } from "../kernel/feature-level.ts";
import type { Hash } from "../kernel/hash.ts";
import { limits } from "../kernel/limits.ts";
import { flag, list, name, optional, positive, struct, type Values, varint } from "../machine/fields.ts";
import { commandsOf } from "../machine/commands.ts";
import { variant } from "../machine/variants.ts";
import { limitReached } from "../machine/types.ts";
import { deliver, keyedMessages, plainMessage } from "./delivery.ts";
import {
  capacity,
  dedupeWindow,
  eventBody,
  eventKey,
  inboxFields,
  keyFilters,
  type NewEvent,
  newEvents,
  retention,
  topicSettings,
  uniqueEvent,
} from "./fields.ts";
import * as inboxes from "./inboxes.ts";
import { appendEvents, appendUniqueEvents } from "./publish.ts";
import { configureTopic as configure } from "./retention.ts";
import * as subscriptions from "./subscriptions.ts";
import { published } from "../queue/results.ts";
import { counted, done } from "../tenant/results.ts";
import type { TenantContext } from "../tenant/tenant.ts";
import type { TopicHost } from "./table.ts";
import { introduced } from "../migrate/introduced.ts";

// The commands of topics, and their results. `subscriptions.ts` explains the protocol of subscriptions.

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

function hashEvent(hash: Hash, { key, body }: NewEvent): Hash {
  return hash.text(key).integer(crc32c(body, 0, body.length) >>> 0);
}

/** The result's `count` is the position of the first event. The others have consecutive positions. */
export const publishEvents = command({
  type: "publishEvents",
  code: 43,
  since,
  keyed: true,
  fields: { topic: name, wallMs: varint, events: newEvents },
  result: counted,
  // Omit `wallMs` from the fingerprint, because it differs in a retry.
  fingerprint: (hash, { topic, events }) => events.reduce(hashEvent, hash.text(topic)),
  execute(state, { topic, wallMs, events }) {
    const first = appendEvents(state.tables.topics, topic, events, wallMs);
    return typeof first === "number" ? { type: "counted", count: first } : limitReached(first);
  },
});

/** A publish in which an event has a dedupe id. In the result, each `message` is an event's position. */
export const publishUniqueEvents = command({
  type: "publishUniqueEvents",
  code: 53,
  since: capability.eventIdentity,
  keyed: true,
  fields: { topic: name, wallMs: varint, events: list(uniqueEvent, 1, limits.maxPublishMessages) },
  result: published,
  fingerprint: (hash, { topic, events }) =>
    events.reduce((sum, event) => hashEvent(sum, event).value(event.dedupeId), hash.text(topic)),
  execute(state, { topic, wallMs, events }) {
    const messages = appendUniqueEvents(state.tables.topics, topic, events, wallMs);
    return typeof messages === "string" ? limitReached(messages) : { type: "published", messages };
  },
});

const settingFields = { topic: name, retentionMs: optional(retention), maxBytes: optional(capacity) };

function executeConfigure(state: TopicHost, request: Values<typeof settingFields>) {
  const settings = configure(state.tables.topics, request.topic, request);
  return typeof settings === "string" ? limitReached(settings) : { type: "topicConfigured" as const, settings };
}

/** It may use reserved capacity, because shortening the retention frees space on a full disk. */
export const configureTopic = command({
  type: "configureTopic",
  code: 44,
  since,
  keyed: true,
  reserved: true,
  fields: settingFields,
  result: topicConfigured,
  execute: executeConfigure,
});

/** Like {@link configureTopic}, and also sets the dedupe window. */
export const configureTopicWindow = command({
  type: "configureTopicWindow",
  code: 54,
  since: capability.eventIdentity,
  keyed: true,
  reserved: true,
  fields: { ...settingFields, dedupeWindowMs: dedupeWindow },
  result: topicConfigured,
  execute: executeConfigure,
});

const subscribeFields = { ...subscriptionKey, inbox: positive, version: positive, keys: optional(keyFilters) };
type SubscribeRequest = Values<typeof subscribeFields>;

/** Omits `inbox` and `version`, because a retry has another version. */
function hashSubscribe(hash: Hash, { topic, queue, keys }: SubscribeRequest): Hash {
  return hash.text(topic).text(queue).value(keys);
}

function executeSubscribe(state: TopicHost, request: SubscribeRequest, groupByKey: boolean) {
  const limit = subscriptions.subscribe(state.tables.topics, request, request, request.keys, groupByKey);
  return limit === undefined ? DONE : limitReached(limit);
}

/**
 * Subscribes a queue to a topic. It follows {@link openInbox} in the queue's shard, and carries the id and `version`
 * that it returned.
 */
export const subscribeQueue = command({
  type: "subscribeQueue",
  code: 45,
  since,
  keyed: true,
  fields: subscribeFields,
  result: done,
  fingerprint: hashSubscribe,
  execute: (state, request) => executeSubscribe(state, request, false),
});

/** Like {@link subscribeQueue}, with `groupByKey`. */
export const subscribeQueueByKey = command({
  type: "subscribeQueueByKey",
  code: 55,
  since: capability.eventIdentity,
  keyed: true,
  fields: subscribeFields,
  result: done,
  fingerprint: hashSubscribe,
  execute: (state, request) => executeSubscribe(state, request, true),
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

const deliveryFields = { ...subscriptionKey, inbox: positive, wallMs: varint };

/** The delivery of the base level, whose messages have only the events' data. */
export const deliverEvents = command({
  type: "deliverEvents",
  code: 50,
  since,
  keyed: false,
  fields: {
    ...deliveryFields,
    events: list(struct({ position: positive, body: eventBody }), 1, limits.maxPublishMessages),
  },
  result: inbox,
  execute: (state, request) => deliver(state, request, plainMessage),
});

export const deliverKeyedEvents = command({
  type: "deliverKeyedEvents",
  code: 56,
  since: capability.eventIdentity,
  keyed: false,
  fields: {
    ...deliveryFields,
    groupByKey: flag,
    events: list(struct({ position: positive, key: eventKey, body: eventBody }), 1, limits.maxPublishMessages),
  },
  result: inbox,
  execute: (state, request) => deliver(state, request, keyedMessages(request)),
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
  publishUniqueEvents,
  configureTopicWindow,
  subscribeQueueByKey,
  deliverKeyedEvents,
];
