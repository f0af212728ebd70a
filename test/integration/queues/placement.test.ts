import { describe, expect, test } from "bun:test";
import { join } from "node:path";
import type { clusterStatus } from "../../../src/api/cluster.ts";
import type { OperationOutput } from "../../../src/api/operation.ts";
import type { ShardMachine } from "../../../src/core/shard/shard-machine.ts";
import { checkBackup } from "../../../src/node/offline/restore-backup.ts";
import { eventually } from "../../support/eventually.ts";
import { success } from "../../support/cluster/node-client.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { QueueLoad } from "../../support/queues/queue-load.ts";

type Group = OperationOutput<typeof clusterStatus>["groups"][number];

interface Counted {
  readonly queue: string;
  readonly ready: number;
  readonly delayed: number;
  readonly in_flight: number;
}

const SHARDS = 8;
const IDS = ["node1", "node2", "node3", "node4", "node5"];

/** Returns the node's local view of the shards. */
async function shardsOf(cluster: ProcessCluster, id: string): Promise<readonly Group[]> {
  const path = "/cluster?consistency=local";
  const status = success(await cluster.client(id).call<OperationOutput<typeof clusterStatus>>("GET", path));
  return status.groups.slice(1);
}

/** Waits until every node reports that all shards are placed according to the ring. */
async function placed(cluster: ProcessCluster, ids: readonly string[], replicas: number): Promise<readonly Group[]> {
  return eventually(
    async () => {
      const seen = await Promise.all(ids.map((id) => shardsOf(cluster, id)));
      const isThere = ({ voters = [], learners = [], ring_order = [], leader }: Group): boolean =>
        leader !== null && learners.length === 0 && voters.toSorted().join() === ring_order.toSorted().join();
      const isPlaced = seen.every((shards) =>
        shards.every((shard) => isThere(shard) && shard.voters?.length === replicas),
      );
      return isPlaced ? seen[0] : undefined;
    },
    { deadlineMs: 60_000, what: () => `all shards are placed\n${cluster.outputs()}` },
  );
}

/** Returns one queue name per shard. */
async function queueOfEach(cluster: ProcessCluster): Promise<string[]> {
  const found = new Map<string, string>();
  for (let i = 0; found.size < SHARDS; i++) {
    const reply = await cluster.client("node1").call<{ id: string }>("POST", `/queue/q${i}`, { body: i });
    found.set(success(reply).id.split("-")[0] ?? "", `q${i}`);
  }
  return [...found.values()];
}

describe("five nodes with three replicas of each shard", () => {
  // Rule R6.
  test("share the replicas evenly, and each node serves every queue", async () => {
    await using cluster = await ProcessCluster.start({ size: 5 });
    const shards = await placed(cluster, IDS, 3);
    for (const id of IDS) {
      expect(shards.filter(({ voters }) => voters?.includes(id)).length).toBeLessThanOrEqual(
        Math.ceil((SHARDS * 3) / 5),
      );
      expect(shards.filter(({ preferred_leader }) => preferred_leader === id).length).toBeLessThanOrEqual(2);
      expect((await shardsOf(cluster, id)).filter(({ role }) => role === "none").length).toBeGreaterThan(0);
    }
    for (const queue of await queueOfEach(cluster)) {
      for (const [i, id] of IDS.entries()) {
        const client = cluster.client(id);
        success(await client.call("POST", `/queue/${queue}?delay=600`, { body: { from: id } }));
        const stats = success(await client.call<{ delayed: number }>("GET", `/queue/${queue}/stats`));
        expect([queue, id, stats.delayed]).toEqual([queue, id, i + 1]);
        const waiting = client.call<{ status: string; data: unknown; ack_token: string }>(
          "GET",
          `/queue/${queue}?wait=20`,
        );
        const [other = ""] = cluster.others(id);
        success(await cluster.client(other).call("POST", `/queue/${queue}`, { body: `to ${id}` }));
        const taken = success(await waiting);
        expect(taken.status).toBe("consumed");
        success(await client.call("POST", "/queue/ack", { body: { ack_token: taken.ack_token } }));
      }
      const browse = `/queue/${queue}/browse?state=delayed`;
      const views = IDS.map((id) => cluster.client(id).call<{ messages: { id: string }[] }>("GET", browse));
      const lists = (await Promise.all(views)).map((view) =>
        success(view)
          .messages.map(({ id }) => id)
          .join(),
      );
      expect(new Set(lists).size).toBe(1);
      // Each node reads and cancels one message, even if it has no replica of the shard.
      for (const [i, message] of (lists[0] ?? "").split(",").slice(1).entries()) {
        const client = cluster.client(IDS[i] ?? "");
        const path = `/queue/${queue}/messages/${message}`;
        expect(success(await client.call("GET", path))).toMatchObject({ id: message, state: "delayed" });
        success(await client.call("DELETE", path));
        expect((await client.call("GET", path)).status).toBe(404);
      }
    }
    // No node has every shard, but a backup from any node contains them all.
    const file = join(cluster.directory, "backup");
    const saved = await runCommand([...cluster.program, "backup", file, "--url", cluster.url("node4"), "--json"]);
    expect([saved.code, saved.stderr]).toEqual([0, ""]);
    const all = IDS.map((id) => cluster.client(id).call<{ queues: Counted[] }>("GET", "/queues"));
    const lists = (await Promise.all(all)).map((reply) => success(reply).queues);
    const messages = (lists[0] ?? []).reduce((sum, each) => sum + each.ready + each.delayed + each.in_flight, 0);
    const states = (await checkBackup({ file }, () => {})).shards.map(
      ({ machine }) => (machine as ShardMachine).queues.counts.messages,
    );
    expect([states.length, states.reduce((sum, each) => sum + each, 0)]).toEqual([SHARDS, messages]);
    const names = lists.map((queues) => queues.map(({ queue }) => queue).join());
    expect(new Set(names).size).toBe(1);
  }, 180_000);

  // Rule R6.
  test("lose nothing when shard leaders and nodes without a replica are killed with -9 under load", async () => {
    await using cluster = await ProcessCluster.start({ size: 5 });
    await placed(cluster, IDS, 3);
    const load = new QueueLoad({ urls: IDS.map((id) => cluster.url(id)), queue: "load", producers: 5, consumers: 5 });
    const progress = (what: string) => {
      const before = load.deliveredAtMs.length;
      return eventually(() => load.deliveredAtMs.length > before + 100, {
        deadlineMs: 30_000,
        what: () => `messages flow ${what}; ${load.surprises.join("\n")}\n${cluster.outputs()}`,
      });
    };
    await progress("before any kill");
    const [id = ""] = load.published.values();
    const shard = Number(id.split("-")[0]);
    for (let kill = 1; kill <= 4; kill++) {
      const victim = await eventually(
        async () => {
          const seen = (await shardsOf(cluster, "node1")).find(({ group }) => group === shard);
          const outsider = IDS.find((node) => seen?.voters?.includes(node) === false);
          return (kill % 2 === 0 ? outsider : seen?.leader) ?? undefined;
        },
        { what: "a node to kill" },
      );
      await cluster.kill(victim);
      await progress(`after kill ${kill}, of ${victim}`);
      cluster.startNode(victim);
      await cluster.ready(victim);
    }
    await load.stop(40_000);
    console.log(`    ${load.published.size} messages confirmed, ${load.unsure.size} acks without an answer`);
    expect([load.surprises, load.missing, load.repeated]).toEqual([[], [], []]);
  }, 240_000);
});

// Rule R6.
test("nodes without a replica follow a leader that has restarted from a snapshot", async () => {
  await using cluster = await ProcessCluster.start({ size: 4 });
  await placed(cluster, cluster.ids, 3);
  const queues = await queueOfEach(cluster);
  // A backup makes the node take a snapshot of each of its shards.
  await (await fetch(`${cluster.url("node1")}/cluster/backup`)).bytes();
  await cluster.stop("node1");
  const areLed = async (id: string, isRight: (shard: Group) => boolean) => (await shardsOf(cluster, id)).every(isRight);
  for (const id of cluster.runningIds) {
    await eventually(() => areLed(id, ({ leader }) => leader !== null && leader !== "node1"), { what: "new leaders" });
  }
  cluster.startNode("node1");
  for (const id of cluster.ids) {
    await eventually(() => areLed(id, (shard) => shard.leader === shard.preferred_leader), {
      what: `${id} follows the preferred leaders`,
    });
    for (const queue of queues) success(await cluster.client(id).call("POST", `/queue/${queue}`, { body: id }));
  }
}, 240_000);
