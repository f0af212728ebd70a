/** Runs real nodes on small file systems and fills them up (rule D9). */
import { describe, expect, test } from "bun:test";
import { eventually } from "../../support/eventually.ts";
import { FenceWriters } from "../../support/locks/fence-writers.ts";
import { call, success } from "../../support/cluster/node-client.ts";
import { ProcessCluster, sourceProgram } from "../../support/cluster/process-cluster.ts";
import { SmallDisks } from "../../support/cluster/small-disk.ts";
import { has } from "../../support/needs.ts";

/** Fits the three 16 MiB segments that a node allocates at startup, and a few more. */
const SIZE_MIB = 120;
/** The deadline for filling the log, which takes about 21,000 writes. */
const FILL_MS = 300_000;
const report = (line: string): void => console.log(`    ${line}`);

async function started(cluster: ProcessCluster): Promise<void> {
  for (const id of cluster.ids) cluster.startNode(id);
  for (const id of cluster.ids) await cluster.ready(id);
}

async function diskOf(cluster: ProcessCluster, id: string): Promise<string | null | undefined> {
  const { body } = await cluster
    .client(id)
    .call<{ members: { node_id: string; disk: string | null }[] }>("GET", "/cluster?consistency=local");
  return body.members.find((member) => member.node_id === id)?.disk;
}

describe.if(has("tmpfs"))("a full disk", () => {
  // Rule D9.
  test("on every node fails writes with 507 but allows reads and releases, and writes resume once space is freed", async () => {
    await using cluster = await ProcessCluster.start({ size: 3, startOnly: [] });
    using disks = new SmallDisks(cluster, SIZE_MIB);
    await started(cluster);
    const client = cluster.client("node1");
    const held = success(await client.acquire("held", { owner: "a", ttl: 3_600 }));
    success(await client.acquire("released", { owner: "a", ttl: 3_600 }));
    const { session } = success(await client.openSession(3_600));
    const permits = success(await client.acquirePermits("pool", { limit: 3, owner: "a", ttl: 3_600 }));
    success(await client.call("POST", "/queue/backlog", { body: {} }));
    for (const id of cluster.ids) disks.of(id).fill();
    const startMs = performance.now();
    const writers = new FenceWriters(
      cluster.ids.map((id) => cluster.url(id)),
      48,
    );
    await eventually(() => writers.refusals.length > 0, { deadlineMs: FILL_MS, what: () => cluster.outputs() });
    report(`${writers.acknowledged} writes until the disks were full, ${(performance.now() - startMs).toFixed(0)} ms`);
    // The nodes notice the full disk one by one. After that they all refuse immediately.
    await eventually(async () => (await client.acquire("x", { owner: "b" })).status === 507, { what: "a refusal" });
    const refusal = await client.acquire("x", { owner: "b" });
    expect(refusal).toMatchObject({ status: 507, body: { error: { code: "disk_full" } } });
    expect(refusal.body.error.message).toMatch(/^The disk is full on node\d/);
    await writers.stop();
    expect(writers.failures).toEqual([]);

    // Purges, reads, releases and keepalives still work.
    success(await client.call("POST", "/queue/backlog/purge", { body: {} }));
    expect(success(await client.inspect("held")).fencing_token).toBe(held.fencing_token);
    success(await client.release("released", { owner: "a" }));
    success(await client.keepalive(session));
    // Every node still renews existing holds: locks, permits and multi-lock requests.
    const all = { owner: "a", ttl: 3_600, locks: [{ name: "held" }] };
    for (const id of cluster.ids) {
      const node = cluster.client(id);
      const renewed = success(await node.acquire("held", { owner: "a", ttl: 3_600 }));
      expect(renewed).toMatchObject({ fencing_token: held.fencing_token, expires_in_ms: 3_600_000 });
      const again = success(await node.acquirePermits("pool", { limit: 3, owner: "a", ttl: 3_600 }));
      expect(again.fencing_token).toBe(permits.fencing_token);
      const headers = { "Idempotency-Key": `renewal-${id}` };
      expect((await call("POST", `${cluster.url(id)}/locks`, { headers, body: all })).status).toBe(200);
      expect((await node.acquirePermits("pool", { limit: 3, owner: "b", timeout: 0 })).status).toBe(507);
    }
    // Writes stop once a majority is full, so one node may still have room for its log.
    const metrics = await Promise.all(
      cluster.ids.map(async (id) => (await fetch(`${cluster.url(id)}/metrics`)).text()),
    );
    const full = cluster.nodes.filter((_, i) => /^mufakat_disk_full [12]$/m.test(metrics[i]!));
    expect(full.length).toBeGreaterThanOrEqual(2);
    for (const { output } of full) expect(output).toContain("is full: free some space");

    // A node can restart, and the cluster can elect a leader, without free space.
    const leader = await cluster.leader();
    await cluster.kill(leader);
    await cluster.leader(cluster.others(leader));
    cluster.startNode(leader);
    await cluster.ready(leader);
    expect(success(await cluster.client(leader).inspect("held")).fencing_token).toBe(held.fencing_token);
    expect((await cluster.client(leader).acquire("x", { owner: "b" })).status).toBe(507);

    for (const id of cluster.ids) disks.of(id).clear();
    const clearedMs = performance.now();
    await eventually(async () => (await client.acquire("x", { owner: "b" })).status === 200, {
      what: () => `writes\n${cluster.outputs()}`,
    });
    report(`writes resumed ${(performance.now() - clearedMs).toFixed(0)} ms after space was freed`);
    for (const id of cluster.ids) {
      expect(await writers.lost(cluster.url(id))).toEqual([]);
      expect(success(await cluster.client(id).inspect("held")).fencing_token).toBe(held.fencing_token);
      await eventually(async () => (await diskOf(cluster, id)) === "ok", { what: `${id} reports free space` });
    }
    success(await client.keepalive(session));
  }, 600_000);

  // Rule D9.
  test("on the leader alone moves leadership to a node with free space, and no write fails", async () => {
    // An election after a stall would move the leadership before the disk does.
    const flags = ["--election-timeout-ms", "3000"];
    await using cluster = await ProcessCluster.start({ size: 3, startOnly: [], flags });
    using disks = new SmallDisks(cluster, SIZE_MIB);
    await started(cluster);
    const first = await cluster.leader();
    const others = cluster.others(first);
    disks.of(first).fill();
    // Write through the other nodes: the full node cannot confirm entries that it cannot store.
    const writers = new FenceWriters(
      others.map((id) => cluster.url(id)),
      48,
    );
    const second = await eventually(
      async () => {
        const { leader } = (await cluster.root(others[0] ?? "")) ?? {};
        return leader !== first && leader !== null ? leader : undefined;
      },
      { deadlineMs: FILL_MS, what: () => `another leader\n${cluster.outputs()}` },
    );
    expect(others).toContain(second ?? "");
    const before = writers.acknowledged;
    await eventually(() => writers.acknowledged > before + 500, { what: "writes under the new leader" });
    await eventually(async () => (await diskOf(cluster, first)) !== "ok", { what: `${first} reports a full disk` });
    await writers.stop();
    report(`${writers.acknowledged} writes, longest ${writers.longestMs.toFixed(0)} ms`);
    expect(writers.failures).toEqual([]);
    expect(cluster.node(first).output).toContain("handing leadership over to ");

    disks.of(first).clear();
    await eventually(async () => (await diskOf(cluster, first)) === "ok", { what: `${first} reports free space` });
    await eventually(
      async () => {
        const { status } = await cluster.client(first).acquire("x", { owner: "b" });
        return status === 200;
      },
      { what: () => `writes through ${first}\n${cluster.outputs()}` },
    );
    for (const id of cluster.ids) expect(await writers.lost(cluster.url(id))).toEqual([]);
  }, 600_000);

  test("shows in `mufakat status`, and prevents startup if the log does not fit", async () => {
    await using cluster = await ProcessCluster.start({ size: 1, startOnly: [] });
    using disks = new SmallDisks(cluster, SIZE_MIB);
    disks.of("node1").fill(10);
    cluster.startNode("node1");
    const { process: child } = cluster.node("node1");
    expect(await child?.exited).toBe(75);
    expect(cluster.node("node1").output).toContain("is full: free some space or choose another --data.");

    // Leave space for the log and its reserve, but not for a preallocated segment.
    disks.of("node1").clear();
    disks.of("node1").fill(40);
    cluster.startNode("node1");
    await cluster.ready("node1");
    expect((await cluster.client("node1").acquire("x")).status).toBe(507);
    const command = [...sourceProgram, "status", "--url", cluster.url("node1")];
    const status = Bun.spawn(command, { stdout: "pipe", stderr: "inherit" });
    expect(await new Response(status.stdout).text()).toMatch(/node1 .* leader .* full /);
    expect((await call("GET", `${cluster.url("node1")}/locks`)).status).toBe(200);
    disks.of("node1").clear();
    await eventually(async () => (await cluster.client("node1").acquire("x")).status === 200, { what: "writes" });
  }, 120_000);
});
