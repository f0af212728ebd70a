import { newsChannel } from "../../../../io/redis/permissions.ts";

/**
 * A queue's keys, in the order that lua/queue.lua expects. Only the key `state` remains after the queue's last message
 * has gone, for a day.
 */
export const QUEUE_KEYS = [
  "state",
  "records",
  "deliveries",
  "ready",
  "flight",
  "timers",
  "behind",
  "heads",
  "dead",
  "remains",
  "receivers",
  "schedules",
  "places",
  "named",
] as const;

export type QueueKey = (typeof QUEUE_KEYS)[number];

/** Maximum number of queues whose key names are memoized. */
const MAX_KNOWN = 10_000;

/** Builds Redis key names. They start with the cluster's name, so several clusters can share one Redis. */
export class RedisKeys {
  /** The index of queue names. */
  readonly queues: string;
  /** The set of queues that may have schedules. */
  readonly scheduled: string;
  /** The hash of the default bounds. */
  readonly defaultBounds: string;
  readonly news: string;
  private readonly known = new Map<string, readonly string[]>();

  constructor(private readonly cluster: string) {
    this.queues = `${cluster}:queues`;
    this.scheduled = `${cluster}:scheduled`;
    this.defaultBounds = `${cluster}:default-bounds`;
    this.news = newsChannel(cluster);
  }

  /** All keys of a queue. */
  of(queue: string): readonly string[] {
    const known = this.known.get(queue);
    if (known !== undefined) return known;
    const keys = QUEUE_KEYS.map((key) => this.place(queue, key));
    if (this.known.size >= MAX_KNOWN) this.known.clear();
    this.known.set(queue, keys);
    return keys;
  }

  one(queue: string, key: QueueKey): string {
    return this.place(queue, key);
  }

  dedupe(queue: string, id: string): string {
    return this.place(queue, `dedupe:${id}`);
  }

  idempotency(queue: string, key: string): string {
    return this.place(queue, `key:${key}`);
  }

  /** The key with the deduplication state of a client that sends request ids: its `floor` and its stored results. */
  client(queue: string, client: number): string {
    return this.place(queue, `client:${client}`);
  }

  subscription(queue: string, subscription: number): string {
    return this.place(queue, `subscription:${subscription}`);
  }

  /** The key that lists the subscriptions whose workers have reported recently. */
  workers(queue: string): string {
    return this.place(queue, "workers");
  }

  /** A temporary key used during a purge. */
  dropped(queue: string): string {
    return this.place(queue, "dropped");
  }

  /**
   * Builds one of a queue's keys. The braces form a Redis Cluster hash tag, which keeps the queue's keys in one slot.
   * The tag ends at the first `}`, so that character is escaped.
   */
  private place(queue: string, key: string): string {
    return `${this.cluster}:{${queue.replaceAll(/[%}]/g, encodeURIComponent)}}:${key}`;
  }
}
