import { Redis } from "ioredis";
import type { RedisConnection } from "../../../../io/redis/connection.ts";
import { Heartbeat } from "../../../../io/redis/heartbeat.ts";

/** Retry delay after a failed SUBSCRIBE. */
const AGAIN_MS = 5_000;

/**
 * Receives pub/sub notifications on a dedicated connection. Delivery is at most once, so listeners must recheck their
 * state after a reconnect.
 */
export class RedisNotifications {
  private readonly redis: Redis;
  private readonly heartbeat: Heartbeat;
  private isSubscribed = false;
  private isClosed = false;
  private again: ReturnType<typeof setTimeout> | undefined;

  constructor(
    /**
     * The server to subscribe to. Any one will do, because a Redis Cluster passes each notification to all its servers.
     */
    readonly connection: RedisConnection,
    private readonly channel: string,
    private readonly events: {
      onNews(subject: string): void;
      /** Called once subscribed. Earlier notifications may have been missed. */
      onHearing(): void;
    },
  ) {
    // Subscribe explicitly, to know when the subscription is active.
    this.redis = new Redis({ ...connection.clientOptions(), autoResubscribe: false });
    this.heartbeat = new Heartbeat(this.redis, { beatMs: 1_000, silenceMs: 5_000 });
    // Ignore errors here, because the main connection reports them.
    this.redis.on("error", () => {});
    this.redis.on("message", (_channel: string, subject: string) => this.events.onNews(subject));
    this.redis.on("ready", () => void this.subscribe());
    this.redis.on("close", () => {
      this.isSubscribed = false;
      clearTimeout(this.again);
    });
  }

  /** Whether the subscription is active. */
  get isHearing(): boolean {
    return this.isSubscribed;
  }

  start(): void {
    this.redis.connect().catch(() => {});
    this.heartbeat.start();
  }

  /** Subscribes, and keeps retrying after a failure, because a missing Redis permission may be granted later. */
  private async subscribe(): Promise<void> {
    try {
      await this.redis.subscribe(this.channel);
      this.isSubscribed = true;
      this.events.onHearing();
    } catch {
      if (!this.isClosed) this.again = setTimeout(() => void this.subscribe(), AGAIN_MS);
    }
  }

  close(): void {
    this.isClosed = true;
    clearTimeout(this.again);
    this.heartbeat.stop();
    this.redis.disconnect();
  }
}
