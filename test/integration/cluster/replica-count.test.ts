/** `mufakat cluster replicas` on real nodes. */
import { expect, test } from "bun:test";
import { appendFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../../src/library/client/connect.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { SmallDisks } from "../../support/cluster/small-disk.ts";
import { queueOn } from "../../support/docs/runbook/health-check.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { executableOf, lastRelease } from "../../support/releases/releases.ts";

const MIB = 2 ** 20;
const patiently = { deadlineMs: 90_000, intervalMs: 300 };
const QUEUES = Array.from({ length: 8 }, (_, at) => queueOn(at + 1));
const commandsOf = (cluster: ProcessCluster) => (line: string) =>
  cli([...line.split(" "), "--url", cluster.url("node1")]);

test("three nodes grow to five under load, and every queue survives the loss of two", async () => {
  await using cluster = await ProcessCluster.start({ size: 5, initialMembers: 3, flags: SLOW_HEARTBEATS });
  await cluster.featureLevelRaised();
  const run = commandsOf(cluster);
  await using client = connect(cluster.url("node1"), { discover: false });
  const load = { rounds: 0, isOver: false };
  const publishing = (async () => {
    for (; !load.isOver; load.rounds++)
      await Promise.all(QUEUES.map((name) => client.queue(name).publish(load.rounds)));
  })();

  cluster.startNode("node4", { "--join": cluster.url("node1") });
  await cluster.ready("node4");
  const added = await run(`cluster add node5 127.0.0.1:${cluster.node("node5").peerPort}`);
  expect(added).toMatchObject({ code: 0, stderr: expect.stringContaining("queues and jobs only 1") });
  expect(await run("cluster replicas 5")).toMatchObject({ code: 1, stderr: expect.stringContaining("remove node5") });
  cluster.startNode("node5", { "--join": cluster.url("node1") });
  expect(await run("status --wait-for 5")).toMatchObject({ code: 0, stdout: expect.stringContaining("replicas all") });

  const changed = await run("cluster replicas 5 --wait --json");
  expect(JSON.parse(changed.stdout)).toMatchObject({ status: "changed", queue_replicas: 5, settled_shards: 8 });
  expect(changed.stderr).toContain("0 of 8 shards");
  expect((await run("status")).stdout).not.toContain("replicas all");
  // The template follows the command.
  await cluster.stop("node2");
  cluster.startNode("node2", { "--queue-replicas": "5" });
  await cluster.ready("node2");
  await run("cluster replicas --wait");
  load.isOver = true;
  await publishing;

  for (const id of ["node2", "node3"]) await cluster.kill(id);
  for (const name of QUEUES) {
    const stats = await eventually(() => client.queue(name).stats(), { ...patiently, what: name });
    expect(stats).toMatchObject({ ready: load.rounds });
  }
}, 300_000);

test("a node joins with a template that names another count, but only once the count has been set", async () => {
  await using cluster = await ProcessCluster.start({ size: 2, initialMembers: 1 });
  const start = () => cluster.startNode("node2", { "--join": cluster.url("node1"), "--queue-replicas": "5" });
  start();
  expect(await cluster.node("node2").process?.exited).toBe(78);
  expect((await commandsOf(cluster)("cluster replicas 3")).code).toBe(0);
  start();
  await cluster.ready("node2");
}, 120_000);

test.if(has("tmpfs"))(
  "a change that would fill a disk is refused",
  async () => {
    await using cluster = await ProcessCluster.start({ size: 4, startOnly: [], flags: SLOW_HEARTBEATS });
    using _disks = new SmallDisks(cluster, 400);
    for (const id of cluster.ids) cluster.startNode(id);
    await cluster.featureLevelRaised();
    const run = commandsOf(cluster);
    await run("cluster replicas --wait");
    await using client = connect(cluster.url("node1"));
    for (let count = 0; count < 40; count++) await client.queue(queueOn(1)).publish("x".repeat(500_000));
    const { voters = [] } = (await client.call("cluster.status", {})).groups[1]!;
    const outsider = cluster.ids.find((id) => !voters.includes(id))!;
    type Status = { space: { spare_bytes: number } };
    const { space } = success(await cluster.client(outsider).call<Status>("GET", "/cluster?detail=all"));
    const filler = join(cluster.node(outsider).dataDirectory, "filler");

    // The node has room for new data, but not for the shard.
    writeFileSync(filler, Buffer.alloc(space.spare_bytes - 30 * MIB, 1));
    const isTight = async () =>
      success(await cluster.client(outsider).call<Status>("GET", "/cluster?detail=all")).space.spare_bytes < 50 * MIB;
    await eventually(isTight, { what: "a measurement of the disk" });
    const stderr = expect.stringMatching(new RegExp(`more disk space: \\d+ MiB on ${outsider}`));
    expect(await run("cluster replicas all")).toMatchObject({ code: 1, stderr });

    appendFileSync(filler, Buffer.alloc(60 * MIB, 1));
    const isFull = async () => (await run("status")).stdout.includes(`${outsider} has no disk space`);
    await eventually(isFull, { what: "a full disk" });
    const refusal = await cluster.client(outsider).call("PUT", "/cluster/replicas?queue_replicas=all");
    expect(refusal.body).toMatchObject({ error: { details: { reason: "disk", nodes: [outsider] } } });

    rmSync(filler);
    await eventually(async () => (await run("cluster replicas all")).code === 0, { ...patiently, what: "the change" });
  },
  300_000,
);

test.if(has("history"))(
  "the backup command of the last release still works after a change",
  async () => {
    await using cluster = await ProcessCluster.start({ size: 1 });
    expect((await commandsOf(cluster)("cluster replicas all")).code).toBe(0);
    const file = join(cluster.directory, "backup");
    const saved = await runCommand([executableOf(lastRelease), "backup", file, "--url", cluster.url("node1")]);
    expect(saved.code, saved.stderr).toBe(0);
  },
  600_000,
);
