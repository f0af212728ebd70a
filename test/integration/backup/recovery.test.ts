/** After the permanent loss of a majority, one surviving node continues as a new cluster (rule M2). */
import { describe, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../support/eventually.ts";
import { startThatEnds } from "../../support/cluster/failed-start.ts";
import { folderDigest } from "../../support/storage/folder-digest.ts";
import { success } from "../../support/cluster/node-client.ts";
import { cleanEnvironment, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { runCommand } from "../../support/cli/run-command.ts";

interface Recovered {
  readonly recovered: boolean;
  readonly cluster_id: string;
  readonly generation: number;
  readonly token_floor: number;
  readonly holds: number;
  readonly old_data: string;
}

async function recover(cluster: ProcessCluster, id: string, ...flags: string[]) {
  const { dataDirectory } = cluster.node(id);
  const command = [...cluster.program, "recover", "--from-survivor", "--data", dataDirectory, "--json", ...flags];
  const run = await runCommand(command);
  return { ...run, body: JSON.parse(run.stdout || run.stderr) as Recovered };
}

// Rule M2.
test("the only survivor of three nodes recovers with all its data, issues larger tokens and accepts new nodes", async () => {
  await using cluster = await ProcessCluster.start({ size: 3 });
  const held = success(await cluster.client("node1").acquire("kept", { owner: "a", ttl: 3_600 }));
  const tokens = [held.fencing_token];
  for (let i = 0; i < 20; i++) {
    tokens.push(success(await cluster.client("node2").acquire(`x${i}`, { owner: "b", ttl: 3_600 })).fencing_token);
  }
  // A linearizable read ensures that node3 has every acknowledged write.
  success(await cluster.client("node3").inspect("x19"));
  for (const id of cluster.ids) await cluster.kill(id);
  rmSync(cluster.node("node1").dataDirectory, { recursive: true });

  const asked = await recover(cluster, "node3");
  expect([asked.code, asked.body]).toMatchObject([1, { recovered: false, holds: 21 }]);
  const { code, body } = await recover(cluster, "node3", "--accept-loss");
  expect([code, body]).toMatchObject([0, { recovered: true, holds: 21 }]);
  expect(readdirSync(body.old_data)).toContain("identity.json");

  const alone = { "--peers": `node3=127.0.0.1:${cluster.node("node3").peerPort}` };
  cluster.startNode("node3", alone);
  await cluster.leader(["node3"]);
  await cluster.ready("node3");
  const client = cluster.client("node3");
  expect((await client.inspect("kept")).body).toMatchObject({ owners: ["a"], fencing_token: held.fencing_token });
  const next = success(await client.acquire("new", { owner: "c", ttl: 3_600 }));
  expect(next.fencing_token).toBeGreaterThan(Math.max(...tokens));
  expect(next.fencing_token).toBeGreaterThan(body.token_floor);

  // A node of the old cluster is refused, serves nothing and does not disrupt the new cluster.
  cluster.startNode("node2");
  await eventually(() => cluster.node("node2").output.includes("this node is not in the same cluster as node3"), {
    what: () => `node2 is refused\n${cluster.outputs()}`,
  });
  expect((await cluster.client("node2").call("GET", "/readyz")).status).toBe(503);
  expect((await client.inspect("kept")).body.owners).toEqual(["a"]);
  await cluster.kill("node2");

  // A new node joins.
  rmSync(cluster.node("node2").dataDirectory, { recursive: true });
  const peers = `node2=127.0.0.1:${cluster.node("node2").peerPort}`;
  cluster.startNode("node2", { "--join": cluster.url("node3"), "--peers": peers });
  await cluster.ready("node2");
  await eventually(async () => (await cluster.client("node2").inspect("kept")).body.owners?.[0] === "a", {
    what: () => `node2 has the state\n${cluster.outputs()}`,
  });
  // The recovered cluster survives a full restart.
  for (const id of ["node2", "node3"]) await cluster.kill(id);
  cluster.startNode("node3", alone);
  cluster.startNode("node2", { "--peers": peers });
  await cluster.leader(["node2", "node3"]);
  const again = success(await cluster.client("node2").acquire("newer", { owner: "c", ttl: 3_600 }));
  expect(again.fencing_token).toBeGreaterThan(next.fencing_token);
}, 120_000);

describe("a recovery is refused", () => {
  test("while the node runs, and the node keeps serving", async () => {
    await using cluster = await ProcessCluster.start({ size: 1 });
    success(await cluster.client("node1").acquire("kept", { owner: "a", ttl: 3_600 }));
    const { dataDirectory } = cluster.node("node1");
    const command = [...cluster.program, "recover", "--from-survivor", "--accept-loss", "--data", dataDirectory];
    const { code, sentence } = await startThatEnds(command);
    expect([code, sentence]).toEqual([78, expect.stringContaining("is in use by another process")]);
    expect((await cluster.client("node1").inspect("kept")).body.owners).toEqual(["a"]);
  }, 120_000);
});

test("recovery refuses a survivor with a damaged log and leaves its data unchanged", async () => {
  await using cluster = await ProcessCluster.start({ size: 1 });
  // The later entries prove that the damaged entry was durable, not a torn write.
  for (const lock of ["kept", "x", "y"]) {
    success(await cluster.client("node1").acquire(lock, { owner: "a", ttl: 3_600 }));
  }
  await cluster.kill("node1");
  const { dataDirectory } = cluster.node("node1");
  const [name = ""] = readdirSync(join(dataDirectory, "wal")).sort();
  const segment = join(dataDirectory, "wal", name);
  const bytes = readFileSync(segment);
  const at = bytes.indexOf("kept");
  expect(at).toBeGreaterThan(0);
  bytes[at] = 255 - (bytes[at] ?? 0);
  writeFileSync(segment, bytes);
  const before = folderDigest(dataDirectory);
  const command = [...cluster.program, "recover", "--from-survivor", "--accept-loss", "--data", dataDirectory];
  const { code, sentence } = await startThatEnds(command);
  expect([code, sentence]).toEqual([
    78,
    expect.stringContaining("recover from another node that survived, or restore"),
  ]);
  expect(folderDigest(dataDirectory)).toEqual(before);
  expect(readdirSync(cluster.directory)).toEqual(["node1"]);
}, 120_000);

// Rule M2.
test("a killed recovery loses nothing, and a rerun completes it", async () => {
  await using cluster = await ProcessCluster.start({ size: 1 });
  success(await cluster.client("node1").acquire("kept", { owner: "a", ttl: 3_600 }));
  await cluster.kill("node1");
  const { dataDirectory } = cluster.node("node1");
  const command = [...cluster.program, "recover", "--from-survivor", "--accept-loss", "--data", dataDirectory];
  for (let i = 0; i < 12; i++) {
    const child = Bun.spawn(command, { stdio: ["ignore", "ignore", "ignore"], env: cleanEnvironment() });
    const hasStarted = (): boolean => existsSync(join(dataDirectory, "recovering")) || child.exitCode !== null;
    await eventually(hasStarted, { intervalMs: 1, what: "the recovery starts" });
    await Bun.sleep(20 * i);
    child.kill("SIGKILL");
    await child.exited;
  }
  const ended = await runCommand([...command, "--json"]);
  expect([ended.code, ended.stderr]).toEqual([0, ""]);
  const kept = readdirSync(cluster.directory).filter((name) => name.startsWith("node1.before-recovery"));
  console.log(`    ${kept.length} of 13 recoveries completed`);
  expect(kept.length).toBeGreaterThan(0);
  cluster.startNode("node1");
  await cluster.ready("node1");
  expect((await cluster.client("node1").inspect("kept")).body.owners).toEqual(["a"]);
}, 120_000);
