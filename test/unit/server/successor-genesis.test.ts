import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { newEd25519KeyPair } from "../../../src/io/crypto/ed25519.ts";
import {
  genesisOf,
  type LedgerGenesis,
  predecessorsOf,
  readSecrets,
  writeGenesis,
} from "../../../src/server/ledger/genesis.ts";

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
