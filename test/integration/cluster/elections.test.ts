/** Tests elections with real processes. The older system passed its unit tests but never elected a real leader. */
import { describe, expect } from "bun:test";
import { eventually } from "../../support/eventually.ts";
import { success } from "../../support/cluster/node-client.ts";
import { startCluster, test } from "../../support/simulated/either.ts";

const COLD_STARTS = 4;

describe("a cold start", () => {
  for (const size of [3, 5]) {
    test(`of ${size} nodes elects one leader that all of them follow, every time`, async () => {
      for (let start = 1; start <= COLD_STARTS; start++) {
        await using cluster = await startCluster({ size });
        const leader = await cluster.leader();
        const roots = await Promise.all(cluster.ids.map((id) => cluster.root(id)));
        expect(roots.filter((root) => root?.role === "leader").map((root) => root?.node_id)).toEqual([leader]);
        expect(new Set(roots.map((root) => root?.term)).size).toBe(1);
        // The leader must also be able to commit.
        const grant = success(await cluster.client(cluster.others(leader)[0]!).acquire(`start-${start}`));
        expect(grant).toMatchObject({ status: "acquired" });
      }
    }, 120_000);
  }

  test("of a single node makes it the leader", async () => {
    await using cluster = await startCluster({ size: 1 });
    expect(await cluster.leader()).toBe("node1");
    expect((await cluster.client("node1").acquire("alone")).status).toBe(200);
  });

  test("of an existing cluster's majority elects a leader, and a late node follows it without an election", async () => {
    await using cluster = await startCluster({ size: 3 });
    for (const id of cluster.ids) await cluster.kill(id);
    for (const id of ["node1", "node2"]) cluster.startNode(id);
    const before = await cluster.root(await cluster.leader());
    success(await cluster.client("node1").acquire("early", { owner: "a" }));
    cluster.startNode("node3");
    await cluster.ready("node3");
    expect(await cluster.root("node3")).toMatchObject({ role: "follower", term: before!.term, leader: before!.leader });
    expect((await cluster.client("node3").inspect("early")).body).toMatchObject({ status: "held", owners: ["a"] });
  });

  test("of a minority elects no leader", async () => {
    await using cluster = await startCluster({ size: 3, startOnly: ["node1"] });
    await eventually(async () => (await cluster.root("node1"))?.role === "candidate", { what: "a candidate" });
    const refused = await cluster.client("node1").acquire("lonely", { timeout: 0 });
    expect(refused).toMatchObject({ status: 503, body: { error: { code: "no_leader" } } });
    // Pre-votes do not raise the term, so an isolated node cannot disrupt the others later.
    expect(await cluster.root("node1")).toMatchObject({ term: 0, leader: null });
  });
});
