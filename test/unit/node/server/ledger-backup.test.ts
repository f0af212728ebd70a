/** The ledger in a backup, after a restore, and on its way to a node that lacks it. */
import { afterAll, describe, expect, test } from "bun:test";
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { LedgerHost, type LedgerHostDependencies } from "../../../../src/node/engine/ledger/ledger-host.ts";
import { RecordLog } from "../../../../src/node/engine/ledger/record-log.ts";
import type { JoinedFlush } from "../../../../src/node/engine/loop-component.ts";
import type { PeerMessage } from "../../../../src/node/engine/peer-messages.ts";
import {
  Ed25519Checker,
  Ed25519Checks,
  ed25519Signer,
  newEd25519KeyPair,
} from "../../../../src/node/io/crypto/ed25519.ts";
import { FileVolume } from "../../../../src/node/io/disk/file-volume.ts";
import { SqliteLedger } from "../../../../src/node/io/sqlite/ledger.ts";
import { changeBytes } from "../../../../src/core/ledger/validator-sets.ts";
import { Verifier } from "../../../../src/core/ledger/verify.ts";
import { requestBytes } from "../../../../src/core/pbft/statement.ts";
import type { PbftRequest } from "../../../../src/core/pbft/types.ts";
import { auditParts, holdLedger } from "../../../../src/node/server/features/backup/backup-parts.ts";
import { genesisOf, writeGenesis } from "../../../../src/node/server/features/ledger/genesis.ts";
import { decodeLoggedBatch, encodeLoggedBatch } from "../../../../src/node/server/features/ledger/ledger-copy.ts";
import { PastLedgers } from "../../../../src/node/server/features/ledger/past-ledgers.ts";
import { sha256 } from "../../../../src/node/server/features/ledger/sha256.ts";
import { LedgerTexts } from "../../../../src/node/server/features/ledger/texts.ts";
import { BACKUP_FORMAT, type BackupPart, BackupWriter } from "../../../../src/core/wal/backup-format.ts";
import type { SegmentedLog } from "../../../../src/core/wal/log.ts";
import { openLog } from "../../../../src/core/wal/open-log.ts";
import { patch } from "../../../planted/patch.ts";
import { cli } from "../../../support/cli/cli-context.ts";
import { backupHead, joined, snapshotOf } from "../../../support/cluster/backup-file.ts";
import { commandEntries, registration, threeNodes, servedMachine } from "../../../support/cluster/node-data.ts";
import { LedgerHosts } from "../../../support/ledger/ledger-hosts.ts";
import { requestOf } from "../../../support/ledger/pbft-cluster.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";
import { contentOf } from "../../core/locks/snapshots.ts";

const root = temporaryDirectory();
afterAll(() => root[Symbol.dispose]());
let names = 0;
const newPath = (): string => join(root.path, String(++names));

function fileWith(content: string | Uint8Array): string {
  const path = newPath();
  writeFileSync(path, content);
  return path;
}

/** Entry 3 changes the validators, and the last entries follow a checkpoint. */
const LAST = 22;
const hosts = new LedgerHosts(2);
const genesis = genesisOf(hosts.genesisFile, "genesis");
const genesisFile = fileWith(JSON.stringify(hosts.genesisFile));
const { host } = hosts.node(0);
for (let entry = 1; entry <= LAST; entry++) {
  host.submit(entry === 3 ? rotation() : requestOf(`{"entry":${entry}}`, entry), () => {});
  hosts.until("the entry is certified", () => host.archive.prove(entry) !== undefined);
}

function rotation(): PbftRequest {
  hosts.newKeys.push(newEd25519KeyPair());
  const keys = [hosts.newKeys[0]!.publicKey, genesis.keys[0]!];
  const operation = changeBytes({ replaces: 1, nodes: ["node2", "node1"], keys });
  const signature = ed25519Signer(hosts.operator)(requestBytes(genesis.clusterId, 1, operation));
  return { client: { type: "signed", publicKey: hosts.operator.publicKey, signature }, timestamp: 1, operation };
}

const audit = newPath();
mkdirSync(audit);
writeFileSync(join(audit, "00000002.jsonl"), "lines\n");
const ledgerParts = [...(await holdLedger({ genesis, host, past: undefined }, console))];
const whole = backupWith([...ledgerParts, ...auditParts("node2", audit)]);

function backupWith(parts: readonly BackupPart[]): Uint8Array<ArrayBuffer> {
  const machine = servedMachine();
  for (const entry of commandEntries(1, 4, [registration])) machine.apply(entry, () => {});
  const [writer, content] = [new BackupWriter(), contentOf(machine)];
  const pieces = [
    writer.head({ ...backupHead, groups: 1, format: BACKUP_FORMAT }),
    writer.group(0, snapshotOf(content, { index: 1, term: 4, configuration: threeNodes })),
    writer.content(content),
  ];
  return joined([...pieces, ...parts.map((part) => writer.part(part)), writer.end()]).slice();
}

async function restored(...inputs: string[]): Promise<string> {
  const data = newPath();
  expect(await cli(["restore", ...inputs, "--data", data])).toMatchObject({ code: 0, stderr: "" });
  return data;
}

const verifier = new Verifier(genesis, { sha256, isSigned: new Ed25519Checker().isSigned });

/** Runs a restored directory's replica with its old key, and with no other reason to be silent. */
async function expectServedAndSilent(data: string): Promise<void> {
  const volume = new FileVolume(join(data, "wal"));
  const log = await new Promise<SegmentedLog>((resolve, reject) => {
    openLog(volume, { identity: () => 1 }, (error, opened) => (opened === undefined ? reject(error) : resolve(opened)));
  });
  const store = new SqliteLedger(join(data, "ledger.db"), genesis.clusterId, sha256);
  const engine = {
    log,
    disk: { state: "ok", take: () => true },
    features: {},
    wakeComponents() {},
  };
  let signatures = 0;
  const signerOf = () => () => (signatures++, new Uint8Array(64));
  const again = new LedgerHost(
    { ...host.settings, signerOf },
    {
      engine: engine as unknown as LedgerHostDependencies["engine"],
      validators: new Map(),
      nodes: () => new Map(),
      clock: { monotonicMs: () => 0, wallMs: () => 0 },
      store,
      checks: new Ed25519Checks(),
      maySign: () => true,
    },
  );
  again.submit(requestOf('{"entry":"fork"}', 100), () => {});
  again.joinFlush({ records: [], written: [] } satisfies JoinedFlush, 100);
  const flaws = Array.from({ length: LAST }, (_, i) => verifier.flawOf(again.archive.prove(i + 1)!));
  store.close();
  await volume.close();
  expect(flaws.filter((flaw) => flaw !== undefined)).toEqual([]);
  expect({ signatures, signs: again.signs, sequence: again.sequence }).toEqual({
    signatures: 0,
    signs: false,
    sequence: LAST,
  });
}

describe("mufakat restore --check", () => {
  test("verifies the ledger of a backup on standard input, and writes nothing", async () => {
    const before = readdirSync(root.path);
    const inputs = ["restore", "-", "--check", "--json", "--genesis", genesisFile, "--data", newPath()];
    const { code, stdout } = await cli(inputs, { input: () => new Blob([whole]).stream() });
    const ledger = { cluster_id: genesis.clusterId, sequence: LAST };
    expect([code, JSON.parse(stdout)]).toMatchObject([0, { valid: true, ledger, audit_logs: ["node2"] }]);
    expect(readdirSync(root.path)).toEqual(before);
  });

  const last = decodeLoggedBatch(ledgerParts[LAST]!.bytes);
  const forged = { ...last, results: [{ ...last.results[0]!, result: Buffer.from("{}") }] };
  const stranger = writeGenesis(newPath(), "test", new Map([["node1", { host: "127.0.0.1", port: 1 }]]));
  const strangerPart = { kind: "genesis", bytes: Buffer.from(JSON.stringify(stranger.file)) } as const;
  test.each([
    ["is truncated in its ledger", whole.subarray(0, -2_000), "truncated"],
    ["has a changed bit", whole.with(-2_000, whole.at(-2_000)! ^ 1), "is damaged"],
    ["lacks a batch", backupWith(ledgerParts.toSpliced(2, 1)), "batch 2 is out of order"],
    [
      "has a forged result",
      backupWith(ledgerParts.with(LAST, { kind: "batch", bytes: encodeLoggedBatch(forged) })),
      "result",
    ],
    ["has batches of other keys", backupWith(ledgerParts.with(0, strangerPart)), "batch 1 is not signed"],
    ["names a path as a node", backupWith([...auditParts("../node2", audit)]), "invalid node name"],
    ["is of another ledger", backupWith([strangerPart]), "holds the ledger of another genesis"],
    ["has no ledger", backupWith([]), "holds no ledger"],
  ])("and restore refuse a backup that %s, and leave no directory", async (_name, bytes, message) => {
    const inputs = ["restore", fileWith(bytes), "--genesis", genesisFile, "--data", newPath()];
    for (const flags of [["--check"], []]) {
      expect(await cli([...inputs, ...flags])).toMatchObject({ code: 65, stderr: expect.stringContaining(message) });
    }
    expect(existsSync(inputs.at(-1)!)).toBe(false);
  });
});

describe("a restored replica", () => {
  test("proves every entry and signs nothing (rule P5)", async () => {
    const data = await restored(fileWith(whole));
    await expectServedAndSilent(data);
    expect(readFileSync(join(data, "restored/node2/audit/00000002.jsonl"), "utf8")).toBe("lines\n");
  });

  test("that signs is found when that fault is planted", async () => {
    const forgetsSilence = patch(RecordLog.prototype, Reflect.get(RecordLog.prototype, "append"), (original) => {
      return function append(records) {
        return original.call(
          this,
          records.filter(({ type }) => type !== "silenced"),
        );
      };
    });
    const undo = forgetsSilence.apply();
    const data = await restored(fileWith(whole)).finally(undo);
    await expect(expectServedAndSilent(data)).rejects.toThrow(/"signs".*true/);
  });

  test("is whole after a restore that was killed and run again", async () => {
    const data = await restored(fileWith(whole));
    renameSync(join(data, "VERSION"), join(data, "unfinished"));
    expect((await cli(["restore", fileWith(whole), "--data", data])).code).toBe(0);
    await expectServedAndSilent(data);
    expect(readFileSync(join(data, "restored/node2/audit/00000002.jsonl"), "utf8")).toBe("lines\n");
  });

  test("takes its entries from an export if the backup has none", async () => {
    const texts = new LedgerTexts(genesis.nodes, host.sets);
    const lines = Array.from({ length: LAST }, (_, i) => JSON.stringify(texts.batch(host.archive.find(i + 1)!)));
    const flags = (text: string) => ["--genesis", genesisFile, "--ledger", fileWith(text)];
    await expectServedAndSilent(await restored(fileWith(backupWith([])), ...flags(lines.join("\n"))));
    const broken = await cli(["restore", fileWith(backupWith([])), "--check", ...flags(lines.slice(1).join("\n"))]);
    expect(broken).toMatchObject({ code: 65, stderr: expect.stringContaining("--ledger") });
  });
});

test("the receipt of an entry that a restore lost is not called a forgery under the successor", async () => {
  const [cut, successor] = [{ sequence: 1, batch: 1, chainHash: "0".repeat(64) }, newPath()];
  const nodes = new Map([["node1", { host: "127.0.0.1", port: 1 }]]);
  writeGenesis(successor, "test", nodes, { genesis, ledgerEnd: cut, runsIn: "", operator: hosts.operator });
  const receipt = new LedgerTexts(genesis.nodes, host.sets).certificate(host.archive.prove(LAST)!);
  const inputs = ["ledger", "verify", fileWith(JSON.stringify(receipt)), "--genesis", join(successor, "genesis.json")];
  expect(await cli(inputs)).toMatchObject({ code: 65, stderr: expect.stringContaining("from another ledger") });
});

test("a node fetches an earlier ledger past a peer that lies, and proves its entries against the cut", async () => {
  const cut = { sequence: LAST, batch: LAST, chainHash: host.archive.newest!.outcome.chainHash };
  const nodes = new Map([["node1", { host: "127.0.0.1", port: 1 }]]);
  const successor = writeGenesis(newPath(), "test", nodes, {
    genesis,
    ledgerEnd: cut,
    runsIn: "",
    operator: hosts.operator,
  });
  const sent: { readonly to: number; readonly payload: Uint8Array }[] = [];
  const warnings: string[] = [];
  let nowMs = 0;
  const open = (directory: string): PastLedgers => {
    mkdirSync(directory, { recursive: true });
    const engine = {
      send: (to: number, message: PeerMessage) => void (message.type === "pastLedger" && sent.push({ to, ...message })),
      wakeComponents() {},
      isConnected: () => true,
      features: { knows: () => true },
    };
    const log = { info() {}, warn: (_fields: unknown, text: string) => void warnings.push(text) };
    const validators = new Map([1, 2].map((peer) => [peer, true]));
    return new PastLedgers(directory, successor, { engine, validators, log, monotonicMs: () => (nowMs += 1_000) });
  };
  const [full, directory] = [open(await restored(fileWith(whole))), newPath()];
  const empty = open(directory);
  for (const isLiar of [true, false]) {
    expect(empty.of(1)?.archive).toBeUndefined();
    empty.tick();
    const { to, payload } = sent.pop()!;
    full.receive(3, payload);
    const answer = sent.pop()!.payload;
    empty.receive(to, isLiar ? answer.with(-1, answer.at(-1)! ^ 1) : answer);
  }
  expect(warnings).toEqual([expect.stringContaining("cannot copy the earlier ledger")]);
  for (const each of [full, empty]) each.close();

  const restarted = open(directory);
  const archive = restarted.of(LAST)!.archive!;
  for (const sequence of [1, 3, LAST]) {
    const proof = archive.prove(sequence, archive.newest, true)!;
    expect([verifier.flawOf(proof), proof.executed.outcome.chainHash]).toEqual([undefined, cut.chainHash]);
  }
  expect(restarted.of(LAST + 1)).toBeUndefined();
  restarted.close();
});
