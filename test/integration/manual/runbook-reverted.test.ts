/** A data directory that went back in time, or runs twice, is named and kept out (rule M5). */
import { expect, test } from "bun:test";
import { cpSync, renameSync, rmSync } from "node:fs";
import { runCommand } from "../../support/cli/run-command.ts";
import { success } from "../../support/cluster/node-client.ts";
import { cleanEnvironment, ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { queueOn, served } from "../../support/docs/runbook/health-check.ts";
import { follow } from "../../support/docs/runbook/page.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";

const REMEDY = "mufakat cluster replace node2";

async function start(): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start({ size: 3, flags: SLOW_HEARTBEATS });
  await cluster.featureLevelRaised();
  return cluster;
}

/** Writes to every group through node2, which answers only once it has applied the entry. */
async function write(cluster: ProcessCluster): Promise<void> {
  const client = cluster.client("node2");
  await served(() => client.acquire(crypto.randomUUID()));
  for (let shard = 1; shard <= 8; shard++)
    await served(() => client.call("POST", `/queue/${queueOn(shard)}`, { body: {} }));
}

/** Writes until node2 has reported its progress, which it does once a second. */
async function writeForReport(cluster: ProcessCluster): Promise<void> {
  const leaseTimeMs = async () => (await served(() => cluster.client("node2").cluster())).lease_time_ms;
  const untilMs = (await leaseTimeMs()) + 2_500;
  do await write(cluster);
  while ((await leaseTimeMs()) < untilMs);
}

/** Copies node2's directory while it is stopped. */
async function snapshot(cluster: ProcessCluster): Promise<string> {
  const { dataDirectory } = cluster.node("node2");
  await cluster.stop("node2");
  cpSync(dataDirectory, `${dataDirectory}.copy`, { recursive: true });
  await restart(cluster, "node2");
  return `${dataDirectory}.copy`;
}

async function restart(cluster: ProcessCluster, id: string): Promise<void> {
  await cluster.stop(id);
  cluster.startNode(id);
  await cluster.ready(id);
}

async function revert(cluster: ProcessCluster, copy: string): Promise<void> {
  const { dataDirectory } = cluster.node("node2");
  await cluster.kill("node2");
  renameSync(dataDirectory, `${dataDirectory}.newest`);
  renameSync(copy, dataDirectory);
}

async function exitOfNode2(cluster: ProcessCluster) {
  const node = cluster.node("node2");
  node.output = "";
  cluster.startNode("node2");
  await eventually(() => node.process?.exitCode !== null, { what: () => `node2 exits\n${cluster.outputs()}` });
  await node.process?.outputEnded;
  return { code: node.process?.exitCode, output: node.output };
}

/** Runs a copy of node2 on other ports, with otherwise the same flags. */
function startClone(cluster: ProcessCluster, copy: string) {
  const [listen = "", peerListen = ""] = freePorts(2).map((port) => `127.0.0.1:${port}`);
  const command = cluster.command("node2", { "--data": copy, "--listen": listen, "--peer-listen": peerListen });
  const child = Bun.spawn(command, { env: cleanEnvironment(), stdout: "ignore", stderr: "pipe" });
  return { child, url: `http://${listen}`, [Symbol.asyncDispose]: () => child[Symbol.asyncDispose]() };
}

async function run(cluster: ProcessCluster, command: string): Promise<string> {
  return (await runCommand([...cluster.program, ...command.split(" ").slice(1), "--url", cluster.url("node1")])).stdout;
}

test("a node on a reverted disk exits and stays out, and runs again on its newest disk", async () => {
  await using cluster = await start();
  const copy = await snapshot(cluster);
  await writeForReport(cluster);
  await revert(cluster, copy);
  // No leader that counted node2's acknowledgements is left, so only node1's record can prove the loss.
  await cluster.kill("node3");
  await eventually(async () => (await cluster.root("node1"))?.leader === null, { what: "node1 has no leader" });
  const { term } = (await cluster.root("node1"))!;

  expect(await exitOfNode2(cluster)).toMatchObject({ code: 78, output: expect.stringContaining(REMEDY) });
  expect((await cluster.root("node1"))?.term).toBe(term);
  await follow("Reverted disks and clones", async (section) => {
    expect(await run(cluster, section.command("mufakat status"))).toContain(REMEDY);
  });
  expect(cluster.node("node1").output).toContain(REMEDY);

  await cluster.stop("node1");
  expect(await exitOfNode2(cluster)).toMatchObject({ code: 78, output: expect.stringContaining(REMEDY) });

  const { dataDirectory } = cluster.node("node2");
  rmSync(dataDirectory, { recursive: true });
  renameSync(`${dataDirectory}.newest`, dataDirectory);
  for (const id of cluster.ids) cluster.startNode(id);
  await cluster.ready("node2");
  await write(cluster);
}, 120_000);

test("the remedy brings a reverted node back", async () => {
  await using cluster = await start();
  const copy = await snapshot(cluster);
  await writeForReport(cluster);
  await revert(cluster, copy);
  expect(await exitOfNode2(cluster)).toMatchObject({ code: 78, output: expect.stringContaining(REMEDY) });
  expect(await run(cluster, "mufakat status")).toContain(REMEDY);

  await run(cluster, REMEDY);
  rmSync(cluster.node("node2").dataDirectory, { recursive: true });
  cluster.startNode("node2", { "--join": cluster.url("node1") });
  await cluster.ready("node2");
  expect(await run(cluster, "mufakat status")).not.toContain(REMEDY);
}, 120_000);

test("a node that only lags catches up", async () => {
  await using cluster = await start();
  await writeForReport(cluster);
  await cluster.kill("node3");
  await writeForReport(cluster);
  cluster.startNode("node3");
  await cluster.ready("node3");
  success(await cluster.client("node3").acquire("after"));
}, 120_000);

test("a clone of a running node exits and is named, and the original serves throughout", async () => {
  await using cluster = await start();
  const copy = await snapshot(cluster);
  await using clone = startClone(cluster, copy);
  await eventually(async () => write(cluster).then(() => clone.child.exitCode !== null), { what: "the clone exits" });

  expect(clone.child.exitCode).toBe(78);
  expect(await new Response(clone.child.stderr).text()).toContain("a copy of the same data directory");
  expect(await run(cluster, "mufakat status")).toContain("a clone of node2 at 127.0.0.1 was refused");
  expect(cluster.node("node1").output + cluster.node("node3").output).toContain("a clone of node2");
  expect(cluster.runningIds).toEqual(cluster.ids);
}, 120_000);

test("a clone that starts before its original gives way to the process at the member's address", async () => {
  await using cluster = await start();
  const { dataDirectory } = cluster.node("node2");
  await cluster.stop("node2");
  cpSync(dataDirectory, `${dataDirectory}.copy`, { recursive: true });
  await using clone = startClone(cluster, `${dataDirectory}.copy`);
  const isAdmitted = async () =>
    (
      await fetch(`${clone.url}/cluster?consistency=local`).then(
        (r) => r.text(),
        () => "",
      )
    ).split('"connected":true').length > 3;
  await eventually(isAdmitted, { what: "both peers have accepted the clone" });

  cluster.startNode("node2");
  await cluster.ready("node2");
  expect(await clone.child.exited).toBe(78);
  await write(cluster);
  expect(cluster.runningIds).toEqual(cluster.ids);
}, 120_000);
