/** Writes a ledger without the protocol, so that a test can sign what honest validators would refuse. */
import { join } from "node:path";
import { type Ed25519KeyPair, ed25519Signer, newEd25519KeyPair } from "../../../src/node/io/crypto/ed25519.ts";
import { merkleLevels, merkleRoot, pathIn } from "../../../src/core/pbft/merkle.ts";
import { batchLeaf, resultLeaf } from "../../../src/core/ledger/entries.ts";
import type { EntryProof } from "../../../src/core/ledger/proof.ts";
import { encodeUtf8 } from "../../../src/core/kernel/utf8.ts";
import { changeBytes, changeResult } from "../../../src/core/ledger/validator-sets.ts";
import { makeBatch, makeBundle, outcomeDigest } from "../../../src/core/pbft/content.ts";
import { requestBytes, type Statement, statementBytes } from "../../../src/core/pbft/statement.ts";
import type { Batch, CommitCertificate, ExecutedCertificate, PbftRequest } from "../../../src/core/pbft/types.ts";
import { type Continued, readSecrets, writeGenesis } from "../../../src/node/server/features/ledger/genesis.ts";
import { sha256 } from "../../../src/node/server/features/ledger/sha256.ts";
import { LedgerTexts } from "../../../src/node/server/features/ledger/texts.ts";
import { secretsFile } from "../../../src/node/server/plumbing/base/configuration.ts";

export interface SigningSet {
  readonly number: number;
  readonly members: ReadonlyMap<string, Ed25519KeyPair>;
}

interface WrittenBatch {
  readonly body: Batch;
  readonly result: Uint8Array;
  readonly commit: CommitCertificate;
  readonly executed: ExecutedCertificate;
}

const ALONE = { index: 0, size: 1, path: [] };

/** Each batch has one entry, which every member of the set signs. */
export class WrittenLedger {
  readonly genesis;
  readonly operator: Ed25519KeyPair;
  readonly first: SigningSet;
  present: SigningSet;
  private readonly batches: WrittenBatch[] = [];
  private readonly leaves: Uint8Array[] = [];
  private readonly sets: { readonly nodes: string[]; readonly start: number }[] = [];

  constructor(directory: string, count = 4, continued?: Continued) {
    const nodes = Array.from({ length: count }, (_, place) => `node${place + 1}`);
    const addresses = new Map(nodes.map((node) => [node, { host: "127.0.0.1", port: 1 }]));
    this.genesis = writeGenesis(directory, "test", addresses, continued);
    const keysOf = (node: string): Ed25519KeyPair => readSecrets(join(directory, secretsFile(node))).keys;
    this.operator = keysOf("operator");
    this.first = this.present = { number: 1, members: new Map(nodes.map((node) => [node, keysOf(node)])) };
  }

  /** @returns the entry's batch */
  append(text = "{}", by = this.present): number {
    return this.write(
      { client: { type: "vouched", name: "" }, timestamp: 1, operation: encodeUtf8(text) },
      encodeUtf8("0"),
      by,
    );
  }

  /** @param edits a node's new key, true for a fresh one, or false to remove the node */
  change(
    edits: Record<string, Ed25519KeyPair | boolean>,
    { signer = this.operator, replaces = this.present.number, result = changeResult(this.present.number + 1) } = {},
  ): number {
    const members = new Map(this.present.members);
    for (const [node, keys] of Object.entries(edits)) {
      if (keys === false) members.delete(node);
      else members.set(node, keys === true ? newEd25519KeyPair() : keys);
    }
    const nodes = [...members.keys()];
    const operation = changeBytes({ replaces, nodes, keys: [...members.values()].map(({ publicKey }) => publicKey) });
    const signature = ed25519Signer(signer)(requestBytes(this.genesis.clusterId, 1, operation));
    const client = { type: "signed", publicKey: signer.publicKey, signature } as const;
    const start = this.write({ client, timestamp: 1, operation }, result, this.present);
    this.sets.push({ nodes, start });
    this.present = { number: this.present.number + 1, members };
    return start;
  }

  /** @param by the batch whose outcome proves the entry */
  certificate(batch: number, by = batch) {
    const changes = this.sets.filter(({ start }) => start < by).map(({ start }) => this.proof(start, start));
    return this.texts.certificate({ ...this.proof(batch, by), changes });
  }

  /** The proofs of all changes. */
  get changes() {
    return this.sets.map(({ start }) => this.texts.entry(this.proof(start, start)));
  }

  /** The output of `mufakat ledger export`. */
  get log(): string {
    const lines = this.batches.map(({ result, ...kept }, at) => {
      const sequence = this.sequenceOf(at + 1);
      const results = [{ sequence, bundle: 0, request: 0, result }];
      return this.texts.batch({ ...kept, batch: at + 1, results } as unknown as Parameters<LedgerTexts["batch"]>[0]);
    });
    return lines.map((line) => `${JSON.stringify(line)}\n`).join("");
  }

  /** What a successor needs to continue the ledger after its last batch. */
  get end(): Continued {
    const batch = this.batches.length;
    const cut = { sequence: this.sequenceOf(batch), batch, chainHash: merkleRoot(sha256, this.leaves).toHex() };
    return { genesis: this.genesis, ledgerEnd: cut, runsIn: "restored", operator: this.operator };
  }

  signatures({ number, members }: SigningSet, statement: Statement) {
    const bytes = statementBytes({ clusterId: this.genesis.clusterId, validatorSet: number }, statement);
    return [...members.values()].map((keys, replica) => ({ replica, signature: ed25519Signer(keys)(bytes) }));
  }

  write(request: PbftRequest, result: Uint8Array, by: SigningSet): number {
    const batch = this.batches.length + 1;
    const unsigned = makeBundle(sha256, {
      replica: 0,
      number: batch,
      requests: [request],
      signature: new Uint8Array(64),
    });
    const [signed] = this.signatures(by, { type: "bundle", view: 0, number: batch, digest: unsigned.digest });
    const body = makeBatch(sha256, 1_000, [{ ...unsigned, signature: signed!.signature }]);
    const { digest } = body;
    const sequence = this.sequenceOf(batch);
    const resultRoot = resultLeaf(sha256, sequence, unsigned.leaves[0]!, result).toHex();
    this.leaves.push(batchLeaf(sha256, { batch, digest, resultRoot, firstSequence: sequence, entries: 1 }));
    const outcome = { digest, resultRoot, chainHash: merkleRoot(sha256, this.leaves).toHex() };
    const commits = this.signatures(by, { type: "commit", view: 0, number: batch, digest });
    const executed = this.signatures(by, {
      type: "executed",
      view: 0,
      number: batch,
      digest: outcomeDigest(sha256, outcome),
    });
    return this.batches.push({
      body,
      result,
      commit: { view: 0, batch, digest, commits },
      executed: { batch, outcome, executed },
    });
  }

  private get texts(): LedgerTexts {
    return new LedgerTexts(this.genesis.nodes, this.sets);
  }

  private sequenceOf(batch: number): number {
    return (this.genesis.sequenceBefore ?? 0) + batch;
  }

  private proof(batch: number, by: number): EntryProof {
    const { body, result, commit } = this.batches[batch - 1]!;
    const path = pathIn(merkleLevels(sha256, this.leaves.slice(0, by)), batch - 1);
    return {
      sequence: this.sequenceOf(batch),
      request: body.bundles[0]!.requests[0]!,
      result,
      node: 0,
      bundle: batch,
      timeMs: body.header.timeMs,
      inBundle: ALONE,
      inBatch: ALONE,
      inResults: ALONE,
      inHistory: { index: batch - 1, size: by, path },
      commit,
      executed: this.batches[by - 1]!.executed,
    };
  }
}
