import type { RedisRouter } from "../../../io/redis/router.ts";
import { NO_BOUNDS, type QueueBounds } from "../../../../core/queue/bounds.ts";
import type { RedisKeys } from "./keys.ts";

/**
 * The bounds of the queues that have none of their own. They lie outside every queue's hash tag, where no script can read
 * them. So each node keeps a copy and passes it to the scripts.
 */
export class DefaultBounds {
  private known: QueueBounds = NO_BOUNDS;

  constructor(
    private readonly router: RedisRouter,
    private readonly keys: RedisKeys,
  ) {}

  /** The last arguments of a script that includes bounds.lua. */
  get inputs(): readonly number[] {
    return [this.known.maxMessages, this.known.maxBytes];
  }

  async read(): Promise<QueueBounds> {
    const [messages, bytes] = await this.router.query(this.keys.defaultBounds, (redis, key) =>
      redis.hmget(key, "maxMessages", "maxBytes"),
    );
    return (this.known = { maxMessages: Number(messages ?? 0), maxBytes: Number(bytes ?? 0) });
  }

  /** Never rejects: the copy stays as it is until the next call. */
  async refresh(): Promise<void> {
    if (this.router.isUsable(this.keys.defaultBounds)) await this.read().catch(() => {});
  }

  async write(changes: Partial<QueueBounds>): Promise<void> {
    if (Object.keys(changes).length === 0) return;
    await this.router.query(this.keys.defaultBounds, (redis, key) => redis.hset(key, changes), "kept");
    await this.refresh();
  }
}
