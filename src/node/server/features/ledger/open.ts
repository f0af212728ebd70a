import type { AnnouncedValidators } from "../../../engine/ledger/announced-validators.ts";
import type { NodeContext, Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import type { LedgerConfiguration } from "./genesis.ts";
import type { LedgerService } from "./ledger-service.ts";
import { ledgerMetrics } from "./metrics.ts";
import { ledgerOperations } from "./operations.ts";
import type { PastLedgers } from "./past-ledgers.ts";

/** What the ledger needs beyond the common context. */
export interface LedgerContext extends NodeContext {
  readonly configuration: NodeContext["configuration"] & LedgerConfiguration;
  readonly validators: AnnouncedValidators;
  /** Attaches this node's validator to the engine. Absent if the node has no ledger keys. */
  readonly openValidator?: (() => LedgerService) | undefined;
  /** The node passes this in, because the in-memory node's bundle must not import SQLite. */
  readonly openPastLedgers?: (context: LedgerContext, ledger: LedgerService) => PastLedgers | undefined;
}

export interface LedgerSubsystem extends Subsystem {
  /** Undefined if this node is not a validator. The node then forwards submits to a validator. */
  readonly service: LedgerService | undefined;
  /** The earlier ledgers. Undefined unless this node's ledger is the successor of another. */
  readonly past: PastLedgers | undefined;
}

export function openLedger(context: LedgerContext): LedgerSubsystem {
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
