/** Redis 8.8 checks a script's permissions only for a command with a valid number of arguments. */
import { afterAll, expect, test } from "bun:test";
import { RedisCacheStore } from "../../../src/node/server/features/cache/redis-store.ts";
import { has } from "../../support/needs.ts";
import { openRedisQueues } from "../../support/redis/redis-queues.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { message } from "../../unit/core/queue/harness.ts";
import { describeQueues } from "./describe-queues.ts";

const REDIS_8 = { program: "redis-server-8" };

if (has("redis-server-8")) {
  let server: RedisServer | undefined;
  describeQueues({
    name: "queues in Redis 8",
    async open() {
      server = await RedisServer.startWith(REDIS_8);
      return (await openRedisQueues(server.url)).queues;
    },
  });
  afterAll(async () => server?.[Symbol.asyncDispose]());

  test("Redis 8 stores a cached value", async () => {
    await using redis = await RedisServer.startWith(REDIS_8);
    await using node = await openRedisQueues(redis.url);
    const store = new RedisCacheStore(node.parts.router, "test");
    await store.save("k", undefined, "1", undefined);
    expect(await redis.ask("KEYS", "test:cache:*")).not.toBeEmpty();
  });

  test("Redis 8 refuses a publish before its first write if a command is forbidden", async () => {
    await using redis = await RedisServer.startWith(REDIS_8);
    await using node = await openRedisQueues(redis.url);
    await node.queues.publish("q", [message("a")], {});
    await redis.ask("ACL", "SETUSER", "default", "-zadd");
    await expect(node.queues.publish("other", [message("a")], {})).rejects.toMatchObject({ code: "store_unavailable" });
    expect(await redis.ask("KEYS", "*other*")).toEqual([]);
  });
}
