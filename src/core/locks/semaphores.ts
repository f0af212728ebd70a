import { assert } from "../kernel/assert.ts";
import { type Hashed, HashTable, hashText } from "../kernel/hash-table.ts";
import { type Linked, LinkedList } from "../kernel/linked-list.ts";
import type { Timed } from "../machine/deadlines.ts";
import { OrderedNames } from "./ordered-names.ts";
import type { Claimant, LockOperation } from "./records.ts";
import { changes, type Transitions } from "./transitions.ts";

/** A named pool of permits. It exists only while permits are held or waited for. */
export class Semaphore implements Hashed<Semaphore>, Linked<Semaphore> {
  chained: Semaphore | undefined = undefined;
  /** Links in the list of semaphores that have waiters. */
  previous: Semaphore | undefined = undefined;
  next: Semaphore | undefined = undefined;
  /** In grant order. Invariant: no two holders have the same slot (numbered permit). */
  readonly holders = new LinkedList<PermitHold>();
  /** Strictly FIFO. Invariant: the first waiter wants more permits than are free. */
  readonly queue = new LinkedList<PermitWaiter>();
  /** Free permits. Invariant: `limit` minus the held permits. */
  available: number;
  /** A bit for each slot (numbered permit), set while that slot is held. */
  private readonly taken: Uint32Array;

  constructor(
    readonly key: string,
    readonly hash: number,
    /** Set by the first request: 1…`maxPermits`. */
    readonly limit: number,
  ) {
    this.available = limit;
    this.taken = new Uint32Array((limit + 31) >> 5);
  }

  get name(): string {
    return this.key;
  }

  get mode(): "semaphore" | undefined {
    return this.holders.size > 0 ? "semaphore" : undefined;
  }

  /** Takes the lowest free slots. */
  take(permits: number): number[] {
    assert(permits <= this.available, "cannot grant more permits than are available");
    const slots: number[] = [];
    for (let slot = 0; slots.length < permits; slot++) {
      if (this.isFree(slot)) slots.push(slot);
    }
    this.occupy(slots);
    return slots;
  }

  isFree(slot: number): boolean {
    return ((this.taken[slot >> 5] ?? 0) & (1 << (slot & 31))) === 0;
  }

  /** Takes these slots, which must be free. */
  occupy(slots: readonly number[]): void {
    for (const slot of slots) this.taken[slot >> 5] = (this.taken[slot >> 5] ?? 0) | (1 << (slot & 31));
    this.available -= slots.length;
  }

  giveBack(slots: readonly number[]): void {
    for (const slot of slots) this.taken[slot >> 5] = (this.taken[slot >> 5] ?? 0) & ~(1 << (slot & 31));
    this.available += slots.length;
  }
}

/** All permits that one claimant holds of one semaphore. They form a single grant. */
export class PermitHold implements Timed, Linked<PermitHold>, Hashed<PermitHold> {
  readonly kind = "permits";
  chained: PermitHold | undefined = undefined;
  previous: PermitHold | undefined = undefined;
  next: PermitHold | undefined = undefined;
  heapIndex = -1;
  /** `deadlineMs` and `soleOperation` mean the same as in `Hold`. */
  deadlineMs = 0;
  soleOperation: LockOperation | undefined = undefined;

  constructor(
    readonly semaphore: Semaphore,
    readonly holder: Claimant,
    /** In ascending order. */
    readonly slots: readonly number[],
    public token: number,
    readonly serial: number,
    readonly grantedAtMs: number,
  ) {}

  get key(): string {
    return this.semaphore.key;
  }

  get hash(): number {
    return this.semaphore.hash;
  }
}

/** A wait for permits. Its fields mean the same as in `Waiter`. */
export class PermitWaiter implements Timed, Linked<PermitWaiter> {
  readonly kind = "permitWaiter";
  readonly mode = "semaphore";
  previous: PermitWaiter | undefined = undefined;
  next: PermitWaiter | undefined = undefined;
  heapIndex = -1;
  deadlineMs = 0;
  ttlMs = 0;
  readonly operations: LockOperation[] = [];

  constructor(
    readonly semaphore: Semaphore,
    readonly claimant: Claimant,
    readonly permits: number,
    readonly serial: number,
    readonly enqueuedAtMs: number,
  ) {}
}

/** Semaphores that are held or waited for, by name. Their namespace is separate from that of locks. */
export class Semaphores {
  private readonly byName = new HashTable<Semaphore>();
  private readonly names = new OrderedNames();
  /** The semaphores with waiters. */
  readonly contested = new LinkedList<Semaphore>();

  constructor(private readonly transitions: Transitions) {}

  get size(): number {
    return this.byName.size;
  }

  find(name: string): Semaphore | undefined {
    return this.byName.get(name);
  }

  add(name: string, limit: number): Semaphore {
    const semaphore = new Semaphore(name, hashText(name), limit);
    this.byName.add(semaphore);
    this.names.add(name);
    this.transitions.note(changes.semaphoreAdded, semaphore.hash, limit);
    return semaphore;
  }

  dropIfIdle(semaphore: Semaphore): void {
    if (semaphore.holders.size > 0 || semaphore.queue.size > 0) return;
    this.transitions.note(changes.semaphoreDropped, semaphore.hash);
    this.byName.remove(semaphore);
    this.names.remove(semaphore.name);
  }

  /** The names that have the prefix and sort after `after`, in code-unit order. */
  namesFrom(prefix: string, after: string): Iterable<string> {
    return this.names.from(prefix, after);
  }

  /** In unspecified order, which may differ between replicas. */
  values(): Iterable<Semaphore> {
    return this.byName.values();
  }

  /** In an arbitrary order that is the same on every replica. */
  ordered(): Iterable<Semaphore> {
    return this.byName.ordered();
  }
}
