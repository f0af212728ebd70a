export interface Data {
  readonly topic: string;
  readonly number: number;
  readonly pad: string;
}

/**
 * The first three are in different shards. Listeners of `prices` fall behind its retention, and those of `sales` behind
 * its size. On a slow machine the full queue's backlog keeps all events of both, so `ticks` has no subscription.
 */
export const TOPICS = [
  { topic: "news", retentionMs: 86_400_000, maxBytes: 2 ** 30, padBytes: 0 },
  { topic: "prices", retentionMs: 2_000, maxBytes: 2 ** 30, padBytes: 0 },
  { topic: "sales", retentionMs: 86_400_000, maxBytes: 2 ** 16, padBytes: 500 },
  { topic: "ticks", retentionMs: 2_000, maxBytes: 2 ** 30, padBytes: 0 },
] as const;

/** An event with the empty key has none. */
export const KEYS = ["", "paid", "paid.late", "refund.card", "refund.cash"];
export const EVERY_KEY = ["*"];
export const SOME_KEYS = ["paid", "refund.*"];
export const FILTERS = [EVERY_KEY, SOME_KEYS, ["refund.cash"]];

/** It holds few messages, and its worker stays away for long enough to fill its topic too. */
export const FULL_QUEUE = "cramped";

/** They last for the whole run. Only `copies` is in its topic's shard. */
export const SUBSCRIPTIONS = [
  { topic: "news", queue: "billing", filters: SOME_KEYS },
  { topic: "prices", queue: "billing", filters: EVERY_KEY },
  { topic: "prices", queue: "copies", filters: SOME_KEYS, groupByKey: true },
  { topic: "sales", queue: FULL_QUEUE, filters: EVERY_KEY },
  { topic: "sales", queue: "audit", filters: EVERY_KEY, groupByKey: true },
];

/** They come and go. The second often ends with a backlog, because its queue is full. */
export const GUEST_QUEUES = [
  { topic: "news", queue: "guests" },
  { topic: "prices", queue: FULL_QUEUE },
];

export const QUEUES = [...new Set([...SUBSCRIPTIONS, ...GUEST_QUEUES].map(({ queue }) => queue))];
