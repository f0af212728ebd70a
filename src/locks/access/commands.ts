import { assert } from "../../kernel/assert.ts";
import { Hash } from "../../kernel/hash.ts";
import { limitReached } from "../../machine/types.ts";
import type { LockOperation } from "../records.ts";
import type { LockState } from "../state.ts";
import { changes } from "../transitions.ts";
import type { LockResult } from "../types.ts";
import { accessAfter, type AccessChange, type AccessTable, type AccessToken } from "./table.ts";

export function changeAccess(state: LockState, operation: LockOperation, change: AccessChange): LockResult {
  const ingress = state.ingresses.find(operation.ingress);
  assert(ingress !== undefined, "an executing operation has a registered ingress");
  const table = accessAfter(state.access, change, ingress.node);
  if (typeof table === "string") return limitReached(table);
  if (table === state.access) return { type: "accessChanged", revision: 0 };
  install(state, table, change);
  return { type: "accessChanged", revision: table.revision };
}

/** See `LockMachine.replaceAccessTokens`. */
export function replaceAccessTokens(state: LockState, token: AccessToken): void {
  const { revision, adopted } = state.access;
  assert(revision > 0, "only a state with tokens has the level to store them");
  // A snapshot stores 0 for "never".
  const voidedAtMs = Math.max(1, token.createdAtMs);
  install(
    state,
    { revision: revision + 1, tokens: [token], adopted, confirmed: [], voidedAtMs },
    { kind: "create", token },
  );
}

function install(state: LockState, table: AccessTable, change: AccessChange): void {
  state.access = table;
  state.transitions.note(changes.access, table.revision, table.tokens.length, new Hash().value(change).finish());
}
