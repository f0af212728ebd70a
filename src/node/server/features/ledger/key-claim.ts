/** Asks the cluster whether an earlier data directory has run with this node's key. Read-only keys have no mark (rule P5). */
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
  /** A linearizable read has shown that the cluster cannot record claims yet. */
  private isUnrecorded = false;
  private isAsking = false;

  /** @param mayFollowOthers whether this cluster can have had another directory with the key */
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

  /** A node that already signs makes its claim too, once the feature level allows that. */
  tick(): void {
    if (this.isAsking || this.first !== undefined) return;
    if (!supports(this.deps.control.featureLevel, capability.keyClaims) && this.isFirst !== undefined) return;
    this.isAsking = true;
    void this.request().finally(() => (this.isAsking = false));
  }

  private async request(): Promise<void> {
    const { group, control, log } = this.deps;
    try {
      // A node that has just joined still applies old entries, and so sees a level that is too low.
      if (!supports(control.featureLevel, capability.keyClaims)) await group.readBarrier();
      this.isUnrecorded = !supports(control.featureLevel, capability.keyClaims);
      if (this.isUnrecorded) return;
      await group.submit({ type: "claimLedgerKey", ...this.own });
      log.debug({}, "the cluster has recorded the use of this node's ledger key");
    } catch (error) {
      // The cluster has no leader, or the node is stopping. The next tick asks again.
      if (!(error instanceof GroupError || error instanceof ApiError)) throw error;
    }
  }
}
