import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { longestClosed, type Validator } from "../../../src/cli/commands/ledger-continue.ts";
import { newEd25519KeyPair } from "../../../src/io/crypto/ed25519.ts";
import { distrust } from "../../../src/server/audit/keys.ts";
import {
  genesisOf,
  type LedgerGenesis,
  predecessorsOf,
  readLedgerIdentity,
  readSecrets,
  writeGenesis,
} from "../../../src/server/ledger/genesis.ts";
import { markUsed } from "../../../src/server/ledger/key-use.ts";
import { Silence } from "../../../src/server/ledger/silence.ts";

const root = mkdtempSync(join(tmpdir(), "mufakat-successor-"));
afterAll(() => rmSync(root, { recursive: true }));
const nodes = new Map(["a", "b"].map((node) => [node, { host: "127.0.0.1", port: 1 }]));
const operatorIn = (name: string) => readSecrets(join(root, name, "operator.secrets.json")).keys;

function successor(name: string, genesis: LedgerGenesis, sequence: number, operator = operatorIn("first")) {
  const cut = { sequence, batch: 3, chainHash: "ab".repeat(32) };
  return writeGenesis(join(root, name), "test", nodes, { genesis, cut, runsIn: name, operator });
}

const first = writeGenesis(join(root, "first"), "test", nodes);
const second = successor("second", first, 7);

test("a successor has new keys, and embeds every earlier genesis with its cut", () => {
  const third = successor("third", second, 9, operatorIn("second"));
  expect(third.sequenceBefore).toBe(9);
  expect(predecessorsOf(third)).toMatchObject([
    { genesis: first, cut: { sequence: 7 }, runsIn: "second" },
    { genesis: second, cut: { sequence: 9 }, runsIn: "third" },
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
  const silence = new Silence(identity, control, false, "cluster");
  expect(silence.maySign()).toBeUndefined();
  control.appliedIndex = 1;
  expect([silence.maySign(), silence.reason]).toEqual([false, expect.stringContaining("ledger rotate")]);
  control.restoredAtMs = Date.UTC(3000);
  expect([silence.maySign(), silence.reason]).toEqual([false, expect.stringContaining("ledger continue")]);
});

test("ledger continue does not count on a convicted validator, whatever that one says of itself", () => {
  const validators = ["a", "b", "wiped", "liar"];
  const asked = (convicted: readonly string[]): Validator[] =>
    validators.map((node) => {
      const common = { cluster_id: first.clusterId, validators, quorum_size: 3, batch: 1, notices: [] };
      const own = { node_id: node, signs: node !== "wiped", byzantine_nodes: node === "liar" ? [] : convicted };
      return { status: { ...common, ...own } } as unknown as Validator;
    });
  expect(() => longestClosed(asked([]), first)).toThrow("may still sign");
  expect(longestClosed(asked(["liar"]), first).status.node_id).toBe("a");
});
