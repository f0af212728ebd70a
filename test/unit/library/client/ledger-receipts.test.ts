import { expect, spyOn, test } from "bun:test";
import type { MufakatError } from "../../../../src/library/client/errors.ts";
import type { Certificate } from "../../../../src/library/client/ledger/certificate.ts";
import { receiptOf, verifyReceipt } from "../../../../src/library/client/ledger/receipt.ts";
import { ed25519Signer, newEd25519KeyPair } from "../../../../src/node/io/crypto/ed25519.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { requestBytes } from "../../../../src/core/pbft/statement.ts";
import type { Client } from "../../../../src/core/pbft/types.ts";
import { NotProvenError, TextVerifier } from "../../../../src/node/server/features/ledger/verify-text.ts";
import { LedgerHosts } from "../../../support/ledger/ledger-hosts.ts";
import { signWithSmallR } from "../../../support/ledger/small-r-signer.ts";
import { fixedAndVariedSeeds, fixedSeeds } from "../../../support/seed.ts";

// With five validators the quorum is 4, not 2f+1 (rule P1).
const hosts = new LedgerHosts(5, { runs: true, bounds: { checkpointEvery: 2 } });
const server = new TextVerifier(hosts.genesis);
const keys = newEd25519KeyPair();

/** Varies the node, the kind of client and the encoding of the operation. */
async function append(at: number): Promise<Certificate> {
  const operation =
    at % 7 === 6 ? Uint8Array.of(at % 2 === 0 ? 0xff : 0x78) : Buffer.from(`{"at": [${at}], "to": "😀\ufffd"}`);
  const timestamp = 2 ** 52 + at;
  const signature = ed25519Signer(keys)(requestBytes(hosts.genesis.clusterId, timestamp, operation));
  const clients: Client[] = [
    { type: "vouched", name: "till\ufffd" },
    { type: "signed", publicKey: keys.publicKey, signature },
  ];
  const service = hosts.service(at % 4);
  const proof = await service.submit({ operation, client: clients[at % 3], timestamp });
  return service.texts.certificate(proof) as Certificate;
}

const certificates: Certificate[] = [];
for (const size of [1, 19, 2, 5, 1]) {
  certificates.push(...(await Promise.all(Array.from({ length: size }, (_, at) => append(certificates.length + at)))));
}
const receipts = certificates.map((certificate) => receiptOf(certificate, (json) => json.toJSON()));
const { host, texts } = hosts.service(0);
const proofs = [1, 9].map((sequence) => {
  const certificate = texts.certificate(host.archive.prove(sequence, host.replica.checkpoint)!);
  return { sequence, checkpoint: host.replica.checkpoint!.batch, certificate };
});
const documents: object[] = [...certificates, ...receipts, ...proofs];

/** Whether the client and the node accept the document. */
async function verdicts(document: unknown): Promise<boolean[]> {
  const text = JSON.stringify(document);
  const checks = [verifyReceipt(text, hosts.genesisFile), server.verify(new Blob([text]).stream())];
  return (await Promise.allSettled(checks)).map((end) => {
    if (end.status === "fulfilled") return true;
    if (end.reason instanceof NotProvenError || (end.reason as MufakatError).code === "bad_proof") return false;
    throw end.reason;
  });
}

type Tree = Record<string, unknown>;

function pathsIn(value: unknown): string[][] {
  if (typeof value !== "object" || value === null) return [];
  return Object.entries(value).flatMap(([name, member]) => [[name], ...pathsIn(member).map((path) => [name, ...path])]);
}

function memberAt(value: unknown, path: readonly string[]): unknown {
  return path.reduce((parent, name) => (parent as Tree | undefined)?.[name], value);
}

function replaced(document: object, path: readonly string[], value: unknown): object {
  const copy = structuredClone(document);
  (memberAt(copy, path.slice(0, -1)) as Tree)[path.at(-1)!] = value;
  return copy;
}

/** The first variant of a number or string is a small change that keeps its form. */
function variantsOf(value: unknown): unknown[] {
  if (typeof value === "number") return [value + 1, value - 1, value + 0.5, value + 2 ** 32, String(value), [value]];
  if (typeof value === "string") {
    const changed = value.slice(0, -1) + (value.endsWith("1") ? "2" : "1");
    return [changed, value.toUpperCase(), `${value}00`, value.replace("\ufffd", "\ud800"), "", [value]];
  }
  if (Array.isArray(value)) {
    return [value.slice(1), value.toReversed(), [...value, value[0]], value.map(() => value[0]), { length: 0 }];
  }
  const added = [{ extra: 1 }, { client: "" }, { client: "bank" }, { signature: "00".repeat(64) }, { hex: "ff" }];
  const { text = "" } = value as { text?: string };
  return [{ hex: Buffer.from(text).toHex() }, ...added.map((fields) => ({ ...(value as Tree), ...fields }))];
}

// Rule P7.
test("the client and the node accept every genuine receipt, certificate and proof", async () => {
  for (const document of documents) expect(await verdicts(document)).toEqual([true, true]);
});

test("a change to any field of a receipt is detected", async () => {
  for (const receipt of [...receipts.slice(4, 7), proofs[1]!]) {
    for (const path of pathsIn(receipt)) {
      const [changed] = variantsOf(memberAt(receipt, path));
      if (typeof changed === "object") continue;
      expect(await verdicts(replaced(receipt, path, changed)), path.join(".")).toEqual([false, false]);
    }
  }
});

test("the client and the node agree on tampered receipts", async () => {
  const fixed = new Set(fixedSeeds(1, 1_000));
  let refused = 0;
  for (const seed of fixedAndVariedSeeds(1, 1_000)) {
    const random = new Prng(seed);
    const document = random.pick(documents);
    const path = random.pick(pathsIn(document));
    // Only the node insists on all of the fields beside a certificate, so those are not removed.
    const removed = path.length === 1 && "certificate" in document ? null : undefined;
    const foreign = memberAt(random.pick(documents), path) ?? removed;
    const [value] = random.pick([...variantsOf(memberAt(document, path)), foreign, null].map((each) => [each]));
    const [client, node] = await verdicts(replaced(document, path, value));
    expect(client, `seed ${seed}: ${path.join(".")} = ${JSON.stringify(value)}`).toBe(node);
    if (client === false && fixed.has(seed)) refused++;
  }
  expect(refused).toBeWithin(700, 1_000);
});

test("a foreign genesis, a changed genesis and a missing certificate are each named", async () => {
  const failure = (...given: Parameters<typeof verifyReceipt>) => verifyReceipt(...given).catch(String);
  const { genesisFile } = hosts;
  expect(await failure(receipts[0]!, new LedgerHosts(5).genesisFile)).toContain("another ledger");
  const shortened = { ...genesisFile, validators: genesisFile.validators.slice(0, 1) };
  expect(await failure(receipts[0]!, shortened)).toContain("cluster_id does not match");
  for (const text of ["null", "7", "{}"]) expect(await failure(text, genesisFile)).toContain("no complete certificate");
});

test("a further receipt has every signature checked, and imports no key again", async () => {
  await verifyReceipt(receipts[0]!, hosts.genesisFile);
  using imports = spyOn(crypto.subtle, "importKey");
  using checks = spyOn(crypto.subtle, "verify");
  await verifyReceipt(receipts[0]!, structuredClone(hosts.genesisFile));
  const { commit, executed } = certificates[0]!;
  expect(checks).toHaveBeenCalledTimes(commit.signatures.length + executed.signatures.length);
  expect(imports).not.toHaveBeenCalled();
});

test("a genesis object that has passed once is refused after a change", async () => {
  const genesis = structuredClone(hosts.genesisFile);
  await verifyReceipt(receipts[0]!, genesis);
  Object.assign(genesis.validators[0]!, { public_key: keys.publicKey.toHex() });
  await expect(verifyReceipt(receipts[0]!, genesis)).rejects.toMatchObject({ code: "bad_request" });
});

test("client and node agree on a signature whose R has small order, which WebCrypto refuses", async () => {
  const operation = Buffer.from("{}");
  const signature = signWithSmallR(keys, requestBytes(hosts.genesis.clusterId, 2 ** 52 + 1_000, operation));
  const client: Client = { type: "signed", publicKey: keys.publicKey, signature };
  const service = hosts.service(0);
  const certificate = service.texts.certificate(
    await service.submit({ operation, client, timestamp: 2 ** 52 + 1_000 }),
  );
  expect(await verdicts(certificate)).toEqual([true, true]);
});
