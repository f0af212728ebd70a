/** Tests rule M1 with default settings: a new cluster waits for all its initial members. */
import { expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { cli } from "../../support/cli/cli-context.ts";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

const WAITING = /waiting for node3\b/;

async function waitsForNode3(cluster: ProcessCluster, id: string): Promise<void> {
  await eventually(async () => WAITING.test(JSON.stringify((await cluster.client(id).call("GET", "/readyz")).body)), {
    what: () => `${id} waits for node3\n${cluster.outputs()}`,
  });
}

test("two nodes that return with empty disks wait for the third, which refuses them", async () => {
  await using cluster = await ProcessCluster.start({ size: 3 });
  success(await cluster.client("node3").acquire("payroll", { owner: "a", ttl: 3_600 }));
  for (const id of cluster.ids) await cluster.kill(id);
  for (const id of ["node1", "node2"]) {
    rmSync(cluster.node(id).dataDirectory, { recursive: true });
    cluster.startNode(id);
  }
  await waitsForNode3(cluster, "node1");
  const refused = await cluster.client("node1").acquire("payroll", { owner: "b", timeout: 0 });
  expect(refused.status).toBe(503);

  cluster.startNode("node3");
  for (const id of ["node1", "node2"]) expect(await cluster.node(id).process?.exited).toBe(78);
}, 120_000);

test("a new cluster says for whom it waits, starts with that node, and restarts without it", async () => {
  await using cluster = await ProcessCluster.start({ size: 3, startOnly: [], flags: ["--await-founders"] });
  for (const id of ["node1", "node2"]) cluster.startNode(id);
  await waitsForNode3(cluster, "node1");
  await eventually(() => WAITING.test(cluster.node("node1").output), { what: "the log line" });
  expect(JSON.stringify((await cluster.client("node1").acquire("a", { timeout: 0 })).body)).toMatch(WAITING);
  expect((await cli(["status", "--url", cluster.url("node1")])).stdout).toMatch(WAITING);

  cluster.startNode("node3");
  await cluster.leader();
  for (const id of cluster.ids) await cluster.kill(id);
  for (const id of ["node1", "node2"]) cluster.startNode(id);
  await cluster.ready("node1");
  expect((await cluster.client("node1").acquire("a")).status).toBe(200);
}, 120_000);
