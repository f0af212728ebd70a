import { describe, expect, test } from "bun:test";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { getPriority } from "node:os";
import { join } from "node:path";
import { HttpConnection } from "../../../bench/load/clients/http-connection.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { unlessLate } from "../../support/late-refusals.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { success } from "../../support/cluster/node-client.ts";
import { defaultProgram, ProcessCluster, sourceProgram } from "../../support/cluster/process-cluster.ts";

/** Large values grow the log with few requests. */
const VALUE = "v".repeat(limits.maxValueBytes);
const CONNECTIONS = 32;

/** Locks and unlocks with large values until `done` returns true. @returns the number of pairs */
async function load(cluster: ProcessCluster, ids: readonly string[], done: () => boolean): Promise<number> {
  let pairs = 0;
  await Promise.all(
    Array.from({ length: CONNECTIONS }, async (_, i) => {
      const { clientPort } = cluster.node(ids[i % ids.length] ?? "");
      const connection = await HttpConnection.open("127.0.0.1", clientPort);
      const path = `/lock/load-${i}?owner=client-${i}`;
      const send = (method: string, target: string) =>
        unlessLate(
          () => connection.request(method, target),
          ({ status, body }) => status === 503 && { message: body },
        );
      while (!done()) {
        const lock = await send("POST", `${path}&ttl=60&timeout=0&value=${VALUE}`);
        expect(lock.status).toBe(200);
        expect((await send("DELETE", path)).status).toBe(200);
        pairs++;
      }
      connection.close();
    }),
  );
  return pairs;
}

/** Runs the load until `probe` returns true. */
async function loadUntil(
  cluster: ProcessCluster,
  ids: readonly string[],
  probe: () => Promise<boolean>,
): Promise<number> {
  let isDone = false;
  const loaded = load(cluster, ids, () => isDone);
  try {
    await eventually(probe, { deadlineMs: 180_000, intervalMs: 500, what: () => `enough load\n${cluster.outputs()}` });
  } finally {
    isDone = true;
  }
  return loaded;
}

async function metric(cluster: ProcessCluster, id: string, name: string): Promise<number> {
  const text = await (await fetch(`${cluster.url(id)}/metrics`)).text();
  // For a per-group metric, read the control group's value.
  return Number(new RegExp(`^${name}(?:\\{group="0"\\})? (\\S+)$`, "m").exec(text)?.[1]);
}

function filesOf(cluster: ProcessCluster, id: string, folder: string): string[] {
  return readdirSync(join(cluster.node(id).dataDirectory, folder));
}

/** Returns the total size of the folder's files, in bytes. */
function sizeOf(cluster: ProcessCluster, id: string, folder: string): number {
  const path = join(cluster.node(id).dataDirectory, folder);
  return readdirSync(path).reduce((sum, name) => sum + statSync(join(path, name)).size, 0);
}

/** Flips one bit in each of the newest `count` snapshots. */
function damageNewest(cluster: ProcessCluster, id: string, count: number): void {
  const names = filesOf(cluster, id, "snapshots").filter((each) => each.endsWith(".snapshot"));
  for (const name of names.toSorted().slice(-count)) {
    const path = join(cluster.node(id).dataDirectory, "snapshots", name);
    const bytes = readFileSync(path);
    const at = bytes.length - 20;
    bytes[at] = (bytes[at] ?? 0) ^ 4;
    writeFileSync(path, bytes);
  }
}

describe("snapshots of a cluster under load", () => {
  // Rule D8.
  test("keep the log short, bring lagging and new nodes up to date, and preserve locks after kill -9 and bit flips", async () => {
    await using cluster = await ProcessCluster.start({ size: 4, initialMembers: 3 });
    const leader = await cluster.leader();
    const [late = "", other = ""] = cluster.others(leader).filter((id) => cluster.isInitialMember(id));
    const held = success(await cluster.client(leader).acquire("held", { owner: "keeper", ttl: 3_600 }));
    await cluster.kill(late);
    const running = [leader, other];
    const isCompacted = async (id: string): Promise<boolean> =>
      (await metric(cluster, id, "mufakat_raft_compacted_index")) > 0 &&
      sizeOf(cluster, id, "wal") < (await metric(cluster, id, "mufakat_log_flushed_bytes_total"));
    await loadUntil(cluster, running, async () => (await isCompacted(leader)) && (await isCompacted(other)));
    for (const id of running) {
      expect(await metric(cluster, id, "mufakat_snapshots_taken_total")).toBeGreaterThanOrEqual(2);
      expect(filesOf(cluster, id, "snapshots").length).toBeLessThanOrEqual(3);
    }

    for (const id of [late, "node4"]) {
      cluster.startNode(id);
      await cluster.ready(id);
      await eventually(async () => (await metric(cluster, id, "mufakat_snapshots_installed_total")) === 1, {
        what: () => `${id} installs a snapshot\n${cluster.outputs()}`,
      });
      expect(success(await cluster.client(id).inspect("held")).fencing_token).toBe(held.fencing_token);
    }
    expect(await metric(cluster, leader, "mufakat_snapshot_bytes_sent_total")).toBeGreaterThan(0);

    for (const id of cluster.ids) await cluster.kill(id);
    // `other` falls back on an older snapshot. `late` has none left and refetches the state from its peers (rules D7,
    // D8).
    damageNewest(cluster, other, 1);
    // On a slow machine `late` may have taken its own snapshots by now, so damage them all.
    damageNewest(cluster, late, 3);
    // Without a leader, `other` cannot take the snapshot that resets this gauge.
    cluster.startNode(other);
    await eventually(async () => (await metric(cluster, other, "mufakat_snapshots_damaged")) === 1, {
      what: "the damage to be found",
    });
    for (const id of cluster.ids) if (id !== other) cluster.startNode(id);
    for (const id of cluster.ids) await cluster.ready(id);
    expect(await metric(cluster, other, "mufakat_repairs_total")).toBe(0);
    expect(await metric(cluster, late, "mufakat_repairs_total")).toBe(1);
    expect(await metric(cluster, late, "mufakat_snapshots_installed_total")).toBe(1);
    for (const id of cluster.ids) {
      expect(success(await cluster.client(id).inspect("held")).fencing_token).toBe(held.fencing_token);
      expect(await metric(cluster, id, "mufakat_raft_snapshot_index")).toBeGreaterThan(0);
    }
    const next = success(await cluster.client(late).acquire("load-0", { owner: "new", ttl: 60 }));
    expect(next.fencing_token).toBeGreaterThan(1);
  }, 600_000);

  // Rule D8.
  test("are taken again after a kill interrupts them, and are identical on all nodes", async () => {
    const environment = () => ({
      BUN_OPTIONS: `--preload ${join(import.meta.dir, "../../support/preloads/small-snapshots.ts")}`,
    });
    await using cluster = await ProcessCluster.start({ size: 3, program: sourceProgram, environment });
    const held = success(await cluster.client("node1").acquire("held", { owner: "keeper", ttl: 3_600 }));
    for (let round = 0; round < 2; round++) {
      const isMaking = (id: string): boolean => filesOf(cluster, id, "snapshots").some((name) => name.endsWith(".tmp"));
      let isDone = false;
      // The load's connections break when the nodes are killed.
      const loaded = load(cluster, cluster.ids, () => isDone).catch(() => {});
      await eventually(() => cluster.ids.some(isMaking), {
        deadlineMs: 180_000,
        intervalMs: 1,
        what: "a snapshot in progress",
      });
      isDone = true;
      await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
      await loaded;
      for (const id of cluster.ids) cluster.startNode(id);
      for (const id of cluster.ids) await cluster.ready(id);
      expect(success(await cluster.client("node2").inspect("held")).fencing_token).toBe(held.fencing_token);
    }
    const taken = (id: string): Promise<number> => metric(cluster, id, "mufakat_snapshots_taken_total");
    await loadUntil(cluster, cluster.ids, async () => {
      const counts = await Promise.all(cluster.ids.map(taken));
      return counts.every((count) => count > 1);
    });
    const newest = (id: string): string | undefined =>
      filesOf(cluster, id, "snapshots")
        .filter((name) => name.endsWith(".snapshot"))
        .toSorted()
        .at(-1);
    // A file's name contains the snapshot's index and digest.
    await eventually(() => new Set(cluster.ids.map(newest)).size === 1, {
      deadlineMs: 60_000,
      what: () => `the same newest snapshot, not ${cluster.ids.map(newest).join(", ")}`,
    });
    expect(cluster.outputs()).toMatch(/captured\W+true/);
  }, 600_000);
});

// Only root may raise a priority. For other users the attempt would fail every snapshot.
test.if(has("linux"))(
  "the snapshot worker of a node with a low priority keeps that priority",
  async () => {
    await using cluster = await ProcessCluster.start({ size: 1, program: ["nice", "-n", "11", ...defaultProgram()] });
    await cluster.ready("node1");
    // A backup takes a snapshot.
    const backup = await fetch(`${cluster.url("node1")}/cluster/backup`);
    expect([backup.status, (await backup.bytes()).length > 0]).toEqual([200, true]);
    const threads = readdirSync(`/proc/${cluster.node("node1").process?.pid}/task`);
    expect(Math.min(...threads.map((thread) => getPriority(Number(thread))))).toBeGreaterThan(10);
  },
  120_000,
);
