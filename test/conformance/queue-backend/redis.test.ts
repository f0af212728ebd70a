import { afterAll } from "bun:test";
import { openRedisQueues } from "../../support/redis/redis-queues.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { describeQueues } from "./describe-queues.ts";
import { has } from "../../support/needs.ts";

if (has("redis-server")) {
  let server: RedisServer | undefined;
  describeQueues({
    name: "queues in Redis",
    async open() {
      server = await RedisServer.start("--appendonly", "yes", "--appendfsync", "everysec");
      return (await openRedisQueues(server.url)).queues;
    },
  });
  afterAll(async () => server?.[Symbol.asyncDispose]());
}
