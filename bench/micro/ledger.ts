import { createHash, generateKeyPairSync, hash, sign, verify } from "node:crypto";
import { bench, group, run } from "mitata";
import { utf8Length, writeUtf8 } from "../../src/core/kernel/utf8.ts";
import { Ledger } from "../../src/core/ledger/ledger.ts";
import { RequiredSignatures } from "../../src/core/pbft/required-signatures.ts";
import { decodeMessage, writeMessage } from "../../src/core/pbft/codec.ts";
import { makeBatch, makeBundle } from "../../src/core/pbft/content.ts";
import type { Message, PbftRequest } from "../../src/core/pbft/types.ts";
import { Validators } from "../../src/core/pbft/validators.ts";
import { ByteWriter } from "../../src/core/kernel/bytes.ts";
import { PbftCluster } from "../../test/support/ledger/pbft-cluster.ts";

/**
 * Measures the ledger without disk or network: signing and verifying, the bundle codec, executing a batch, and a full
 * round of four in-process replicas with fake signatures.
 */

const sha256 = (bytes: Uint8Array): Uint8Array => hash("sha256", bytes, "buffer");
const { privateKey, publicKey } = generateKeyPairSync("ed25519");
const statement = new Uint8Array(101).fill(7);
const signature = new Uint8Array(sign(null, statement, privateKey));

group("a statement of 101 B", () => {
  bench("sign (Ed25519)", () => sign(null, statement, privateKey));
  bench("verify", () => verify(null, statement, publicKey, signature));
  bench("SHA-256 in one call", () => sha256(statement));
  bench("SHA-256 by createHash", () => createHash("sha256").update(statement).digest());
});

let timestamp = 0;

function requests(count: number): PbftRequest[] {
  return Array.from({ length: count }, () => {
    const text = `{"operation":"transfer","amount":${++timestamp}}`.padEnd(128);
    const operation = new Uint8Array(utf8Length(text));
    writeUtf8(operation, 0, text);
    return { client: { type: "vouched", name: "client" }, timestamp, operation };
  });
}

const writer = new ByteWriter(64 * 1024);
const required = new RequiredSignatures({ clusterId: "00".repeat(32), validatorSet: 1 }, new Validators(4), sha256);

for (const count of [1, 64]) {
  group(`a bundle of ${count} requests of 128 B`, () => {
    const bundle = makeBundle(sha256, { replica: 0, number: 1, requests: requests(count), signature });
    const message: Message = { type: "bundle", bundle };
    writeMessage(writer, message);
    const bytes = writer.copy();
    bench("write", () => {
      writer.reset();
      writeMessage(writer, message);
    });
    bench("decode and compute digests", () => decodeMessage(bytes, sha256));
    bench("list the required signatures", () => required.of(message));
    const ledger = new Ledger({
      sha256,
      initialValidators: { nodes: ["a", "b", "c", "d"], keys: [] },
      program: { apply: () => statement },
      onExecuted: () => {},
    });
    let number = 0;
    bench("execute as a batch", () => {
      const next = makeBundle(sha256, { replica: 0, number: ++number, requests: requests(count), signature });
      ledger.execute(makeBatch(sha256, 1, [next]));
    });
    const cluster = new PbftCluster(4);
    bench("order by four replicas, codec included", () => {
      cluster.sent.length = 0;
      for (const node of cluster.nodes) node.records = [];
      cluster.node(1).replica.submit(requests(count));
      cluster.settle();
    });
  });
}

await run();
