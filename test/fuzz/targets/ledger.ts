/* The ledger's messages, records, saved state and proofs. */
import { join } from "node:path";
import { MufakatError } from "../../../src/library/client/errors.ts";
import { verifyReceipt } from "../../../src/library/client/ledger/receipt.ts";
import {
  decodeCertificate,
  decodeContent,
  encodeCertificate,
  encodeContent,
} from "../../../src/node/engine/ledger/batch-record.ts";
import { ed25519Signer, publicKeyOf } from "../../../src/node/io/crypto/ed25519.ts";
import { StartError } from "../../../src/core/kernel/start-error.ts";
import { appendProgram } from "../../../src/core/ledger/appending.ts";
import { Ledger } from "../../../src/core/ledger/ledger.ts";
import { proveEntry } from "../../../src/core/ledger/proof.ts";
import { frameOf, messagesIn } from "../../../src/core/pbft/frames.ts";
import type { Message } from "../../../src/core/pbft/types.ts";
import { readLedgerRecord, writeLedgerRecord } from "../../../src/core/pbft/record-codec.ts";
import { RequiredSignatures } from "../../../src/core/pbft/required-signatures.ts";
import { Validators } from "../../../src/core/pbft/validators.ts";
import { clusterIdOf, readGenesis } from "../../../src/node/server/features/ledger/genesis.ts";
import { LedgerTexts } from "../../../src/node/server/features/ledger/texts.ts";
import { NotProvenError, TextVerifier } from "../../../src/node/server/features/ledger/verify-text.ts";
import { simSha256 as sha256 } from "../../../src/sim/ledger/sim-keys.ts";
import { PbftCluster, testRealm } from "../../support/ledger/pbft-cluster.ts";
import { anyLedgerRecord, anyMessage } from "../../support/ledger/pbft-messages.ts";
import { bytesOf, drawn, jsonOf, stored, streamOf, textOf } from "../inputs.ts";
import { assertSame, encoderOf, roundTrip, type Subject, type Target, unlessRefused } from "../target.ts";
import { initialValidators } from "../../support/ledger/initial-validators.ts";

const NODES = ["node1", "node2", "node3", "node4"];
const validators = new Validators(NODES.length);

/** Three batches, as a real cluster ordered and certified them. */
function orderBatches() {
  const cluster = new PbftCluster(NODES.length);
  // A batch is settled only by a later checkpoint.
  for (let i = 0; cluster.node(1).settled.length < 3; i++) {
    cluster.submit(i % NODES.length, `{"amount":${i}}`, "12345678901234567890");
    cluster.settle();
  }
  const { executions, settled, certified } = cluster.node(1);
  return executions.slice(0, 3).map((execution, i) => ({
    ...execution,
    subtrees: [],
    commit: settled[i]!.certificate,
    executed: certified.find(({ batch }) => batch === i + 1)!,
  }));
}

let ordered: ReturnType<typeof orderBatches> | undefined;
const batches = () => structuredClone((ordered ??= orderBatches()));

async function messages(): Promise<Subject> {
  const required = new RequiredSignatures(testRealm, validators, sha256);
  return roundTrip<readonly Message[]>({
    values: (await drawn(anyMessage, 80)).map((message) => [message]),
    encode: frameOf,
    decode(input) {
      const read = messagesIn(input, sha256);
      return read.every((message) => message !== undefined) ? read : undefined;
    },
    refusals: [],
    use: (read) => read.map((message) => required.of(message)),
  });
}

async function records(): Promise<Subject> {
  return roundTrip({
    values: await drawn(anyLedgerRecord, 60),
    encode: encoderOf(writeLedgerRecord),
    decode: (input) => readLedgerRecord(input, sha256),
  });
}

function savedStates(): Subject {
  const create = () =>
    new Ledger({ sha256, initialValidators: initialValidators(NODES.length), program: appendProgram, onExecuted() {} });
  const resaved = (input: Uint8Array): Uint8Array => {
    const ledger = create();
    ledger.restore(input);
    return ledger.save();
  };
  const source = create();
  const values = batches().map(({ body }) => {
    source.execute(body);
    return source.save();
  });
  return roundTrip({ values, encode: (saved) => saved, decode: resaved });
}

/** Replaces the simulated signatures with real ones by fixed keys, so that a finding replays. */
function signedLedger() {
  const keys = NODES.map((_, i) => new Uint8Array(32).fill(i)).map((seed) => ({ seed, publicKey: publicKeyOf(seed) }));
  const listed = NODES.map((node, i) => ({
    node,
    public_key: keys[i]!.publicKey.toHex(),
    address: `127.0.0.1:900${i}`,
  }));
  const content = { cluster: "orders", validators: listed, operator_key: listed[0]!.public_key };
  const realm = { clusterId: clusterIdOf(content), validatorSet: 1 };
  const required = new RequiredSignatures(realm, validators, sha256);
  const kept = batches();
  const vote = (i: number) => ({
    type: "commit" as const,
    view: 0,
    batch: 1,
    replica: 2,
    digest: kept[i]!.digest,
    signature: new Uint8Array(64),
  });
  const evidence = { first: vote(0), second: vote(1) };
  const checks = kept.flatMap(({ commit, executed, body }) => [
    ...required.of({ type: "decided", batches: [{ certificate: commit, body }] }),
    ...required.ofExecuted(executed),
  ]);
  for (const { signer, bytes, signature } of [...checks, ...required.of({ type: "evidence", evidence })]) {
    signature.set(ed25519Signer(keys[signer as number]!)(bytes));
  }
  const texts = new LedgerTexts(NODES);
  const certificates = kept.map((each) => {
    const { commit, executed, batch, historyPath: path } = each;
    return texts.certificate(
      proveEntry(sha256, each, each.firstSequence, {
        commit,
        executed,
        inHistory: { index: batch - 1, size: batch, path },
      }),
    );
  });
  return {
    genesis: {
      ...realm,
      cluster: "orders",
      nodes: NODES,
      addresses: [],
      operatorKey: new Uint8Array(32),
      keys: keys.map(({ publicKey }) => publicKey),
    },
    genesisText: JSON.stringify({ format: 1, cluster_id: realm.clusterId, ...content }),
    certificates,
    others: [[texts.batch(kept[0]!)], { cluster_id: realm.clusterId, evidence: [texts.evidence(evidence)] }],
  };
}

function proofs(): Subject {
  const { genesis, certificates, others } = signedLedger();
  const verifier = new TextVerifier(genesis);
  return {
    format: "json",
    samples: [...certificates, ...others].map(jsonOf),
    async run(input) {
      try {
        const proven = await verifier.verify(streamOf(input));
        if (proven.type !== "entry") return true;
        const signed = certificates.find(({ sequence }) => sequence === proven.proof.sequence);
        assertSame({ text: textOf(proven.proof.request.operation) }, signed?.operation, "a changed entry verified");
        return true;
      } catch (error) {
        if (error instanceof NotProvenError) return false;
        throw error;
      }
    },
  };
}

async function receipts(): Promise<Subject> {
  const { genesisText, certificates } = signedLedger();
  const signed = await Promise.all(certificates.map((certificate) => verifyReceipt(certificate, genesisText)));
  return {
    format: "json",
    samples: certificates.map(jsonOf),
    async run(input) {
      try {
        const entry = await verifyReceipt(textOf(input), genesisText);
        assertSame(
          entry,
          signed.find(({ sequence }) => sequence === entry.sequence),
          "a changed receipt verified",
        );
        return true;
      } catch (error) {
        if (error instanceof MufakatError && error.code === "bad_proof") return false;
        throw error;
      }
    },
  };
}

function genesisFiles(directory: string): Subject {
  const path = join(directory, "genesis.json");
  const run = (input: Uint8Array) => unlessRefused([StartError], () => readGenesis(stored(path, input))) !== undefined;
  return { format: "json", samples: [bytesOf(signedLedger().genesisText)], run };
}

export const ledgerTargets: readonly Target[] = [
  { name: "ledger-messages", weight: 40, open: messages },
  { name: "ledger-records", weight: 30, open: records },
  {
    name: "ledger-batches",
    weight: 10,
    open: () =>
      roundTrip({ values: batches(), encode: encodeContent, decode: (input) => decodeContent(input, sha256) }),
  },
  {
    name: "ledger-certificates",
    weight: 10,
    open: () =>
      roundTrip({
        values: batches().map(({ executed }) => executed),
        encode: encodeCertificate,
        decode: decodeCertificate,
      }),
  },
  { name: "ledger-state", weight: 5, open: savedStates },
  { name: "ledger-proofs", weight: 2, open: proofs },
  { name: "client-receipts", weight: 1, open: receipts },
  { name: "genesis-files", weight: 3, open: genesisFiles },
];
