/** Makes the versions exchange snapshots of the shard that holds the jobs, on disk and between nodes. */
import { expect } from "bun:test";
import { shardOf } from "../../../../src/core/ring/shard-of.ts";
import { success } from "../../cluster/node-client.ts";
import type { ProcessCluster } from "../../cluster/process-cluster.ts";
import { eventually } from "../../eventually.ts";
import type { Library } from "../clients.ts";
import { through } from "./handles.ts";
import { DEADLINE_MS } from "./load.ts";

const BALLAST = "x".repeat(700_000);

/** The shard of the jobs, as one node sees it. */
export async function jobShard(cluster: ProcessCluster, id: string) {
  const shards = success(await cluster.client(id).cluster()).groups.slice(1);
  return shards[shardOf("bull", shards.length)]!;
}

/**
 * Adds and removes large jobs until the running replicas have compacted the entries that a stopped one lacks. The nodes
 * have their ordinary limits, so these snapshots come about as in production.
 */
export async function outrunStoppedReplica(cluster: ProcessCluster, library: Library): Promise<void> {
  const replicas = async () => {
    const views = await Promise.all(cluster.runningIds.map((id) => jobShard(cluster, id)));
    return views.filter(({ role }) => role !== "none");
  };
  await through(cluster, library, async (client) => {
    const queue = new (library.bullmq(client).Queue)("ballast", { connection: {} });
    const write = async () => (await queue.add("ballast", BALLAST)).remove();
    await write();
    const lacking = Math.max(...(await replicas()).map(({ commit_index }) => commit_index));
    const isCompacted = async () => {
      await Promise.all(Array.from({ length: 8 }, write));
      return (await replicas()).every(({ compacted_index }) => compacted_index > lacking);
    };
    await eventually(isCompacted, { deadlineMs: DEADLINE_MS, what: "the shard of the jobs compacts its log" });
    await queue.close();
  });
}

/** Waits until the node has installed a leader's snapshot of the shard, with an index above `afterIndex`. */
export async function expectInstalled(cluster: ProcessCluster, id: string, afterIndex: number): Promise<void> {
  const { group } = await jobShard(cluster, id);
  const line = new RegExp(`"group":${group},"index":(\\d+),.*installed the leader's snapshot`, "g");
  const isInstalled = () =>
    cluster
      .node(id)
      .output.matchAll(line)
      .some(([, index]) => Number(index) > afterIndex);
  const what = () => `${id} installs a snapshot of group ${group}\n${cluster.outputs()}`;
  await eventually(isInstalled, { deadlineMs: DEADLINE_MS, what });
}

/** Checks that a restarted replica began from its snapshot of `index` or a later one, and found none damaged. */
export async function expectLoaded(cluster: ProcessCluster, id: string, index: number): Promise<void> {
  const shard = await jobShard(cluster, id);
  expect(index).toBeGreaterThan(0);
  expect(shard.snapshot_index).toBeGreaterThanOrEqual(index);
  expect(shard).not.toHaveProperty("damaged_snapshots");
}
