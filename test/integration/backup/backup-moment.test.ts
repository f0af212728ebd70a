/** A backup is one moment of the cluster (rule M3), and has the whole ledger or is refused (rule M4). */
import { expect, test } from "bun:test";
import { existsSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { connect as dial } from "node:net";
import { join } from "node:path";
import { connect } from "../../../src/library/client/index.ts";
import { shardOf } from "../../../src/core/ring/shard-of.ts";
import { checkBackup } from "../../../src/node/offline/restore-backup.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

/** `.ci/full` runs the large circulation. */
const [MESSAGES, BACKUPS] = process.env["MUFAKAT_TEST_FULL"] === "1" ? [10_000, 20] : [2_000, 4];
const SHARDS = 8;
const names = Array.from({ length: 100 }, (_, i) => `stage-${i}`);
/**
 * Five queues on different shards. Messages pass through them in the opposite order to that in which a backup writes
 * the shards.
 */
const queues = [7, 5, 3, 1, 0].map((shard) => names.find((name) => shardOf(name, SHARDS) === shard)!);

const urlsOf = (cluster: ProcessCluster) => cluster.ids.map((id) => cluster.url(id));

/** Restores the backup as a new cluster. @returns the number of distinct messages that its queues deliver */
async function restoredMessages(file: string): Promise<number> {
  await using restored = await ProcessCluster.start({ size: 1, startOnly: [] });
  const { code, stderr } = await cli(["restore", file, "--data", restored.node("node1").dataDirectory]);
  expect(code, stderr).toBe(0);
  restored.startNode("node1");
  await restored.ready("node1");
  await using client = connect(urlsOf(restored));
  const found = new Set<number>();
  for (const name of queues) client.queue<number>(name).work((n) => void found.add(n), { concurrency: 200 });
  const isEmpty = async (name: string) => {
    const { ready, inFlight, delayed } = await client.queue(name).stats();
    return ready + inFlight + delayed === 0;
  };
  const isDone = async () => found.size === MESSAGES || (await Promise.all(queues.map(isEmpty))).every(Boolean);
  await eventually(isDone, { deadlineMs: 120_000, intervalMs: 100, what: "the restored queues are drained" });
  return found.size;
}

test.each([3, 5])(
  "every backup restores all messages that circulate among five shards of %d nodes, also while one is killed",
  async (size) => {
    await using cluster = await ProcessCluster.start({ size });
    await cluster.featureLevelRaised();
    const files: string[] = [];
    {
      await using client = connect(urlsOf(cluster));
      const stages = queues.map((name) => client.queue<number>(name));
      for (const stage of stages) await stage.configure({ maxDeliveries: 1_000 });
      await Promise.all(Array.from({ length: MESSAGES }, (_, n) => stages[n % stages.length]!.publish(n)));
      let moves = 0;
      for (const [i, stage] of stages.entries()) {
        const handOn = async (n: number) => {
          await stages[(i + 1) % stages.length]!.publish(n);
          moves++;
        };
        stage.work(handOn, { concurrency: 50, visibilityMs: 5_000, onError: () => {} });
      }
      const victim = await cluster.leader();
      for (let i = 0; i < BACKUPS; i++) {
        const before = moves;
        await eventually(() => moves > before + 200, { deadlineMs: 60_000, what: "messages move" });
        const file = join(cluster.directory, `backup-${i}`);
        const through = i === BACKUPS / 2 ? cluster.others(victim) : cluster.runningIds;
        const taken = cli(["backup", file, "--url", cluster.url(through[i % through.length]!)]);
        if (i === BACKUPS / 2) await cluster.kill(victim);
        if ((await taken).code === 0) files.push(file);
      }
    }
    expect(files.length).toBeGreaterThanOrEqual(BACKUPS - Math.ceil(BACKUPS / 10));
    for (const id of cluster.runningIds) await cluster.kill(id);
    const counts: number[] = [];
    for (const file of files) counts.push(await restoredMessages(file));
    expect(counts).toEqual(files.map(() => MESSAGES));
  },
  900_000,
);

const submit = (cluster: ProcessCluster, id: string) =>
  eventually(
    async () => success(await cluster.client(id).call<{ sequence: number }>("POST", "/pbft/request", { body: {} })),
    { deadlineMs: 60_000, what: () => `an entry\n${cluster.outputs()}` },
  );

/** Sends a request with no header but `Host` and `Connection`, and returns the body. */
async function bareDownload(port: number, path: string): Promise<Buffer> {
  const socket = dial(port, "127.0.0.1");
  socket.write(`GET ${path} HTTP/1.0\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n`);
  const reply = Buffer.concat(await Array.fromAsync(socket));
  return reply.subarray(reply.indexOf("\r\n\r\n") + 4);
}

test("a node that has missed the ledger's successor gives the whole ledger", async () => {
  await using cluster = await ProcessCluster.start({ size: 3, ledger: true });
  await cluster.featureLevelRaised();
  await submit(cluster, "node1");
  const next = join(cluster.directory, "next");
  const file = join(cluster.directory, "backup");
  expect((await cli(["backup", file, "--url", cluster.url("node1")])).code).toBe(0);
  for (const id of cluster.ids) await cluster.kill(id);
  for (const id of cluster.ids) rmSync(cluster.node(id).dataDirectory, { recursive: true });
  expect((await cli(["restore", file, "--data", cluster.node("node1").dataDirectory])).code).toBe(0);
  for (const id of cluster.ids) {
    cluster.startNode(id, id === "node1" ? {} : { "--join": cluster.url("node1") });
    await cluster.ready(id);
  }
  const written = await cli(["ledger", "continue", next, "--dir", cluster.keys, "--url", cluster.url("node1")]);
  expect(written.code, written.stderr).toBe(0);
  rmSync(cluster.keys, { recursive: true });
  renameSync(next, cluster.keys);
  for (const id of ["node1", "node2"]) {
    await cluster.stop(id);
    cluster.startNode(id);
    await cluster.ready(id);
  }
  let sequence = 0;
  for (let i = 0; i < 5; i++) ({ sequence } = await submit(cluster, "node1"));

  const { clientPort } = cluster.node("node3");
  writeFileSync(file, await bareDownload(clientPort, "/v1/cluster/backup"));
  expect((await checkBackup({ file }, () => {})).ledger?.sequence).toBe(sequence);
}, 180_000);

test("nodes that restart while the only validator is down refuse a backup, and so does that validator without its keys", async () => {
  await using cluster = await ProcessCluster.start({ size: 3, startOnly: [] });
  const made = await cli(["init", cluster.keys, "--nodes", `node1=127.0.0.1:${cluster.node("node1").peerPort}`]);
  expect(made.code, made.stderr).toBe(0);
  const keys = { "--genesis": cluster.genesis, "--secrets": join(cluster.keys, "node1.secrets.json") };
  for (const id of cluster.ids) cluster.startNode(id, id === "node1" ? keys : {});
  await cluster.featureLevelRaised();
  await submit(cluster, "node1");
  const file = join(cluster.directory, "backup");
  const backup = () => cli(["backup", file, "--force", "--url", cluster.url("node2")]);
  expect((await backup()).stderr).toBe("");
  expect((await checkBackup({ file }, () => {})).ledger?.sequence).toBe(1);
  await eventually(() => existsSync(join(cluster.node("node2").dataDirectory, "ledger-peers")), { what: "the note" });

  for (const id of cluster.ids) await cluster.kill(id);
  for (const id of ["node2", "node3"]) cluster.startNode(id);
  await cluster.ready("node2");
  expect(await backup()).toMatchObject({ code: 69, stderr: expect.stringContaining("ledger entries that node1 has") });
  cluster.startNode("node1");
  await cluster.ready("node1");
  const isNamed = async () => (await backup()).stderr.includes("start that node with its --genesis");
  await eventually(isNamed, { deadlineMs: 30_000, what: "the refusal that names the keys" });
}, 180_000);

test.each([
  ["an unused ledger does not keep the others from a backup", 0, "", true],
  ["the others refuse a backup if it ran without its keys and has entries", 1, "ledger entries that node1 has", false],
])(
  "when the restored node is down, %s",
  async (_, entries, complaint, hasKeys) => {
    await using old = await ProcessCluster.start({ size: 3, ledger: true });
    await old.featureLevelRaised();
    if (entries > 0) await submit(old, "node1");
    await using cluster = await ProcessCluster.start({ size: 3, initialMembers: 1, startOnly: [] });
    const file = join(cluster.directory, "backup");
    expect((await cli(["backup", file, "--url", old.url("node1")])).code).toBe(0);
    for (const id of old.ids) await old.kill(id);
    expect((await cli(["restore", file, "--data", cluster.node("node1").dataDirectory])).code).toBe(0);
    for (const id of cluster.ids) {
      const keys = { "--genesis": old.genesis, "--secrets": join(old.keys, `${id}.secrets.json`) };
      cluster.startNode(id, hasKeys ? keys : {});
      await cluster.ready(id);
    }
    const isSpread = async () => {
      const { groups } = success(await cluster.client("node1").cluster());
      return groups.every(({ voters }) => voters?.length === 3);
    };
    await eventually(isSpread, { deadlineMs: 60_000, what: "three voters in every group" });
    await cluster.stop("node1");
    const { code, stderr } = await cli(["backup", file, "--force", "--url", cluster.url("node2")]);
    expect([code, stderr]).toEqual([hasKeys ? 0 : 69, expect.stringContaining(complaint)]);
  },
  180_000,
);
