import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { lossWarnings } from "../../../../src/cli/commands/ledger-continue.ts";
import { carryFiles } from "../../../../src/node/server/features/ledger/carry-files.ts";
import { closedLedger, type Validator } from "../../../../src/cli/commands/ledger/closed-ledger.ts";
import type { ClusterStatus } from "../../../../src/cli/support/cluster/cluster-client.ts";
import { newEd25519KeyPair } from "../../../../src/node/io/crypto/ed25519.ts";
import { distrust } from "../../../../src/node/server/features/audit/keys.ts";
import {
  genesisOf,
  type LedgerGenesis,
  predecessorsOf,
  readLedgerIdentity,
  readSecrets,
  writeGenesis,
} from "../../../../src/node/server/features/ledger/genesis.ts";
import { markUsed } from "../../../../src/node/server/features/ledger/key-use.ts";
import { CLOSED, SigningPolicy } from "../../../../src/node/server/features/ledger/silence.ts";
import { PRIVATE_MODE } from "../../../support/storage/file-modes.ts";

const root = mkdtempSync(join(tmpdir(), "mufakat-successor-"));
afterAll(() => rmSync(root, { recursive: true }));
const nodes = new Map(["a", "b"].map((node) => [node, { host: "127.0.0.1", port: 1 }]));
const operatorIn = (name: string) => readSecrets(join(root, name, "operator.secrets.json")).keys;

function successor(name: string, genesis: LedgerGenesis, sequence: number, operator = operatorIn("first")) {
  const cut = { sequence, batch: 3, chainHash: "ab".repeat(32) };
  return writeGenesis(join(root, name), "test", nodes, { genesis, ledgerEnd: cut, runsIn: name, operator });
}

const first = writeGenesis(join(root, "first"), "test", nodes);
const second = successor("second", first, 7);

test("a successor has new keys, and embeds every earlier genesis with its cut", () => {
  const third = successor("third", second, 9, operatorIn("second"));
  expect(third.sequenceBefore).toBe(9);
  expect(predecessorsOf(third)).toMatchObject([
    { genesis: first, ledgerEnd: { sequence: 7 }, runsIn: "second" },
    { genesis: second, ledgerEnd: { sequence: 9 }, runsIn: "third" },
  ]);
  const keys = [first, second, third].flatMap((genesis) => [...genesis.keys, genesis.operatorKey]);
  expect(new Set(keys.map((key) => key.toHex())).size).toBe(9);
});

test("a successor is refused if its cut, cluster or predecessor was changed, or another operator signed it", () => {
  const text = JSON.stringify(second.file);
  const edits = [
    ['"sequence":7', '"sequence":8'],
    ['"batch":3', '"batch":2'],
    ["ab".repeat(32), "ac".repeat(32)],
    ['"second"', '"other"'],
    [first.keys[0]!.toHex(), "11".repeat(32)],
  ] as const;
  for (const [from, to] of edits) expect(() => genesisOf(JSON.parse(text.replace(from, to)), "g")).toThrow("changed");
  expect(() => successor("stranger", first, 7, newEd25519KeyPair())).toThrow("not signed by the operator");
});

test("an audit key that the successor's ledger does not know points to the earlier ledger", () => {
  const key = { type: "ledger", value: "11".repeat(32) } as const;
  expect(distrust(key, "a", { genesis: second, laterKeys: [] })).toContain("--earlier-ledger");
  expect(distrust(key, "a", { genesis: first, laterKeys: [] })).not.toContain("--earlier-ledger");
});

test("a node with a used key falls silent only once it can tell whether its ledger is closed", () => {
  const identity = readLedgerIdentity(join(root, "first/genesis.json"), join(root, "first/a.secrets.json"), "a");
  markUsed(identity.secretsPath, identity.keys.publicKey);
  const control = { appliedIndex: 0, restoredAtMs: 0 };
  const silence = new SigningPolicy(identity, control, false, "cluster");
  expect(silence.maySign()).toBeUndefined();
  control.appliedIndex = 1;
  expect([silence.maySign(), silence.reason]).toEqual([false, expect.stringContaining("ledger rotate")]);
  control.restoredAtMs = Date.UTC(3000);
  expect([silence.maySign(), silence.reason]).toEqual([false, expect.stringContaining("ledger continue")]);
});

const VALIDATORS = ["a", "b", "c", "d"];

function answer(node: string, changed: Partial<Validator["status"]> = {}, proven = 1): Validator {
  const common = { cluster_id: first.clusterId, validators: VALIDATORS, quorum_size: 3, batch: 1, sequence: 1 };
  const status = { ...common, node_id: node, signs: true, byzantine_nodes: [], notices: [], ...changed };
  return { status, proven } as unknown as Validator;
}

/** @param awaited the members that were replaced and have not joined again */
function membership(names: readonly string[], awaited: readonly string[] = [], learners = awaited): ClusterStatus {
  const members = names.map((node, i) => {
    return { node_id: node, replica: i + 1, role: learners.includes(node) ? "learner" : "voter" };
  });
  return { members, expected_nodes: awaited } as unknown as ClusterStatus;
}

test("ledger continue does not count on a convicted validator, whatever that one says of itself", () => {
  const asked = (convicted: readonly string[]): Validator[] =>
    VALIDATORS.map((node) => answer(node, { signs: node !== "c", byzantine_nodes: node === "d" ? [] : convicted }));
  expect(() => closedLedger(asked([]), membership(VALIDATORS), first)).toThrow("may still sign");
  expect(closedLedger(asked(["d"]), membership(VALIDATORS), first).source.status.node_id).toBe("a");
});

test("ledger continue waits for validators that are down, but not for removed or replaced ones", () => {
  const answers = [answer("a"), answer("b")];
  expect(() => closedLedger(answers, membership(VALIDATORS), first)).toThrow(/start c, d with .*cluster remove/);
  expect(closedLedger(answers, membership(["a", "b", "c"], ["c"]), first)).toMatchObject({
    successors: ["a", "b", "c"],
    absent: ["c", "d"],
  });
});

test("ledger continue counts on a learner that was not replaced, and on any node that signs", () => {
  const [two, three] = [
    ["a", "b"],
    ["a", "b", "c"],
  ].map((nodes) => nodes.map((node) => answer(node)));
  const learners = membership(VALIDATORS, [], ["c", "d"]);
  expect(() => closedLedger(three!, learners, first)).toThrow("may still sign");
  expect(() => closedLedger(two!, learners, first)).toThrow("start c, d with");
  // The node has joined after the members were listed.
  expect(() => closedLedger(three!, membership(VALIDATORS, ["c", "d"]), first)).toThrow("may still sign");
});

test("ledger continue keeps the longest proven ledger, and names each node that may have more", () => {
  const closed = { signs: false, notices: [CLOSED] };
  const answers = [answer("a", { ...closed, batch: 9, sequence: 9 }, 2), answer("b", { ...closed, sequence: 5 }, 5)];
  const { source, successors, absent } = closedLedger(answers, membership(["restored", "a", "b"]), first);
  expect([source.status.node_id, successors, absent]).toEqual(["b", VALIDATORS, ["restored", "c", "d"]]);
  expect(lossWarnings({ sequence: 5, batch: 5, chainHash: "" }, absent, answers)).toEqual([
    expect.stringMatching(/keeps the entries up to 5. restored, c, d did not answer/),
    expect.stringContaining("a lists entries up to 9"),
  ]);
  expect(lossWarnings({ sequence: 9, batch: 9, chainHash: "" }, ["c", "d"], answers, ["d"])).toEqual([
    expect.stringMatching(/ c did not answer.* start it/),
    expect.stringMatching(/does not have d,.* Never start/),
  ]);
});

test("ledger continue copies the files that a node needs with their modes, and reports one that it cannot read", () => {
  const [from, to] = [join(root, "first"), join(root, "second")];
  for (const name of ["a.tls.pem", "sqs.key", "admin.token"]) writeFileSync(join(from, name), name, { mode: 0o600 });
  writeFileSync(join(to, "sqs.key"), "own");
  mkdirSync(join(from, "access.json"));
  expect(carryFiles(from, to)).toEqual({ copied: ["a.tls.pem"], failed: ["access.json (EISDIR)"] });
  expect([statSync(join(to, "a.tls.pem")).mode & 0o777, readFileSync(join(to, "sqs.key"), "utf8")]).toEqual([
    PRIVATE_MODE,
    "own",
  ]);
});
