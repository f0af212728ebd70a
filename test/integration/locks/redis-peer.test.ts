import { describe, expect, test } from "bun:test";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { has } from "../../support/needs.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";

describe("compared with a lock on a single Redis", () => {
  test.if(has("redis-server"))(
    "Redis loses a lock when its server is killed, but mufakat does not",
    async () => {
      await using redis = await RedisServer.start();
      await using cluster = await ProcessCluster.start({ size: 3 });
      const takeInRedis = (owner: string) => redis.ask("SET", "r", owner, "PX", 60_000, "NX");
      const url = () => cluster.url(cluster.runningIds[0] ?? "");
      const take = (owner: string) => fetch(`${url()}/lock/r?owner=${owner}&ttl=60&timeout=0`, { method: "POST" });

      expect(await takeInRedis("a")).toBe("OK");
      expect(await takeInRedis("b")).toBeNull();
      expect((await take("a")).status).toBe(200);

      await redis.kill();
      await redis.start();
      await cluster.kill(await cluster.leader());

      expect(await takeInRedis("b")).toBe("OK");
      expect((await take("b")).status).toBe(423);
    },
    120_000,
  );
});
