import { unreachable } from "../kernel/assert.ts";
import type { BlockRestoration } from "../kernel/block-restoration.ts";
import { decodeWallTime, RESTORE_LEVEL } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import { decodeRosterEntry } from "../kernel/roster.ts";
import { type MachineRules, ReplicatedMachine } from "../machine/replicated-machine.ts";
import { limitReached } from "../machine/types.ts";
import { LockReader } from "../locks/lock-reader.ts";
import { AccessPart, changeAccess } from "./access/access-part.ts";
import { RosterPart } from "./roster/roster-part.ts";
import { acquireAll, multiLockHeld } from "../locks/acquire-all.ts";
import { acquire, lockHeld } from "../locks/acquire.ts";
import { cancelWait, retire, revokeGrant } from "../locks/cancel.ts";
import { decodeCommand } from "./commands.ts";
import { digestOf } from "../locks/digest.ts";
import { type EarlierTokens, raiseGeneration, startFromClock } from "./generation.ts";
import { grantFreed } from "../locks/holds.ts";
import { fingerprint } from "../locks/idempotency.ts";
import { removeWait } from "../locks/operations.ts";
import { acquirePermits, permitsHeld, releasePermits } from "../locks/permit-commands.ts";
import type { LockOperation } from "../locks/records.ts";
import { release } from "../locks/release.ts";
import { claimKey, giveBack, isRenewal, isRetryOfHold, releaseKept, retry } from "../locks/retries.ts";
import { closeSession, endSession, keepalive, openSession } from "../locks/session-commands.ts";
import { lockSnapshot } from "../locks/snapshot/content.ts";
import { type Due, type LockLimits, LockState, type LockTypes } from "../locks/state.ts";
import { changes, TRANSITIONS_FORMULA } from "../locks/transitions.ts";
import { LOCK_TRAITS, type LockCommand, type LockError, type LockResult, type OwnLockCommand } from "../locks/types.ts";

const rules: MachineRules<LockTypes, LockState> = {
  hashFormula: TRANSITIONS_FORMULA,
  changes,
  snapshot: lockSnapshot,
  traits: LOCK_TRAITS,
  isRenewal: (state, command) => state.renewsBeyondLimits && isRenewal(state, command),
  decode: decodeCommand,
  execute,
  fingerprint,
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
 * The state machine of the control group: locks, semaphores, sessions and fences (rules L1–L8), and the cache roster.
 * {@link ReplicatedMachine} deduplicates each request, and {@link execute} dispatches it. A request for a lock is
 * decided in acquire.ts.
 *
 * A principal that holds or waits for something is a *claimant*. An acquire is refused, becomes a *hold*, or becomes a
 * *wait* with a *position* in the FIFO queue of each lock that it names. A hold ends by release, expiry or the end of
 * its session, and the same entry grants the lock to the next waiters.
 *
 * @example
 * const machine = new ControlMachine();
 * machine.apply(entry, ({ ingress, sequence, result }) => { … });
 */
export class ControlMachine extends ReplicatedMachine<LockTypes, LockState> {
  readonly locks = new LockReader(() => this.state);
  readonly access = new AccessPart(() => this.state);
  readonly roster = new RosterPart(() => this.state);

  constructor(bounds: LockLimits = limits) {
    super(rules, new LockState(bounds));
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
    return digestOf(this.state);
  }

  /** Whether, in this replica's state, the command renews an existing hold and may use the reserve (rule R9). */
  isRenewal(command: LockCommand, idempotencyKey: string | undefined): boolean {
    return (
      isRenewal(this.state, command) || (idempotencyKey !== undefined && isRetryOfHold(this.state, idempotencyKey))
    );
  }

  /** Starts to read a snapshot. The current state stays in effect until the snapshot is complete. */
  restore(): BlockRestoration {
    const { limits: bounds, observers } = this.state;
    return this.restoreInto(new LockState(bounds, observers), () => {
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

  /** The token generation, which a restore or recovery raises. */
  get generation(): number {
    return this.state.generation;
  }

  /** The wall time of the last restore or recovery, or 0. */
  get restoredAtMs(): number {
    return this.state.restoredAtMs;
  }

  /** Every later token is larger. */
  get lastToken(): number {
    return this.state.lastToken;
  }

  protected override applyWallTime(payload: Uint8Array): void {
    if (this.featureLevel >= RESTORE_LEVEL) startFromClock(this.state, this.tryDecode(payload, decodeWallTime) ?? 0);
  }

  protected override applyRoster(payload: Uint8Array): void {
    const entry = this.tryDecode(payload, decodeRosterEntry);
    if (entry !== undefined) this.roster.apply(entry);
  }
}

function execute(state: LockState, operation: LockOperation, command: OwnLockCommand): LockResult | undefined {
  switch (command.type) {
    case "openSession":
      return openSession(state, command.session, command.ttlMs);
    case "keepalive":
      return keepalive(state, command.sessions);
    case "closeSession":
      return closeSession(state, command.session);
    case "acquire":
      return acquire(state, operation, command);
    case "acquireAll":
      return acquireAll(state, operation, command);
    case "acquirePermits":
      return acquirePermits(state, operation, command);
    case "releasePermits":
      return releasePermits(state, command);
    case "release":
      return release(state, command);
    case "fence":
      return offerFence(state, command.resource, command.token);
    case "access":
      return changeAccess(state, operation, command.change);
    default:
      return unreachable(command);
  }
}

function offerFence(state: LockState, resource: string, token: number): LockResult {
  const { fences } = state;
  if (fences.find(resource) === undefined && fences.size >= state.limits.maxFences) {
    return limitReached("maxFences");
  }
  const highest = fences.offer(resource, token);
  return highest === token ? { type: "fenceAccepted", highest } : { type: "error", code: "stale_token", highest };
}

function expire(state: LockState, due: Due): number {
  switch (due.kind) {
    case "hold":
    case "permits":
      giveBack(state, due);
      break;
    case "waiter":
      removeWait(state, due, lockHeld(state, due.lock));
      break;
    case "multiLock":
      removeWait(state, due, multiLockHeld(state, due));
      break;
    case "permitWaiter":
      removeWait(state, due, permitsHeld(state, due.semaphore));
      break;
    case "session":
      endSession(state, due);
      break;
    case "key":
      if (due.isKept) releaseKept(state, due);
      else state.keys.remove(due);
      break;
    default:
      unreachable(due);
  }
  return 1;
}
