/**
 * Finds out from the control group whether another data directory has already run with this node's key. This covers
 * keys on a read-only mount, beside which no `.used` file can be written (rule P5).
 */
import { ApiError } from "../../../../api/errors.ts";
import type { KeyClaim } from "../../../../core/control/key-claims.ts";
import { isServed } from "../../../../core/kernel/feature-level.ts";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { type ControlGroup, GroupError } from "../../plumbing/groups/control-group.ts";

export interface ClaimDependencies {
  readonly group: Pick<ControlGroup, "submit">;
  readonly control: { readonly featureLevel: number; readonly keyClaims: readonly KeyClaim[] };
  readonly log: Pick<Logger, "debug">;
}

export class OwnKeyClaim {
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
    return this.mayFollowOthers ? undefined : true;
  }

  private get first(): KeyClaim | undefined {
    return this.deps.control.keyClaims.find(({ key }) => key === this.own.key);
  }

  /**
   * Submits the claim that this data directory uses the key, until the control group has recorded a claim for that key.
   * A node that already signs does so too.
   */
  tick(): void {
    if (this.isRequesting || this.first !== undefined || !isServed(this.deps.control.featureLevel)) return;
    this.isRequesting = true;
    void this.request().finally(() => (this.isRequesting = false));
  }

  private async request(): Promise<void> {
    const { group, log } = this.deps;
    try {
      await group.submit({ type: "claimLedgerKey", ...this.own });
      log.debug({}, "the cluster has recorded the use of this node's ledger key");
    } catch (error) {
      // The cluster has no leader, or the node is stopping. The next tick retries.
      if (!(error instanceof GroupError || error instanceof ApiError)) throw error;
    }
  }
}
