import { limits } from "../kernel/limits.ts";
import type { Bounds } from "./options.ts";
import type { CommitCertificate, ExecutedCertificate, PreparedCertificate, Signature, ViewChange } from "./types.ts";
import type { Validators } from "./validators.ts";

/**
 * Checks the structure of certificates whose signatures are already verified: each needs enough distinct, eligible
 * signers in one view. A missing check here would let one Byzantine replica count as several.
 */
export class Certificates {
  constructor(
    private readonly validators: Validators,
    private readonly bounds: Pick<Bounds, "checkpointEvery" | "maxBatchesAhead"> = limits,
    /** The last batch of the previous validator set. */
    readonly start = 0,
    /**
     * Whether to accept a checkpoint at any batch. A validator set ends with a checkpoint at an arbitrary batch, and a
     * lagging replica does not know yet which batch that is.
     */
    private readonly mayEnd: () => boolean = () => false,
  ) {}

  /** The primary's own prepare does not count (rule P1). */
  isPrepared({ view, prepares }: PreparedCertificate): boolean {
    const primary = this.validators.primary(view);
    return this.count(prepares.filter(({ replica }) => replica !== primary)) >= this.validators.quorum - 1;
  }

  isCommitted({ commits }: CommitCertificate): boolean {
    return this.count(commits) >= this.validators.quorum;
  }

  isStable({ batch, executed }: ExecutedCertificate): boolean {
    const isCheckpoint = batch > this.start && (batch % this.bounds.checkpointEvery === 0 || this.mayEnd());
    return isCheckpoint && this.count(executed) >= this.validators.quorum;
  }

  isExecuted({ executed }: ExecutedCertificate): boolean {
    return this.count(executed) >= this.validators.oneHonest;
  }

  isViewChange({ view, replica, stable, prepared }: ViewChange): boolean {
    if (!this.validators.has(replica) || (stable !== undefined && !this.isStable(stable))) return false;
    const low = stable?.batch ?? this.start;
    let last = low;
    for (const certificate of prepared) {
      const { batch } = certificate;
      if (batch <= last || batch > low + this.bounds.maxBatchesAhead) return false;
      if (certificate.view >= view || !this.isPrepared(certificate)) return false;
      last = batch;
    }
    return true;
  }

  /** Counts distinct validators. */
  count(signatures: readonly Signature[]): number {
    const replicas = signatures.map(({ replica }) => replica).filter((replica) => this.validators.has(replica));
    return new Set(replicas).size;
  }
}
