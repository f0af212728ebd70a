import type { NodeContext, Subsystem } from "../subsystem.ts";
import type { LedgerService } from "./ledger-service.ts";
import { ledgerMetrics } from "./metrics.ts";
import { ledgerOperations } from "./operations.ts";

export interface LedgerSubsystem extends Subsystem {
  /** Undefined if this node is no validator. It then passes submits on to one. */
  readonly service: LedgerService | undefined;
}

export function openLedger({ engine, group, dial, openValidator }: NodeContext): LedgerSubsystem {
  const ledger = openValidator?.();
  return {
    service: ledger,
    handlers: (register) => ledgerOperations(register, { group, ledger, validators: engine.validators, dial }),
    metrics: ledger && ledgerMetrics(ledger),
  };
}
