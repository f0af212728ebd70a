/**
 * Decides whether a validator without ledger records may sign, and explains why a validator does not sign (rule P5).
 */
import type { ControlMachine } from "../../../../core/control/control-machine.ts";
import type { LedgerIdentity } from "./genesis.ts";
import type { OwnKeyClaim } from "./key-claim.ts";
import { isCreatedAfter, isMarkedUsed, USED } from "./key-use.ts";

/** The first words of the status notice for a closed ledger. */
export const CLOSED = "The ledger is closed";

export class SigningPolicy {
  private readonly wasUsed: boolean;
  private closure = { restoredAtMs: 0, isClosed: false };

  /**
   * @param isReplacement the node was an initial member of the cluster, and has just rejoined it with an empty
   * directory
   * @param clusterId the id of the node's cluster, not of its ledger
   * @param claim tells whether this data directory is the first to use the key; undefined for a key that is not in the
   * genesis
   */
  constructor(
    private readonly identity: LedgerIdentity,
    private readonly control: Pick<ControlMachine, "appliedIndex" | "restoredAtMs">,
    private readonly isReplacement: boolean,
    private readonly clusterId: string,
    private readonly claim?: Pick<OwnKeyClaim, "isFirst">,
  ) {
    this.wasUsed = isMarkedUsed(identity.secretsPath, identity.keys.publicKey);
  }

  /**
   * Decides whether this node may sign. It must first know whether the cluster was restored. A restored cluster's log
   * begins with a snapshot, so that is known as soon as anything has been applied.
   *
   * @returns undefined until then, and until the cluster has said whether another directory has had the key
   */
  readonly maySign = (): boolean | undefined => {
    if (this.isReplacement) return false;
    // Wait even if the key is known to be used. Otherwise, if the ledger turns out to be closed, the node would already
    // have logged the wrong advice to rotate its key.
    if (this.control.appliedIndex === 0) return undefined;
    if (this.wasUsed || this.isClosed) return false;
    return this.claim === undefined || this.claim.isFirst;
  };

  /** Whether the cluster was restored or recovered, and the old cluster may have used these keys. */
  get isClosed(): boolean {
    const { predecessor } = this.identity.genesis;
    if (predecessor !== undefined) return predecessor.runsIn !== this.clusterId;
    const { restoredAtMs } = this.control;
    if (restoredAtMs !== this.closure.restoredAtMs) {
      this.closure = { restoredAtMs, isClosed: restoredAtMs > 0 && !isCreatedAfter(this.identity, restoredAtMs) };
    }
    return this.closure.isClosed;
  }

  /** Why this node signs nothing, in whole sentences. */
  get reason(): string {
    if (this.isClosed) {
      const { restoredAtMs } = this.control;
      const how =
        restoredAtMs > 0 ? `restored or recovered at ${new Date(restoredAtMs).toISOString()}` : "created again";
      return (
        `${CLOSED}: this cluster was ${how}, and its keys may have signed entries ` +
        'that it lacks. Earlier receipts stay valid. Run "mufakat ledger continue" to go on with new keys.'
      );
    }
    const mark = this.wasUsed ? ` (${this.identity.secretsPath}${USED} records its use)` : "";
    return (
      `This node signs nothing, because its key may have signed votes that its data directory lacks${mark}. ` +
      'Give it a new key with "mufakat ledger rotate" while it runs. That needs a quorum of the others. If too few of ' +
      'them can ever sign again, run "mufakat ledger continue".'
    );
  }
}
