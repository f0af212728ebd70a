import { unreachable } from "../kernel/assert.ts";
import type { BlockRestoration } from "../kernel/block-restoration.ts";
import { decodeWallTime, RESTORE_LEVEL } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import { decodeRosterEntry, type Roster, rosterAfter } from "../kernel/roster.ts";
import { type MachineRules, ReplicatedMachine } from "../machine/replicated-machine.ts";
import { limitReached } from "../machine/types.ts";
import { type ClaimTarget, isClaimedBy } from "./access/claims.ts";
import { changeAccess, replaceAccessTokens } from "./access/commands.ts";
import type { AccessTable, AccessToken } from "./access/table.ts";
import { acquireAll, bundleHeld } from "./acquire-all.ts";
import { acquire, lockHeld } from "./acquire.ts";
import { cancelWait, retire, revokeGrant } from "./cancel.ts";
import { decodeCommand } from "./codec.ts";
import { digestOf } from "./digest.ts";
import { type EarlierTokens, raiseGeneration, startFromClock } from "./generation.ts";
import { grantFreed } from "./holds.ts";
import { fingerprint } from "./idempotency.ts";
import { removeWait } from "./operations.ts";
import { acquirePermits, permitsHeld, releasePermits } from "./permit-commands.ts";
import type { LockOperation } from "./records.ts";
import { release } from "./release.ts";
import { claimKey, giveBack, isRenewal, isRetryOfHold, releaseKept, retry } from "./retries.ts";
import { closeSession, endSession, keepalive, openSession } from "./session-commands.ts";
import { lockSnapshot } from "./snapshot/content.ts";
import { type Due, type LockLimits, LockState, type LockTypes } from "./state.ts";
import { changes, TRANSITIONS_FORMULA } from "./transitions.ts";
import {
  LOCK_TRAITS,
  type LockCommand,
  type LockError,
  type LockResult,
  type LockView,
  type OwnLockCommand,
  type SemaphoreView,
  type SessionView,
  type WaitEdge,
} from "./types.ts";
import { revisionOf, viewLock, viewOf, viewSemaphore, viewSessions, waitForEdges } from "./views.ts";

const rules: MachineRules<LockTypes, LockState> = {
  hashFormula: TRANSITIONS_FORMULA,
  changes,
  snapshot: lockSnapshot,
  traits: LOCK_TRAITS,
  isRenewal: (state, command) => state.isCorrected && isRenewal(state, command),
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
 * *wait* with a *place* in the FIFO queue of each lock that it names. A hold ends by release, expiry or the end of its
 * session, and the same entry grants the lock to the next waiters.
 *
 * @example
 * const machine = new LockMachine();
 * machine.apply(entry, ({ ingress, sequence, result }) => { … });
 */
export class LockMachine extends ReplicatedMachine<LockTypes, LockState> {
  constructor(bounds: LockLimits = limits) {
    super(rules, new LockState(bounds));
  }

  /**
   * @param listener called after each entry that changes the lock's holders, mode or value, and after a restore. It
   * must not throw or apply entries.
   * @returns a function that removes the listener
   */
  observe(lock: string, listener: () => void): () => void {
    return this.state.observers.observe(lock, listener);
  }

  /** Called with each new cache roster, including one from a snapshot. It must not throw or apply entries. */
  onRoster: (roster: Roster) => void = () => {};

  /** The members of the cache. */
  get roster(): Roster {
    return this.state.roster;
  }

  /** The bearer tokens of clients. */
  get access(): AccessTable {
    return this.state.access;
  }

  /** Voids all bearer tokens and adds one. Like {@link raiseGeneration}, it prepares the state for a new cluster. */
  replaceAccessTokens(token: AccessToken): void {
    replaceAccessTokens(this.state, token);
  }

  isClaimedBy(owner: string, target: ClaimTarget): boolean {
    return isClaimedBy(this.state, owner, target);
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
      this.onRoster(this.roster);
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

  view(lock: string): LockView {
    return viewLock(this.state, lock);
  }

  /** The lock's revision, without building a view. */
  revision(lock: string): number {
    return revisionOf(this.state.locks.find(lock));
  }

  semaphore(name: string): SemaphoreView {
    return viewSemaphore(this.state, name);
  }

  /** Locks held or waited for, by name in code-unit order, after `after`, at most `limit`. */
  page(options: { readonly prefix: string; readonly after: string; readonly limit: number }): LockView[] {
    return this.state.locks.page(options).map((lock) => viewOf(this.state, lock));
  }

  /** Up to `limit` sessions with a number above `afterNumber`, oldest first. */
  sessions(afterNumber: number, limit: number): SessionView[] {
    return viewSessions(this.state, afterNumber, limit);
  }

  /** Up to `limit` edges, locks before semaphores. */
  waitForGraph(limit: number): WaitEdge[] {
    return waitForEdges(this.state, limit);
  }

  /** `holds` and `waiters` cover both locks and semaphores. */
  get counts(): {
    locks: number;
    semaphores: number;
    holds: number;
    waiters: number;
    sessions: number;
    fences: number;
  } {
    const { locks, semaphores, holds, waiters, sessions, fences } = this.state;
    return {
      locks: locks.size,
      semaphores: semaphores.size,
      holds,
      waiters,
      sessions: sessions.size,
      fences: fences.size,
    };
  }

  protected override applyWallTime(payload: Uint8Array): void {
    if (this.featureLevel >= RESTORE_LEVEL) startFromClock(this.state, this.tryDecode(payload, decodeWallTime) ?? 0);
  }

  protected override applyRoster(payload: Uint8Array): void {
    const { state } = this;
    const entry = this.tryDecode(payload, decodeRosterEntry);
    const roster = entry === undefined ? state.roster : rosterAfter(state.roster, entry);
    if (roster === state.roster) return;
    state.roster = roster;
    state.transitions.note(changes.roster, roster.epoch, roster.members.length);
    this.onRoster(roster);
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
    case "bundle":
      removeWait(state, due, bundleHeld(state, due));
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
