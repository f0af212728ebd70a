import { membersOf } from "../cluster/membership.ts";
import type { NodeContext, Subsystem } from "../subsystem.ts";
import type { LedgerService } from "./ledger-service.ts";
import { ledgerMetrics } from "./metrics.ts";
import { ledgerOperations } from "./operations.ts";
import { PastLedgers } from "./past-ledgers.ts";

export interface LedgerSubsystem extends Subsystem {
  /** Undefined if this node is no validator. It then passes submits on to one. */
  readonly service: LedgerService | undefined;
  /** Undefined unless this node's genesis continues another. */
  readonly past: PastLedgers | undefined;
}

export function openLedger(context: NodeContext): LedgerSubsystem {
  const { engine, group, dial, openValidator } = context;
  const ledger = openValidator?.();
  const past = ledger && openPastLedgers(context, ledger);
  if (ledger !== undefined) ledger.past = past;
  engine.pastLedgers = past;
  return {
    service: ledger,
    past,
    handlers: (register) => ledgerOperations(register, { group, ledger, past, validators: engine.validators, dial }),
    metrics: ledger && ledgerMetrics(ledger),
    tick() {
      ledger?.claim?.tick();
      past?.tick();
    },
    close() {
      engine.pastLedgers = undefined;
      past?.close();
    },
  };
}

function openPastLedgers(context: NodeContext, ledger: LedgerService): PastLedgers | undefined {
  const { configuration, directory, engine, groups, group, log } = context;
  const genesis = configuration.ledger?.genesis;
  if (genesis?.predecessor === undefined || directory === undefined) return undefined;
  return new PastLedgers(directory, genesis, {
    engine,
    log,
    monotonicMs: () => engine.nowMs(),
    level: () => group.state.featureLevel,
    otherValidators() {
      const members = membersOf(groups.control.followMembers());
      // A node that has just joined applies old configurations first, and those do not list it.
      if (!members.some(({ replica, role }) => replica === context.identity.replica && role !== "leaving"))
        return undefined;
      const { validators, node } = ledger.host.settings;
      return members
        .filter(({ nodeId }) => nodeId !== node && validators.includes(nodeId))
        .map(({ replica }) => replica);
    },
  });
}
