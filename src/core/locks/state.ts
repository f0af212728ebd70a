import { GENERATION_STEP } from "../machine/clock-numbers.ts";
import { FIRST_FEATURE_LEVEL } from "../kernel/feature-level.ts";
import { hashText } from "../kernel/hash-table.ts";
import { Deadlines } from "../machine/deadlines.ts";
import { type MachineLimits, MachineState, type MachineTypes } from "../machine/state.ts";
import type { Outcome } from "../machine/types.ts";
import { Fences } from "./fences.ts";
import { hadNoEffect, type LockKey, LockKeys } from "./idempotency.ts";
import { LockTable } from "./lock-table.ts";
import { Claimants, type Hold, type Lock, type Wait } from "./records.ts";
import { type PermitHold, type Semaphore, Semaphores } from "./semaphores.ts";
import { type Session, Sessions } from "./sessions.ts";
import { type Change, changes, codeOfMode, type Transitions } from "./transitions.ts";
import type { StoredResult } from "./results.ts";
import { type ReplayRules, rulesAt } from "../migrate/replay-rules.ts";

export type LockLimits = MachineLimits<
  | "maxLocks"
  | "maxHolds"
  | "maxShownHolders"
  | "maxWaitersPerLock"
  | "maxWaiters"
  | "maxSessions"
  | "maxFences"
  | "unheardGrantKeepMs"
  | "maxToldRetries"
>;

export type LockOutcome = Outcome<StoredResult>;

export interface LockTypes extends MachineTypes {
  result: StoredResult;
  wait: Wait;
  grant: Hold | Set<Hold> | PermitHold;
  timed: Due;
  key: LockKey;
  claim: LockKey;
  change: Change;
  page: never;
}

/**
 * The locks' part of the control machine's state. The other files in this folder are mostly functions over it.
 *
 * A principal that holds or waits for something is a *claimant*. An acquire is refused, becomes a *hold*, or becomes a
 * *wait* with a *position* in the FIFO queue of each lock that it names: see acquire.ts. A hold ends by release, expiry
 * or the end of its session, and the same entry grants the lock to the next waiters.
 */
export abstract class LockState extends MachineState<LockTypes> {
  /** Fencing tokens are generation · 2⁴⁰ + counter (rule L2). */
  generation = 0;
  featureLevel = FIRST_FEATURE_LEVEL;
  tokenCounter = 0;
  /** Fencing tokens below this value were issued before the last restore or recovery. */
  firstToken = 0;
  /** A lock's revision is this offset plus a log index. Log indexes alone would repeat in a restored or new cluster. */
  firstRevision = 0;
  /**
   * The wall time of the last restore or recovery, or 0. Ledger keys that are older must never sign again (rule P5).
   */
  restoredAtMs = 0;
  holds = 0;
  waiters = 0;
  /** The number of waiting operations. Several operations may share one waiter. */
  waitingOperations = 0;

  readonly locks = new LockTable(this.transitions);
  readonly semaphores = new Semaphores(this.transitions);
  readonly claimants = new Claimants();
  readonly sessions = new Sessions(this.transitions);
  readonly deadlines = new LockDeadlines(this.transitions);
  readonly fences = new Fences(this.transitions);
  readonly keys = new LockKeys(this.transitions, changes);

  /**
   * Locks and semaphores that lost a holder or waiter, and whose queues have yet to be checked for new grants. Empty
   * between log entries.
   */
  readonly freed = new Set<Lock | Semaphore>();

  constructor(
    readonly limits: LockLimits,
    /** Passed on to the new state when a snapshot is restored. */
    readonly observers = new Observers(),
  ) {
    super();
  }

  /** What entries do at the present feature level. */
  get rules(): ReplayRules {
    return rulesAt(this.featureLevel);
  }

  /** The number of locks and semaphores. */
  get names(): number {
    return this.locks.size + this.semaphores.size;
  }

  /** Call after changing a lock's holders, mode, token or value. */
  touch(lock: Lock): void {
    lock.revision = this.firstRevision + this.appliedIndex;
    const { mode, value } = lock;
    this.transitions.note(changes.lockChanged, lock.hash, lock.token, codeOfMode(mode));
    if (value !== undefined) this.transitions.note(changes.lockValue, hashText(value), value.length);
    this.observers.touch(lock.name);
  }

  nextToken(): number {
    this.tokenCounter += 1;
    return this.lastToken;
  }

  /**
   * Whether the token predates the last restore or recovery. If so, larger tokens may exist that this state never saw.
   */
  predatesRestore(token: number): boolean {
    return token < this.firstToken;
  }

  /** An upper bound on all tokens issued so far. */
  get lastToken(): number {
    return this.generation * GENERATION_STEP + this.tokenCounter;
  }

  /** Frees the idempotency key, so that a retry executes again. */
  forgetKey(record: LockKey): void {
    this.deadlines.cancel(record);
    this.keys.remove(record);
  }

  protected finishKey(record: LockKey, result: StoredResult): void {
    if (record.result !== undefined) return;
    if (hadNoEffect(result)) {
      if (record.pending === 0) this.forgetKey(record);
      return;
    }
    this.transitions.note(changes.keyAnswered, record.serial);
    this.keys.setResult(record, result);
    record.wait = undefined;
    this.retainKey(record);
  }
}

export type Due = Hold | PermitHold | Wait | Session | LockKey;

/** Orders equal deadlines by serial, and adds every change of a deadline to the state hash. */
export class LockDeadlines extends Deadlines<Due> {
  constructor(private readonly transitions: Transitions) {
    super((a, b) => a.deadlineMs < b.deadlineMs || (a.deadlineMs === b.deadlineMs && a.serial < b.serial));
  }

  override schedule(item: Due, deadlineMs: number): boolean {
    this.transitions.note(changes.scheduled, item.serial, deadlineMs);
    return super.schedule(item, deadlineMs);
  }

  override cancel(item: Due): boolean {
    const wasScheduled = super.cancel(item);
    if (wasScheduled) this.transitions.note(changes.unscheduled, item.serial);
    return wasScheduled;
  }

  override popDue(nowMs: number): Due | undefined {
    const item = super.popDue(nowMs);
    if (item !== undefined) this.transitions.note(changes.due, item.serial);
    return item;
  }
}

/**
 * Listeners for lock changes. They are local to a replica and not part of the replicated state. A notification carries
 * no data; the listener reads the lock's view.
 */
class Observers {
  private readonly listeners = new Map<string, Set<() => void>>();
  /** Observed locks that the current entry has changed. */
  private readonly changed = new Set<string>();
  /** True while `changed` and `listeners`, respectively, are non-empty. Cached because every log entry reads them. */
  private isChanged = false;
  private isObserved = false;

  /** See `LockReader.observe`. */
  observe(lock: string, listener: () => void): () => void {
    // Wrap the listener, because the same function may be registered twice.
    const key = (): void => listener();
    this.isObserved = true;
    const known = this.listeners.get(lock);
    if (known === undefined) this.listeners.set(lock, new Set([key]));
    else known.add(key);
    return () => {
      const left = this.listeners.get(lock);
      if (left?.delete(key) === true && left.size === 0) this.listeners.delete(lock);
      this.isObserved = this.listeners.size > 0;
    };
  }

  touch(lock: string): void {
    if (!this.isObserved || !this.listeners.has(lock)) return;
    this.changed.add(lock);
    this.isChanged = true;
  }

  /** Marks every observed lock as changed, after a snapshot has replaced the state. */
  touchAll(): void {
    for (const lock of this.listeners.keys()) this.touch(lock);
  }

  /** Calls the listeners of the changed locks. */
  notify(): void {
    if (!this.isChanged) return;
    this.isChanged = false;
    const listeners = [...this.changed].flatMap((lock) => [...(this.listeners.get(lock) ?? [])]);
    this.changed.clear();
    for (const listener of listeners) listener();
  }
}
