import { merkleRoot } from "../pbft/merkle.ts";
import type { CommitCertificate, ExecutedCertificate, Batch } from "../pbft/types.ts";
import { batchLeaf, type LedgerEntry, resultLeaf } from "./entries.ts";
import { HistoryTree } from "./history-tree.ts";
import type { ValidatorSet } from "./validator-sets.ts";
import type { Verification, Verifier } from "./verify.ts";

/** One batch of an exported log. */
export interface LoggedBatch {
  readonly commit: CommitCertificate;
  readonly body: Batch;
  readonly results: readonly LedgerEntry[];
  /**
   * Required only for the last batch of the log and of each validator set: a certificate covers all earlier batches.
   */
  readonly executed: ExecutedCertificate | undefined;
}

export type LogFlaw =
  | "not_committed"
  | "not_executed"
  /** A node's or client's signature on a request is invalid. */
  | "not_asked"
  /** A batch is missing or was replaced. */
  | "other_batch"
  | "other_result"
  /** The log ends with batches that no executed certificate covers. */
  | "no_certificate";

/**
 * Verifies a whole log in order: a quorum committed each batch, and an honest validator computed each result. A chain
 * hash covers all earlier batches, so not every batch needs an executed certificate.
 */
export class LogVerifier {
  /** The sequence number of the last entry so far. */
  entries: number;
  /** The validator sets so far. The last one orders the next batch. */
  readonly sets: ValidatorSet[];
  private readonly history: HistoryTree;
  private covered = 0;

  constructor(
    private verifier: Verifier,
    private readonly verification: Verification,
  ) {
    this.history = new HistoryTree(verification.sha256);
    this.entries = verifier.genesis.sequenceBefore ?? 0;
    this.sets = [verifier.set];
  }

  /** @returns undefined if no flaw is detectable yet */
  add({ commit, body, results, executed }: LoggedBatch): LogFlaw | undefined {
    const { sha256 } = this.verification;
    const batch = this.history.size + 1;
    if (commit.batch !== batch || commit.digest !== body.digest) return "other_batch";
    if (!this.verifier.isCommitted(commit)) return "not_committed";
    if (!body.bundles.every((bundle) => this.verifier.isRequested(bundle))) return "not_asked";
    const leaves: Uint8Array[] = [];
    let next: Verifier | undefined;
    for (const { sequence, bundle, request: place, result } of results) {
      const [leaf, request] = [body.bundles[bundle]?.leaves[place], body.bundles[bundle]?.requests[place]];
      if (leaf === undefined || request === undefined || sequence !== this.entries + leaves.length + 1)
        return "other_result";
      leaves.push(resultLeaf(sha256, sequence, leaf, result));
      next ??= this.verifier.successor({ sequence, request, result, timeMs: body.header.timeMs, commit });
    }
    const resultRoot = merkleRoot(sha256, leaves).toHex();
    const summary = { batch, digest: body.digest, resultRoot, firstSequence: this.entries + 1, entries: leaves.length };
    this.history.append(batchLeaf(sha256, summary));
    this.entries += leaves.length;
    if (executed === undefined) return next === undefined ? undefined : "not_executed";
    const flaw = this.cover(executed);
    if (flaw !== undefined || next === undefined) return flaw;
    this.verifier = next;
    this.sets.push(next.set);
    return undefined;
  }

  private cover(executed: ExecutedCertificate): LogFlaw | undefined {
    if (executed.batch !== this.history.size || !this.verifier.isExecuted(executed)) return "not_executed";
    if (executed.outcome.chainHash !== this.history.root.toHex()) return "other_result";
    this.covered = executed.batch;
    return undefined;
  }

  /** Call after the last batch. */
  finish(): LogFlaw | undefined {
    return this.covered === this.history.size ? undefined : "no_certificate";
  }
}
