import type { SettledHistory } from "../../../core/ledger/ended-sets.ts";
import { Ledger } from "../../../core/ledger/ledger.ts";
import { replay } from "../../../core/ledger/succession.ts";
import type { ValidatorSet } from "../../../core/ledger/validator-sets.ts";
import type { LedgerSettings } from "./ledger-settings.ts";
import type { LedgerStore } from "./ledger-store.ts";

export function historyOf(store: LedgerStore): SettledHistory {
  return {
    read: (batch) => {
      const kept = store.read(batch);
      return kept && { certificate: kept.commit, body: kept.body };
    },
    final: (batch) => store.certificateFrom(batch),
  };
}

/**
 * Replays the stored batches into a new ledger, starting from the newest saved state. Stops at the batch `wanted`, or
 * at the last stored batch.
 */
export function replayStored(ledger: Ledger, store: LedgerStore, wanted: number): void {
  const last = Math.min(wanted, store.batches);
  const saved = store.stateUpTo(last);
  if (saved !== undefined) ledger.restore(saved.state);
  replay(ledger, last, historyOf(store));
}

/** The validator sets that the ledger has had, according to the stored batches. */
export function setsIn(
  { genesis, sha256, program }: Pick<LedgerSettings, "genesis" | "sha256" | "program">,
  store: LedgerStore,
): readonly ValidatorSet[] {
  const ledger = new Ledger({ sha256, initialValidators: genesis, program, onExecuted: () => {} });
  replayStored(ledger, store, store.batches);
  if (ledger.isEnded) ledger.handOver();
  return ledger.sets;
}
