import { type Roster, rosterAfter, type RosterEntry } from "../roster.ts";
import { changes } from "../../locks/transitions.ts";
import type { ControlState } from "../state.ts";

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
