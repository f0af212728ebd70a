import { suspicionReasons } from "../../../../core/pbft/suspicions.ts";
import { type Exposition, labels, type Series, type SubsystemMetrics } from "../../plumbing/telemetry/exposition.ts";
import type { LedgerService } from "./ledger-service.ts";

export function ledgerMetrics(ledger: LedgerService): SubsystemMetrics {
  return { text: (page) => addLedger(page, ledger) };
}

function addLedger(page: Exposition, ledger: LedgerService): void {
  const { host } = ledger;
  page.addAll([
    ["mufakat_ledger_entries_total", "counter", "Entries executed by this node since genesis.", host.sequence],
    ["mufakat_ledger_batches_total", "counter", "Batches executed since genesis.", host.replica.executed],
    ["mufakat_ledger_view", "gauge", "Current view; increases with each change of primary.", host.replica.view],
    ["mufakat_ledger_requests", "gauge", "Ledger requests in flight on this node.", ledger.pendingCount],
    [
      "mufakat_ledger_validators_reached",
      "gauge",
      "Validators that sign and are reachable from this node, including itself.",
      host.reachable,
    ],
    ["mufakat_ledger_validators_needed", "gauge", "Validators needed for a quorum.", ledger.validators.quorum],
    ["mufakat_ledger_liars", "gauge", "Validators proven to have equivocated.", host.replica.evidence.size],
    ["mufakat_ledger_signs", "gauge", "0 once this node has stopped signing.", Number(!host.replica.isSilent)],
    ["mufakat_ledger_closed", "gauge", "1 if a restore or recovery has closed the ledger.", Number(ledger.isClosed)],
  ]);
  const help = "Suspicious but unprovable behaviour, by validator and reason.";
  page.add("mufakat_ledger_suspicions_total", "counter", help, suspicionsOf(ledger));
}

function suspicionsOf({ host, texts }: LedgerService): Series<number>[] {
  return host.settings.validators.flatMap((_, validator) => {
    const counted = host.replica.suspicions.of(validator);
    return suspicionReasons.flatMap((reason) => {
      const times = counted.get(reason);
      return times === undefined ? [] : [[labels({ validator: texts.nameOf(validator), reason }), times] as const];
    });
  });
}
