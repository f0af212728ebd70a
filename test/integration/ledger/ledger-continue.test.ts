/** The manual's steps for a closed ledger, with real processes, TLS, tokens and an SQS key. */
import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { ed25519Signer, newEd25519KeyPair } from "../../../src/node/io/crypto/ed25519.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { requestBytes } from "../../../src/core/pbft/statement.ts";
import { readGenesis } from "../../../src/node/server/features/ledger/genesis.ts";
import { success } from "../../support/cluster/node-client.ts";
import { LedgerSite } from "../../support/ledger/ledger-site.ts";
import { withoutParts } from "../../support/cluster/backup-file.ts";

const TEST_MS = 400_000;
const customer = newEd25519KeyPair();

const billing = (invoice: number): string => `client=billing&timestamp=${invoice}`;

/** The identity of a client that signs invoice 9 for the ledger in `keys`. */
function signedFor(site: LedgerSite, keys: string): string {
  const { clusterId } = readGenesis(site.path(keys, "genesis.json"));
  const signature = ed25519Signer(customer)(requestBytes(clusterId, 1, Buffer.from('{"invoice":9}')));
  return `public_key=${customer.publicKey.toHex()}&signature=${signature.toHex()}&timestamp=1`;
}

/** Submits an invoice until the node is available for it. */
function submit(site: LedgerSite, id: string, invoice: number, identity = billing(invoice)) {
  return site.until(`${id} answers for invoice ${invoice}`, async () => {
    const path = `/pbft/request?${identity}`;
    const reply = await site.client(id).call<{ sequence: number }>("POST", path, { body: { invoice } });
    return reply.status < 500 && reply;
  });
}

const entryOf = async (...inputs: Parameters<typeof submit>) => success(await submit(...inputs)).sequence;

async function found(site: LedgerSite, ...flags: string[]): Promise<void> {
  for (const id of site.ids) await site.start(id, ...site.keyFlags(id), ...flags);
  await site.ready(...site.ids);
}

async function backUpAndRestore(site: LedgerSite, keys: string): Promise<void> {
  await site.run("backup", site.path("backup"), "--force", ...site.at("node1"));
  await site.restore(site.path("backup"));
  await site.start("node1", ...site.keyFlags("node1", keys));
  await site.ready("node1");
}

/** @returns the command's output, and the flags that it prints for each node */
async function continueLedger(site: LedgerSite, from: string, to: string, id = "node1") {
  const output = await site.run("ledger", "continue", site.path(to), "--dir", site.path(from), ...site.at(id));
  const lines = [...output.stdout.matchAll(/^ {2}(node\d): (.*)$/gm)];
  return { ...output, flags: new Map(lines.map(([, node, flags]) => [node!, flags!.split(" ")])) };
}

async function restartWith(site: LedgerSite, flags: ReadonlyMap<string, string[]>): Promise<void> {
  for (const [id, printed] of flags) await site.start(id, ...printed);
  await site.ready(...flags.keys());
}

/**
 * Appends entries until a checkpoint has passed. Otherwise the other validators would show a replaced one a vote that
 * it cast since the last checkpoint, and it would stop signing.
 */
async function passCheckpoint(site: LedgerSite): Promise<void> {
  for (let i = 1; i <= limits.checkpointEvery; i++) await entryOf(site, "node1", 100 + i);
}

async function verify(site: LedgerSite, receipt: unknown, keys: string): Promise<void> {
  writeFileSync(site.path("receipt.json"), JSON.stringify(receipt));
  await site.run("ledger", "verify", site.path("receipt.json"), "--genesis", site.path(keys, "genesis.json"));
}

const change = (site: LedgerSite, ...inputs: string[]) =>
  site.until(inputs.join(" "), async () => (await site.attempt("cluster", ...inputs, ...site.at("node1"))).code === 0);

test(
  "the printed flags keep the certificate, the access file and the SQS key",
  async () => {
    await using site = await LedgerSite.create();
    await found(site);
    await backUpAndRestore(site, "keys");
    const credentials = async () => success(await site.client("node1").call("GET", "/sqs/credentials"));
    const before = await credentials();
    for (const [from, to] of [
      ["keys", "keys2"],
      ["keys2", "keys3"],
    ] as const) {
      const { flags } = await continueLedger(site, from, to);
      await restartWith(site, new Map([["node1", flags.get("node1")!]]));
      expect(await credentials()).toEqual(before);
      expect(readFileSync(site.path(to, "access.json"))).toEqual(readFileSync(site.path("keys", "access.json")));
    }
    await site.run("certs", "renew", "--dir", site.path("keys3"));
  },
  TEST_MS,
);

test(
  "a retry gets the earlier entry's receipt across two successors, through every node (rule P8)",
  async () => {
    await using site = await LedgerSite.create();
    const ownFiles = (id: string) => ["--tls", site.path("keys", `${id}.tls.pem`)];
    await found(site);
    const first = await entryOf(site, "node1", 1);
    const signed = await entryOf(site, "node1", 9, signedFor(site, "keys"));

    await backUpAndRestore(site, "keys");
    // node2 and node3 would revive the former cluster if they were started from their old data.
    expect((await continueLedger(site, "keys", "keys2")).stderr).toMatch(/does not have node2, node3.* Never start/);
    await site.start("node1", ...site.keyFlags("node1", "keys2"), ...ownFiles("node1"));
    for (const id of ["node2", "node3"]) await site.join(id, ...site.keyFlags(id, "keys2"), ...ownFiles(id));
    expect(await entryOf(site, "node1", 1)).toBe(first);
    const second = await entryOf(site, "node1", 2);
    expect(second).toBeGreaterThan(signed);

    await backUpAndRestore(site, "keys2");
    await restartWith(site, new Map([...(await continueLedger(site, "keys2", "keys3")).flags].slice(0, 1)));
    for (const id of ["node2", "node3"]) await site.join(id, ...site.keyFlags(id, "keys3"));
    for (const id of site.ids) {
      expect([await entryOf(site, id, 1), await entryOf(site, id, 2)]).toEqual([first, second]);
      for (const keys of ["keys", "keys3"]) expect(await entryOf(site, id, 9, signedFor(site, keys))).toBe(signed);
    }
    const receipt = success(await submit(site, "node3", 1));
    for (const keys of ["keys", "keys2", "keys3"]) await verify(site, receipt, keys);
    expect((await submit(site, "node1", 7, billing(1))).body.error).toMatchObject({
      code: "timestamp_reused",
      details: { sequence: first },
    });
    expect((await submit(site, "node1", 9, signedFor(site, "keys2"))).body.error.code).toBe("bad_signature");
    expect(await entryOf(site, "node3", 3)).toBeGreaterThan(second);
  },
  TEST_MS,
);

test(
  "a replaced validator stays silent under a successor with read-only keys, until its key is rotated (rule P5)",
  async () => {
    await using site = await LedgerSite.create();
    const flagsOf = (id: string) => [...site.keyFlags(id, "keys2"), "--tls", site.path("keys", `${id}.tls.pem`)];
    await found(site);
    await backUpAndRestore(site, "keys");
    await continueLedger(site, "keys", "keys2");
    await site.start("node1", ...flagsOf("node1"));
    for (const id of ["node2", "node3"]) await site.join(id, ...flagsOf(id));
    await entryOf(site, "node3", 1);

    await site.destroy("node3");
    await change(site, "replace", "node3");
    await passCheckpoint(site);
    await site.join("node3", ...flagsOf("node3"));
    const sequence = await entryOf(site, "node3", 2);
    await site.until("node3 follows", async () => (await site.status("node3")).sequence >= sequence);
    const { signs, notices } = await site.status("node3");
    expect([signs, notices[0]]).toEqual([false, expect.stringContaining("ledger rotate")]);

    await site.run("ledger", "rotate", "node3", "--dir", site.path("keys2"), ...site.at("node1"));
    await site.until("node3 signs", async () => (await site.status("node3")).signs);
  },
  TEST_MS,
);

test(
  "a replaced validator stays silent if it joins without its keys and gets them later (rule P5)",
  async () => {
    await using site = await LedgerSite.create();
    await found(site, "--log-level", "debug");
    await site.until("node3 has claimed its key", async () => site.logOf("node3").includes("recorded the use"));
    const sequence = await entryOf(site, "node3", 1);
    await site.destroy("node3");
    await change(site, "replace", "node3");
    await passCheckpoint(site);
    await site.join("node3", "--tls", site.path("keys", "node3.tls.pem"));
    await site.start("node3", ...site.keyFlags("node3"));
    await site.until("node3 follows", async () => (await site.status("node3")).sequence >= sequence);
    expect((await site.status("node3")).signs).toBe(false);
  },
  TEST_MS,
);

test(
  "the ledger goes on after two of its three validators were removed from the cluster",
  async () => {
    await using site = await LedgerSite.create();
    await found(site);
    const first = await entryOf(site, "node3", 1);
    await site.until("node1 has the entry", async () =>
      success(await site.client("node1").call("GET", `/pbft/log/${first}`)),
    );
    for (const id of ["node3", "node2"]) await change(site, "remove", id, "--accept-loss");
    await site.destroy("node2", "node3");

    const { flags, stderr } = await continueLedger(site, "keys", "keys2");
    expect([...flags.keys()]).toEqual(["node1"]);
    expect(stderr).toMatch(/node2, node3.* may have later entries/);
    await restartWith(site, flags);
    const retried = success(await submit(site, "node1", 1));
    expect(retried).toMatchObject({ sequence: first, certificate: { node: "node3" } });
    for (const receipt of [retried, success(await submit(site, "node1", 2))]) await verify(site, receipt, "keys2");
  },
  TEST_MS,
);

test(
  "after a restore from an export, joining nodes get the entries, and continue warns of nodes that may have more",
  async () => {
    await using site = await LedgerSite.create();
    await found(site);
    // Without a checkpoint, a replica accepts only one window of batches.
    let last = 0;
    for (let invoice = 1; invoice <= limits.maxBatchesAhead + 6; invoice++)
      last = await entryOf(site, "node1", invoice);
    await site.run("backup", site.path("backup"), ...site.at("node1"));
    writeFileSync(site.path("backup"), withoutParts(readFileSync(site.path("backup"))));
    writeFileSync(site.path("export"), (await site.run("ledger", "export", ...site.at("node1"))).stdout);
    const exported = ["--ledger", site.path("export"), "--genesis", site.path("keys", "genesis.json")];
    await site.restore(site.path("backup"), ...exported);
    await site.start("node1", ...site.keyFlags("node1"));
    await site.join("node2", ...site.keyFlags("node2"));
    for (const sequence of [1, last]) {
      const read = async () => success(await site.client("node2").call("GET", `/pbft/log/${sequence}`));
      await verify(site, await site.until(`node2 has entry ${sequence}`, read), "keys");
    }

    await site.join("node3", "--tls", site.path("keys", "node3.tls.pem"));
    for (const id of ["node1", "node2"]) await site.stop(id);
    await site.start("node3", ...site.keyFlags("node3"));
    await site.start("node2", "--tls", site.path("keys", "node2.tls.pem"));
    await site.ready("node2", "node3");
    const short = await continueLedger(site, "keys", "short", "node3");
    expect(short.stderr).toMatch(/keeps no entries.*node1, node2.* may have later entries/s);
    const refused = await site.attempt(...site.serveInputs("node1", ...short.flags.get("node1")!));
    expect([refused.code, refused.stderr]).toEqual([78, expect.stringMatching(/continue.* again.*replace/)]);

    for (const id of ["node1", "node2"]) await site.start(id, ...site.keyFlags(id));
    await site.ready("node1", "node2");
    const whole = await continueLedger(site, "keys", "keys2", "node3");
    expect(whole.stderr).toBe("");
    await restartWith(site, whole.flags);
    expect(await entryOf(site, "node3", limits.maxBatchesAhead + 6)).toBe(last);
    expect(await entryOf(site, "node3", 1_000)).toBeGreaterThan(last);
  },
  TEST_MS,
);
