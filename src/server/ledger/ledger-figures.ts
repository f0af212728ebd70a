import { suspicionReasons } from "../../pbft/suspicions.ts";
import type { LedgerService } from "./ledger-service.ts";

type LedgerFigure = readonly [
  name: string,
  type: "counter" | "gauge",
  help: string,
  read: (service: LedgerService) => number,
];

/** A node's ledger metrics for Prometheus. */
export const ledgerFigures: readonly LedgerFigure[] = [
  ["mufakat_ledger_entries_total", "counter", "Entries executed by this node since genesis.", (s) => s.host.sequence],
  ["mufakat_ledger_batches_total", "counter", "Batches executed since genesis.", (s) => s.host.replica.executed],
  ["mufakat_ledger_view", "gauge", "Current view; increases with each change of primary.", (s) => s.host.replica.view],
  ["mufakat_ledger_requests", "gauge", "Ledger requests in flight on this node.", (s) => s.pendingCount],
  [
    "mufakat_ledger_validators_reached",
    "gauge",
    "Validators that sign and are reachable from this node, including itself.",
    (s) => s.host.reachable,
  ],
  ["mufakat_ledger_validators_needed", "gauge", "Validators needed for a quorum.", (s) => s.validators.quorum],
  ["mufakat_ledger_liars", "gauge", "Validators proven to have equivocated.", (s) => s.host.replica.evidence.size],
  ["mufakat_ledger_signs", "gauge", "0 once this node has stopped signing.", (s) => Number(!s.host.replica.isSilent)],
  ["mufakat_ledger_closed", "gauge", "1 if a restore or recovery has closed the ledger.", (s) => Number(s.isClosed)],
];

/** Suspicion counts by validator and reason. */
export function suspicionsOf({
  host,
  texts,
}: LedgerService): (readonly [labels: Record<string, string>, times: number])[] {
  return host.settings.validators.flatMap((_, validator) => {
    const counted = host.replica.suspicions.of(validator);
    return suspicionReasons.flatMap((reason) => {
      const times = counted.get(reason);
      return times === undefined ? [] : [[{ validator: texts.nameOf(validator), reason }, times] as const];
    });
  });
}
