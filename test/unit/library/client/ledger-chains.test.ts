/** The client and the command follow changes of validators (rule P6) and a successor genesis in the same way. */
import { afterAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import type { MufakatError } from "../../../../src/library/client/errors.ts";
import { verifyReceipt } from "../../../../src/library/client/ledger/receipt.ts";
import { type Ed25519KeyPair, ed25519Signer, newEd25519KeyPair } from "../../../../src/node/io/crypto/ed25519.ts";
import { encodeUtf8 } from "../../../../src/core/kernel/utf8.ts";
import { requestBytes } from "../../../../src/core/pbft/statement.ts";
import { readAnchors } from "../../../../src/node/server/features/audit/anchors.ts";
import type { Continued } from "../../../../src/node/server/features/ledger/genesis.ts";
import { NotProvenError, TextVerifier } from "../../../../src/node/server/features/ledger/verify-text.ts";
import { WrittenLedger } from "../../../support/ledger/written-ledger.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";

const folder = temporaryDirectory();
afterAll(() => folder[Symbol.dispose]());
const newLedger = (count = 4, continued?: Continued) =>
  new WrittenLedger(join(folder.path, crypto.randomUUID()), count, continued);
const streamOf = (text: string) => new Blob([text]).stream();
const verify = ({ genesis }: WrittenLedger, text: string) => new TextVerifier(genesis, true).verify(streamOf(text));

/** Whether the document is valid, after checking that the client and the command agree. */
async function isValid(ledger: WrittenLedger, document: object): Promise<boolean> {
  const text = JSON.stringify(document);
  const ends = await Promise.allSettled([
    verifyReceipt(text, JSON.stringify(ledger.genesis.file)),
    verify(ledger, text),
  ]);
  const [client, command] = ends.map((end) => {
    if (end.status === "fulfilled") return true;
    if (end.reason instanceof NotProvenError || (end.reason as MufakatError).code === "bad_proof") return false;
    throw end.reason;
  });
  expect(client).toBe(command);
  return client === true;
}

describe("a chain of changes", () => {
  const ledger = newLedger();
  const batches = [ledger.append()];
  const edits: Record<string, boolean>[] = [{ node3: true }, { node5: true }, { node1: false }];
  for (const edit of edits) batches.push(ledger.change(edit), ledger.append());
  const last = ledger.certificate(7);
  const [one, two, three] = last.changes!;

  test("proves every entry with the first genesis, also against the history of a later set", async () => {
    for (const batch of batches) {
      expect(await isValid(ledger, ledger.certificate(batch))).toBe(true);
      expect(await isValid(ledger, ledger.certificate(batch, 7))).toBe(true);
    }
    expect(await verify(ledger, ledger.log)).toEqual({ type: "log", batches: 7, entries: 7 });
    expect(last.commit.signatures.map(({ node }) => node)).toEqual(["node2", "node3", "node4", "node5"]);
    expect(ledger.certificate(2)).not.toHaveProperty("changes");
  });

  test.each<[string, unknown]>([
    ["removed", undefined],
    ["emptied", []],
    ["without its first change", [two, three]],
    ["without its second change", [one, three]],
    ["without its last change", [one, two]],
    ["reordered", [one, three, two]],
    ["with a change twice", [one, one, two, three]],
    ["with an ordinary entry", [ledger.certificate(1), one, two, three]],
    ["with a nested chain", [one, ledger.certificate(4), three]],
    [
      "with too few signatures",
      [{ ...one, commit: { ...one!.commit, signatures: one!.commit.signatures.slice(2) } }, two, three],
    ],
    ["with another validator", JSON.parse(JSON.stringify(last.changes).replace('\\"node5', '\\"node6'))],
  ])("is refused if it is %s", async (_, changes) => {
    expect(await isValid(ledger, { ...last, changes })).toBe(false);
  });

  test("is refused where the entry does not need it", async () => {
    expect(await isValid(ledger, { ...ledger.certificate(1), changes: [one] })).toBe(false);
  });

  test("proves evidence against a later key, and against no other", async () => {
    const vote = (digest: string) => {
      const { signature } = ledger.signatures(ledger.present, { type: "commit", view: 0, number: 9, digest })[3]!;
      return { type: "commit", view: 0, batch: 9, digest, signature: signature.toHex() };
    };
    const evidence = { node: "node5", first: vote("aa".repeat(32)), second: vote("bb".repeat(32)) };
    const text = (set: number): string => {
      const { genesis, changes } = ledger;
      return JSON.stringify({
        cluster_id: genesis.clusterId,
        evidence: [{ ...evidence, validator_set: set }],
        changes,
      });
    };
    expect(await verify(ledger, text(4))).toEqual({ type: "evidence", liars: ["node5"] });
    for (const set of [3, 5]) await expect(verify(ledger, text(set))).rejects.toThrow("proves nothing");
  });
});

test.each<[string, (ledger: WrittenLedger) => number]>([
  [
    "a change that the operator did not sign",
    (ledger) => (ledger.change({ node3: true }, { signer: newEd25519KeyPair() }), ledger.append()),
  ],
  ["a change of another set", (ledger) => (ledger.change({ node3: true }, { replaces: 2 }), ledger.append())],
  [
    "a change that had no effect",
    (ledger) => (ledger.change({ node3: true }, { result: encodeUtf8("0") }), ledger.append()),
  ],
  ["a retired set past its boundary", (ledger) => (ledger.change({ node3: true }), ledger.append("{}", ledger.first))],
  [
    "a key that returns",
    (ledger) => {
      ledger.change({ node3: true });
      ledger.change({ node3: ledger.first.members.get("node3")! });
      return ledger.append();
    },
  ],
  [
    "a key that moves to another node",
    (ledger) => (ledger.change({ node3: false, node5: ledger.first.members.get("node3")! }), ledger.append()),
  ],
])("no receipt and no export verifies after %s", async (_, write) => {
  const ledger = newLedger();
  expect(await isValid(ledger, ledger.certificate(write(ledger)))).toBe(false);
  await expect(verify(ledger, ledger.log)).rejects.toThrow(NotProvenError);
});

test.each([1, 2, 3, 4, 5, 6, 7])("both need exactly a quorum of %d validators", async (count) => {
  const ledger = newLedger(count);
  const certificate = ledger.certificate(ledger.append());
  const quorum = [1, 2, 2, 3, 4, 4, 5][count - 1]!;
  const withFirst = (field: "commit" | "executed", signers: number) =>
    isValid(ledger, {
      ...certificate,
      [field]: { ...certificate[field], signatures: certificate[field].signatures.slice(0, signers) },
    });
  const oneHonest = Math.floor((count - 1) / 3) + 1;
  expect([await withFirst("commit", quorum), await withFirst("commit", quorum - 1)]).toEqual([true, false]);
  expect([await withFirst("executed", oneHonest), await withFirst("executed", oneHonest - 1)]).toEqual([true, false]);
});

test("an export gives a node's keys, and its anchors under the key of their time", async () => {
  const ledger = newLedger();
  const anchor = (keys: Ed25519KeyPair, seq: number): void => {
    const operation = encodeUtf8(JSON.stringify({ audit: { seq, hash: "00".repeat(32) } }));
    const signature = ed25519Signer(keys)(requestBytes(ledger.genesis.clusterId, 1, operation));
    const client = { type: "signed", publicKey: keys.publicKey, signature } as const;
    ledger.write({ client, timestamp: 1, operation }, encodeUtf8("0"), ledger.present);
  };
  const old = ledger.first.members.get("node3")!;
  const fresh = newEd25519KeyPair();
  anchor(old, 1);
  ledger.change({ node3: fresh });
  anchor(fresh, 2);
  anchor(old, 3);
  expect(await readAnchors(streamOf(ledger.log), ledger.genesis, "node3")).toMatchObject({
    keys: [old.publicKey.toHex(), fresh.publicKey.toHex()],
    anchors: [{ seq: 2 }],
    retired: [{ seq: 1 }],
  });
});

describe("a successor genesis", () => {
  const first = newLedger();
  first.append();
  first.change({ node1: false });
  first.append();
  const logUpToCut = first.log;
  const second = newLedger(4, first.end);
  const pastTheCut = first.certificate(first.append('{"lost":true}'));
  second.change({ node2: true });
  second.append();
  const third = newLedger(4, second.end);
  third.append();

  test("is the only one that proves new entries", async () => {
    const certificate = second.certificate(2);
    expect([certificate.sequence, await isValid(second, certificate)]).toEqual([5, true]);
    expect(await isValid(first, certificate)).toBe(false);
    expect(await verify(second, second.log)).toEqual({ type: "log", batches: 2, entries: 2 });
    await expect(verify(first, second.log)).rejects.toThrow(NotProvenError);
  });

  test("proves earlier entries only against their cut", async () => {
    for (const ledger of [first, second, third]) expect(await isValid(ledger, first.certificate(1, 3))).toBe(true);
    expect(await isValid(third, second.certificate(1, 2))).toBe(true);
    for (const old of [first.certificate(1), pastTheCut]) {
      expect([await isValid(first, old), await isValid(second, old)]).toEqual([true, false]);
    }
    expect(await verify(third, logUpToCut)).toMatchObject({ entries: 3 });
    await expect(verify(third, first.log)).rejects.toThrow("does not end where that file says");
  });

  test.each(['"sequence":3', '"runs_in":"restored"', first.operator.publicKey.toHex()])(
    "cannot be used once %s was changed",
    async (part) => {
      const text = JSON.stringify(second.genesis.file).replace(
        part,
        part.replace(/\w(?="?$)/, (last) => (last === "1" ? "2" : "1")),
      );
      await expect(verifyReceipt(second.certificate(2), text)).rejects.toThrow("does not match its contents");
    },
  );
});
