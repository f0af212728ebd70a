/** No repair lets a validator's key sign a second history (rule P5), and none gives an identifier twice (rule M2). */
import { expect, test } from "bun:test";
import { cpSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ledgerStatus } from "../../../src/api/ledger/operations.ts";
import type { OperationOutput } from "../../../src/api/operation.ts";
import { writeGenesis } from "../../../src/node/server/features/ledger/genesis.ts";
import { eventually } from "../../support/eventually.ts";
import { success } from "../../support/cluster/node-client.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { runCommand } from "../../support/cli/run-command.ts";

const submit = (cluster: ProcessCluster, id: string, body: object = { pay: "again" }, query = "") =>
  cluster.client(id).call<{ sequence: number }>("POST", `/pbft/request${query}`, { body, timeoutMs: 30_000 });

const statusOf = async (cluster: ProcessCluster, id: string) =>
  success(await cluster.client(id).call<OperationOutput<typeof ledgerStatus>>("GET", "/pbft/status"));

function until(cluster: ProcessCluster, what: string, check: () => Promise<unknown>) {
  return eventually(check, { deadlineMs: 60_000, intervalMs: 50, what: () => `${what}\n${cluster.outputs()}` });
}

async function destroy(cluster: ProcessCluster, ids = cluster.ids): Promise<void> {
  for (const id of ids) await cluster.kill(id);
  for (const id of ids) rmSync(cluster.node(id).dataDirectory, { recursive: true });
}

/**
 * Deletes the `.used` markers beside the keys. A read-only mount lacks them, and so does a copy from before the keys'
 * first use.
 */
function removeMarks({ keys }: ProcessCluster): void {
  for (const name of readdirSync(keys)) if (name.endsWith(".used")) rmSync(join(keys, name));
}

async function joinAll(cluster: ProcessCluster, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    cluster.startNode(id, { "--join": cluster.url("node1") });
    await cluster.ready(id);
  }
}

async function startWithoutKeys(cluster: ProcessCluster, id: string): Promise<Bun.Subprocess> {
  const command = cluster.command(id).map((word) => (/(genesis|secrets)\.json$/.test(word) ? "" : word));
  const node = Bun.spawn(command, { stdio: ["ignore", "ignore", "ignore"] });
  await cluster.ready(id).catch((error: unknown) => {
    node.kill("SIGKILL");
    throw error;
  });
  return node;
}

async function run(cluster: ProcessCluster, ...inputs: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCommand([...cluster.program, ...inputs]);
  expect(code, stderr).toBe(0);
  return stdout;
}

async function verify(cluster: ProcessCluster, proof: unknown, genesis = cluster.genesis): Promise<string> {
  const file = join(cluster.directory, "proof.json");
  writeFileSync(file, typeof proof === "string" ? proof : JSON.stringify(proof));
  return run(cluster, "ledger", "verify", file, "--genesis", genesis);
}

/** Makes the cluster give out one identifier of each kind that a client may store or send back. */
async function identifiers(cluster: ProcessCluster): Promise<string[]> {
  const node = cluster.client("node1");
  const call = async (method: string, path: string, body?: unknown) =>
    success(await node.call<Record<string, string>>(method, path, { body }));
  const [lock, message] = await Promise.all([call("POST", "/lock/l?owner=a"), call("POST", "/queue/q", "message")]);
  const { session } = success(await node.openSession(600));
  const given = {
    token: lock["fencing_token"],
    revision: (await call("GET", "/lock/l"))["revision"],
    session: success(await node.acquire(session, { session })).owner,
    message: message["id"],
    receipt: (await call("GET", "/queue/q?wait=10"))["ack_token"],
    version: (await call("PUT", "/cache/k", "value"))["version"],
  };
  await call("DELETE", "/lock/l?owner=a");
  expect(Object.values(given)).not.toContain(undefined);
  return Object.entries(given).map((pair) => pair.join(" "));
}

async function expectClosed(cluster: ProcessCluster): Promise<void> {
  for (const id of cluster.runningIds) {
    const error = { code: "cannot_sign", message: expect.stringMatching(/^The ledger is closed: .* restored/) };
    expect(await submit(cluster, id)).toMatchObject({ status: 503, body: { error } });
    expect(await statusOf(cluster, id)).toMatchObject({ signs: false, reachable: 0, notices: [error.message] });
    expect(await (await fetch(`${cluster.url(id)}/metrics`)).text()).toContain("\nmufakat_ledger_closed 1\n");
  }
}

/** Continues the ledger, moves the earlier keys to `old`, and restarts the running nodes. */
async function continueLedger(cluster: ProcessCluster, old: string): Promise<{ sequence: number }> {
  const next = join(cluster.directory, "next");
  const written = await run(
    cluster,
    "ledger",
    "continue",
    next,
    "--dir",
    cluster.keys,
    "--url",
    cluster.url("node1"),
    "--json",
  );
  renameSync(cluster.keys, join(cluster.directory, old));
  renameSync(next, cluster.keys);
  const running = [...cluster.runningIds];
  for (const id of running) await cluster.kill(id);
  for (const id of running) cluster.startNode(id);
  for (const id of running) await cluster.ready(id);
  return (JSON.parse(written) as { cut: { sequence: number } }).cut;
}

const entryOn = (cluster: ProcessCluster, id: string, sequence: number) =>
  until(cluster, `${id} has entry ${sequence}`, async () =>
    success(await cluster.client(id).call("GET", `/pbft/log/${sequence}`)),
  );

const append = (cluster: ProcessCluster, timestamp: number) =>
  until(cluster, "an entry", async () => {
    return (await submit(cluster, "node2", {}, `?client=c&timestamp=${timestamp}`)).body.sequence;
  });

test("after a restore the old keys sign nothing, new keys start a new ledger, and no identifier repeats", async () => {
  await using cluster = await ProcessCluster.start({ size: 4, ledger: true });
  const receipt = success(await submit(cluster, "node1", { pay: "first" }));
  const given = await identifiers(cluster);
  const backup = join(cluster.directory, "backup");
  await run(cluster, "backup", backup, "--url", cluster.url("node2"));
  given.push(...(await identifiers(cluster)));
  const restore = async () => {
    await destroy(cluster);
    removeMarks(cluster);
    expect(await run(cluster, "restore", backup, "--data", cluster.node("node1").dataDirectory)).toContain("closed");
  };
  const start = async () => {
    cluster.startNode("node1");
    await cluster.ready("node1");
    await joinAll(cluster, cluster.others("node1"));
    given.push(...(await identifiers(cluster)));
  };

  await restore();
  await start();
  await expectClosed(cluster);
  for (const id of cluster.ids) expect(await entryOn(cluster, id, 1)).toMatchObject({ operation: { pay: "first" } });
  for (const id of cluster.ids) await cluster.kill(id);
  for (const id of cluster.ids) cluster.startNode(id);
  for (const id of cluster.ids) await cluster.ready(id);
  await expectClosed(cluster);
  expect(await verify(cluster, receipt)).toStartWith("valid");
  expect(readdirSync(cluster.keys).filter((name) => name.endsWith(".used"))).toHaveLength(4);

  await restore();
  rmSync(cluster.keys, { recursive: true });
  writeGenesis(cluster.keys, "test", new Map(cluster.nodes.map(({ id }) => [id, { host: "127.0.0.1", port: 1 }])));
  await start();
  expect(await until(cluster, "an entry", async () => (await submit(cluster, "node2")).body.sequence)).toBe(1);
  expect(given).toEqual([...new Set(given)]);
}, 240_000);

test("a recovery keeps the survivor's entries with their proofs, on every node, and the ledger is continued twice", async () => {
  await using cluster = await ProcessCluster.start({ size: 4, ledger: true });
  // The entries pass a checkpoint, so some are in the database and some only in the log.
  for (let entry = 1; entry <= 19; entry++)
    await until(cluster, "an entry", async () =>
      success(await submit(cluster, "node1", { entry }, `?client=first&timestamp=${entry}`)),
    );
  const data = cluster.node("node1").dataDirectory;
  const copy = join(cluster.directory, "copy");
  await until(cluster, "the last proof is on disk", async () => {
    rmSync(copy, { recursive: true, force: true });
    cpSync(data, copy, { recursive: true });
    const { stdout } = await runCommand([...cluster.program, "recover", "--from-survivor", "--data", copy]);
    return /ledger +closed.*\n.*the entries up to batch 19\n/.test(stdout);
  });
  await cluster.kill("node1");
  await destroy(cluster, cluster.others("node1"));
  removeMarks(cluster);
  const recovered = await run(cluster, "recover", "--from-survivor", "--accept-loss", "--data", data, "--json");
  expect(JSON.parse(recovered)).toMatchObject({ ledger: { closed: true, batches: 19, proven_batches: 19 } });

  cluster.startNode("node1");
  await cluster.ready("node1");
  expect(await verify(cluster, success(await cluster.client("node1").call("GET", "/pbft/log/19")))).toStartWith(
    "valid",
  );
  await joinAll(cluster, cluster.others("node1"));
  await expectClosed(cluster);
  await until(
    cluster,
    "node4 has it",
    async () => (await cluster.client("node4").call("GET", "/pbft/log/19")).status === 200,
  );
  expect(await verify(cluster, await run(cluster, "ledger", "export", "--url", cluster.url("node4")))).toContain(
    "19 entries",
  );

  expect(await continueLedger(cluster, "first")).toMatchObject({ sequence: 19 });
  expect(await append(cluster, 1)).toBe(20);
  const refused = await runCommand([
    ...cluster.program,
    "ledger",
    "continue",
    copy + 2,
    "--dir",
    cluster.keys,
    "--url",
    cluster.url("node1"),
  ]);
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining("not closed") });
  await entryOn(cluster, "node3", 20);
  const backup = join(cluster.directory, "backup");
  await run(cluster, "backup", backup, "--url", cluster.url("node3"));
  const lost = success(await submit(cluster, "node1"));

  // Only node1 runs when the ledger is continued again, so the others fetch both earlier ledgers.
  await destroy(cluster);
  removeMarks(cluster);
  await run(cluster, "restore", backup, "--data", data);
  cluster.startNode("node1");
  await cluster.ready("node1");
  await expectClosed(cluster);
  expect(await continueLedger(cluster, "second")).toMatchObject({ sequence: 20 });
  await joinAll(cluster, cluster.others("node1"));
  expect([lost.sequence, await append(cluster, 2), await append(cluster, 1)]).toEqual([21, 21, 20]);
  for (const sequence of [1, 19, 20, 21])
    expect(await verify(cluster, await entryOn(cluster, "node4", sequence))).toStartWith("valid");
  expect(await verify(cluster, lost, join(cluster.directory, "second", "genesis.json"))).toStartWith("valid");
  await expect(verify(cluster, lost)).rejects.toThrow();
  const listed = await run(cluster, "ledger", "tail", "--from", "1", "--url", cluster.url("node4"));
  expect(
    listed
      .trim()
      .split("\n")
      .map((line) => line.split(" ")[0]),
  ).toEqual(Array.from({ length: 21 }, (_, i) => String(i + 1)));

  await cluster.kill("node1");
  const earlier = cluster.command("node1").map((word) => word.replace(cluster.keys, join(cluster.directory, "second")));
  expect(await runCommand(earlier)).toMatchObject({ code: 78, stderr: expect.stringContaining("another genesis") });
}, 600_000);

test("a new cluster with used keys signs nothing, and repeats no identifier of the old one", async () => {
  await using cluster = await ProcessCluster.start({ size: 3, ledger: true });
  const given = await identifiers(cluster);
  for (const id of cluster.ids) success(await submit(cluster, id));
  await destroy(cluster);
  for (const id of cluster.ids) cluster.startNode(id);
  await cluster.leader();
  given.push(...(await identifiers(cluster)));
  expect(given).toEqual([...new Set(given)]);
  for (const id of cluster.ids) {
    const error = { code: "cannot_sign", message: expect.stringContaining(`${id}.secrets.json.used`) };
    expect(await submit(cluster, id)).toMatchObject({ status: 503, body: { error } });
  }
}, 120_000);

test("a replaced validator and a node without keys take submits, and only validators that sign count", async () => {
  await using cluster = await ProcessCluster.start({ size: 4, ledger: true, secure: true });
  await cluster.featureLevelRaised();
  await destroy(cluster, ["node3"]);
  removeMarks(cluster);
  const credentials = ["--ca", cluster.caFile, "--token-file", join(cluster.directory, "admin.token")];
  await until(cluster, "node3 is replaced", async () => {
    const replace = ["cluster", "replace", "node3", "--url", cluster.url("node1"), ...credentials];
    return (await runCommand([...cluster.program, ...replace])).code === 0;
  });
  await until(cluster, "node1 knows", async () => (await statusOf(cluster, "node1")).tolerated_silent === 0);
  const members = async () => success(await cluster.client("node1").call("GET", "/cluster?detail=all"));
  expect(await members()).toMatchObject({ expected_nodes: ["node3"] });
  await joinAll(cluster, ["node3"]);
  expect(await members()).not.toHaveProperty("expected_nodes");
  expect(await statusOf(cluster, "node3")).toMatchObject({ signs: false, tolerated_silent: 0 });

  const query = `?client=${encodeURIComponent("till 7&+é")}&timestamp=1`;
  const receipt = await until(cluster, "an entry", async () =>
    success(await submit(cluster, "node3", { pay: 1 }, query)),
  );
  expect(await verify(cluster, receipt)).toStartWith("valid");
  expect(receipt).toMatchObject({ sequence: success(await submit(cluster, "node1", { pay: 1 }, query)).sequence });

  await cluster.stop("node3");
  await using _node3 = await startWithoutKeys(cluster, "node3");
  await until(cluster, "an entry through node3", async () => (await submit(cluster, "node3")).status === 200);

  // A validator that comes back without its keys stops counting.
  await cluster.kill("node2");
  await using _node2 = await startWithoutKeys(cluster, "node2");
  for (const id of ["node1", "node4"]) {
    await until(cluster, "two validators are left, with all nodes connected", async () => {
      const { members } = success(
        await cluster.client(id).call<{ members: { connected: boolean }[] }>("GET", "/cluster"),
      );
      return members.every(({ connected }) => connected) && (await statusOf(cluster, id)).reachable === 2;
    });
  }
  const error = { code: "no_quorum", details: { needed: 3, reachable: 2 } };
  for (const id of ["node1", "node3"])
    expect(await submit(cluster, id)).toMatchObject({ status: 503, body: { error } });
}, 240_000);
