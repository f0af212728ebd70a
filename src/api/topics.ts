import { z } from "zod";
import { limits } from "../core/kernel/limits.ts";
import { utf8Length } from "../core/kernel/utf8.ts";
import { AnyJson } from "./json-text.ts";
import { duration, integer, Name, NamePart, PageLimit, Switch, text } from "./names.ts";
import { operation } from "./operation.ts";
import { DedupeId, numbered, numberedErrors, QueueName, readErrors, ReceiveMax, ReceiveWait } from "./queues/fields.ts";

const DEFAULT_PAGE = 100;
const ofTopic = { scope: "topics", names: ({ topic }: { readonly topic: string }) => [topic] } as const;
const ofQueue = { scope: "queues", names: ({ queue }: { readonly queue: string }) => [queue] } as const;

export const TopicName = Name.regex(/^[^*]*$/, {
  error: "must not contain *, because topics have no wildcards: use one topic, and filter its events by key",
});
const EventKey = text(limits.maxEventKeyBytes).regex(/^[^*,]*$/, {
  error: "must not contain * or a comma, because filters use them",
});

export const eventFields = {
  data: AnyJson,
  key: EventKey.optional(),
  /** Publishes with the same id within the topic's dedupe window create one event. */
  dedupe_id: DedupeId.optional(),
};

function isFilter(filter: string): boolean {
  const key = filter.replace(/\*$/, "");
  return filter !== "" && !/[*,]/.test(key) && key.isWellFormed() && utf8Length(key) <= limits.maxEventKeyBytes;
}

function areFilters(filters: readonly string[]): boolean {
  return filters.length > 0 && filters.length <= limits.maxKeyFilters && filters.every(isFilter);
}

const filtersRule = `1 to ${limits.maxKeyFilters} keys of up to ${limits.maxEventKeyBytes} bytes, or prefixes that end in *, such as order.*`;
const listError = `must be a list of ${filtersRule}`;
const KeyList = z.array(z.string({ error: listError }), { error: listError }).refine(areFilters, { error: listError });
const textError = `must be ${filtersRule}, separated by commas`;
const KeyText = z
  .string({ error: textError })
  .refine((filters) => areFilters(filters.split(",")), { error: textError })
  .meta({ description: "Keys, or prefixes that end in *, separated by commas" });

const afterError = 'must be the position of an event, the `next` of an earlier reply, or "start"';
const After = z.union([z.literal("start"), integer(0, Number.MAX_SAFE_INTEGER, afterError)], { error: afterError });

export const publishEvent = operation({
  name: "topics.publish",
  summary: "Publish any JSON value to a topic's listeners and subscribed queues.",
  input: () => z.strictObject({ topic: TopicName, ...eventFields, ...numbered }),
  output: () =>
    z.strictObject({
      topic: z.string(),
      position: z.int(),
      /** True if the dedupe id was already known. `position` is then that of the original event. */
      duplicate: z.boolean(),
    }),
  errors: numberedErrors,
  access: { role: "writer", ...ofTopic },
  retry: "request_id",
  audit: false,
  stores: true,
  payload: { whole: "data" },
});

const eventsError = `must be a list of 1 to ${limits.maxPublishMessages} events`;

export const publishEventBatch = operation({
  name: "topics.publishBatch",
  summary: "Publish several events atomically, in their order.",
  input: () =>
    z.strictObject({
      topic: TopicName,
      events: z
        .array(z.strictObject(eventFields), { error: eventsError })
        .min(1, { error: eventsError })
        .max(limits.maxPublishMessages, { error: eventsError }),
      ...numbered,
    }),
  output: () =>
    z.strictObject({
      topic: z.string(),
      positions: z.array(z.int()).readonly(),
      /** Zero-based indexes of the events whose dedupe ids were already known. */
      duplicates: z.array(z.int()).readonly(),
    }),
  errors: numberedErrors,
  access: { role: "writer", ...ofTopic },
  retry: "request_id",
  audit: false,
  stores: true,
  payload: { list: "events", member: "data" },
});

export const readTopic = operation({
  name: "topics.read",
  summary: "Read a topic's events after a position, waiting up to `wait` seconds for the first.",
  input: () =>
    z.strictObject({
      topic: TopicName,
      /**
       * The position after which to read. If omitted, the read begins at the topic's end. `start` begins with the oldest
       * event that is kept.
       */
      after: After.optional(),
      key: KeyText.default("*"),
      limit: ReceiveMax.default(limits.maxReceiveMessages),
      wait: ReceiveWait.default(0),
    }),
  output: () =>
    z.strictObject({
      topic: z.string(),
      events: z
        .array(
          z.strictObject({
            position: z.int(),
            key: z.string().optional(),
            published_at_ms: z.int(),
            data: z.unknown(),
          }),
        )
        .readonly(),
      /** The `after` of the next read. It also advances when there are no events. */
      next: z.int(),
      /** Whether events may be missing between `after` and this reply's events. */
      gap: z.boolean(),
      /** Whether the read has stopped at a limit before the topic's end. */
      more: z.boolean(),
    }),
  errors: readErrors,
  access: { role: "reader", ...ofTopic },
  retry: "read",
  audit: false,
  returnsPayload: true,
});

export const subscribeToTopic = operation({
  name: "topics.subscribe",
  summary: "Copy each later event whose key matches into a queue. A repeat replaces the options.",
  input: () =>
    z.strictObject({
      topic: TopicName,
      queue: QueueName,
      keys: KeyList.default(["*"]),
      /** Makes each event's key, or else the topic's name, the group of its message. A `.fifo` queue always does that. */
      group_by_key: Switch.default(false),
      ...numbered,
    }),
  output: () =>
    z.strictObject({
      status: z.literal("subscribed"),
      topic: z.string(),
      queue: z.string(),
      keys: z.array(z.string()).readonly(),
    }),
  errors: numberedErrors,
  access: { role: "writer", ...ofTopic, also: [ofQueue] },
  retry: "request_id",
  overwrites: true,
  audit: false,
});

export const unsubscribeFromTopic = operation({
  name: "topics.unsubscribe",
  summary: "End a subscription. The queue still gets the events published so far, unless `drop_backlog` is set.",
  input: () => z.strictObject({ topic: TopicName, queue: QueueName, drop_backlog: Switch.default(false), ...numbered }),
  output: () => z.strictObject({ status: z.literal("unsubscribed"), topic: z.string(), queue: z.string() }),
  errors: ["not_found", ...numberedErrors],
  access: {
    role: "writer",
    ...ofTopic,
    also: [ofQueue],
    raised: { role: "operator", what: "Dropping a subscription's backlog", when: ({ drop_backlog }) => drop_backlog },
  },
  retry: "request_id",
  overwrites: true,
  audit: ["topic", "queue", "drop_backlog"],
});

const settings = {
  retention_ms: z.int(),
  max_bytes: z.int(),
  /** Nodes of 0.7.0 leave it out. */
  dedupe_window_ms: z.int().optional(),
};

export const configureTopic = operation({
  name: "topics.configure",
  summary: "Change how long a topic keeps its events and their dedupe ids, or how many bytes of events.",
  input: () =>
    z.strictObject({
      topic: TopicName,
      retention: duration(limits.minTopicRetentionMs, limits.maxTopicRetentionMs).optional(),
      max_bytes: integer(limits.minTopicBytes, limits.maxTopicBytes).optional(),
      /** How long the topic remembers a dedupe id. */
      dedupe_window: duration(0, limits.maxDedupeWindowMs).optional(),
      ...numbered,
    }),
  output: () => z.strictObject({ topic: z.string(), ...settings }),
  errors: numberedErrors,
  access: { role: "writer", ...ofTopic },
  retry: "request_id",
  overwrites: true,
  audit: false,
});

const backlog = {
  /** The events that the topic holds for a queue, including those that its filter will skip. */
  backlog_events: z.int(),
  /** The topic refuses publishes that would take this beyond `max_bytes`. */
  backlog_bytes: z.int(),
  /** The age of the oldest of these events, or 0. */
  backlog_age_ms: z.int(),
};

const topicFigures = {
  topic: z.string(),
  ...settings,
  /** What the topic keeps now. */
  events: z.int(),
  bytes: z.int(),
  /** The events published since the topic was created. The count restarts at 0 if the topic disappears. */
  published: z.int(),
  /** The backlog of the subscription that is furthest behind. */
  ...backlog,
};

export const topicStatistics = operation({
  name: "topics.stats",
  summary: "Get a topic's size, settings and subscriptions. An unknown topic appears empty.",
  input: () => z.strictObject({ topic: TopicName }),
  output: () =>
    z.strictObject({
      ...topicFigures,
      subscriptions: z
        .array(
          z.strictObject({
            queue: z.string(),
            keys: z.array(z.string()).readonly(),
            /** Whether each event's key is the group of its message. Nodes of 0.7.0 leave it out. */
            group_by_key: z.boolean().optional(),
            /** True if the queue has unsubscribed, but is still receiving its backlog. */
            ending: z.boolean(),
            ...backlog,
          }),
        )
        .readonly(),
    }),
  errors: readErrors,
  access: { role: "reader", ...ofTopic },
  retry: "read",
  audit: false,
});

export const listTopics = operation({
  name: "topics.list",
  summary: "List topics by name, a page at a time.",
  input: () =>
    z.strictObject({
      prefix: NamePart.default(""),
      /** The last name of the previous page. */
      after: NamePart.default(""),
      limit: PageLimit.default(DEFAULT_PAGE),
      /** Lists only the topics that have subscriptions. */
      subscribed: Switch.default(false),
      /** Lists the largest topics first, on a single page. */
      largest: Switch.default(false),
    }),
  output: () =>
    z.strictObject({
      topics: z.array(z.strictObject({ ...topicFigures, subscription_count: z.int() })).readonly(),
      /** The `after` of the next page, if there is one. */
      next: z.string().optional(),
    }),
  errors: readErrors,
  // The request names no topic to check. Instead, the reply leaves out the topics that the token may not see.
  access: { role: "reader", scope: "topics", names: () => [] },
  retry: "read",
  audit: false,
});
