import type { SuccessionSettings } from "../../../core/ledger/succession.ts";
import type { Timing } from "../../../core/pbft/options.ts";
import type { Realm } from "../../../core/pbft/statement.ts";
import type { ReplicaId } from "../../../core/pbft/types.ts";

export type LedgerSettings = SuccessionSettings;

/** The ledger's settings, plus the values that are derived from the present validator set. */
export interface PresentSettings extends LedgerSettings {
  readonly realm: Realm;
  /** Node ids, indexed by replica id. */
  readonly validators: readonly string[];
  /** This node's index in `validators`. If the node is not in the set, the index is past the end of that array. */
  readonly self: ReplicaId;
}

/**
 * A crashed primary is replaced after `requestTimeoutMs` plus a few messages. The fastest round takes a few ms, so a
 * loaded primary can be a hundred times slower before it is suspected.
 */
export const ledgerTiming: Timing = { requestTimeoutMs: 1_000, toleratedWaitMs: 250, statusIntervalMs: 200 };
