import { ByteWriter } from "../kernel/bytes.ts";
import { type Digest, type Sha256, writeDigest } from "../kernel/digest.ts";
import { merkleLeaf } from "../pbft/merkle.ts";

/** An executed request. */
export interface LedgerEntry {
  /** Entries are numbered consecutively from 1 (rule P9). */
  readonly sequence: number;
  /** Index of the bundle in the batch. `request` is the index in that bundle. */
  readonly bundle: number;
  readonly request: number;
  readonly result: Uint8Array;
}

/** What a batch added to the ledger. For an empty batch, `firstSequence` is the next unused number. */
export interface BatchSummary {
  readonly batch: number;
  readonly digest: Digest;
  readonly resultRoot: Digest;
  readonly firstSequence: number;
  readonly entries: number;
}

const scratch = new ByteWriter(1024);

/** An entry's leaf in the result tree. @param request the request's leaf in its bundle's tree */
export function resultLeaf(sha256: Sha256, sequence: number, request: Uint8Array, result: Uint8Array): Uint8Array {
  scratch.reset();
  scratch.varint(sequence);
  scratch.raw(request);
  scratch.blob(result);
  return merkleLeaf(sha256, scratch.written());
}

/** A batch's leaf in the history tree. */
export function batchLeaf(sha256: Sha256, summary: BatchSummary): Uint8Array {
  scratch.reset();
  scratch.varint(summary.batch);
  writeDigest(scratch, summary.digest);
  writeDigest(scratch, summary.resultRoot);
  scratch.varint(summary.firstSequence);
  scratch.varint(summary.entries);
  return merkleLeaf(sha256, scratch.written());
}
