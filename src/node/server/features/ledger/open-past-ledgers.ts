import { membersOf } from "../../plumbing/groups/membership.ts";
import type { LedgerService } from "./ledger-service.ts";
import type { LedgerContext } from "./open.ts";
import { PastLedgers } from "./past-ledgers.ts";

/** @returns undefined unless this node's ledger is the successor of an earlier one */
export function openPastLedgers(context: LedgerContext, ledger: LedgerService): PastLedgers | undefined {
  const { configuration, directory, engine, groups, log } = context;
  const genesis = configuration.ledger?.genesis;
  if (genesis?.predecessor === undefined || directory === undefined) return undefined;
  return new PastLedgers(directory, genesis, {
    engine,
    validators: context.validators,
    log,
    monotonicMs: () => engine.nowMs(),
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
