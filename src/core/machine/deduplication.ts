import { ChurnMap } from "../kernel/churn.ts";
import { HashTable, hashText } from "../kernel/hash-table.ts";
import type { Timed } from "./deadlines.ts";
import type { TransitionHash } from "./transition-hash.ts";

// The tables that deduplicate requests (rule Q1): by ingress (the receiving node's process) and sequence number, and by
// idempotency key.

/**
 * How an operation's sequence number relates to the window. `seen`: it has a result. `stale`: it is below the window's
 * `floor`. `beyond`: it is too far above the floor.
 */
type WindowVerdict = "new" | "seen" | "stale" | "beyond";

/**
 * The recent results of one run of a proposing node (an *ingress*), so that a repeated proposal is answered instead of
 * executed. Results are kept from the sequence number `floor` upwards. The ingress raises the floor as it sees its
 * operations applied.
 */
export class OperationWindow<Result> {
  /** The ingress has seen all lower sequences applied. Never decreases. */
  floor = 1;
  /** Invariant: every key ≥ floor. */
  private readonly results = new ChurnMap<number, Result>();

  get size(): number {
    return this.results.size;
  }

  /** Drops the results below `floor`. Ignores a floor below the current one. */
  raiseFloor(floor: number, onDrop?: (result: Result) => void): void {
    if (floor <= this.floor) return;
    if (floor - this.floor <= this.results.size) {
      for (let sequence = this.floor; sequence < floor; sequence++) this.drop(sequence, onDrop);
    } else {
      for (const sequence of this.results.keys()) if (sequence < floor) this.drop(sequence, onDrop);
    }
    this.floor = floor;
  }

  /**
   * @param proposedFloor the floor in the operation's envelope. The width counts from it, not from the current floor,
   *   so every copy of a proposal that was refused as `beyond` is refused too (rule Q2).
   */
  classify(sequence: number, proposedFloor: number, width: number): WindowVerdict {
    if (sequence < this.floor) return "stale";
    if (this.results.has(sequence)) return "seen";
    return sequence - proposedFloor >= width ? "beyond" : "new";
  }

  result(sequence: number): Result | undefined {
    return this.results.get(sequence);
  }

  /** Stores a result, unless its sequence is already below `floor`. */
  record(sequence: number, result: Result): void {
    if (sequence >= this.floor) this.results.set(sequence, result);
  }

  /** In unspecified order, which may differ between replicas. */
  entries(): Iterable<[sequence: number, result: Result]> {
    return this.results.entries();
  }

  private drop(sequence: number, onDrop: ((result: Result) => void) | undefined): void {
    if (onDrop !== undefined) {
      const result = this.results.get(sequence);
      if (result === undefined) return;
      onDrop(result);
    }
    this.results.delete(sequence);
  }
}

/**
 * The replicated state of one *ingress*: one run of a node that proposes commands. All three tables are keyed by the
 * operation's sequence number.
 */
export class IngressRecord<Result, Wait, Grant> {
  readonly window = new OperationWindow<Result>();
  /**
   * Operations without a result yet. They stay here even below `window.floor`, which tracks what is applied, not what
   * is answered.
   */
  readonly waiting = new Map<number, Wait>();
  /** Grants that a cancel can still revoke, even if their operation is below `window.floor`. */
  readonly granted = new ChurnMap<number, Grant>();

  constructor(
    readonly id: number,
    readonly node: string,
  ) {}
}

/**
 * The ingresses of a Raft group, one for each run of a node. Each node has one ingress that is *active*, and a bounded
 * number of *retired* predecessors.
 */
export class IngressTable<Item extends IngressRecord<unknown, unknown, unknown>> {
  private readonly activeById = new Map<number, Item>();
  private readonly byNode = new Map<string, { active: Item; retired: Item[] }>();

  get nodes(): number {
    return this.byNode.size;
  }

  /** The number of results stored for deduplication, over all ingresses. */
  get results(): number {
    let count = 0;
    for (const { active, retired } of this.byNode.values()) {
      count += active.window.size;
      for (const { window } of retired) count += window.size;
    }
    return count;
  }

  /** Finds only active ingresses. */
  find(id: number): Item | undefined {
    return this.activeById.get(id);
  }

  active(node: string): Item | undefined {
    return this.byNode.get(node)?.active;
  }

  /**
   * A retired ingress keeps its stored results for two reasons: a late copy of its registration must not reactivate it,
   * and if it is still running and registers again, its operations must not execute twice.
   */
  findRetired(node: string, id: number): Item | undefined {
    return this.byNode.get(node)?.retired.find((ingress) => ingress.id === id);
  }

  /** Makes the ingress its node's active one, and retires the previous one. */
  activate(ingress: Item, maxRetired: number): void {
    const slot = this.byNode.get(ingress.node);
    if (slot === undefined) return this.insert(ingress, []);
    this.activeById.set(ingress.id, ingress);
    this.activeById.delete(slot.active.id);
    slot.retired = slot.retired.filter((other) => other !== ingress);
    slot.retired.push(slot.active);
    if (slot.retired.length > maxRetired) slot.retired.shift();
    slot.active = ingress;
  }

  /** Adds a node that is not in the table. */
  insert(active: Item, retired: Item[]): void {
    this.activeById.set(active.id, active);
    this.byNode.set(active.node, { active, retired });
  }

  /** Nodes are in unspecified order; each node's retired ingresses are oldest first. */
  values(): Iterable<{ readonly active: Item; readonly retired: readonly Item[] }> {
    return this.byNode.values();
  }
}

/** A client's `Idempotency-Key`. Subsystems extend it with the result, which is kept for `idempotencyKeyKeepMs`. */
export class KeyRecord implements Timed {
  readonly kind = "key";
  readonly hash: number;
  chained: this | undefined = undefined;
  heapIndex = -1;
  deadlineMs = 0;
  /** The encoded size of the result. Set through {@link KeyTable.weigh}. */
  replyBytes = 0;

  constructor(
    readonly key: string,
    /** A hash of the request, which tells a retry from a reuse of the key. */
    readonly fingerprint: number,
    readonly serial: number,
  ) {
    this.hash = hashText(key);
  }
}

export class KeyTable<Item extends KeyRecord> {
  /** The sum of all keys' `replyBytes`. */
  replyBytes = 0;
  private readonly byKey = new HashTable<Item>();

  constructor(
    protected readonly transitions: TransitionHash<number>,
    private readonly changes: { readonly keyAdded: number; readonly keyRemoved: number },
  ) {}

  get size(): number {
    return this.byKey.size;
  }

  find(key: string): Item | undefined {
    return this.byKey.get(key);
  }

  add(record: Item): void {
    this.transitions.note(this.changes.keyAdded, record.hash, record.serial, record.fingerprint);
    this.byKey.add(record);
  }

  /** Notes the size of a key's result, unless the key has left the table. */
  weigh(record: Item, bytes: number): void {
    if (this.byKey.get(record.key, record.hash) !== record) return;
    this.replyBytes += bytes - record.replyBytes;
    record.replyBytes = bytes;
  }

  /** @returns whether the record was in the table */
  remove(record: Item): boolean {
    if (this.byKey.get(record.key, record.hash) !== record) return false;
    this.transitions.note(this.changes.keyRemoved, record.hash, record.serial);
    this.byKey.remove(record);
    this.replyBytes -= record.replyBytes;
    return true;
  }

  /** In unspecified order, which may differ between replicas. */
  values(): Iterable<Item> {
    return this.byKey.values();
  }

  /** In an arbitrary order that is the same on every replica. */
  ordered(): Iterable<Item> {
    return this.byKey.ordered();
  }
}
