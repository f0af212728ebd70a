import { type Hashed, HashTable, hashText } from "../kernel/hash-table.ts";
import { type Linked, LinkedList } from "../kernel/linked-list.ts";
import type { Timed } from "../machine/deadlines.ts";
import type { IngressRecord } from "../machine/deduplication.ts";
import type { AdmittedOperation } from "../machine/types.ts";
import type { LockKey } from "./idempotency.ts";
import type { StoredResult } from "./results.ts";
import type { PermitHold, PermitWaiter, Semaphore } from "./semaphores.ts";
import type { LockMode, LockRequest, Principal, ShownMode } from "./types.ts";

/** A queued request. Several operations can share one wait and are answered together. */
export type Wait = Waiter | MultiLockWait | PermitWaiter;
/** A requested lock and mode. */
export interface ResolvedRequest {
  readonly lock: Lock;
  readonly mode: LockMode;
}
/** A position in the queue of a lock. */
export type QueuePosition = Waiter | MultiLockPosition;

/** An operation that waits in a queue, or that acquired a hold (the hold's `soleOperation`). */
export type LockOperation = AdmittedOperation<LockKey>;

export type LockIngress = IngressRecord<StoredResult, Wait, Hold | Set<Hold> | PermitHold>;

/** A named lock with its holders and its queue. It exists only while it is held or waited for. */
export class Lock implements Hashed<Lock>, Linked<Lock> {
  chained: Lock | undefined = undefined;
  /** Links in the list of locks that have waiters. */
  previous: Lock | undefined = undefined;
  next: Lock | undefined = undefined;
  /** The holders' mode. Invariant: undefined exactly when there is no holder. */
  mode: LockMode | undefined = undefined;
  /** The holders' fencing token. All concurrent readers share one token (rule L2). */
  token = 0;
  /** The value published by the holder; undefined in shared mode. */
  value: string | undefined = undefined;
  /** Identifies the log entry that last changed the holders, mode or value. */
  revision = 0;
  /** In grant order. Invariant: there are several holders only in shared mode. */
  readonly holders = new LinkedList<Hold>();
  /**
   * FIFO: no request overtakes a position of an incompatible mode. Invariants: serials increase, and between log
   * entries no waiter or multi-lock is grantable.
   */
  readonly queue = new LinkedList<QueuePosition>();
  /** The first exclusive position in the queue. No queued request blocks the shared positions ahead of it. */
  firstExclusive: QueuePosition | undefined = undefined;
  /** Whether shared positions at the front may have become grantable. Invariant: false between log entries. */
  sharedDue = false;

  constructor(
    readonly key: string,
    readonly hash: number,
  ) {}

  get name(): string {
    return this.key;
  }

  /** Whether `mode` is compatible with every holder other than `claimant`. */
  admits(mode: LockMode, claimant?: Claimant): boolean {
    if (this.mode === undefined || (this.mode === "shared" && mode === "shared")) return true;
    return claimant !== undefined && this.holders.size === 1 && this.holders.first?.holder === claimant;
  }

  /** Whether a new request can be granted without conflicting with a holder or overtaking a waiter. */
  isOpenTo(mode: LockMode): boolean {
    return this.admits(mode) && (mode === "exclusive" ? this.queue.size === 0 : this.firstExclusive === undefined);
  }

  /** Whether no holder and no earlier position of this lock blocks the position. */
  canGrant(position: QueuePosition): boolean {
    const { firstExclusive } = this;
    const first =
      position.mode === "exclusive"
        ? this.queue.first === position
        : firstExclusive === undefined || position.serial < firstExclusive.serial;
    return first && this.admits(position.mode, position.claimant);
  }

  enter(position: QueuePosition): void {
    this.queue.push(position);
    if (position.mode === "exclusive") this.firstExclusive ??= position;
  }

  leave(position: QueuePosition): void {
    if (position.mode === "exclusive") this.sharedDue = true;
    if (position === this.firstExclusive) {
      // Amortized O(1): `firstExclusive` only moves toward the end of the queue.
      let next = position.next;
      while (next !== undefined && next.mode === "shared") next = next.next;
      this.firstExclusive = next;
    }
    this.queue.remove(position);
  }
}

export class Hold implements Timed, Linked<Hold>, Hashed<Hold> {
  readonly kind = "hold";
  chained: Hold | undefined = undefined;
  previous: Hold | undefined = undefined;
  next: Hold | undefined = undefined;
  heapIndex = -1;
  /** Unused for a session's hold, which expires with the session. */
  deadlineMs = 0;
  /** Set while exactly one acquire was answered with this hold. Cancelling that acquire releases it (rule L7). */
  soleOperation: LockOperation | undefined = undefined;

  constructor(
    readonly lock: Lock,
    readonly holder: Claimant,
    readonly serial: number,
    /** When the hold was first granted, in lease time (the clock that the leader stamps on log entries). */
    readonly grantedAtMs: number,
  ) {}

  get key(): string {
    return this.lock.key;
  }

  get hash(): number {
    return this.lock.hash;
  }
}

/** A queued request for a single lock. The same object is also the request's position in the queue. */
export class Waiter implements Timed, Linked<QueuePosition> {
  readonly kind = "waiter";
  previous: QueuePosition | undefined = undefined;
  next: QueuePosition | undefined = undefined;
  heapIndex = -1;
  deadlineMs = 0;
  /** The longest lease that any of the waiting operations requested; 0 for a session. */
  ttlMs = 0;
  /** The lock's value once granted: the last value that an operation supplied. */
  value: string | undefined = undefined;
  /** The operations to answer, in arrival order. Empty only for a session, after the receiving node has restarted. */
  readonly operations: LockOperation[] = [];

  constructor(
    readonly lock: Lock,
    readonly claimant: Claimant,
    readonly mode: LockMode,
    readonly serial: number,
    /** When the first of the waiting operations arrived, in lease time. */
    readonly enqueuedAtMs: number,
  ) {}
}

export function conflicts(a: ShownMode, b: ShownMode): boolean {
  return a !== "shared" || b !== "shared";
}

/**
 * A waiting request for several locks at once (a multi-lock). It is granted, refused, cancelled or expired as a whole
 * (rule L6). It enters all its queues in one step and acquires nothing while it waits.
 */
export class MultiLockWait implements Timed {
  readonly kind = "multiLock";
  heapIndex = -1;
  deadlineMs = 0;
  /** See {@link Waiter.ttlMs}. */
  ttlMs = 0;
  readonly operations: LockOperation[] = [];
  /** In request order, without duplicates. */
  readonly positions: readonly MultiLockPosition[];

  constructor(
    readonly claimant: Claimant,
    /** The {@link requestKey} of the requested locks. */
    readonly key: string,
    readonly serial: number,
    readonly enqueuedAtMs: number,
    requests: readonly ResolvedRequest[],
  ) {
    this.positions = requests.map(({ lock, mode }) => new MultiLockPosition(this, lock, mode));
  }
}

/** A multi-lock's position in the queue of one lock. */
class MultiLockPosition implements Linked<QueuePosition> {
  readonly kind = "position";
  previous: QueuePosition | undefined = undefined;
  next: QueuePosition | undefined = undefined;

  constructor(
    readonly multiLock: MultiLockWait,
    readonly lock: Lock,
    readonly mode: LockMode,
  ) {}

  get claimant(): Claimant {
    return this.multiLock.claimant;
  }

  get serial(): number {
    return this.multiLock.serial;
  }

  get enqueuedAtMs(): number {
    return this.multiLock.enqueuedAtMs;
  }
}

/** Identifies a set of locks and modes, regardless of their order. */
export function requestKey(requests: readonly LockRequest[]): string {
  return JSON.stringify(requests.map(({ lock, mode }) => `${mode === "exclusive" ? "x" : "s"}${lock}`).sort());
}

/** A principal (rule L1) with its holds and waits. Claimants are the vertices of the wait-for graph. */
export class Claimant implements Hashed<Claimant> {
  chained: Claimant | undefined = undefined;
  /** Allocated lazily: most claimants have just one hold or one waiter. */
  private held: HashTable<Hold> | undefined = undefined;
  private waiting: { readonly exclusive: Map<string, Waiter>; readonly shared: Map<string, Waiter> } | undefined =
    undefined;
  private otherClaims: OtherClaims | undefined = undefined;

  constructor(
    readonly kind: Principal["kind"],
    /** The session id, the owner name, or the secret id of an anonymous (`once`) request. */
    readonly id: string,
    /** The name shown to other clients. */
    readonly publicName: string,
    readonly hash = hashText(id),
  ) {}

  get key(): string {
    return this.id;
  }

  get isIdle(): boolean {
    return this.holdCount === 0 && this.waiterCount === 0;
  }

  get holdCount(): number {
    return (this.held?.size ?? 0) + (this.otherClaims?.holdCount ?? 0);
  }

  /** The number of queue positions that this claimant has. */
  get waiterCount(): number {
    const single = this.waiting === undefined ? 0 : this.waiting.exclusive.size + this.waiting.shared.size;
    return single + (this.otherClaims?.waiterCount ?? 0);
  }

  get hasMultiLocks(): boolean {
    return this.otherClaims?.hasMultiLocks === true;
  }

  /** This claimant's requests for several locks and its semaphore permits, allocated lazily. */
  get others(): OtherClaims {
    this.otherClaims ??= new OtherClaims();
    return this.otherClaims;
  }

  hold(lock: string): Hold | undefined {
    return this.held?.get(lock);
  }

  waiter(lock: string, mode: LockMode): Waiter | undefined {
    return this.waiting?.[mode].get(lock);
  }

  /** @param key see {@link MultiLockWait.key} */
  multiLock(key: string): MultiLockWait | undefined {
    return this.otherClaims?.multiLock(key);
  }

  /** In unspecified order, which may differ between replicas. */
  holds(): Iterable<Hold> {
    return this.held?.values() ?? [];
  }

  permitHold(semaphore: string): PermitHold | undefined {
    return this.otherClaims?.permitHold(semaphore);
  }

  /** In unspecified order, which may differ between replicas. */
  permitHolds(): Iterable<PermitHold> {
    return this.otherClaims?.permitHolds() ?? [];
  }

  /** In unspecified order, which may differ between replicas. */
  *waits(): Iterable<Wait> {
    if (this.waiting !== undefined) {
      yield* this.waiting.exclusive.values();
      yield* this.waiting.shared.values();
    }
    if (this.otherClaims !== undefined) yield* this.otherClaims.waits();
  }

  /**
   * This claimant's queue positions: exclusive waiters, shared waiters, multi-locks, then permit waiters, each in
   * arrival order.
   */
  *positions(): Iterable<QueuePosition | PermitWaiter> {
    for (const wait of this.waits()) {
      if (wait.kind === "multiLock") yield* wait.positions;
      else yield wait;
    }
  }

  addHold(hold: Hold): void {
    this.held ??= new HashTable();
    this.held.add(hold);
  }

  removeHold(hold: Hold): void {
    this.held?.remove(hold);
  }

  addWaiter(waiter: Waiter): void {
    this.waiting ??= { exclusive: new Map(), shared: new Map() };
    this.waiting[waiter.mode].set(waiter.lock.name, waiter);
  }

  removeWaiter(waiter: Waiter): void {
    this.waiting?.[waiter.mode].delete(waiter.lock.name);
  }
}

/** All principals with a hold or a wait. Each kind has its own table, because an owner name may equal a session id. */
export class Claimants {
  private readonly session = new HashTable<Claimant>();
  private readonly owner = new HashTable<Claimant>();
  private readonly once = new HashTable<Claimant>();

  find(kind: Principal["kind"], id: string): Claimant | undefined {
    return this[kind].get(id);
  }

  findPrincipal(principal: Principal): Claimant | undefined {
    return this[principal.kind].get(principalId(principal));
  }

  findOrAdd(principal: Principal, publicName: string): Claimant {
    const id = principalId(principal);
    const known = this[principal.kind].get(id);
    if (known !== undefined) return known;
    const claimant = new Claimant(principal.kind, id, publicName);
    this[principal.kind].add(claimant);
    return claimant;
  }

  dropIfIdle(claimant: Claimant): void {
    if (claimant.isIdle) this[claimant.kind].remove(claimant);
  }

  get size(): number {
    return this.session.size + this.owner.size + this.once.size;
  }
}

/** Identifies a principal among those of its kind. */
export function principalId(principal: Principal): string {
  return principal.kind === "owner" ? principal.name : principal.id;
}

const NONE: readonly PermitWaiter[] = [];

/** A claimant's multi-locks and permits. They are kept apart because few claimants have any. */
class OtherClaims {
  private readonly multiLocks = new Map<string, MultiLockWait>();
  private readonly permits = new HashTable<PermitHold>();
  /** A claimant has one position per semaphore and number of permits. */
  private readonly permitWaits = new Map<Semaphore, PermitWaiter[]>();
  private multiLockPositions = 0;
  private permitPositions = 0;

  get holdCount(): number {
    return this.permits.size;
  }

  /** The number of positions in queues. */
  get waiterCount(): number {
    return this.multiLockPositions + this.permitPositions;
  }

  get hasMultiLocks(): boolean {
    return this.multiLockPositions > 0;
  }

  multiLock(key: string): MultiLockWait | undefined {
    return this.multiLocks.get(key);
  }

  permitHold(semaphore: string): PermitHold | undefined {
    return this.permits.get(semaphore);
  }

  /** In unspecified order, which may differ between replicas. */
  permitHolds(): Iterable<PermitHold> {
    return this.permits.values();
  }

  permitWaiters(semaphore: Semaphore): readonly PermitWaiter[] {
    return this.permitWaits.get(semaphore) ?? NONE;
  }

  /** Multi-locks, then permit waiters, each in arrival order. */
  *waits(): Iterable<MultiLockWait | PermitWaiter> {
    yield* this.multiLocks.values();
    for (const waiters of this.permitWaits.values()) yield* waiters;
  }

  addMultiLock(multiLock: MultiLockWait): void {
    this.multiLocks.set(multiLock.key, multiLock);
    this.multiLockPositions += multiLock.positions.length;
  }

  removeMultiLock(multiLock: MultiLockWait): void {
    this.multiLocks.delete(multiLock.key);
    this.multiLockPositions -= multiLock.positions.length;
  }

  addPermitHold(hold: PermitHold): void {
    this.permits.add(hold);
  }

  removePermitHold(hold: PermitHold): void {
    this.permits.remove(hold);
  }

  addPermitWaiter(waiter: PermitWaiter): void {
    const known = this.permitWaits.get(waiter.semaphore);
    if (known === undefined) this.permitWaits.set(waiter.semaphore, [waiter]);
    else known.push(waiter);
    this.permitPositions += 1;
  }

  removePermitWaiter(waiter: PermitWaiter): void {
    const left = this.permitWaiters(waiter.semaphore).filter((other) => other !== waiter);
    if (left.length > 0) this.permitWaits.set(waiter.semaphore, left);
    else this.permitWaits.delete(waiter.semaphore);
    this.permitPositions -= 1;
  }
}
