import { describe, expect, test } from "bun:test";
import { openSync, readdirSync, readFileSync, closeSync, rmSync, truncateSync, writeSync } from "node:fs";
import { join } from "node:path";
import { SEGMENT_HEAD_BYTES } from "../../../src/core/wal/segment.ts";
import { startThatEnds } from "../../support/cluster/failed-start.ts";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { fetchUnlessLate } from "../../support/late-refusals.ts";
import { seededBytes } from "../../support/seed.ts";

/** Returns the node's active segment and the offset at which its last flush ends, ignoring padding. */
function lastSegment(cluster: ProcessCluster, id: string): { readonly path: string; readonly end: number } {
  const directory = join(cluster.node(id).dataDirectory, "wal");
  const used = readdirSync(directory)
    .toSorted()
    .map((name) => {
      const path = join(directory, name);
      const bytes = readFileSync(path);
      return { path, end: bytes.findLastIndex((byte) => byte !== 0) + 1 };
    })
    // A preallocated segment contains only a header.
    .filter(({ end }) => end > SEGMENT_HEAD_BYTES);
  const last = used.at(-1);
  if (last === undefined) throw new Error(`no log in ${directory}`);
  return last;
}

function overwrite(path: string, offset: number, bytes: Uint8Array): void {
  const file = openSync(path, "r+");
  writeSync(file, bytes, 0, bytes.length, offset);
  closeSync(file);
}

/** Waits until every node has applied the lock's entry, and so has it on its disk. */
async function everywhere(cluster: ProcessCluster, lock: string): Promise<void> {
  for (const id of cluster.ids) expect((await cluster.client(id).inspect(lock)).body.status).toBe("held");
}

/** Acquires 20 locks so that tests can damage the middle of the log. @returns the last lock's token */
async function fill(cluster: ProcessCluster, owner: string): Promise<number> {
  const client = cluster.client(await cluster.leader());
  for (let i = 1; i < 20; i++) success(await client.acquire(`${owner}-${i}`, { owner, ttl: 3_600 }));
  return success(await client.acquire("last", { owner, ttl: 3_600 })).fencing_token;
}

async function killedFollower(cluster: ProcessCluster): Promise<string> {
  const leader = await cluster.leader();
  const [follower = ""] = cluster.others(leader);
  await cluster.kill(follower);
  return follower;
}

async function hasCaughtUp(cluster: ProcessCluster, id: string, token: number, locks = 20): Promise<void> {
  cluster.startNode(id);
  await cluster.ready(id);
  const table = success(await cluster.client(id).locks()).locks;
  expect(Object.keys(table)).toHaveLength(locks);
  expect(table["last"]).toMatchObject({ status: "held", fencing_token: token });
}

describe("a node whose log is damaged after kill -9", () => {
  test("starts with all its data if the damage follows the last flush", async () => {
    await using cluster = await ProcessCluster.start({ size: 1 });
    const token = await fill(cluster, "a");
    await cluster.kill("node1");
    const { path, end } = lastSegment(cluster, "node1");
    // Simulate a flush torn by a power failure.
    const garbage = seededBytes(3_000);
    overwrite(path, Math.ceil(end / 32) * 32, garbage);
    await hasCaughtUp(cluster, "node1", token);
    await cluster.kill("node1");
    await hasCaughtUp(cluster, "node1", token);
  }, 120_000);

  test("refetches the lost entries from its peers if the last flush is corrupt or truncated", async () => {
    await using cluster = await ProcessCluster.start({ size: 3 });
    const token = await fill(cluster, "a");
    await everywhere(cluster, "last");
    await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
    const garbled = lastSegment(cluster, "node1");
    overwrite(garbled.path, garbled.end - 8, seededBytes(8));
    cluster.startNode("node2");
    cluster.startNode("node3");
    await hasCaughtUp(cluster, "node1", token);

    success(await cluster.client("node1").acquire("again", { owner: "a", ttl: 3_600 }));
    await everywhere(cluster, "again");
    await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
    const cut = lastSegment(cluster, "node1");
    truncateSync(cut.path, cut.end - 8);
    for (const id of cluster.ids) cluster.startNode(id);
    await cluster.ready("node1");
    expect((await cluster.client("node1").inspect("again")).body.status).toBe("held");
    // The node appends at the point of truncation.
    success(await cluster.client("node1").acquire("more", { owner: "a" }));
    await cluster.kill("node1");
    cluster.startNode("node1");
    await cluster.ready("node1");
    expect((await cluster.client("node1").inspect("more")).body.status).toBe("held");
  }, 120_000);

  // Rule D7.
  test("repairs damage in the middle from its peers, logs the repair and rejoins the quorum", async () => {
    await using cluster = await ProcessCluster.start({ size: 3 });
    const { follower, token } = await withFlippedBit(cluster);
    await hasCaughtUp(cluster, follower, token, 21);
    await isRepaired(cluster, follower);
    expect(cluster.node(follower).output).toMatch(
      /The log is damaged in .*0000000001\.wal at offset \d+ .*: repairing group 0 from the other nodes/,
    );
    expect(cluster.node(follower).output).toContain("has every entry that this node acknowledged");
    // With another node down, every commit needs the repaired node.
    const [third = ""] = cluster.ids.filter((id) => id !== follower).slice(-1);
    await cluster.kill(third);
    const client = cluster.client(follower);
    success(await client.acquire("after", { owner: "a", ttl: 3_600 }));
    await cluster.kill(follower);
    cluster.startNode(follower);
    await cluster.ready(follower);
    expect((await client.inspect("after")).body.status).toBe("held");
    expect(await metric(cluster, follower, "repairs_total")).toBe(0);
  }, 120_000);

  test("recovers its vote from the second copy and repairs itself if the whole log is lost", async () => {
    await using cluster = await ProcessCluster.start({ size: 3 });
    const token = await fill(cluster, "a");
    const follower = await killedFollower(cluster);
    rmSync(join(cluster.node(follower).dataDirectory, "wal"), { recursive: true });
    await hasCaughtUp(cluster, follower, token);
    await isRepaired(cluster, follower);
  }, 120_000);

  test("rewrites the second copy of its vote if only that copy is damaged", async () => {
    await using cluster = await ProcessCluster.start({ size: 3 });
    const token = await fill(cluster, "a");
    const follower = await killedFollower(cluster);
    const copy = join(cluster.node(follower).dataDirectory, "votes", "hard-state");
    overwrite(copy, 0, seededBytes(8_192));
    await hasCaughtUp(cluster, follower, token);
    expect(await metric(cluster, follower, "repairs_total")).toBe(0);
    await cluster.kill(follower);
    rmSync(join(cluster.node(follower).dataDirectory, "wal"), { recursive: true });
    await hasCaughtUp(cluster, follower, token);
  }, 120_000);

  // Rule D7.
  test("refuses to start if both copies of its vote are lost, while the others keep serving", async () => {
    await using cluster = await ProcessCluster.start({ size: 3 });
    const { follower, path } = await withFlippedBit(cluster);
    const directory = cluster.node(follower).dataDirectory;
    // Zero the first frames, which contain the vote.
    overwrite(path, SEGMENT_HEAD_BYTES, new Uint8Array(lastSegment(cluster, follower).end - SEGMENT_HEAD_BYTES - 200));
    rmSync(join(directory, "votes"), { recursive: true });
    const before = readFileSync(path);
    expect(await startThatEnds(cluster.command(follower))).toMatchObject({
      code: 78,
      sentence: expect.stringContaining(
        `: run "mufakat cluster replace ${follower}", then start the node with an empty --data and --join.`,
      ),
    });
    // A refused start leaves the log unchanged for inspection.
    expect(readFileSync(path).equals(before)).toBe(true);
    success(await cluster.client(await cluster.leader()).release("last", { owner: "a" }));
    // Deleting the log does not help, because the node has already been a member.
    rmSync(join(directory, "wal"), { recursive: true });
    expect(await startThatEnds(cluster.command(follower))).toMatchObject({
      code: 78,
      sentence: expect.stringContaining("The node has lost its term and its vote (there is nothing in"),
    });
  }, 120_000);

  test("refuses to start and names the file if it is the only node", async () => {
    await using cluster = await ProcessCluster.start({ size: 1 });
    await fill(cluster, "a");
    await cluster.kill("node1");
    const { path } = lastSegment(cluster, "node1");
    flipBit(path, readFileSync(path).indexOf("a-10"));
    expect(await startThatEnds(cluster.command("node1"))).toMatchObject({
      code: 78,
      sentence: expect.stringMatching(
        /The log is damaged in .* at offset \d+ .*: restore the data directory from a backup/,
      ),
    });
  }, 120_000);

  // Rule D7.
  test("refuses to start and keeps its log if all peers that could repair it have left", async () => {
    await using cluster = await ProcessCluster.start({ size: 3 });
    await fill(cluster, "a");
    for (const id of ["node2", "node3"]) {
      const left = await fetchUnlessLate(`${cluster.url("node1")}/cluster/nodes/${id}`, { method: "DELETE" });
      expect([left.status, await left.json()]).toEqual([200, expect.objectContaining({ status: "removed" })]);
    }
    success(await cluster.client("node1").acquire("alone", { owner: "a", ttl: 3_600 }));
    await cluster.kill("node1");
    const { path } = lastSegment(cluster, "node1");
    flipBit(path, readFileSync(path).indexOf("a-10"));
    const before = readFileSync(path);
    expect(await startThatEnds(cluster.command("node1"))).toMatchObject({
      code: 78,
      sentence: expect.stringMatching(/The log is damaged in .*: restore the data directory from a backup/),
    });
    expect(readFileSync(path).equals(before)).toBe(true);
    // The node does not found a new cluster when its log and votes are deleted.
    const directory = cluster.node("node1").dataDirectory;
    for (const name of ["wal", "votes"]) rmSync(join(directory, name), { recursive: true });
    expect(await startThatEnds(cluster.command("node1"))).toMatchObject({
      code: 78,
      sentence: expect.stringMatching(/There is nothing in .*wal: restore the data directory from a backup/),
    });
  }, 120_000);
});

/** Kills a follower and flips one bit of an entry in the middle of its log. */
async function withFlippedBit(cluster: ProcessCluster) {
  const token = await fill(cluster, "a");
  // A slow follower may write all entries in one flush. Force another, so that the damage is not in the last flush.
  await everywhere(cluster, "last");
  success(await cluster.client(await cluster.leader()).acquire("behind", { owner: "a", ttl: 3_600 }));
  await everywhere(cluster, "behind");
  const follower = await killedFollower(cluster);
  const { path } = lastSegment(cluster, follower);
  // Target a lock name, which is inside an entry. A flipped bit in a mark or in padding is harmless.
  const middle = readFileSync(path).indexOf("a-10");
  expect(middle).toBeGreaterThan(SEGMENT_HEAD_BYTES);
  flipBit(path, middle);
  return { follower, path, token };
}

function flipBit(path: string, offset: number): void {
  overwrite(path, offset, Uint8Array.of(readFileSync(path)[offset]! ^ 0x10));
}

async function metric(cluster: ProcessCluster, id: string, name: string): Promise<number> {
  const response = await fetch(`${cluster.url(id)}/metrics?format=json`);
  return ((await response.json()) as Record<string, number>)[name] ?? Number.NaN;
}

async function isRepaired(cluster: ProcessCluster, id: string): Promise<void> {
  expect(await metric(cluster, id, "repairing")).toBe(0);
  expect(await metric(cluster, id, "repairs_total")).toBe(1);
  expect(await metric(cluster, id, "repair_refilled_entries_total")).toBeGreaterThan(20);
}
