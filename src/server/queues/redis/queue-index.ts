import type { RedisConnection } from "../../../io/redis/connection.ts";
import { queueFunctions } from "./functions.ts";
import type { RedisKeys } from "./keys.ts";
import { limits } from "../../../kernel/limits.ts";

/** Names checked per sweep. */
const PAGE = 1_000;

/**
 * The sorted set of all queue names, in UTF-16 code unit order. It is outside every queue's hash tag, so scripts do not
 * update it. Instead, each queue records whether it is listed, and the next node to find it unlisted adds it.
 */
export class QueueIndex {
  /** The cursor of {@link sweep}. */
  private sweptUntil = "";

  constructor(
    private readonly connection: RedisConnection,
    private readonly keys: RedisKeys,
  ) {}

  async add(queue: string): Promise<void> {
    await this.connection.query(async (redis) => {
      await redis.zadd(this.keys.queues, 0, encoded(queue));
      await redis.hset(this.keys.one(queue, "state"), "listed", 1);
    });
  }

  async page({ prefix, after, limit }: { prefix: string; after: string; limit: number }): Promise<string[]> {
    const from = after >= prefix && after !== "" ? exclusive(after) : inclusive(prefix);
    const to = prefix === "" ? "+" : Buffer.concat([inclusive(prefix), Buffer.from([0xff, 0xff, 0xff])]);
    const found = await this.connection.query((redis) =>
      redis.zrangebylexBuffer(this.keys.queues, from, to, "LIMIT", 0, limit),
    );
    return found.map(decoded);
  }

  /** Deletes a page of empty, unconfigured queues that had no message for `keepMs`. @returns how many */
  async sweep(keepMs: number = limits.idleQueueKeepMs): Promise<number> {
    const names = await this.page({ prefix: "", after: this.sweptUntil, limit: PAGE });
    this.sweptUntil = names.length < PAGE ? "" : (names.at(-1) ?? "");
    const gone = await Promise.all(names.map((name) => this.forget(name, keepMs)));
    return gone.filter(Boolean).length;
  }

  /** Checks again after unlisting, because a message may be published between the first check and the removal. */
  private async forget(queue: string, keepMs: number): Promise<boolean> {
    const keys = this.keys.of(queue);
    const [, isGone] = (await this.connection.run(queueFunctions.forget, keys, [this.keys.news, "", keepMs])) as [
      number,
      number,
    ];
    if (isGone === 0) return false;
    return this.connection.query(async (redis) => {
      await redis.zrem(this.keys.queues, encoded(queue));
      if ((await redis.exists(this.keys.one(queue, "state"))) === 0) return true;
      await redis.zadd(this.keys.queues, 0, encoded(queue));
      return false;
    });
  }
}

/** Redis sorts by bytes, and big-endian UTF-16 sorts by code unit. */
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
