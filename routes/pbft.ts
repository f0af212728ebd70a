import {
  changeValidators,
  ledgerStatus,
  listBatches,
  listEntries,
  listEvidence,
  listValidators,
  proveEntry,
  readEntry,
  simulateByzantine,
  submitEntry,
} from "../src/api/ledger/operations.ts";
import type { Front } from "./http/exchange.ts";
import { type Route, route } from "./http/route.ts";
import { type Router, routerOf } from "./http/router.ts";

/**
 * The time allowed for a ledger write. It covers waiting for a quorum and then for the result, even across a view
 * change.
 */
const SUBMIT_MS = 20_000;

export const ledgerRoutes: readonly Route[] = [
  route("POST", "/pbft/request", submitEntry, [], { takesMs: SUBMIT_MS }),
  route("GET", "/pbft/log", listEntries),
  route("GET", "/pbft/log/:sequence", readEntry, ["sequence"]),
  route("GET", "/pbft/batches", listBatches),
  route("GET", "/pbft/proof/:sequence", proveEntry, ["sequence"]),
  route("GET", "/pbft/status", ledgerStatus),
  route("GET", "/pbft/validators", listValidators),
  route("POST", "/pbft/validators", changeValidators, [], { takesMs: SUBMIT_MS }),
  route("GET", "/pbft/evidence", listEvidence),
  route("POST", "/pbft/simulate-byzantine", simulateByzantine),
];

export function ledgerRouter(front: Front): Router {
  return routerOf(front, ledgerRoutes);
}
