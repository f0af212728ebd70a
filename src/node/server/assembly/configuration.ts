import type { BaseConfiguration } from "../plumbing/base/configuration.ts";
import type { LedgerConfiguration } from "../features/ledger/genesis.ts";
import type { Adversaries } from "../features/ledger/ledger-service.ts";
import type { AllowedTargets } from "../features/push/allowed-targets.ts";

/** A node's validated settings. `settings/` builds them from flags, variables, a file and defaults. */
export interface NodeConfiguration extends BaseConfiguration, LedgerConfiguration {
  /** The allowlist for webhook pushes (`--push-to`). If undefined, no push is allowed. */
  readonly pushTo?: AllowedTargets | undefined;
  /** Loads the simulated Byzantine behaviours. Set only by `--chaos`, which requires loopback addresses. */
  readonly chaos?: (() => Promise<Adversaries>) | undefined;
}
