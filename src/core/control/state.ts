import { emptyRoster } from "./roster.ts";
import type { LockOperation } from "../locks/records.ts";
import type { LockError } from "../locks/results.ts";
import { LockState, type LockTypes } from "../locks/state.ts";
import type { AccessTable } from "./access/table.ts";
import type { KeyClaim } from "./key-claims.ts";
import { noteResult } from "./result-hash.ts";
import type { ControlResult, OwnControlCommand } from "./types.ts";

export interface ControlTypes extends LockTypes {
  command: OwnControlCommand;
}

/** What a command of the control machine executes on. */
export interface ControlContext {
  state: ControlState;
  operation: LockOperation;
  result: LockError;
}

/**
 * The whole state of the control machine. Its parts share the deduplication tables, the feature level and the state
 * hash.
 */
export class ControlState extends LockState {
  /** The bearer tokens of clients. */
  access: AccessTable = { revision: 0, tokens: [], adopted: [], confirmed: [] };
  /** The members of the cache. */
  roster = emptyRoster;
  /** The wall time at which the newest verified backup was taken, or 0. */
  lastBackupAtMs = 0;
  /** The data directory that first ran with each ledger key, oldest claim first (rule P5). */
  keyClaims: readonly KeyClaim[] = [];

  protected noteOutcome(ingress: number, sequence: number, result: ControlResult | undefined): void {
    noteResult(this.transitions, ingress, sequence, result);
  }
}
