import { Database } from "bun:sqlite";
import { expect, test } from "bun:test";
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { Queue } from "bullmq";
import { backend } from "../../../src/library/bullmq/index.ts";
import { connect } from "../../../src/library/client/index.ts";
import { shardOf } from "../../../src/core/ring/shard-of.ts";
import { ProcessCluster, sourceProgram } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

const SHARD = 1 + shardOf("bull", 8);
const BULK = 500;
const PATIENT = { deadlineMs: 240_000 };

function programWith(preload: string): string[] {
  return [
    sourceProgram[0]!,
    "--preload",
    join(import.meta.dir, "../../support/preloads", preload),
    ...sourceProgram.slice(1),
  ];
}

async function metric(cluster: ProcessCluster, id: string, name: string, group = SHARD): Promise<number> {
  const text = await (await fetch(`${cluster.url(id)}/metrics`)).text();
  return Number(new RegExp(`^mufakat_${name}(?:\\{group="${group}"\\})? (\\S+)$`, "m").exec(text)?.[1]);
}

async function withQueue<Value>(cluster: ProcessCluster, use: (queue: Queue) => Promise<Value>): Promise<Value> {
  await using client = connect(
    cluster.runningIds.map((id) => cluster.url(id)),
    { timeoutMs: 120_000 },
  );
  const queue = new Queue("kept", { connection: {} }, backend(client)) as Queue;
  try {
    return await use(queue);
  } finally {
    await queue.close();
  }
}

const dataOf = (n: number, bytes: number) => `${n}`.padEnd(bytes, ".");

function addJobs(cluster: ProcessCluster, from: number, count: number, bytes: number): Promise<void> {
  return withQueue(cluster, async (queue) => {
    for (let at = from; at < from + count; at += BULK) {
      await queue.addBulk(Array.from({ length: BULK }, (_, n) => ({ name: "job", data: dataOf(at + n, bytes) })));
    }
  });
}

// Rules R8 and D11.
test("a large table of jobs is captured instead of replayed, and a damaged old page is found after the start", async () => {
  await using cluster = await ProcessCluster.start({ size: 3, program: programWith("small-restarts.ts") });
  await cluster.featureLevelRaised();
  const largeCaptures = (id: string) =>
    cluster
      .node(id)
      .output.split("\n")
      .filter((line) => /snapshot taken/.test(line) && /"bytes":\d{8}.*"captured":true/.test(line));
  let count = 0;
  const isCaptured = async (): Promise<boolean> => {
    await addJobs(cluster, count, 4 * BULK, 300);
    count += 4 * BULK;
    return cluster.ids.every((id) => largeCaptures(id).length >= 2);
  };
  await eventually(isCaptured, { ...PATIENT, what: () => `two large captures\n${cluster.outputs()}` });
  expect(count).toBeGreaterThan(20_000);

  for (const id of cluster.ids) await cluster.kill(id);
  const folder = join(cluster.node("node2").dataDirectory, "snapshots");
  for (const name of readdirSync(folder).filter(
    (each) => each.endsWith(".checkpoints") && each.startsWith(`${SHARD}-`),
  )) {
    using database = new Database(join(folder, name));
    database.run(
      "UPDATE piece SET bytes = zeroblob(length(bytes)) WHERE id = (SELECT min(id) FROM piece WHERE id > 0 AND length(bytes) > 100000)",
    );
  }
  for (const id of cluster.ids) cluster.startNode(id);
  await eventually(() => !cluster.runningIds.includes("node2"), { ...PATIENT, what: "node2 to find the damage" });
  expect(cluster.node("node2").output).toContain("checkpoint is damaged");
  cluster.startNode("node2");
  await cluster.ready("node2", PATIENT.deadlineMs);
  // It gets the shard from the other nodes, or from its own log if that still begins at the first entry.
  expect(cluster.node("node2").output).toContain("a snapshot is damaged");

  await cluster.kill("node1");
  const jobs = await withQueue(cluster, (queue) => queue.getJobs("waiting", 0, -1, true));
  expect(jobs.length).toBe(count);
  expect(jobs.filter(({ data }, n) => data !== dataOf(n, 300))).toEqual([]);
}, 600_000);

test("a follower whose builds hang stops its log, serves its clients meanwhile, and catches up afterwards", async () => {
  await using cluster = await ProcessCluster.start({ size: 3, program: programWith("held-builds.ts") });
  await cluster.featureLevelRaised();
  const { groups } = (
    await cluster.client("node1").call<{ groups: { ring_order: string[] }[] }>("GET", "/cluster?detail=all")
  ).body;
  const [first, , slow] = groups[SHARD]!.ring_order as [string, string, string];
  const hold = `${cluster.node(slow).dataDirectory}.hold-builds`;
  await Bun.write(hold, "");
  await using client = connect(cluster.url(slow), { discover: false, timeoutMs: 120_000 });
  const queue = client.queue<string>("bull");
  const received: string[] = [];
  await using _worker = queue.work((data) => void received.push(data), { concurrency: 50 });
  const sent: string[] = [];
  async function passMessages(): Promise<void> {
    const batch = Array.from({ length: 100 }, (_, n) => dataOf(sent.length + n, 2_000));
    sent.push(...batch);
    await queue.publishBatch(batch.map((data) => ({ data })));
    await eventually(() => received.length >= sent.length, { ...PATIENT, what: "the batch" });
    expect((await queue.stats()).published).toBe(sent.length);
  }
  const passUntil = (what: string, holds: () => Promise<boolean> | boolean) =>
    eventually(() => passMessages().then(holds), { ...PATIENT, what });
  const applied = (id: string) => metric(cluster, id, "raft_applied_index");

  await passUntil("the suspension", () => cluster.node(slow).output.includes("gets no entries"));
  await passUntil("the others to go on", async () => (await applied(first)) > (await applied(slow)) + 100);
  expect(await metric(cluster, slow, "queues")).toBe(1);
  const missed = await applied(first);
  rmSync(hold);
  await passUntil("the follower to catch up", async () => (await applied(slow)) >= missed);
  expect(received.toSorted()).toEqual(sent.toSorted());
}, 600_000);

test("a quiet group does not keep the segments that a busy one fills", async () => {
  await using cluster = await ProcessCluster.start({ size: 1, program: programWith("small-restarts.ts") });
  await cluster.featureLevelRaised();
  await using client = connect(cluster.url("node1"));
  const quiet = ["a", "b", "c"].find((name) => 1 + shardOf(name, 8) !== SHARD)!;
  await client.queue(quiet).publish("too large to be copied forward".padEnd(400_000));
  const segments = () => readdirSync(join(cluster.node("node1").dataDirectory, "wal")).toSorted();
  const [first] = segments();
  let count = 0;
  const isDeleted = async (): Promise<boolean> => {
    await addJobs(cluster, BULK * count++, BULK, 10_000);
    return !segments().includes(first!) || count === 60;
  };
  await eventually(isDeleted, { ...PATIENT, what: "the first segment to go" });
  expect(segments()).not.toContain(first);
  expect((await client.queue(quiet).stats()).ready).toBe(1);
}, 240_000);

test("a restarted node is not ready until it has replayed its shards, and logs its progress", async () => {
  await using cluster = await ProcessCluster.start({ size: 3, program: programWith("slow-replay.ts") });
  await cluster.featureLevelRaised();
  await withQueue(cluster, async (queue) => {
    for (let n = 0; n < 600; n++) await queue.add("job", n);
  });
  const lastIndex = await metric(cluster, "node1", "raft_applied_index");
  await cluster.kill("node3");
  await Bun.write(join(cluster.node("node3").dataDirectory, "..", "replay-slowly"), "");
  cluster.startNode("node3");
  const reasons = new Set<string>();
  const isReady = async (): Promise<boolean> => {
    const response = await fetch(`${cluster.url("node3")}/readyz`);
    if (!response.ok)
      for (const reason of ((await response.json()) as { error: { details: { reasons: string[] } } }).error.details
        .reasons)
        reasons.add(reason);
    return response.ok;
  };
  await eventually(isReady, { ...PATIENT, what: "node3 to be ready" });
  expect(await metric(cluster, "node3", "raft_applied_index")).toBeGreaterThanOrEqual(lastIndex);
  expect([...reasons].join()).toContain(`shard ${SHARD} is catching up after the restart, at entry`);
  await eventually(() => cluster.node("node3").output.includes("caught up"), { what: "the last line of the progress" });
  // The log samples the reason between two turns, and one turn may replay the whole shard.
  expect(cluster.node("node3").output).toMatch(/not ready yet: .* catching up/);
}, 240_000);

test("a shard without a majority does not keep a restarted node from being ready", async () => {
  await using cluster = await ProcessCluster.start({ size: 5 });
  await cluster.featureLevelRaised();
  await addJobs(cluster, 0, BULK, 10);
  const holders = async () => {
    const { groups } = (
      await cluster
        .client("node1")
        .call<{ groups: Record<"voters" | "in_sync" | "ring_order", string[]>[] }>("GET", "/cluster?detail=all")
    ).body;
    const { voters, in_sync: inSync, ring_order: wanted } = groups[SHARD]!;
    return [voters, inSync].every((ids) => Bun.deepEquals(ids?.toSorted(), wanted.toSorted())) && voters;
  };
  const [kept, ...lost] = (await eventually(holders, { ...PATIENT, what: "the shards to settle" })) as string[];
  for (const id of [kept!, ...lost]) await cluster.kill(id);
  cluster.startNode(kept!);
  await cluster.ready(kept!, 30_000);
  expect(await metric(cluster, kept!, "raft_has_leader")).toBe(0);
}, 240_000);
