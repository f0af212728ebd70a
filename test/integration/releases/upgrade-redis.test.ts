import { test } from "bun:test";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { roundTrip } from "../../support/releases/upgrade/round-trip.ts";
import { has } from "../../support/needs.ts";

test.if(has("history", "redis-server"))(
  "a cluster of the last release with queues in Redis loses nothing in an upgrade and a rollback under load",
  async () => {
    await using redis = await RedisServer.start();
    await roundTrip({ size: 3, flags: ["--queue-store", "redis", "--redis", redis.url] });
  },
  500_000,
);
