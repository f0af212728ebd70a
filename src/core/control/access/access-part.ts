import { assert } from "../../kernel/assert.ts";
import type { ControlState } from "../state.ts";
import { installAccess } from "./commands.ts";
import type { AccessTable, AccessToken } from "./table.ts";

/** The part of the control machine that stores the bearer tokens of clients. */
export class AccessPart {
  /** @param currentState a function, because restoring a snapshot replaces the state */
  constructor(private readonly currentState: () => ControlState) {}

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
    installAccess(this.currentState(), table, { kind: "create", token });
  }
}
