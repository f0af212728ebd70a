// Works out from a node's ledger status which validators can still sign. This parses the text of `notices`, because the
// reply has no field for a closed ledger or another validator that has stopped signing.
import type { Output } from "../../../library/client/operations.ts";
import { CLOSED } from "../../../node/server/features/ledger/silence.ts";

export type LedgerStatus = Output<"ledger.status">;

export function isClosed({ notices }: LedgerStatus): boolean {
  return notices.some((notice) => notice.startsWith(CLOSED));
}

/** The validators that can still sign. Includes those that are down, because they can sign again when they return. */
export function listSigners(ledger: LedgerStatus): string[] {
  return ledger.validators.filter(
    (id) =>
      !ledger.byzantine_nodes.includes(id) &&
      (id !== ledger.node_id || ledger.signs) &&
      !ledger.notices.some((notice) => notice.startsWith(`${id} has stopped signing`)),
  );
}
