/** Validators change under load, and no submit is lost (rule P6). */
import { expect, test } from "bun:test";
import { rmSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ledgerStatus } from "../../../src/api/ledger/operations.ts";
import type { OperationOutput } from "../../../src/api/operation.ts";
import { ed25519Signer, newEd25519KeyPair } from "../../../src/node/io/crypto/ed25519.ts";
import { decodeIdentity, IDENTITY_FILE } from "../../../src/node/io/disk/directory-identity.ts";
import { readFileIfThere } from "../../../src/node/io/disk/durable-file.ts";
import { changeBytes, type Members } from "../../../src/core/ledger/validator-sets.ts";
import { requestBytes } from "../../../src/core/pbft/statement.ts";
import { readGenesis, readSecrets, secretsText } from "../../../src/node/server/features/ledger/genesis.ts";
import { TextVerifier } from "../../../src/node/server/features/ledger/verify-text.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { success } from "../../support/cluster/node-client.ts";
import { cleanEnvironment, ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { secretsFile } from "../../../src/node/server/plumbing/base/configuration.ts";

const submit = (cluster: ProcessCluster, id: string, body: unknown, query = "") =>
  cluster.client(id).call<{ sequence: number }>("POST", `/pbft/request${query}`, { body, timeoutMs: 30_000 });

const statusOf = async (cluster: ProcessCluster, id: string) =>
  success(await cluster.client(id).call<OperationOutput<typeof ledgerStatus>>("GET", "/pbft/status"));

function until(cluster: ProcessCluster, what: string, check: () => Promise<unknown>) {
  return eventually(check, { deadlineMs: 60_000, intervalMs: 50, what: () => `${what}\n${cluster.outputs()}` });
}

/** Returns a function that gives a node a new key through node4, and then puts the key into its secrets file. */
function rotator(cluster: ProcessCluster): (node: string) => Promise<void> {
  const genesis = readGenesis(cluster.genesis);
  const operator = readSecrets(join(cluster.keys, secretsFile("operator"))).keys;
  let present: Members & { readonly replaces: number } = { replaces: 1, nodes: genesis.nodes, keys: genesis.keys };
  return async (node) => {
    const pair = newEd25519KeyPair();
    const change = { ...present, keys: present.keys.with(present.nodes.indexOf(node), pair.publicKey) };
    const operation = changeBytes(change);
    const signature = ed25519Signer(operator)(requestBytes(genesis.clusterId, 1, operation));
    const query = `?public_key=${operator.publicKey.toHex()}&signature=${signature.toHex()}&timestamp=1`;
    success(await submit(cluster, "node4", JSON.parse(new TextDecoder().decode(operation)), query));
    writeFileSync(join(cluster.keys, secretsFile(node)), secretsText(node, genesis.clusterId, pair));
    present = { ...change, replaces: change.replaces + 1 };
  };
}

/** Joins without the ledger, and makes the new directory look older than every change of validators. */
async function joinWithEarlyClock(cluster: ProcessCluster, id: string): Promise<void> {
  const command = cluster.command(id, { "--join": cluster.url("node1") });
  const withoutKeys = command.toSpliced(command.indexOf("--genesis"), 4);
  await using child = Bun.spawn(withoutKeys, { env: cleanEnvironment(), stdout: "ignore", stderr: "ignore" });
  const file = join(cluster.node(id).dataDirectory, IDENTITY_FILE);
  await until(cluster, `${id} has joined`, async () => decodeIdentity(readFileIfThere(file) ?? "")?.replica);
  child.kill("SIGKILL");
  await child.exited;
  utimesSync(file, 1, 1);
}

/** Submits anonymous entries through node4. They are never sent twice, so each must succeed at once. */
class Load {
  readonly receipts: { sequence: number }[] = [];
  private longestMs = 0;
  private isStopped = false;
  private readonly running: Promise<unknown>;

  constructor(private readonly cluster: ProcessCluster) {
    this.running = Promise.all([0, 1, 2, 3].map(() => this.run()));
  }

  private async run(): Promise<void> {
    while (!this.isStopped) {
      const startMs = performance.now();
      this.receipts.push(success(await submit(this.cluster, "node4", { pay: 1 })));
      this.longestMs = Math.max(this.longestMs, performance.now() - startMs);
    }
  }

  /** Waits for more receipts, and prints the longest time that a submit has taken since the last call. */
  async goesOn(after: string): Promise<void> {
    const wanted = this.receipts.length + 20;
    await Promise.race([this.running, until(this.cluster, after, async () => this.receipts.length >= wanted)]);
    console.log(`longest submit, ${after}: ${Math.round(this.longestMs)} ms`);
    this.longestMs = 0;
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await this.running;
  }
}

test("keys rotate under load, while a validator is killed, and after a lost disk", async () => {
  await using cluster = await ProcessCluster.start({ size: 4, ledger: true, flags: SLOW_HEARTBEATS });
  await cluster.featureLevelRaised();
  const rotate = rotator(cluster);
  const allSign = () => until(cluster, "all sign", async () => (await statusOf(cluster, "node4")).reachable === 4);
  await allSign();
  const load = new Load(cluster);
  await load.goesOn("before any change");

  await rotate("node1");
  await load.goesOn("rotating the primary");
  await allSign();

  await Promise.all([rotate("node2"), cluster.kill("node1")]);
  await load.goesOn("rotating and killing the primary");
  await load.stop();
  cluster.startNode("node1");
  await cluster.ready("node1");
  await allSign();

  await cluster.kill("node2");
  rmSync(cluster.node("node2").dataDirectory, { recursive: true });
  await until(cluster, "node2 is replaced", async () => {
    const replace = ["cluster", "replace", "node2", "--url", cluster.url("node1")];
    return (await runCommand([...cluster.program, ...replace])).code === 0;
  });
  await joinWithEarlyClock(cluster, "node2");
  cluster.startNode("node2", { "--join": cluster.url("node1") });
  await cluster.ready("node2");
  await until(
    cluster,
    "node2 has caught up",
    async () => (await statusOf(cluster, "node2")).sequence > load.receipts.length,
  );
  expect(await statusOf(cluster, "node2")).toMatchObject({ signs: false });
  // A node that signed again would meet its own earlier votes, and say a second time that it has stopped.
  expect(cluster.node("node2").output.match(/signs nothing/g)).toHaveLength(1);
  await rotate("node2");
  await allSign();
  await cluster.kill("node3");
  const last = success(await submit(cluster, "node2", { pay: "last" }));

  expect(last.sequence).toBe(load.receipts.length + 3 + 1);
  expect(new Set(load.receipts.map(({ sequence }) => sequence)).size).toBe(load.receipts.length);
  const verifier = new TextVerifier(readGenesis(cluster.genesis));
  for (const receipt of [load.receipts[0], load.receipts.at(-1), last]) {
    expect(await verifier.verify(new Blob([JSON.stringify(receipt)]).stream())).toMatchObject({ type: "entry" });
  }
}, 240_000);
