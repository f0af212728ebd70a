// Reads from a node's ledger status which validators can still sign. Released commands refuse new fields in that reply,
// so only its notices say that the ledger is closed, or that another validator has stopped signing.
import type { Output } from "../../../library/client/operations.ts";
import { CLOSED } from "../../../node/server/features/ledger/silence.ts";

export type LedgerStatus = Output<"ledger.status">;

export function isClosed({ notices }: LedgerStatus): boolean {
  return notices.some((notice) => notice.startsWith(CLOSED));
}

/** Includes the validators that are down, which can sign again when they return. */
export function listSigners(ledger: LedgerStatus): string[] {
  return ledger.validators.filter(
    (id) =>
      !ledger.byzantine_nodes.includes(id) &&
      (id !== ledger.node_id || ledger.signs) &&
      !ledger.notices.some((notice) => notice.startsWith(`${id} has stopped signing`)),
  );
}
