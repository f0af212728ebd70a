/** Copies a ledger batch by batch, from a backup, an export or another node. */
import type { z } from "zod";
import type { BatchText } from "../../../../api/ledger/certificate.ts";
import {
  decodeCertificate,
  decodeContent,
  encodeCertificate,
  encodeContent,
} from "../../../engine/ledger/batch-record.ts";
import type { KeptBatch, LedgerStore } from "../../../engine/ledger/ledger-store.ts";
import { Ed25519Checker } from "../../../io/crypto/ed25519.ts";
import { ByteReader, ByteWriter } from "../../../../core/kernel/bytes.ts";
import { merkleRoot } from "../../../../core/pbft/merkle.ts";
import { batchLeaf, resultLeaf } from "../../../../core/ledger/entries.ts";
import { completedSubtrees } from "../../../../core/ledger/history-path.ts";
import { HistoryTree } from "../../../../core/ledger/history-tree.ts";
import { type LoggedBatch, LogVerifier } from "../../../../core/ledger/log-verifier.ts";
import type { ValidatorSet } from "../../../../core/ledger/validator-sets.ts";
import { Verifier } from "../../../../core/ledger/verify.ts";
import type { LedgerEnd, LedgerGenesis } from "./genesis.ts";
import { sha256 } from "./sha256.ts";
import { LedgerTexts } from "./texts.ts";
import { flawOfLog, NotProvenError } from "./verify-text.ts";

/** Batches are stored in transactions of about this size. */
const TRANSACTION_BYTES = 1024 * 1024;
/** The approximate size of a batch's certificates. */
const CERTIFICATE_BYTES = 1024;

export function encodeLoggedBatch(batch: LoggedBatch): Uint8Array {
  const writer = new ByteWriter();
  writer.blob(encodeContent(batch));
  writer.blob(batch.executed === undefined ? new Uint8Array(0) : encodeCertificate(batch.executed));
  return writer.written();
}

/**
 * @param bytes must not be overwritten later, because the batch keeps views of them
 * @throws {DecodeError}
 */
export function decodeLoggedBatch(bytes: Uint8Array): LoggedBatch {
  const reader = new ByteReader(bytes);
  const content = reader.blob();
  const executed = reader.blob();
  reader.finish();
  return {
    ...decodeContent(content, sha256),
    executed: executed.length === 0 ? undefined : decodeCertificate(executed),
  };
}

/** Verifies a ledger from its first batch on, and stores it. Its memory does not grow with the ledger. */
export class LedgerCopy {
  private readonly verifier: LogVerifier;
  private readonly history = new HistoryTree(sha256);
  private sequence: number;
  private unstored: KeptBatch[] = [];
  private unstoredBytes = 0;

  /** @param store an empty store, or undefined to verify only */
  constructor(
    readonly genesis: LedgerGenesis,
    private readonly store: Pick<LedgerStore, "append"> | undefined,
  ) {
    const verification = { sha256, isSigned: new Ed25519Checker().isSigned };
    this.verifier = new LogVerifier(new Verifier(genesis, verification), verification);
    this.sequence = genesis.sequenceBefore ?? 0;
  }

  /** The last entry, last batch and Merkle root of the batches added so far. */
  get end(): LedgerEnd {
    return { sequence: this.sequence, batch: this.history.size, chainHash: this.history.root.toHex() };
  }

  /** The validator sets so far. */
  get sets(): readonly ValidatorSet[] {
    return this.verifier.sets;
  }

  /** Parses the next batch from its JSON form, whose node names refer to the validator set that ordered the batch. */
  read(text: z.output<typeof BatchText>): LoggedBatch {
    return new LedgerTexts(this.genesis.nodes, this.sets).readBatch(text, sha256);
  }

  /**
   * Verifies the next batch. It is stored only by the next call or by {@link finish}.
   * @throws {NotProvenError}
   */
  add(logged: LoggedBatch): void {
    const { commit, body, results, executed } = logged;
    const batch = this.history.size + 1;
    const flaw = this.verifier.add(logged);
    if (flaw !== undefined) throw new NotProvenError(`batch ${batch} ${flawOfLog(flaw)}.`);
    if (this.unstoredBytes >= TRANSACTION_BYTES) this.write();
    const leaves = results.map(({ sequence, bundle, request, result }) => {
      return resultLeaf(sha256, sequence, body.bundles[bundle]?.leaves[request] as Uint8Array, result);
    });
    const firstSequence = this.sequence + 1;
    const resultRoot = merkleRoot(sha256, leaves).toHex();
    const leaf = batchLeaf(sha256, { batch, digest: body.digest, resultRoot, firstSequence, entries: results.length });
    const subtrees = completedSubtrees(sha256, batch - 1, leaf, this.history.append(leaf));
    this.sequence += results.length;
    this.unstored.push({ batch, firstSequence, commit, body, results, subtrees, executed });
    this.unstoredBytes += body.bundles.reduce((sum, { size }) => sum + size, CERTIFICATE_BYTES);
  }

  /** @param ledgerEnd where the ledger must end, if that is known @throws {NotProvenError} */
  finish(ledgerEnd?: LedgerEnd): void {
    const flaw = this.verifier.finish();
    if (flaw !== undefined) throw new NotProvenError(`the log ${flawOfLog(flaw)}.`);
    if (ledgerEnd !== undefined) requireEnd(this.end, ledgerEnd);
    this.write();
  }

  private write(): void {
    this.store?.append(this.unstored);
    this.unstored = [];
    this.unstoredBytes = 0;
  }
}

/** @throws {NotProvenError} */
export function requireEnd(end: LedgerEnd, ledgerEnd: LedgerEnd): void {
  if (!Bun.deepEquals(end, ledgerEnd)) throw new NotProvenError("the log does not end where its successor begins.");
}

/** Whether the store holds the whole ledger up to its recorded end, with its last certificate. */
export function reachesEnd(store: LedgerStore, { batch, chainHash }: LedgerEnd): boolean {
  return batch === 0 || store.certificateFrom(batch)?.outcome.chainHash === chainHash;
}
