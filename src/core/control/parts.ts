import { assert } from "../kernel/assert.ts";
import { changes } from "../locks/transitions.ts";
import { installAccess } from "./access/commands.ts";
import type { AccessTable, AccessToken } from "./access/table.ts";
import { type Roster, rosterAfter, type RosterEntry } from "./roster.ts";
import type { ControlState } from "./state.ts";

/** The part of the control machine that stores the bearer tokens of clients. */
export class AccessPart {
  /** @param currentState a function, because restoring a snapshot replaces the state */
  constructor(private readonly currentState: () => ControlState) {}

  get table(): AccessTable {
    return this.currentState().access;
  }

  /**
   * Revokes all bearer tokens and adds `token`. Like `ControlMachine.raiseGeneration`, it prepares the state for a new
   * cluster.
   */
  replaceTokens(token: AccessToken): void {
    const { revision, adopted } = this.table;
    assert(revision > 0, "only a state with tokens has the level to store them");
    // A snapshot stores 0 for "never".
    const voidedAtMs = Math.max(1, token.createdAtMs);
    const table = { revision: revision + 1, tokens: [token], adopted, confirmed: [], voidedAtMs };
    installAccess(this.currentState(), table, { kind: "create", token });
  }
}

/** The part of the control machine that lists the members of the cache. */
export class RosterPart {
  /** Called with each new roster, including one from a snapshot. It must not throw or apply entries. */
  onChange: (roster: Roster) => void = () => {};

  /** @param currentState a function, because restoring a snapshot replaces the state */
  constructor(private readonly currentState: () => ControlState) {}

  get current(): Roster {
    return this.currentState().roster;
  }

  /** Only the control machine may call this, for a committed entry. */
  apply(entry: RosterEntry): void {
    const state = this.currentState();
    const roster = rosterAfter(state.roster, entry);
    if (roster === state.roster) return;
    state.roster = roster;
    state.transitions.note(changes.roster, roster.epoch, roster.members.length);
    this.onChange(roster);
  }
}
