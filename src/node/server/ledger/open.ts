import type { NodeContext, Subsystem } from "../subsystem.ts";
import type { LedgerService } from "./ledger-service.ts";
import { ledgerMetrics } from "./metrics.ts";
import { ledgerOperations } from "./operations.ts";
import type { PastLedgers } from "./past-ledgers.ts";

export interface LedgerSubsystem extends Subsystem {
  /** Undefined if this node is no validator. It then passes submits on to one. */
  readonly service: LedgerService | undefined;
  /** Undefined unless this node's genesis continues another. */
  readonly past: PastLedgers | undefined;
}

export function openLedger(context: NodeContext): LedgerSubsystem {
  const { engine, group, dial, validators, openValidator } = context;
  const ledger = openValidator?.();
  const past = ledger && context.openPastLedgers?.(context, ledger);
  if (ledger !== undefined) ledger.past = past;
  const detach =
    past &&
    engine.addComponent({ messageTypes: ["pastLedger"], receive: (peer, { payload }) => past.receive(peer, payload) });
  return {
    service: ledger,
    past,
    handlers: (register) => ledgerOperations(register, { group, ledger, past, validators, dial }),
    metrics: ledger && ledgerMetrics(ledger),
    tick() {
      ledger?.claim?.tick();
      past?.tick();
    },
    close() {
      detach?.();
      past?.close();
    },
  };
}
