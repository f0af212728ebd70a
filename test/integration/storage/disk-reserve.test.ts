/** Fills the small disks of real nodes with a backlog, and drains it (rule D12). */
import { describe, expect, test } from "bun:test";
import { connect, type MufakatError } from "../../../src/library/client/index.ts";
import { success } from "../../support/cluster/node-client.ts";
import { defaultProgram, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { SmallDisks } from "../../support/cluster/small-disk.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";

const PADDING = "x".repeat(50_000);
const DEADLINE = { deadlineMs: 180_000 };
/** A refusal can end by itself when the next checkpoints have shortened the log. */
const LASTING_MS = 8_000;

async function startAll(cluster: ProcessCluster): Promise<void> {
  for (const id of cluster.ids) cluster.startNode(id);
  for (const id of cluster.ids) await cluster.ready(id);
}

async function statusOf(cluster: ProcessCluster): Promise<string> {
  return new Response(Bun.spawn([...defaultProgram(), "status", "--url", cluster.url("node1")]).stdout).text();
}

/** Publishes until the refusals last, or `enough` messages are stored. @returns the numbers of the confirmed ones */
async function fill(client: ReturnType<typeof connect>, name: string, enough = Infinity): Promise<number[]> {
  const confirmed: number[] = [];
  let next = 0;
  let confirmedAtMs = performance.now();
  const publish = async (): Promise<void> => {
    try {
      while (confirmed.length < enough) {
        const number = next++;
        await client.queue(name).publish({ number, padding: PADDING });
        confirmed.push(number);
        confirmedAtMs = performance.now();
      }
    } catch (error) {
      expect((error as MufakatError).code).toBe("disk_full");
    }
  };
  await eventually(
    async () => {
      await Promise.all(Array.from({ length: 32 }, publish));
      return enough === Infinity ? performance.now() - confirmedAtMs > LASTING_MS : confirmed.length >= enough;
    },
    { ...DEADLINE, intervalMs: 250, what: () => `${name} fills, after ${confirmed.length} messages` },
  );
  return confirmed;
}

describe.if(has("tmpfs"))("disks that fill up", () => {
  // Rule D12.
  test("with a backlog can be drained or purged, and another shard then gets their space", async () => {
    await using cluster = await ProcessCluster.start({ size: 3, startOnly: [] });
    using _disks = new SmallDisks(cluster, 640);
    await startAll(cluster);
    await using client = connect(cluster.ids.map((id) => cluster.url(id)));
    const confirmed = await fill(client, "orders");
    console.log(`    ${confirmed.length} messages of 50 kB filled the disks`);

    const handled: number[] = [];
    const queue = client.queue<{ number: number }>("orders");
    const worker = queue.work(({ number }) => void handled.push(number), { concurrency: 32 });
    await cluster.stop("node3");
    cluster.startNode("node3");
    await cluster.ready("node3");
    await eventually(() => handled.length >= confirmed.length, { ...DEADLINE, what: "the drain" });
    await worker.stop();
    expect(handled.toSorted((a, b) => a - b)).toEqual(confirmed.toSorted((a, b) => a - b));

    const most = 0.8 * confirmed.length;
    await fill(client, "invoices", most);
    // After a restart, the state reads its pages from the database that has to shrink.
    for (const id of cluster.ids) await cluster.kill(id);
    await startAll(cluster);
    await fill(client, "invoices");
    await client.queue("invoices").purge();
    await fill(client, "orders", most);
    expect(cluster.outputs()).not.toContain("ENOSPC");
  }, 900_000);

  test("with other files refuse new data once a majority is needed, and `status` says how much to free", async () => {
    await using cluster = await ProcessCluster.start({ size: 3, startOnly: [] });
    using disks = new SmallDisks(cluster, 200);
    await startAll(cluster);
    const client = cluster.client("node3");
    const publish = () => client.call("POST", "/queue/orders", { body: {} });
    const missingMib = async (id: string): Promise<number | undefined> => {
      const [, mib] =
        new RegExp(`${id} has no disk space for new data: free (\\d+) MiB`).exec(await statusOf(cluster)) ?? [];
      return mib === undefined ? undefined : Number(mib);
    };
    disks.of("node1").fill(20);
    await eventually(() => missingMib("node1"), { what: "node1 lacks space" });
    success(await publish());
    success(await client.acquire("held", { owner: "a", ttl: 600 }));

    disks.of("node2").fill(20);
    await eventually(async () => (await publish()).status === 507, { what: "a refusal" });
    // A quarter of the reserve is kept from locks.
    success(await client.acquire("new", { owner: "a" }));
    disks.of("node2").clear();
    disks.of("node2").fill(10);
    const acquire = () => client.acquire(crypto.randomUUID(), { owner: "a" });
    await eventually(async () => (await acquire()).status === 507, { what: "a refused lock" });
    disks.of("node2").clear();
    disks.of("node2").fill(20);
    success(await client.acquire("held", { owner: "a", ttl: 600 }));
    expect(success(await client.call("GET", "/queue/orders"))).toHaveProperty("ack_token");

    await eventually(async () => (await acquire()).status === 200, { what: "a lock" });
    const mib = await eventually(() => missingMib("node2"), { what: "node2 lacks space" });
    disks.of("node2").clear();
    // The first checkpoints of the idle shards may still take a little.
    disks.of("node2").fill(20 + mib + 1);
    await eventually(async () => (await publish()).status === 200, { what: "a publish" });
  }, 240_000);
});
