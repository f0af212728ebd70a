import type { BlockRestoration } from "../kernel/block-restoration.ts";
import { decodeWallTime } from "../kernel/feature-level.ts";
import { Hash } from "../kernel/hash.ts";
import { limits } from "../kernel/limits.ts";
import { decodeRosterEntry } from "./roster.ts";
import { cancelWait, retire, revokeGrant } from "../locks/cancel.ts";
import { hashLockState } from "../locks/digest.ts";
import { expire } from "../locks/expiry.ts";
import { grantFreed } from "../locks/holds.ts";
import { LockReader } from "../locks/lock-reader.ts";
import type { LockError } from "../locks/results.ts";
import { claimKey, isRenewal, isRetryOfHold, retry } from "../locks/retries.ts";
import type { LockLimits } from "../locks/state.ts";
import { changes, TRANSITIONS_FORMULA } from "../locks/transitions.ts";
import { type MachineRules, ReplicatedMachine } from "../machine/replicated-machine.ts";
import { controlCommands } from "./commands.ts";
import { type EarlierTokens, raiseGeneration, startFromClock } from "./generation.ts";
import type { KeyClaim } from "./key-claims.ts";
import { AccessPart, RosterPart } from "./parts.ts";
import { controlSnapshot } from "./snapshot.ts";
import { ControlState, type ControlTypes } from "./state.ts";
import type { ControlCommand } from "./types.ts";

const rules: MachineRules<ControlTypes, ControlState> = {
  ...controlCommands,
  hashFormula: TRANSITIONS_FORMULA,
  changes,
  snapshot: controlSnapshot,
  isRenewal: (state, command) => state.rules.renewsBeyondLimits && isRenewal(state, command),
  claimKey,
  retry,
  cancelWait,
  sharesGrant: (state, { ingress, sequence }) => state.keys.findRetry(ingress, sequence) !== undefined,
  revokeGrant,
  retire,
  expire,
  // Grant only after the expiries, so that a waiter or session that expires in the same entry gets nothing (rule L8).
  afterExpiry: grantFreed,
  afterEntry: (state) => state.observers.notify(),
};

/**
 * The state machine of the control group. {@link ReplicatedMachine} deduplicates each request, and the command's
 * declaration executes it. The machine has three parts:
 *
 * - `locks`: locks, semaphores, sessions and fences (rules L1–L8), in src/core/locks
 * - `access`: the bearer tokens of clients
 * - `roster`: the members of the cache
 *
 * @example
 * const machine = new ControlMachine();
 * machine.apply(entry, ({ ingress, sequence, result }) => { … });
 * machine.locks.view("orders/4711");
 */
export class ControlMachine extends ReplicatedMachine<ControlTypes, ControlState> {
  readonly locks = new LockReader(() => this.state);
  readonly access = new AccessPart(() => this.state);
  readonly roster = new RosterPart(() => this.state);

  constructor(bounds: LockLimits = limits) {
    super(rules, new ControlState(bounds));
  }

  hasKey(idempotencyKey: string): boolean {
    return this.state.keys.find(idempotencyKey) !== undefined;
  }

  /** See `StateMachine.records`. */
  get records(): number {
    const { ingresses, keys, holds, waitingOperations, sessions, fences } = this.state;
    return ingresses.results + keys.size + holds + waitingOperations + sessions.size + fences.size;
  }

  digest(): string {
    const { roster, access, lastBackupAtMs, keyClaims } = this.state;
    const hash = hashLockState(new Hash(), this.state);
    if (roster.epoch > 0) hash.value(roster);
    if (access.revision > 0) hash.value(access);
    if (lastBackupAtMs > 0) hash.value(lastBackupAtMs);
    if (keyClaims.length > 0) hash.value(keyClaims);
    return hash.finish().toString(16).padStart(14, "0");
  }

  /** Whether, in this replica's state, the command renews an existing hold and may use reserved capacity (rule R9). */
  isRenewal(command: ControlCommand, idempotencyKey: string | undefined): boolean {
    return (
      isRenewal(this.state, command) || (idempotencyKey !== undefined && isRetryOfHold(this.state, idempotencyKey))
    );
  }

  /** Starts to read a snapshot. The current state stays in effect until the snapshot is complete. */
  restore(): BlockRestoration {
    const { limits: bounds, observers } = this.state;
    return this.restoreInto(new ControlState(bounds, observers), () => {
      observers.touchAll();
      observers.notify();
      this.roster.onChange(this.roster.current);
    });
  }

  /**
   * Prepares another cluster's state for a new cluster: restore it, call this, and take a new snapshot. Every replica
   * must start from that snapshot.
   *
   * @param wallMs the current wall time, so that a second restore of the same state issues larger tokens
   * @returns an error if no generation is left
   */
  raiseGeneration(wallMs: number, earlier?: EarlierTokens): LockError | undefined {
    return raiseGeneration(this.state, wallMs, earlier);
  }

  /**
   * Records the backup that is being restored as the latest backup. As with {@link raiseGeneration}, the caller must
   * then take a new snapshot.
   */
  noteRestoredBackup(takenAtMs: number): void {
    this.state.lastBackupAtMs = Math.floor(takenAtMs);
  }

  /** The generation (high bits) of fencing tokens, which a restore or recovery raises. */
  get generation(): number {
    return this.state.generation;
  }

  /** The wall time of the last restore or recovery, or 0. */
  get restoredAtMs(): number {
    return this.state.restoredAtMs;
  }

  /** The wall time at which the newest verified backup was taken, or 0. */
  get lastBackupAtMs(): number {
    return this.state.lastBackupAtMs;
  }

  /** The data directory that first ran with each ledger key (rule P5). */
  get keyClaims(): readonly KeyClaim[] {
    return this.state.keyClaims;
  }

  /** Whether any node may have run a ledger. An old state cannot rule that out, so ask before its level is raised. */
  get mayHaveHadLedger(): boolean {
    return !this.state.rules.recordsKeys || this.keyClaims.length > 0;
  }

  /** Whether a backup with this state has all groups as of one moment. Ask before the level is raised. */
  get backsUpOneMoment(): boolean {
    return this.state.rules.backsUpOneMoment;
  }

  /** The highest fencing token so far. Every later one is larger. */
  get lastToken(): number {
    return this.state.lastToken;
  }

  protected override applyWallTime(payload: Uint8Array): void {
    if (this.state.rules.countsFromClock) startFromClock(this.state, this.tryDecode(payload, decodeWallTime) ?? 0);
  }

  protected override applyRoster(payload: Uint8Array): void {
    const entry = this.tryDecode(payload, decodeRosterEntry);
    if (entry !== undefined) this.roster.apply(entry);
  }
}
