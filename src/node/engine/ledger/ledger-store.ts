import type { LedgerEntry } from "../../../core/ledger/entries.ts";
import type { Batch, CommitCertificate, ExecutedCertificate } from "../../../core/pbft/types.ts";

/** A batch as it is stored permanently, with its certificates and results. */
export interface KeptBatch {
  readonly batch: number;
  /** The sequence of its first entry or, for an empty batch, of the next entry. */
  readonly firstSequence: number;
  readonly commit: CommitCertificate;
  readonly body: Batch;
  readonly results: readonly LedgerEntry[];
  /** The roots of the Merkle subtrees that this batch completes, for inclusion proofs. See `completedSubtrees`. */
  readonly subtrees: readonly Uint8Array[];
  /** Undefined if only a later batch's certificate covers this one. */
  readonly executed: ExecutedCertificate | undefined;
}

/**
 * The port for a node's on-disk ledger. It holds settled batches, on which no replica needs to vote again.
 *
 * On a full disk, writes throw an error that matches `isNoRoom`. They then have no effect and can be retried.
 */
export interface LedgerStore {
  /** The store holds batches 1…`batches`. */
  readonly batches: number;
  /** Whether this node's key has ever signed. If it has and the log has no records, they were lost (rule P5). */
  readonly hasSigned: boolean;
  /** Sets `hasSigned`. Durable on return. */
  markSigned(): void;
  /** The batches must directly follow the stored ones. Durable on return. */
  append(batches: readonly KeptBatch[]): void;
  read(batch: number): KeptBatch | undefined;
  /** The number of the stored batch that contains the entry, if any. */
  batchOf(sequence: number): number | undefined;
  /** Returns the batch's {@link KeptBatch.subtrees}, which is cheaper than reading the whole batch. */
  subtrees(batch: number): readonly Uint8Array[] | undefined;
  /** The first execution certificate at or after `batch`. */
  certificateFrom(batch: number): ExecutedCertificate | undefined;
  /** Saves the state after `batches` batches, to shorten replay at startup. The two newest states are kept. */
  saveState(batches: number, state: Uint8Array): void;
  /** The newest saved state that covers at most `batches` batches. */
  stateUpTo(batches: number): { readonly batches: number; readonly state: Uint8Array } | undefined;
}
