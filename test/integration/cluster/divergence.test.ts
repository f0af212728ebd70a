/** A node detects that its state differs from the majority's, stops serving and reports it (rule R8). */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { eventually } from "../../support/eventually.ts";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster, sourceProgram } from "../../support/cluster/process-cluster.ts";

const [bun = "", main = ""] = sourceProgram;
/** Runs the real program with a state machine that drops the effect of one entry. */
const forgetful = [bun, "--preload", join(import.meta.dir, "../../support/preloads/forgetful-machine.ts"), main];
/** Replicas compare their state at this interval, in entries. */
const CHECK_INTERVAL = 1_000;

async function groupOf(cluster: ProcessCluster, id: string) {
  type Group = {
    applied_index: number;
    leader: string | null;
    stopped?: { reason: string; index: number; message: string };
  };
  const { body } = await cluster.client(id).call<{ groups: [Group] }>("GET", "/cluster?consistency=local");
  return body.groups[0];
}

/** Locks and unlocks until the node has applied `entries` more entries. */
async function work(cluster: ProcessCluster, id: string, entries: number): Promise<void> {
  const client = cluster.client(id);
  const from = (await groupOf(cluster, id)).applied_index;
  const worker = async (owner: string): Promise<void> => {
    while ((await groupOf(cluster, id)).applied_index < from + entries) {
      for (let i = 0; i < 20; i++) {
        success(await client.acquire(`work-${owner}`, { owner }));
        success(await client.release(`work-${owner}`, { owner }));
      }
    }
  };
  await Promise.all(["a", "b", "c", "d"].map(worker));
}

// Rule R8.
test("a diverged node stops at the next comparison while the others keep serving, and a restart repairs it", async () => {
  await using cluster = await ProcessCluster.start({ size: 3, program: sourceProgram, startOnly: ["node1", "node2"] });
  cluster.program = forgetful;
  cluster.startNode("node3");
  await cluster.ready("node3");
  success(await cluster.client("node1").acquire("lost", { owner: "a", ttl: 3_600 }));
  // The divergence is still undetected, so node3 gives a wrong answer for this lock.
  expect((await cluster.client("node3").inspect("lost")).body.owners).toEqual([]);

  await work(cluster, "node1", CHECK_INTERVAL);
  const stopped = await eventually(async () => (await groupOf(cluster, "node3")).stopped, {
    what: () => `node3 stops\n${cluster.outputs()}`,
  });
  expect(stopped).toMatchObject({ reason: "diverged", index: CHECK_INTERVAL });
  expect(stopped.message).toMatch(
    /^at entry 1000 of group 0 the state of this node \([0-9a-f]{14}\) differs from the majority's \([0-9a-f]{14}\): /,
  );
  expect(cluster.node("node3").output).toContain(stopped.message);
  const refused = await cluster.client("node3").inspect("lost");
  expect(refused).toMatchObject({
    status: 503,
    body: { error: { code: "group_stopped", details: { index: CHECK_INTERVAL } } },
  });

  // The others keep serving. The stopped node still votes and replicates, so the cluster survives losing one of them.
  await work(cluster, "node2", 50);
  await cluster.kill("node1");
  expect(await cluster.leader(["node2"], 20_000)).toBe("node2");
  success(await cluster.client("node2").acquire("kept", { owner: "b", ttl: 3_600 }, { timeoutMs: 30_000 }));
  expect((await cluster.client("node2").inspect("lost")).body.owners).toEqual(["a"]);

  cluster.program = sourceProgram;
  cluster.startNode("node1");
  await cluster.kill("node3");
  cluster.startNode("node3");
  await cluster.ready("node3");
  expect((await cluster.client("node3").inspect("lost")).body.owners).toEqual(["a"]);
  await work(cluster, "node3", CHECK_INTERVAL);
  await eventually(
    async () => {
      const metrics = await (await fetch(`${cluster.url("node3")}/metrics`)).text();
      return Number(/^mufakat_state_agreed_index(?:\{group="0"\})? (\d+)$/m.exec(metrics)?.[1]) >= 2 * CHECK_INTERVAL;
    },
    { what: "node3 agrees with a majority" },
  );
  expect((await groupOf(cluster, "node3")).stopped).toBeUndefined();
}, 120_000);
