/** The queues' replication factor changes in a simulated cluster of five nodes. */
import { simulate, simulatedLauncher } from "../support/simulated/simulate.ts";
import { expect, test } from "bun:test";
import { success } from "../support/cluster/node-client.ts";
import { ProcessCluster } from "../support/cluster/process-cluster.ts";
import { eventually } from "../support/eventually.ts";
import { variedSeed } from "../support/seed.ts";

const QUEUES = Array.from({ length: 16 }, (_, at) => `orders-${at}`);

function start(...flags: string[]): Promise<ProcessCluster> {
  const timing = ["--heartbeat-ms", "200", "--election-timeout-ms", "1000"];
  return ProcessCluster.start({ size: 5, launcher: simulatedLauncher(), flags: [...timing, ...flags] });
}

const set = (cluster: ProcessCluster, count: number | string) =>
  cluster.client("node1").call("PUT", "/cluster/replicas", { body: { queue_replicas: count } });

async function untilReplicas(cluster: ProcessCluster, count: number): Promise<void> {
  type Status = { groups: { voters: string[]; in_sync?: string[]; ring_order?: string[] }[] };
  const isSettled = async () => {
    const { groups } = success(await cluster.client("node1").call<Status>("GET", "/cluster"));
    return groups.slice(1).every(({ voters, in_sync = [], ring_order = [] }) => {
      return voters.length === count && in_sync.length === count && ring_order.every((id) => voters.includes(id));
    });
  };
  await eventually(isSettled, { deadlineMs: 90_000, intervalMs: 500, what: `${count} replicas` });
}

test("a change outlasts a crash of all nodes, and then every queue survives two failures", () =>
  simulate(variedSeed(1), async () => {
    await using cluster = await start();
    await untilReplicas(cluster, 3);
    for (const queue of QUEUES) success(await cluster.client("node1").call("POST", `/queue/${queue}`, { body: {} }));
    expect(success(await set(cluster, "all"))).toEqual({ status: "changed", queue_replicas: "all" });
    await Bun.sleep(1_100);
    for (const id of cluster.ids) await cluster.kill(id);
    for (const id of cluster.ids) cluster.startNode(id);
    await untilReplicas(cluster, 5);

    for (const id of ["node4", "node5"]) await cluster.kill(id);
    for (const queue of QUEUES) {
      const stats = async () => success(await cluster.client("node1").call("GET", `/queue/${queue}/stats`));
      expect(await eventually(stats, { what: queue })).toMatchObject({ ready: 1 });
    }
    expect((await set(cluster, "all")).body).toMatchObject({ status: "unchanged" });
    expect(await set(cluster, 3)).toMatchObject({
      status: 409,
      body: { error: { code: "replicas_refused", details: { reason: "down", nodes: ["node4", "node5"] } } },
    });
  }));

test("`--queue-replicas all` takes effect, but never undoes the command", () =>
  simulate(variedSeed(2), async () => {
    await using cluster = await start("--queue-replicas", "all");
    await untilReplicas(cluster, 5);
    success(await set(cluster, 3));
    await cluster.kill("node1");
    cluster.startNode("node1");
    const hasWarned = () => cluster.node("node1").output.includes("all is not in effect. The cluster's count is 3");
    await eventually(hasWarned, { deadlineMs: 60_000, what: "the warning" });
    await untilReplicas(cluster, 3);
  }));
