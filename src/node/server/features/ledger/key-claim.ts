/**
 * Finds out from the control group whether another data directory has already run with this node's key. This covers
 * keys on a read-only mount, beside which no `.used` file can be written (rule P5).
 */
import { ApiError } from "../../../../api/errors.ts";
import type { KeyClaim } from "../../../../core/control/key-claims.ts";
import { capability, supports } from "../../../../core/kernel/feature-level.ts";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { type ControlGroup, GroupError } from "../../plumbing/groups/control-group.ts";

export interface ClaimDependencies {
  readonly group: Pick<ControlGroup, "submit" | "readBarrier">;
  readonly control: { readonly featureLevel: number; readonly keyClaims: readonly KeyClaim[] };
  readonly log: Pick<Logger, "debug">;
}

export class OwnKeyClaim {
  /**
   * Set once a linearizable read has shown that the cluster's feature level is too low to record which data directory
   * uses a key.
   */
  private isUnrecorded = false;
  private isRequesting = false;

  /** @param mayFollowOthers whether another data directory of this cluster may have used the key before */
  constructor(
    private readonly own: KeyClaim,
    private readonly mayFollowOthers: boolean,
    private readonly deps: ClaimDependencies,
  ) {}

  /** Whether no earlier directory is known to have had the key. Undefined until the cluster has answered. */
  get isFirst(): boolean | undefined {
    const { first } = this;
    if (first !== undefined) return first.incarnation === this.own.incarnation;
    return !this.mayFollowOthers || this.isUnrecorded ? true : undefined;
  }

  private get first(): KeyClaim | undefined {
    return this.deps.control.keyClaims.find(({ key }) => key === this.own.key);
  }

  /**
   * Submits the claim that this data directory uses the key, until the control group has recorded a claim for that key.
   * A node that already signs does so too, as soon as the feature level allows it.
   */
  tick(): void {
    if (this.isRequesting || this.first !== undefined) return;
    if (!supports(this.deps.control.featureLevel, capability.keyClaims) && this.isFirst !== undefined) return;
    this.isRequesting = true;
    void this.request().finally(() => (this.isRequesting = false));
  }

  private async request(): Promise<void> {
    const { group, control, log } = this.deps;
    try {
      // A node that has just joined may still be applying old entries and see too low a feature level, so catch up
      // first.
      if (!supports(control.featureLevel, capability.keyClaims)) await group.readBarrier();
      this.isUnrecorded = !supports(control.featureLevel, capability.keyClaims);
      if (this.isUnrecorded) return;
      await group.submit({ type: "claimLedgerKey", ...this.own });
      log.debug({}, "the cluster has recorded the use of this node's ledger key");
    } catch (error) {
      // The cluster has no leader, or the node is stopping. The next tick retries.
      if (!(error instanceof GroupError || error instanceof ApiError)) throw error;
    }
  }
}
