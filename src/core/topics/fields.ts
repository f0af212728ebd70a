import { limits } from "../kernel/limits.ts";
import {
  between,
  blob,
  checked,
  extended,
  flag,
  list,
  oneOf,
  optional,
  string,
  struct,
  text,
  upTo,
  type ValueOf,
  varint,
} from "../machine/fields.ts";
import { dedupeId } from "../queue/fields.ts";

// The formats of topics that commands, queries and rows share.

/** An event position or a lease time that is never reached. */
export const NEVER = Number.MAX_SAFE_INTEGER;

export const eventBody = checked(blob, (body) => body.length <= limits.maxEventBytes, "an event is too large");
/** An event without a key has the empty string as its key. */
export const eventKey = text(0, limits.maxEventKeyBytes);
const newEvent = struct({ key: eventKey, body: eventBody });
export const newEvents = list(newEvent, 1, limits.maxPublishMessages);
export type NewEvent = ValueOf<typeof newEvent>;
/** An event that may have a dedupe id. */
export const uniqueEvent = struct({ key: eventKey, body: eventBody, dedupeId });
export type UniqueEvent = ValueOf<typeof uniqueEvent>;

/** Each filter is a key, or a prefix followed by `*`. */
export const keyFilters = list(text(1, limits.maxEventKeyBytes + 1), 1, limits.maxKeyFilters);

export function matchesKey(filters: readonly string[], key: string): boolean {
  return filters.some((filter) => (filter.endsWith("*") ? key.startsWith(filter.slice(0, -1)) : key === filter));
}

export const retention = between(limits.minTopicRetentionMs, limits.maxTopicRetentionMs);
export const capacity = between(limits.minTopicBytes, limits.maxTopicBytes);
export const dedupeWindow = upTo(limits.maxDedupeWindowMs);
/** Replicas use these defaults while applying the log, so changing them needs a feature level (rule R7). */
export const DEFAULT_TOPIC_SETTINGS = { retentionMs: 300_000, maxBytes: 64 * 1024 * 1024, dedupeWindowMs: 300_000 };
export const topicSettings = extended(
  struct({ retentionMs: retention, maxBytes: capacity }),
  "dedupeWindowMs",
  dedupeWindow,
  DEFAULT_TOPIC_SETTINGS.dedupeWindowMs,
);
export type TopicSettings = ValueOf<typeof topicSettings>;

export const readRequest = {
  topic: string,
  /** With `position`, reading starts after the position `after`. The other modes ignore `after`. */
  from: oneOf(["now", "start", "position"]),
  after: varint,
  keys: keyFilters,
  limit: between(1, limits.maxReceiveMessages),
};

const storedEvent = struct({ position: varint, key: string, body: blob, publishedAtMs: varint });
export type StoredEvent = ValueOf<typeof storedEvent>;

export const eventPage = struct({
  events: list(storedEvent),
  /** The `after` of the next read. */
  next: varint,
  /** Events may be missing between the request's position and the first of this page. */
  hasGap: flag,
  /** The page has reached the end of the topic. */
  isLast: flag,
});
export type EventPage = ValueOf<typeof eventPage>;

/** The events that a subscription has yet to examine, including those that its filter will skip. */
const backlog = struct({ events: varint, bytes: varint, oldestAtMs: optional(varint) });
export type Backlog = ValueOf<typeof backlog>;

export const topicView = struct({
  topic: string,
  settings: topicSettings,
  /** The count and size of the events that the topic currently retains. */
  events: varint,
  bytes: varint,
  published: varint,
  subscriptions: varint,
  /** The backlog of the subscription that is furthest behind. */
  backlog,
});
export type TopicView = ValueOf<typeof topicView>;

const subscriptionFigures = struct({
  queue: string,
  keys: list(string),
  /** The queue has unsubscribed, but still gets the events that were published before it did so. */
  isEnding: flag,
  backlog,
});
export const subscriptionView = extended(subscriptionFigures, "groupByKey", flag, false);
export type SubscriptionView = ValueOf<typeof subscriptionView>;

/**
 * An *inbox*: what a queue's shard knows about one subscription (see `inboxes.ts`). If `state` is `missing`, the
 * numbers are 0.
 */
export const inboxFields = { state: oneOf(["open", "closed", "missing"]), id: varint, version: varint, mark: varint };
