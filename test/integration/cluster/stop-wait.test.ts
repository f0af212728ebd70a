import { expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { cli } from "../../support/cli/cli-context.ts";
import { call, success } from "../../support/cluster/node-client.ts";
import { type ClusterOptions, ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

const SPARE = "no majority needs this node";
const ALL = "all running nodes are stopping";

async function start(options: Partial<ClusterOptions> = {}): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start({
    size: 3,
    environment: () => ({ MUFAKAT_STOP_WAIT: "604800" }),
    ...options,
  });
  await cluster.featureLevelRaised();
  return cluster;
}

async function logs(cluster: ProcessCluster, id: string, text: string): Promise<void> {
  await eventually(() => cluster.node(id).output.includes(text), {
    what: () => `${id} logs ${text}\n${cluster.outputs()}`,
  });
}

async function exits(cluster: ProcessCluster, id: string, because: string): Promise<void> {
  await logs(cluster, id, because);
  expect(await cluster.node(id).process?.exited).toBe(0);
}

async function metric(cluster: ProcessCluster, id: string, name: string): Promise<number> {
  const page = await (await fetch(`${cluster.url(id)}/metrics`)).text();
  return Number(new RegExp(`^${name} (.+)$`, "m").exec(page)?.[1]);
}

/** Fails unless the node's wait goes on for so many more seconds. */
async function keepsWaiting(cluster: ProcessCluster, id: string, seconds: number): Promise<void> {
  const waited = (): Promise<number> => metric(cluster, id, "mufakat_stop_wait_seconds");
  const before = await waited();
  await eventually(async () => (await waited()) > before + seconds, {
    intervalMs: 200,
    what: () => `${id} keeps waiting\n${cluster.outputs()}`,
  });
}

/** Kills node1, and leaves node3 waiting for it. */
async function beginWait(cluster: ProcessCluster): Promise<void> {
  await cluster.kill("node1");
  await cluster.leader();
  cluster.signal("node3", "SIGTERM");
  await logs(cluster, "node3", '"waiting_for":["node1"]');
}

/** Makes 50 lock calls, without retries. */
async function countFailedCalls(cluster: ProcessCluster, id: string): Promise<number> {
  const acquire = () => cluster.client(id).acquire(crypto.randomUUID(), { owner: "a", ttl: 60 }, { timeoutMs: 3_000 });
  const results = await Promise.allSettled(Array.from({ length: 50 }, acquire));
  return results.filter((result) => result.status === "rejected" || result.value.status !== 200).length;
}

test("without the setting, a stop while one node is down fails every lock call", async () => {
  await using cluster = await start({ environment: () => ({}) });
  await cluster.kill("node1");
  expect(await cluster.stop("node3")).toBe(0);
  expect(await countFailedCalls(cluster, "node2")).toBe(50);
});

test("with the setting, the node serves until the other is back, and no lock call fails", async () => {
  await using cluster = await start();
  await beginWait(cluster);
  expect(await countFailedCalls(cluster, "node3")).toBe(0);
  const { stdout } = await cli(["status", "--url", cluster.url("node2")]);
  expect(stdout.match(/^\w+(?= was told to stop)/gm)).toEqual(["node3"]);
  for (const path of ["/healthz", "/readyz"]) expect((await fetch(cluster.url("node3") + path)).status).toBe(200);
  cluster.startNode("node1");
  let failed = 0;
  const hasStopped = async (): Promise<boolean> => {
    failed += await countFailedCalls(cluster, "node2");
    return !cluster.runningIds.includes("node3");
  };
  await eventually(hasStopped, { what: "node3 stops" });
  await exits(cluster, "node3", SPARE);
  expect(failed + (await countFailedCalls(cluster, "node2"))).toBe(0);
});

test("of two nodes that are told together one stops, the other follows when it is back, and the last two stop together", async () => {
  await using cluster = await start();
  const told = ["node2", "node3"];
  for (const id of told) cluster.signal(id, "SIGTERM");
  const first = await eventually(() => told.find((id) => !cluster.runningIds.includes(id)), { what: "one stops" });
  const second = first === "node2" ? "node3" : "node2";
  await keepsWaiting(cluster, second, 0.5);
  cluster.startNode(first);
  await exits(cluster, second, SPARE);
  cluster.signal("node1", "SIGTERM");
  await keepsWaiting(cluster, "node1", 0.5);
  cluster.signal(first, "SIGTERM");
  for (const id of ["node1", first]) await exits(cluster, id, ALL);
});

test("five nodes that are told together all stop", async () => {
  await using cluster = await start({ size: 5, flags: SLOW_HEARTBEATS });
  expect(await Promise.all(cluster.ids.map((id) => cluster.stop(id)))).toEqual([0, 0, 0, 0, 0]);
});

test("a stalling peer and a second SIGTERM do not end the wait, but SIGINT does", async () => {
  await using cluster = await start();
  await beginWait(cluster);
  cluster.signal("node3", "SIGTERM");
  cluster.signal("node2", "SIGSTOP");
  await keepsWaiting(cluster, "node3", 5);
  cluster.signal("node2", "SIGCONT");
  await cluster.leader();
  await keepsWaiting(cluster, "node3", 0.5);
  cluster.signal("node3", "SIGINT");
  await exits(cluster, "node3", '"because":"SIGINT"');
});

test("the wait ends when its time has run out", async () => {
  await using cluster = await start({ flags: ["--stop-wait", "1"] });
  await cluster.kill("node1");
  cluster.signal("node3", "SIGTERM");
  await exits(cluster, "node3", "--stop-wait has run out");
});

test.concurrent("the wait lasts through a replacement, until the new node votes in every group", async () => {
  await using cluster = await start();
  await beginWait(cluster);
  success(await call("POST", `${cluster.url("node2")}/cluster/nodes`, { body: { node_id: "node1", replace: true } }));
  await keepsWaiting(cluster, "node3", 11);
  rmSync(cluster.node("node1").dataDirectory, { recursive: true });
  cluster.startNode("node1", { "--join": cluster.url("node2") });
  await exits(cluster, "node3", SPARE);
  const { groups } = success(await call<{ groups: { voters: string[] }[] }>("GET", `${cluster.url("node2")}/cluster`));
  for (const { voters } of groups) expect(voters).toContain("node1");
  expect(await countFailedCalls(cluster, "node2")).toBe(0);
});

test.concurrent("the wait ends after the missing node is removed", async () => {
  await using cluster = await start();
  await beginWait(cluster);
  success(await call("DELETE", `${cluster.url("node2")}/cluster/nodes/node1`));
  await exits(cluster, "node3", "waiting cannot help");
});

test("a validator waits while only the ledger needs it", async () => {
  await using cluster = await start({ size: 5, ledger: true, flags: [...SLOW_HEARTBEATS, "--queue-replicas", "5"] });
  const isPlaced = async (): Promise<boolean> => {
    const { groups } = success(
      await call<{ groups: { voters: string[] }[] }>("GET", `${cluster.url("node3")}/cluster`),
    );
    return groups.every(({ voters }) => voters.length === 5);
  };
  await eventually(isPlaced, { intervalMs: 200, what: "every shard has five voters" });
  await beginWait(cluster);
  await keepsWaiting(cluster, "node3", 1);
  await logs(cluster, "node3", '"ledger"]');
  cluster.startNode("node1");
  await exits(cluster, "node3", SPARE);
});

test("a validator waits until a replaced one has a new key", async () => {
  await using cluster = await start({ ledger: true, flags: SLOW_HEARTBEATS });
  const url = cluster.url("node2");
  await beginWait(cluster);
  rmSync(cluster.node("node1").dataDirectory, { recursive: true });
  expect(await cli(["cluster", "replace", "node1", "--url", url])).toMatchObject({ code: 0 });
  cluster.startNode("node1", { "--join": url });
  const settled = await cli(["status", "--wait-for", "3", "--timeout", "180", "--url", url]);
  expect(settled).toMatchObject({ code: 0, stdout: expect.stringContaining("node1 cannot sign") });
  await keepsWaiting(cluster, "node3", 1);
  expect(await cli(["ledger", "rotate", "node1", "--dir", cluster.keys, "--url", url])).toMatchObject({ code: 0 });
  await exits(cluster, "node3", SPARE);
}, 240_000);
