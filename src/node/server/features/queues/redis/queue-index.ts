import type { Effect } from "../../../../io/redis/connection.ts";
import type { RedisRouter } from "../../../../io/redis/router.ts";
import { nodeLimits } from "../../../../limits.ts";
import { queueFunctions } from "./functions.ts";
import type { QueueKey, RedisKeys } from "./keys.ts";

/** How many queue names one sweep or renewal of the index handles. */
const PAGE = 1_000;
const MAX_USED = 10_000;

/**
 * The sorted set of all queue names, in UTF-16 code unit order. It is outside every queue's hash tag, so scripts do not
 * update it. Instead, each queue records whether it is listed, and the next node to find it unlisted adds it.
 *
 * A failover can undo that entry, or the queue's entry in the set of scheduled queues, and leave the queue itself. So
 * under Sentinel and in a Cluster, each node renews both entries of the queues that it uses.
 */
export class QueueIndex {
  /** The cursor of {@link sweep}. */
  private sweptUntil = "";
  private readonly usedQueues = new Set<string>();
  /** The queues whose index entries a failover may have lost. {@link renew} writes them again. */
  private readonly doubtful = new Set<string>();
  private isRenewing = false;

  constructor(
    private readonly router: RedisRouter,
    private readonly keys: RedisKeys,
  ) {}

  async add(queue: string): Promise<void> {
    const { router, keys } = this;
    // Skip this while the Redis Cluster shard that holds the index is down, so that queues on other shards do not wait
    // for it. The queue stays unlisted, and a later call adds it.
    if (router.isCluster && !router.isUsable(keys.queues)) return;
    await this.enter(queue, "kept");
    await router.query(keys.one(queue, "state"), (redis, key) => redis.hset(key, "listed", 1));
  }

  used(queue: string): void {
    if (this.router.options.address.topology === undefined || this.usedQueues.has(queue)) return;
    if (this.usedQueues.size >= MAX_USED) this.usedQueues.clear();
    this.usedQueues.add(queue);
    if (this.doubtful.size < MAX_USED) this.doubtful.add(queue);
  }

  /** Makes {@link renew} rewrite the index entry of every queue that this node has used. Call this after a failover. */
  doubt(): void {
    for (const queue of this.usedQueues) if (this.doubtful.size < 2 * MAX_USED) this.doubtful.add(queue);
  }

  /**
   * Rewrites a page of the index entries that a failover may have lost. Never rejects: entries that fail are retried
   * last.
   */
  async renew(): Promise<void> {
    if (this.isRenewing) return;
    this.isRenewing = true;
    const queues = [...this.doubtful].slice(0, PAGE);
    for (const queue of queues) this.doubtful.delete(queue);
    const renewed = queues.map(async (queue) => {
      if (await this.has(queue, "state")) await this.enter(queue);
      await this.enterIfScheduled(queue);
    });
    const ends = await Promise.allSettled(renewed);
    for (const [at, queue] of queues.entries()) if (ends[at]?.status === "rejected") this.doubtful.add(queue);
    this.isRenewing = false;
  }

  /** Adds the queue to the set of scheduled queues if it has a schedule. */
  async enterIfScheduled(queue: string): Promise<void> {
    if (!(await this.has(queue, "schedules"))) return;
    const { router, keys } = this;
    if ((await router.query(keys.scheduled, (redis, key) => redis.sadd(key, queue))) === 1)
      await this.schedulesChanged();
  }

  /** Tells all nodes, including this one, to reload the schedules. The periodic reload covers missed notifications. */
  async schedulesChanged(): Promise<void> {
    const primary = this.router.primaries.find(({ isUsable }) => isUsable);
    await primary?.redis.publish(this.keys.news, this.keys.scheduled).catch(() => {});
  }

  async page({ prefix, after, limit }: { prefix: string; after: string; limit: number }): Promise<string[]> {
    const from = after >= prefix && after !== "" ? exclusive(after) : inclusive(prefix);
    const to = prefix === "" ? "+" : Buffer.concat([inclusive(prefix), Buffer.from([0xff, 0xff, 0xff])]);
    const found = await this.router.query(this.keys.queues, (redis, key) =>
      redis.zrangebylexBuffer(key, from, to, "LIMIT", 0, limit),
    );
    return found.map(decoded);
  }

  /** Deletes a page of empty, unconfigured queues that had no message for `keepMs`. @returns how many were deleted */
  async sweep(keepMs: number = nodeLimits.idleQueueKeepMs): Promise<number> {
    const names = await this.page({ prefix: "", after: this.sweptUntil, limit: PAGE });
    this.sweptUntil = names.length < PAGE ? "" : (names.at(-1) ?? "");
    const ends = await Promise.allSettled(names.map((name) => this.forget(name, keepMs)));
    return ends.filter((end) => end.status === "fulfilled" && end.value).length;
  }

  /**
   * Deletes an idle queue and its index entry. It checks the queue again afterwards, because a message may be published
   * between the first check and the removal.
   */
  private async forget(queue: string, keepMs: number): Promise<boolean> {
    const { router, keys } = this;
    const reply = await router.run(queueFunctions.forget, keys.of(queue), [keys.news, "", keepMs], "change");
    if ((reply as [number, number])[1] === 0) {
      if (router.isCluster) await this.enterIfScheduled(queue);
      return false;
    }
    await router.query(keys.queues, (redis, key) => redis.zrem(key, encoded(queue)));
    if (!(await this.has(queue, "state"))) return true;
    await this.enter(queue);
    return false;
  }

  private async enter(queue: string, effect?: Effect): Promise<void> {
    await this.router.query(this.keys.queues, (redis, key) => redis.zadd(key, 0, encoded(queue)), effect);
  }

  private async has(queue: string, part: QueueKey): Promise<boolean> {
    return (await this.router.query(this.keys.one(queue, part), (redis, key) => redis.exists(key))) === 1;
  }
}

/** Encodes a name as big-endian UTF-16, so that Redis's byte order equals JavaScript's code unit order. */
function encoded(name: string): Buffer {
  return Buffer.from(name, "utf16le").swap16();
}

function decoded(bytes: Buffer): string {
  return Buffer.from(bytes).swap16().toString("utf16le");
}

function inclusive(name: string): Buffer {
  return Buffer.concat([Buffer.from("["), encoded(name)]);
}

function exclusive(name: string): Buffer {
  return Buffer.concat([Buffer.from("("), encoded(name)]);
}
