import { assert } from "../../kernel/assert.ts";
import { Hash } from "../../kernel/hash.ts";
import { limitReached } from "../../machine/types.ts";
import type { LockOperation } from "../../locks/records.ts";
import type { LockState } from "../../locks/state.ts";
import { changes } from "../../locks/transitions.ts";
import type { LockResult } from "../../locks/types.ts";
import { accessAfter, type AccessChange, type AccessTable, type AccessToken } from "./table.ts";

/** The part of the control machine that stores the bearer tokens of clients. */
export class AccessPart {
  /** @param currentState a function, because restoring a snapshot replaces the state */
  constructor(private readonly currentState: () => LockState) {}

  get table(): AccessTable {
    return this.currentState().access;
  }

  /** Voids all tokens and adds one. Like `ControlMachine.raiseGeneration`, it prepares the state for a new cluster. */
  replaceTokens(token: AccessToken): void {
    const { revision, adopted } = this.table;
    assert(revision > 0, "only a state with tokens has the level to store them");
    // A snapshot stores 0 for "never".
    const voidedAtMs = Math.max(1, token.createdAtMs);
    const table = { revision: revision + 1, tokens: [token], adopted, confirmed: [], voidedAtMs };
    install(this.currentState(), table, { kind: "create", token });
  }
}

export function changeAccess(state: LockState, operation: LockOperation, change: AccessChange): LockResult {
  const ingress = state.ingresses.find(operation.ingress);
  assert(ingress !== undefined, "an executing operation has a registered ingress");
  const table = accessAfter(state.access, change, ingress.node);
  if (typeof table === "string") return limitReached(table);
  if (table === state.access) return { type: "accessChanged", revision: 0 };
  install(state, table, change);
  return { type: "accessChanged", revision: table.revision };
}

function install(state: LockState, table: AccessTable, change: AccessChange): void {
  state.access = table;
  state.transitions.note(changes.access, table.revision, table.tokens.length, new Hash().value(change).finish());
}
