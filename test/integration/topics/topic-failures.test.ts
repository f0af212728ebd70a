/** Listeners and subscribed queues through crashes, restores and the loss of a shard (rules E1–E4). */
import { expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { shardOf } from "../../../src/core/ring/shard-of.ts";
import { type Cluster, connect, type ListenOptions } from "../../../src/library/client/index.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

const EVENTS = process.env["MUFAKAT_TEST_FULL"] === "1" ? 100_000 : 10_000;
const SHARDS = 8;
const TOPIC = "orders";
const DEADLINE = { deadlineMs: 120_000, intervalMs: 50 };

const numbers = (length: number) => Array.from({ length }, (_, index) => index);
const queueIn = (shard: number) =>
  numbers(100)
    .map((index) => `queue-${index}`)
    .find((name) => shardOf(name, SHARDS) === shard % SHARDS)!;
const topicShard = shardOf(TOPIC, SHARDS);
const clientOf = (cluster: ProcessCluster) =>
  connect(
    cluster.ids.map((id) => cluster.url(id)),
    { timeoutMs: 60_000 },
  );

async function collect(client: Cluster, options: ListenOptions = {}) {
  const seen: unknown[] = [];
  const hooks = { onGap: () => seen.push("gap"), onError() {} };
  const listener = await client.topic(TOPIC).listen((data) => void seen.push(data), { ...hooks, ...options });
  return { seen, listener };
}

/** Receives all messages once the topic has no backlog. Without a fault, each is delivered once and in order. */
async function drain(client: Cluster, queue: string): Promise<unknown[]> {
  const taken: unknown[] = [];
  const isDrained = async () => {
    const { subscriptions } = await client.topic(TOPIC).stats();
    for (;;) {
      const { messages } = await client.call("queues.receiveBatch", { queue, max: 1_000 });
      if (messages.length === 0) return subscriptions.find((each) => each.queue === queue)!.backlogEvents === 0;
      taken.push(...messages.map(({ data }) => JSON.parse(data.text)));
      await client.call("queues.ack", { ack_tokens: messages.map((each) => each.ack_token) });
    }
  };
  await eventually(isDrained, { ...DEADLINE, what: `the backlog of ${queue}` });
  return taken;
}

test("while each node is killed in turn, three listeners and two queues get every event once and in order", async () => {
  await using cluster = await ProcessCluster.start({ size: 3 });
  await cluster.featureLevelRaised();
  await using clients = new AsyncDisposableStack();
  const publisher = clients.use(clientOf(cluster));
  const queues = [queueIn(topicShard), queueIn(topicShard + 1)];
  for (const queue of queues) await publisher.topic(TOPIC).subscribe(queue);
  const listeners = await Promise.all(numbers(3).map(() => collect(clients.use(clientOf(cluster)))));
  // Each node dies while a third of the events is being published.
  let next = 0;
  for (const [round, id] of cluster.ids.entries()) {
    const end = Math.round((EVENTS * (round + 1)) / 3);
    const middle = (next + end) / 2;
    const caller = async () => {
      while (next < end) await publisher.topic(TOPIC).publish(next++);
    };
    const published = Promise.all(numbers(64).map(caller));
    await eventually(() => next > middle, { ...DEADLINE, intervalMs: 1, what: "half of the round's events" });
    await cluster.kill(id);
    await published;
    cluster.startNode(id);
    await cluster.ready(id);
  }
  await eventually(() => listeners.every(({ seen }) => seen.length >= EVENTS), { ...DEADLINE, what: "the listeners" });
  for (const { seen } of listeners) expect(seen).toEqual(numbers(EVENTS));
  for (const queue of queues) expect(await drain(publisher, queue)).toEqual(numbers(EVENTS));
}, 400_000);

test("after all nodes were killed at once, a listener goes on without a gap", async () => {
  await using cluster = await ProcessCluster.start({ size: 3 });
  await using client = clientOf(cluster);
  const { seen } = await collect(client);
  await client.topic(TOPIC).publish("before");
  await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
  for (const id of cluster.ids) cluster.startNode(id);
  await client.topic(TOPIC).publish("after");
  await eventually(() => seen.includes("after"), { ...DEADLINE, what: "the second event" });
  expect(seen).toEqual(["before", "after"]);
}, 200_000);

test("a backup under load restores what subscriptions had not received, and listeners get a gap", async () => {
  await using cluster = await ProcessCluster.start({ size: 3 });
  await cluster.featureLevelRaised();
  await using client = clientOf(cluster);
  const topic = client.topic(TOPIC);
  // A backup writes one of these shards before the topic's, and one after it.
  const [full, ...others] = [queueIn(topicShard + 1), queueIn(0), queueIn(SHARDS - 1)];
  await topic.configure({ retentionMs: 1_000 });
  await client.queue(full).configure({ maxMessages: 500 });
  for (const queue of [full, ...others]) await topic.subscribe(queue);
  let isBackedUp = false;
  const progress = { next: 0, confirmed: 0 };
  const caller = async () => {
    for (; !isBackedUp; progress.confirmed++) await topic.publish(progress.next++);
  };
  const ended = Promise.all(numbers(64).map(caller));
  await eventually(() => progress.confirmed > 3_000, { ...DEADLINE, what: "a backlog" });
  const { confirmed } = progress;
  const file = join(cluster.directory, "backup");
  expect((await cli(["backup", file, "--url", cluster.url("node1")])).code).toBe(0);
  isBackedUp = true;
  await ended;
  const lost = await topic.publish("lost");

  await using restored = await ProcessCluster.start({ size: 1, startOnly: [] });
  expect((await cli(["restore", file, "--data", restored.node("node1").dataDirectory])).code).toBe(0);
  restored.startNode("node1");
  await restored.ready("node1");
  await using after = clientOf(restored);
  const { published } = await after.topic(TOPIC).stats();
  expect(published).toBeGreaterThanOrEqual(confirmed);
  for (const queue of [full, ...others]) expect(await drain(after, queue)).toEqual(numbers(published));
  await after.topic(TOPIC).publish("new");
  const { seen } = await collect(after, { after: lost.position });
  await eventually(() => seen.includes("new"), { what: "the new event" });
  expect(seen).toEqual(["gap", "new"]);
}, 400_000);

test("on five nodes, any node serves a listener, and a recovered shard tells it of a gap", async () => {
  await using cluster = await ProcessCluster.start({ size: 5 });
  await cluster.featureLevelRaised();
  const voters = await eventually(
    async () => {
      const shard = success(await cluster.client("node1").cluster()).groups[1 + topicShard]!;
      return shard.in_sync?.length === 3 && shard.voters!;
    },
    { ...DEADLINE, what: "three replicas" },
  );
  const stranger = cluster.ids.find((id) => !voters.includes(id))!;
  await using client = clientOf(cluster);
  const { seen, listener } = await collect(client);
  const read = cluster.client(stranger).call("GET", `/topic/${TOPIC}?after=${listener.position}&wait=20`);
  await client.topic(TOPIC).publish("before");
  expect((await read).body).toMatchObject({ events: [{ data: "before" }], gap: false });
  await eventually(() => seen.length > 0, { what: "the first event" });

  const url = ["--url", cluster.url(stranger)];
  const succeeds = (...words: string[]) =>
    eventually(async () => (await cli([...words, ...url])).code === 0, { ...DEADLINE, what: words.join(" ") });
  for (const id of voters.slice(1)) {
    await cluster.kill(id);
    rmSync(cluster.node(id).dataDirectory, { recursive: true });
  }
  for (const id of voters.slice(1)) await succeeds("cluster", "replace", id);
  await succeeds("cluster", "recover", String(1 + topicShard), "--accept-loss");
  await client.topic(TOPIC).publish("after");
  await eventually(() => seen.includes("after"), { ...DEADLINE, what: "the second event" });
  expect(seen).toEqual(["before", "gap", "after"]);
}, 400_000);
