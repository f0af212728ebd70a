import { expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { FlowProducer, Queue, Worker } from "bullmq";
import { backend } from "../../../src/library/bullmq/index.ts";
import { connect } from "../../../src/library/client/index.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { defaultProgram, ProcessCluster, sourceProgram } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

/** This many jobs take enough bytes to trigger a checkpoint, and more entries than the log keeps after one. */
const ROUND = 60;
const options = { connection: {} };
/** The preload triggers checkpoints and compaction after a few requests. */
const preload = ["--preload", join(import.meta.dir, "../../support/preloads/small-snapshots.ts")];
const program = [...sourceProgram.slice(0, 1), ...preload, ...sourceProgram.slice(1)];

function dataOf(id: string): string {
  return id.padEnd(5_000, ` ${id}`);
}

/** The highest value of the series that match the pattern. */
async function metric(cluster: ProcessCluster, id: string, series: string): Promise<number> {
  const text = await (await fetch(`${cluster.url(id)}/metrics`)).text();
  return Math.max(
    0,
    ...[...text.matchAll(new RegExp(`^mufakat_${series} (\\d+)$`, "gm"))].map(([, value]) => Number(value)),
  );
}

/** Adds a flow, and then jobs until these nodes have compacted their shard's log. @returns the number of jobs */
async function fill(cluster: ProcessCluster, ids: readonly string[]): Promise<number> {
  await using client = connect(ids.map((id) => cluster.url(id)));
  const flows = new FlowProducer(options, backend(client));
  const children = [{ name: "child", queueName: "flow", data: 20 }];
  await flows.add({ name: "parent", queueName: "flow", opts: { jobId: "parent" }, children });
  const queue = new Queue("kept", options, backend(client));
  let count = 0;
  const least = async (series: string): Promise<number> =>
    Math.min(...(await Promise.all(ids.map((id) => metric(cluster, id, series)))));
  for (let taken = 0; (await least('raft_compacted_index{group="[1-9]"}')) === 0; taken++) {
    for (const end = count + ROUND; count < end; count++) {
      const jobId = `job-${count}`;
      await queue.add("job", dataOf(jobId), { jobId });
    }
    await eventually(async () => (await least("snapshots_taken_total")) > taken, {
      deadlineMs: 100_000,
      what: "a checkpoint",
    });
  }
  await Promise.all([flows.close(), queue.close()]);
  return count;
}

test("jobs reach a lagging replica in a snapshot, and survive its kill -9, its backup and a restore", async () => {
  await using cluster = await ProcessCluster.start({ size: 3, program });
  await cluster.featureLevelRaised();
  await cluster.kill("node3");
  const count = await fill(cluster, ["node1", "node2"]);

  cluster.startNode("node3");
  await eventually(async () => (await metric(cluster, "node3", "snapshots_installed_total")) > 0, {
    deadlineMs: 60_000,
    what: () => `node3 installs a snapshot\n${cluster.outputs()}`,
  });
  await cluster.kill("node3");
  cluster.startNode("node3");
  await cluster.ready("node3", 60_000);
  const file = join(cluster.directory, "backup");
  const backup = await runCommand([...defaultProgram(), "backup", file, "--url", cluster.url("node3")]);
  expect(backup.code, backup.stderr).toBe(0);

  for (const id of cluster.ids) await cluster.kill(id);
  const { dataDirectory, peerPort } = cluster.node("node1");
  rmSync(dataDirectory, { recursive: true });
  const restore = await runCommand([...defaultProgram(), "restore", file, "--data", dataDirectory, "--id", "node1"]);
  expect(restore.code, restore.stderr).toBe(0);
  // The flow has two jobs.
  expect(restore.stdout).toContain(`0 messages, ${count + 2} jobs`);
  cluster.startNode("node1", { "--peers": `node1=127.0.0.1:${peerPort}` });
  await cluster.ready("node1");

  await using client = connect(cluster.url("node1"));
  const queue = new Queue("kept", options, backend(client));
  const jobs = await queue.getJobs("waiting", 0, -1, true);
  expect(jobs.map(({ id }) => id)).toEqual(Array.from({ length: count }, (_, i) => `job-${i}`));
  expect(jobs.filter(({ id = "", data }) => data !== dataOf(id))).toEqual([]);
  const worker = new Worker(
    "flow",
    async (job) =>
      job.name === "child" ? Number(job.data) : 1 + Number(Object.values(await job.getChildrenValues())[0]),
    options,
    backend(client),
  );
  const result = await new Promise((resolve) =>
    worker.on("completed", ({ id }, value) => id === "parent" && resolve(value)),
  );
  expect(result).toBe(21);
  await Promise.all([worker.close(), queue.close()]);
}, 240_000);
