/** Stores and their listeners on real processes that restart, lag behind or have no replica (rules S4, S5). */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { shardOf } from "../../../src/core/ring/shard-of.ts";
import { type Cluster, connect } from "../../../src/library/client/index.ts";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster, sourceProgram } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

const STORE = "flags";
const DEADLINE = { deadlineMs: 120_000, intervalMs: 50 };
const SMALL_SNAPSHOTS = `--preload ${join(import.meta.dir, "../../support/preloads/small-snapshots.ts")}`;

/** A client that uses only this node. */
function clientAt(cluster: ProcessCluster, id: string): Cluster {
  return connect(cluster.url(id), { discover: false, timeoutMs: DEADLINE.deadlineMs });
}

/** The store's shard, as one node sees it. */
async function shardAt(cluster: ProcessCluster, id: string) {
  const shards = success(await cluster.client(id).cluster()).groups.slice(1);
  return shards[shardOf(STORE, shards.length)]!;
}

/** @returns a function that waits until the listener's copy has these values */
async function listenAt(client: Cluster): Promise<(wanted: Record<string, unknown>) => Promise<unknown>> {
  const { values } = await client.store(STORE).listen(() => {}, { onError() {} });
  const what = () => `another copy than ${JSON.stringify([...values])}`;
  return (wanted) => eventually(() => Bun.deepEquals(Object.fromEntries(values), wanted), { ...DEADLINE, what });
}

test("a rolling restart keeps versions, dedupe ids and waiting effects, and a listener follows it", async () => {
  await using cluster = await ProcessCluster.start({ size: 3 });
  await cluster.featureLevelRaised();
  await using client = connect(
    cluster.ids.map((id) => cluster.url(id)),
    { timeoutMs: DEADLINE.deadlineMs },
  );
  const [store, mails] = [client.store(STORE), client.queue("mails")];
  const copyBecomes = await listenAt(client);
  await mails.configure({ maxMessages: 1 });
  const commit = () =>
    store.transaction({ dedupeId: "once" }).set("kept", "yes").publish(mails, 1).publish(mails, 2).commit();
  const { version } = await commit();
  for (const id of cluster.ids) {
    await cluster.stop(id);
    await store.increment("restarts", 1);
    cluster.startNode(id);
    await cluster.ready(id);
  }
  expect(await store.read("kept")).toMatchObject({ value: "yes", version });
  expect(await commit()).toMatchObject({ version, duplicate: true });
  await copyBecomes({ kept: "yes", restarts: 3 });
  await mails.configure({ maxMessages: 0 });
  const isDelivered = async () => (await client.call("stores.stats", { store: STORE })).effects === 0;
  await eventually(isDelivered, { ...DEADLINE, what: "the second mail" });
  expect(await mails.stats()).toMatchObject({ ready: 2 });
}, 400_000);

test("a node that catches up by snapshot serves the store, and its listener gets the changes that it has missed", async () => {
  const environment = () => ({ BUN_OPTIONS: SMALL_SNAPSHOTS });
  await using cluster = await ProcessCluster.start({ size: 3, program: sourceProgram, environment });
  await cluster.featureLevelRaised();
  await using writer = clientAt(cluster, "node1");
  await using reader = clientAt(cluster, "node3");
  const store = writer.store(STORE);
  await store.set("gone", true);
  const copyBecomes = await listenAt(reader);
  await cluster.kill("node3");
  await store.delete("gone");
  const { group, commit_index } = await shardAt(cluster, "node1");
  let count = 0;
  const isCompacted = async () => {
    for (let write = 0; write < 50; write++) count = await store.increment("count", 1);
    const shards = await Promise.all(cluster.runningIds.map((id) => shardAt(cluster, id)));
    return shards.every(({ compacted_index }) => compacted_index > commit_index);
  };
  await eventually(isCompacted, { ...DEADLINE, what: "the other nodes compact their logs" });

  cluster.startNode("node3");
  await copyBecomes({ count });
  const installed = new RegExp(`"group":${group},.*installed the leader's snapshot`);
  await eventually(() => installed.test(cluster.node("node3").output), { ...DEADLINE, what: "an installed snapshot" });
  await store.set("new", true);
  await copyBecomes({ count, new: true });
  const keys = await Array.fromAsync(reader.store(STORE).list(), ({ key, value }) => [key, value]);
  expect(Object.fromEntries(keys)).toEqual({ count, new: true });
}, 400_000);

test("on five nodes, one without a replica serves reads, transactions and listeners", async () => {
  await using cluster = await ProcessCluster.start({ size: 5 });
  await cluster.featureLevelRaised();
  const placed = async () => {
    const { in_sync, voters } = await shardAt(cluster, "node1");
    return in_sync?.length === 3 && voters;
  };
  const voters = await eventually(placed, { ...DEADLINE, what: "three replicas" });
  await using client = clientAt(
    cluster,
    cluster.ids.find((id) => !voters.includes(id))!,
  );
  const [store, queue, mails] = [client.store(STORE), client.queue<string>(STORE), client.queue("mails")];
  await store.set("before", 1);
  const copyBecomes = await listenAt(client);
  queue.work((key, delivery) => store.transaction().ack(delivery).increment(key, 1).publish(mails, key).commit());
  await queue.publish("handled");
  await copyBecomes({ before: 1, handled: 1 });
  expect(await store.get("handled")).toBe(1);
  await eventually(async () => (await mails.stats()).ready === 1, { ...DEADLINE, what: "the mail" });

  await cluster.kill((await shardAt(cluster, voters[0]!)).leader ?? voters[0]!);
  await store.delete("before");
  await copyBecomes({ handled: 1 });
}, 400_000);
