import { Heap, type HeapElement } from "../kernel/heap.ts";

/** An item that expires at a lease time. */
export interface Timed extends HeapElement {
  deadlineMs: number;
  /** Creation order, which breaks ties between equal deadlines. */
  readonly serial: number;
}

/** Sorts items in the order of their creation. */
export function bySerial(a: Timed, b: Timed): number {
  return a.serial - b.serial;
}

/**
 * Pending deadlines, earliest first. Only a log entry of the kind `time` expires them (rule T2). Each subsystem extends
 * this class to add the changes to its state hash, because locks and queues hash them differently.
 */
export class Deadlines<Item extends Timed> {
  private readonly heap: Heap<Item>;

  /** @param isEarlier a strict total order that sorts by deadline first, so that all replicas expire items alike */
  constructor(isEarlier: (a: Item, b: Item) => boolean) {
    this.heap = new Heap(isEarlier);
  }

  get earliestMs(): number | undefined {
    return this.heap.peek()?.deadlineMs;
  }

  /** In no particular order. */
  all(): Iterable<Item> {
    return this.heap.values();
  }

  /** Sets or moves a deadline. @returns whether it changed */
  schedule(item: Item, deadlineMs: number): boolean {
    const isNew = item.heapIndex === -1;
    if (!isNew && item.deadlineMs === deadlineMs) return false;
    item.deadlineMs = deadlineMs;
    if (isNew) this.heap.push(item);
    else this.heap.update(item);
    return true;
  }

  /** @returns whether the item had a deadline */
  cancel(item: Item): boolean {
    if (item.heapIndex === -1) return false;
    this.heap.remove(item);
    return true;
  }

  popDue(nowMs: number): Item | undefined {
    const first = this.heap.peek();
    return first === undefined || first.deadlineMs > nowMs ? undefined : this.heap.pop();
  }
}
