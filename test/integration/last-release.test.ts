/** Programs that were written for the last release, and the handles that it gave them, work with this version. */
import { describe, expect, test } from "bun:test";
import { executableOf, hasHistory, releases } from "../support/releases.ts";
import { success } from "../support/node-client.ts";
import { defaultProgram, ProcessCluster } from "../support/process-cluster.ts";
import { hasRedisServer, RedisServer } from "../support/redis-server.ts";

/** Fills a cluster of the last release, replaces its nodes one by one, and uses the old handles. */
async function upgradeWithHandles(flags: readonly string[]): Promise<void> {
  await using cluster = await ProcessCluster.start({
    size: 3,
    program: [executableOf(releases[0]!)],
    ledger: true,
    flags,
  });
  for (const id of cluster.ids) await cluster.ready(id);
  const node = cluster.client("node1");
  const call = async <Body>(method: string, path: string, body?: unknown) =>
    success(await node.call<Body>(method, path, { body }));
  const receive = () => call<{ ack_token: string; data: unknown }>("GET", "/queue/q?wait=10&visibility=600");
  const keyed = { headers: { "Idempotency-Key": "once" } };

  const { session } = success(await node.openSession(600));
  const held = success(await node.acquire("held", { session }));
  const anonymous = success(await node.acquire("keyed", { ttl: 600 }, keyed));
  for (const data of ["first", "second", "third"]) await call("POST", `/queue/q?group=g&dedupe_id=${data}`, data);
  await call("POST", "/queue/q?delay=600", "delayed");
  await call("PUT", "/queue/q/schedules/yearly", { cron: "0 0 29 2 *", data: "report" });
  const { ack_token } = await receive();
  await call("POST", "/pbft/request", { operation: "before" });

  cluster.program = defaultProgram();
  for (const id of cluster.ids) {
    await cluster.stop(id);
    cluster.startNode(id);
    await cluster.ready(id);
    success(await cluster.client(id).keepalive(session));
    success(await cluster.client(id).call("POST", "/queue/extend", { body: { ack_token, visibility: 600 } }));
  }

  success(await node.release("held", { session, fencing_token: held.fencing_token }));
  expect(success(await node.acquire("keyed", { ttl: 600 }, keyed)).session).toBe(anonymous.session);
  expect(await call("POST", "/queue/q?group=g&dedupe_id=third", "third")).toMatchObject({ duplicate: true });
  await call("POST", `/queue/ack/${ack_token}`);
  for (const data of ["second", "third"]) {
    const message = await receive();
    expect(message.data).toBe(data);
    await call("POST", `/queue/ack/${message.ack_token}`);
  }
  expect(await call("GET", "/queue/q/stats")).toMatchObject({ ready: 0, delayed: 1, in_flight: 0 });
  expect(await call("GET", "/queue/q/schedules")).toMatchObject({ schedules: [{ cron: "0 0 29 2 *" }] });
  expect(await call("POST", "/pbft/request", { operation: "after" })).toMatchObject({ sequence: 2 });
}

describe.skipIf(!hasHistory())("the last release", () => {
  test("issues sessions, ack tokens and idempotent results that survive a rolling upgrade", () =>
    upgradeWithHandles([]));

  test.skipIf(!hasRedisServer("queues of the last release in Redis"))(
    "leaves queues in Redis that work after a rolling upgrade",
    async () => {
      await using redis = await RedisServer.start();
      await upgradeWithHandles(["--queue-store", "redis", "--redis", redis.url]);
    },
  );
});
