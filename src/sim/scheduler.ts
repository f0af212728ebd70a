import { Heap, type HeapElement } from "../core/kernel/heap.ts";

/** An event in virtual time. */
export interface SimEvent extends HeapElement {
  atMs: number;
  /** Breaks ties: simultaneous events run in scheduling order. */
  order: number;
  /** The node that runs the event, or 0. A paused node's events are postponed. */
  readonly node: number;
  readonly run: () => void;
}

/** The event queue. Virtual time advances only when an event is taken from it. */
export class Scheduler {
  nowMs = 0;
  private readonly events = new Heap<SimEvent>(isBefore);
  private lastOrder = 0;

  /** @param node 0 for events outside any node */
  after(delayMs: number, node: number, run: () => void): void {
    this.again({ atMs: this.nowMs + delayMs, order: 0, node, run, heapIndex: -1 });
  }

  /** Requeues an event after all others due at the same time. */
  again(event: SimEvent): void {
    event.order = ++this.lastOrder;
    if (event.atMs < this.nowMs) event.atMs = this.nowMs;
    this.events.push(event);
  }

  /** Does nothing if the event has run already. */
  cancel(event: SimEvent): void {
    if (event.heapIndex !== -1) this.events.remove(event);
  }

  /** Removes the next event and advances time to it. */
  next(): SimEvent | undefined {
    const event = this.events.pop();
    if (event !== undefined) this.nowMs = event.atMs;
    return event;
  }
}

function isBefore(a: SimEvent, b: SimEvent): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}
