import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { StartError } from "../../../../src/core/kernel/start-error.ts";
import { probeRedis } from "../../../../src/node/server/features/queues/redis/probe.ts";
import { parseRedisUrl } from "../../../../src/node/server/plumbing/redis/redis-url.ts";
import { openRedisQueues } from "../../../support/redis/redis-queues.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";
import { eventually } from "../../../support/eventually.ts";
import { projectRoot } from "../../../support/source-files.ts";
import { bodyOf, message } from "../../core/queue/harness.ts";
import { has } from "../../../support/needs.ts";

const NOW = { max: 10, waitMs: 0, visibilityMs: undefined };
const SOON = { ...NOW, waitMs: 10_000 };
const ALL = ["~test:*", "resetchannels", "&test:*", "+@all"];

describe.if(has("redis-server"))("a Redis with access control lists", () => {
  let server: RedisServer;
  let users = 0;
  beforeAll(async () => {
    server = await RedisServer.start();
  });
  afterAll(() => server?.[Symbol.asyncDispose]());

  const allow = (user: string, ...rules: readonly string[]) => server.ask("ACL", "SETUSER", user, ...rules);

  /** Creates a user, and returns a URL with its credentials. */
  async function userWith(...rules: readonly string[]): Promise<{ user: string; url: string }> {
    const user = `user-${(users += 1)}`;
    await allow(user, "reset", "on", ">a%b", ...rules);
    return { user, url: `redis://${user}:a%25b@127.0.0.1:${server.port}` };
  }

  const check = (url: string) => probeRedis({ ...parseRedisUrl(url)!, allowsLoss: true }, "test", "queues");

  test("serves a waiting consumer even without channel permissions", async () => {
    // New users in Redis 7 have no channels.
    const { url, user } = await userWith("~test:*", "resetchannels", "+@all");
    const { queues } = await openRedisQueues(url, { timings: { examineMs: 100 } });
    const waiting = queues.receive("news", SOON);
    await eventually(async () => (await queues.statistics("news")).receivers === 1, { what: "it waits" });
    expect(await queues.publish("news", [message("a")], { idempotencyKey: "k" })).toHaveLength(1);
    expect((await waiting).map(bodyOf)).toEqual(["a"]);
    expect(await queues.statistics("news")).toMatchObject({ published: 1 });

    const { state, detail } = await check(url);
    expect(state).toBe("unhealthy");
    expect(detail).toEndWith(`ACL SETUSER ${user} '&test:news'`);
    await allow(user, "&test:news");
    expect(await check(url)).toEqual({ state: "healthy", detail: "redis_memory" });
    await queues.close();
  });

  test("supports queues and cache with the user documented in docs/operating/redis.md", async () => {
    const docs = readFileSync(join(projectRoot, "docs/operating/redis.md"), "utf8");
    const rules = /ACL SETUSER mufakat (.*)/.exec(docs)?.[1]?.split(" ") ?? [];
    await allow("mufakat", ...rules);
    const address = { ...parseRedisUrl(`redis://mufakat:PASSWORD@127.0.0.1:${server.port}/2`)!, allowsLoss: true };
    for (const keeps of ["queues", "cached values"] as const) {
      expect(await probeRedis(address, "mufakat", keeps)).toEqual({ state: "healthy", detail: "redis_memory" });
    }
  });

  test("fails startup on missing permissions, and lists the rules to add", async () => {
    const { url, user } = await userWith("~other:*", "resetchannels", "-@all", "+@connection", "+eval", "+zadd");
    const refusal: unknown = await openRedisQueues(url).catch((error: unknown) => error);
    expect(refusal).toBeInstanceOf(StartError);
    const rules = /ACL SETUSER (\S+) (.*)$/.exec((refusal as Error).message) ?? [];
    expect(rules[1]).toBe(user);
    expect(rules[2]).toContain("+zrange ");
    await allow(user, ...(rules[2] ?? "").replaceAll("'", "").split(" "));
    expect(await check(url)).toMatchObject({ state: "healthy" });

    const { queues } = await openRedisQueues(url, { timings: { examineMs: 100 } });
    await queues.publish("own", [message("a", { groupKey: "g" }), message("b", { groupKey: "g", dedupeId: "b" })]);
    const [first] = await queues.receive("own", NOW);
    expect(await queues.settle("own", [first!.receipt], { type: "ack" })).toEqual(["done"]);
    expect(await queues.purge("own", "live")).toBe(1);
    await queues.close();
  });

  test.each(["zadd", "hincrby", "hset", "zrem"])(
    "stores nothing of a publish when %s is forbidden meanwhile",
    async (command) => {
      const { url, user } = await userWith(...ALL);
      const { queues } = await openRedisQueues(url, { timings: { examineMs: 100 } });
      const queue = `forbidden-${command}`;
      // The next publish also has to process this message's expiry.
      await queues.publish(queue, [message("a", { groupKey: "g", expiresMs: 1 }), message("b", { groupKey: "g" })]);
      await allow(user, `-${command}`);
      const error: unknown = await queues.publish(queue, [message("c")]).catch((thrown: unknown) => thrown);
      expect(error).toMatchObject({ name: "QueueError", code: "store_unavailable" });
      expect(await check(url)).toMatchObject({ state: "unhealthy", detail: expect.stringContaining(`+${command}`) });
      await allow(user, `+${command}`);
      await eventually(
        () =>
          queues.statistics(queue).then(
            () => true,
            () => undefined,
          ),
        { what: "it is allowed again" },
      );
      expect(await queues.statistics(queue)).toMatchObject({ published: 2, ready: 1, delayed: 0, dead: 1 });
      await queues.close();
    },
  );

  test("stores nothing of a publish when another program has written one of the keys", async () => {
    const { queues } = await openRedisQueues(server.url);
    await queues.publish("taken", [message("a")]);
    const [first] = await queues.receive("taken", NOW);
    await queues.settle("taken", [first!.receipt], { type: "ack" });
    const grouped = [message("b", { groupKey: "g" })];
    for (const key of ["ready", "records", "heads", "behind", "places"]) {
      await server.ask("SET", `test:{taken}:${key}`, "x");
      const error: unknown = await queues.publish("taken", grouped).catch((thrown: unknown) => thrown);
      expect(error).toMatchObject({ name: "QueueError", code: "store_unavailable" });
      expect(String(error)).toContain(`"test:{taken}:${key}"`);
      await server.ask("DEL", `test:{taken}:${key}`);
      expect(await queues.statistics("taken")).toMatchObject({ published: 1, ready: 0, delayed: 0 });
    }
    await queues.close();
  });
});
