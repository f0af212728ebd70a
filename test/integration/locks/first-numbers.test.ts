import { expect, test } from "bun:test";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

const tokenOf = async (cluster: ProcessCluster, id: string, lock: string): Promise<number> =>
  success(await cluster.client(id).acquire(lock, { owner: "a" })).fencing_token;

test("initial members with --numbers-from 1 count from 1, and the cluster goes on so without the setting", async () => {
  await using cluster = await ProcessCluster.start({ size: 3, startOnly: [] });
  for (const id of cluster.ids) cluster.startNode(id, { "--numbers-from": "1" });
  await cluster.featureLevelRaised();
  expect([await tokenOf(cluster, "node1", "a"), await tokenOf(cluster, "node2", "b")]).toEqual([1, 2]);
  const { revision } = success(await cluster.client("node3").call<{ revision: number }>("GET", "/lock/b"));
  expect(revision).toBeLessThan(1_000);
  expect(cluster.outputs()).not.toContain("--numbers-from");
  for (const id of cluster.ids) await cluster.kill(id);
  for (const id of cluster.ids) cluster.startNode(id);
  await cluster.ready("node1");
  expect(await tokenOf(cluster, "node1", "c")).toBe(3);
}, 120_000);

test("--numbers-from 1 lowers no token of an existing cluster, and the node says so", async () => {
  await using cluster = await ProcessCluster.start({ size: 1 });
  const first = await tokenOf(cluster, "node1", "a");
  expect(first).toBeGreaterThan(2 ** 32);
  await cluster.stop("node1");
  cluster.startNode("node1", { "--numbers-from": "1" });
  await cluster.ready("node1");
  expect(await tokenOf(cluster, "node1", "b")).toBe(first + 1);
  await eventually(() => cluster.outputs().includes("--numbers-from 1 has no effect"), { what: "the warning" });
}, 120_000);
