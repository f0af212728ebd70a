/** What refuses a topic's requests: grants, the Redis store and a full disk. */
import { expect, test } from "bun:test";
import { connect, type MufakatError } from "../../../src/library/client/index.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { SmallDisks } from "../../support/cluster/small-disk.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";

const REQUESTS = ["POST /topic/t", "GET /topic/t", "PUT /topic/t/queues/q", "GET /topic/t/stats", "GET /topics"];

async function call(cluster: ProcessCluster, request: string, token?: string) {
  const [method = "", path = ""] = request.split(" ");
  const body = method === "GET" || method === "DELETE" ? undefined : {};
  return cluster.client("node1", token).call<{ error?: { code: string; message: string } }>(method, path, { body });
}

test("a token needs the topic's grant, the queue's to subscribe, and an operator's role to drop a backlog", async () => {
  await using cluster = await ProcessCluster.start({ size: 1, tokens: "require" });
  await cluster.ready("node1");
  const create = async (role: string, ...allow: string[]) =>
    success(await cluster.client("node1").call<{ token: string }>("POST", "/tokens", { body: { role, allow } })).token;
  const reader = await create("reader", "topics:t");
  const writer = await create("writer", "topics:t", "queues:q");
  const operator = await create("operator", "topics:t", "queues:q");
  const ofQueues = await create("writer", "queues:*");
  success(await call(cluster, "POST /topic/secret"));
  const cases: [token: string, request: string, status: number][] = [
    [reader, "GET /topic/t", 200],
    [reader, "POST /topic/t", 403],
    [reader, "GET /topic/secret", 403],
    [reader, "GET /topic/secret/stats", 403],
    [ofQueues, "GET /topic/t", 403],
    [ofQueues, "PUT /topic/t/queues/q", 403],
    [writer, "POST /topic/t", 200],
    [writer, "PUT /topic/t/queues/other", 403],
    [writer, "PUT /topic/t/queues/q", 200],
    [writer, "DELETE /topic/t/queues/q?drop_backlog=true", 403],
    [operator, "DELETE /topic/t/queues/q?drop_backlog=true", 200],
  ];
  for (const [token, request, status] of cases) {
    expect((await call(cluster, request, token)).status, request).toBe(status);
  }
  expect((await call(cluster, "GET /topics", reader)).body).toMatchObject({ topics: [{ topic: "t" }] });
}, 60_000);

test.if(has("redis-server"))(
  "a cluster that keeps its queues in Redis refuses topics",
  async () => {
    await using redis = await RedisServer.start();
    await using cluster = await ProcessCluster.start({
      size: 1,
      flags: ["--queue-store=redis", `--redis=${redis.url}`],
    });
    await cluster.ready("node1");
    for (const request of REQUESTS) {
      expect((await call(cluster, request)).body.error?.message, request).toContain("embedded queue store");
    }
  },
  60_000,
);

// Rule D12.
test.if(has("tmpfs"))(
  "a topic that fills the disk is refused, and `status` gives the command that frees its space",
  async () => {
    await using cluster = await ProcessCluster.start({ size: 1, startOnly: [] });
    using _disks = new SmallDisks(cluster, 400);
    cluster.startNode("node1");
    await cluster.ready("node1");
    await using client = connect(cluster.url("node1"));
    const run = async (line: string) => cli([...line.split(" "), "--url", cluster.url("node1")]);
    const topic = client.topic("runaway");
    await topic.configure({ maxBytes: 2 ** 30 });
    const refusal = async (): Promise<MufakatError | undefined> =>
      topic.publish("x".repeat(500_000)).then(refusal, (error: MufakatError) => error);
    const deadline = { deadlineMs: 180_000 };
    const findCommand = async () => {
      expect((await refusal())?.code).toBe("disk_full");
      return /runaway: \d+ MiB, .*: mufakat (.*)/.exec((await run("status")).stdout)?.[1];
    };
    const command = await eventually(findCommand, { ...deadline, what: "a status with the largest topics" });
    await client.withLock("still-works", () => {});
    expect((await run(command)).code).toBe(0);
    await eventually(() => topic.publish("fits"), { ...deadline, what: "a publish" });
  },
  400_000,
);
