import { assert } from "../../../core/kernel/assert.ts";
import type { Sha256 } from "../../../core/kernel/digest.ts";
import { batchLeaf } from "../../../core/ledger/entries.ts";
import { completedSubtrees, placeInTree } from "../../../core/ledger/history-path.ts";
import type { BatchExecution } from "../../../core/ledger/ledger.ts";
import { BatchProver, type EntryProof, type InclusionProof } from "../../../core/ledger/proof.ts";
import { setOfBatch, type ValidatorSet } from "../../../core/ledger/validator-sets.ts";
import type { SettledBatch } from "../../../core/pbft/outbox.ts";
import type { CommitCertificate, ExecutedCertificate } from "../../../core/pbft/types.ts";
import type { KeptBatch, LedgerStore } from "./ledger-store.ts";

/** The number of batches whose Merkle trees are cached for further proofs. */
const MAX_PROVERS = 64;

/** A batch that is executed but not yet *settled*: replicas may still have to vote on it, so it is not in the store. */
interface FreshBatch {
  readonly execution: BatchExecution;
  readonly subtrees: readonly Uint8Array[];
  commit: CommitCertificate | undefined;
  executed: ExecutedCertificate | undefined;
}

/** The material for proving the entries of one batch. */
interface ProvenBatch {
  readonly prover: BatchProver;
  readonly commit: CommitCertificate;
  /** The batch's inclusion proof in the Merkle tree of all batches, under the certificate that was used last. */
  inHistory: InclusionProof | undefined;
}

/**
 * Serves lookups and proofs for every executed batch. Recent batches are in memory, and those that need no more votes
 * are in the store.
 */
export class Archive {
  private readonly fresh = new Map<number, FreshBatch>();
  private readonly provers = new Map<number, ProvenBatch>();
  private readonly links: EntryProof[] = [];
  /** The newest known certificate. */
  newest: ExecutedCertificate | undefined;

  constructor(
    private readonly sha256: Sha256,
    private readonly store: LedgerStore,
    /** The validator sets so far. May be empty if they never changed. */
    private readonly sets: () => readonly ValidatorSet[] = () => [],
  ) {
    // Certificates stay valid across restarts.
    for (let batch = store.batches; batch > 0 && this.newest === undefined; batch--) {
      this.newest = store.certificateFrom(batch);
    }
  }

  /** The last batch covered by a local certificate. Every batch up to it can be proven. */
  get lastCertified(): number {
    return this.newest?.batch ?? 0;
  }

  executed(execution: BatchExecution): void {
    const { batch, historyPath } = execution;
    // Skip a batch that is already stored. A restart executes some stored batches again.
    if (batch <= this.store.batches) return;
    const subtrees = completedSubtrees(this.sha256, batch - 1, batchLeaf(this.sha256, execution), historyPath);
    this.fresh.set(batch, { execution, subtrees, commit: undefined, executed: undefined });
  }

  decided(commit: CommitCertificate): void {
    const fresh = this.fresh.get(commit.batch);
    if (fresh !== undefined) fresh.commit = commit;
  }

  certified(executed: ExecutedCertificate): void {
    if (executed.batch > (this.newest?.batch ?? 0)) this.newest = executed;
    const fresh = this.fresh.get(executed.batch);
    if (fresh !== undefined) fresh.executed = executed;
  }

  /** Stores the batches durably. Their log records may be dropped afterwards. */
  settle(batches: readonly SettledBatch[]): void {
    const settled = batches.filter(({ batch }) => batch > this.store.batches).map((each) => this.kept(each));
    if (settled.length === 0) return;
    this.store.append(settled);
    for (const { batch } of settled) this.fresh.delete(batch);
  }

  private kept({ batch, certificate: commit, body, final }: SettledBatch): KeptBatch {
    const fresh = this.fresh.get(batch);
    assert(fresh !== undefined, "a settled batch has been executed");
    const { execution, subtrees, executed } = fresh;
    const { firstSequence, results } = execution;
    return { batch, firstSequence, commit, body, results, subtrees, executed: final ?? executed };
  }

  find(batch: number): KeptBatch | undefined {
    const fresh = this.fresh.get(batch);
    if (fresh?.commit === undefined) {
      const kept = this.store.read(batch);
      return kept?.executed === undefined && this.newest?.batch === batch
        ? kept && { ...kept, executed: this.newest }
        : kept;
    }
    const { execution, subtrees, commit, executed } = fresh;
    const { firstSequence, body, results } = execution;
    return { batch, firstSequence, commit, body, results, subtrees, executed };
  }

  /** The number of the batch that contains the entry, or undefined if there is no such entry yet. */
  batchOf(sequence: number): number | undefined {
    for (const [batch, { execution, commit }] of this.fresh) {
      const { firstSequence, entries } = execution;
      if (sequence >= firstSequence && sequence < firstSequence + entries) return commit && batch;
    }
    return this.store.batchOf(sequence);
  }

  /**
   * Builds a proof that can be verified with the validators' public keys alone.
   *
   * @param by a certificate of the entry's batch or a later one; defaults to the nearest
   * @param isAnySet use `by` even if a later validator set signed it. The proof then grows by each change in between.
   * @returns undefined if the entry does not exist or its result is not certified yet
   */
  prove(sequence: number, by?: ExecutedCertificate, isAnySet = false): EntryProof | undefined {
    const batch = this.batchOf(sequence);
    if (batch === undefined) return undefined;
    const setOf = (of: number): number => setOfBatch(this.sets(), of)?.number ?? 1;
    const isUsable = by !== undefined && by.batch >= batch && (isAnySet || setOf(by.batch) === setOf(batch));
    const proof = this.proveInSet(sequence, batch, isUsable ? by : this.certificateFrom(batch));
    const changes = proof === undefined ? 0 : setOf(proof.executed.batch) - 1;
    return proof === undefined || changes === 0 ? proof : { ...proof, changes: this.changes.slice(0, changes) };
  }

  /** The proof of each change of validators, oldest first. */
  get changes(): readonly EntryProof[] {
    for (const { change, start } of this.sets().slice(this.links.length + 1)) {
      const link = this.proveInSet(change, start, this.certificateFrom(start));
      assert(link?.executed.batch === start, "a set's last batch is stored with its certificate");
      this.links.push(link);
    }
    return this.links;
  }

  private proveInSet(
    sequence: number,
    batch: number,
    executed: ExecutedCertificate | undefined,
  ): EntryProof | undefined {
    if (executed === undefined) return undefined;
    const proven = this.proven(batch);
    if (proven.inHistory?.size !== executed.batch) proven.inHistory = this.placeOf(batch, executed.batch);
    const { prover, commit, inHistory } = proven;
    return prover.prove(sequence, { commit, executed, inHistory });
  }

  /** The earliest certificate that covers the batch. */
  certificateFrom(batch: number): ExecutedCertificate | undefined {
    if (batch <= this.store.batches) {
      const kept = this.store.certificateFrom(batch);
      if (kept !== undefined) return kept;
    }
    for (const [number, { executed }] of this.fresh) if (number >= batch && executed !== undefined) return executed;
    return this.newest !== undefined && this.newest.batch >= batch ? this.newest : undefined;
  }

  private placeOf(batch: number, size: number): InclusionProof {
    const fresh = this.fresh.get(batch);
    if (fresh !== undefined && size === batch) return { index: batch - 1, size, path: fresh.execution.historyPath };
    return placeInTree(this.sha256, batch, size, (index, level) => this.subtree(index + 1, level));
  }

  private proven(batch: number): ProvenBatch {
    const known = this.provers.get(batch);
    if (known !== undefined) return known;
    const found = this.find(batch);
    assert(found !== undefined, "the batch of a known entry is in the archive");
    const made = { prover: new BatchProver(this.sha256, found), commit: found.commit, inHistory: undefined };
    if (this.provers.size >= MAX_PROVERS) this.provers.delete([...this.provers.keys()][0] ?? 0);
    this.provers.set(batch, made);
    return made;
  }

  private subtree(batch: number, level: number): Uint8Array {
    const subtree = (this.fresh.get(batch)?.subtrees ?? this.store.subtrees(batch))?.[level];
    assert(subtree !== undefined, "every batch up to a certificate is in the archive");
    return subtree;
  }
}
