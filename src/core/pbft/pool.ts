import type { Digest } from "../kernel/digest.ts";
import type { Bundle, ReplicaId } from "./types.ts";

interface Pending {
  readonly bundle: Bundle;
  /** When the bundle arrived or was last forwarded. */
  forwardedAtMs: number;
}

/** One node's pending bundles. */
interface Queue {
  readonly node: ReplicaId;
  /** Number of the last executed bundle. */
  last: number;
  /** Number of the last bundle that this replica proposed as primary. Invariant: ≥ last. */
  proposed: number;
  /** When bundle `last + 1` became eligible for execution. */
  sinceMs: number;
  /** Keyed by bundle number. Invariant: all keys are in (last, last + 2 · maxPending]. */
  readonly pending: Map<number, Pending>;
}

/**
 * Bundles that await execution. Each node has a queue of equal capacity and the queues are served round-robin, so a
 * flooding node delays only itself (Aardvark, NSDI 2009).
 */
export class Pool {
  private readonly queues: readonly Queue[];
  private readonly byDigest = new Map<Digest, Bundle>();
  /** The node whose queue is served next, in round-robin order. */
  private turn = 0;

  constructor(
    nodes: number,
    private readonly maxPending: number,
  ) {
    this.queues = Array.from({ length: nodes }, (_, node) => {
      return { node, last: 0, proposed: 0, sinceMs: 0, pending: new Map<number, Pending>() };
    });
  }

  get size(): number {
    return this.byDigest.size;
  }

  /** @returns false if the bundle's number is already executed, already pending or too far ahead */
  add(bundle: Bundle, nowMs: number): boolean {
    const queue = this.queues[bundle.replica];
    if (queue === undefined || !this.hasRoom(queue, bundle.number) || queue.pending.has(bundle.number)) return false;
    queue.pending.set(bundle.number, { bundle, forwardedAtMs: nowMs });
    this.byDigest.set(bundle.digest, bundle);
    if (bundle.number === queue.last + 1) queue.sinceMs = nowMs;
    return true;
  }

  /**
   * Allows twice as many pending bundles as a sender may have, because the sender may have executed bundles that this
   * replica has not.
   */
  private hasRoom({ last }: Queue, number: number): boolean {
    return number > last && number <= last + 2 * this.maxPending;
  }

  find(digest: Digest): Bundle | undefined {
    return this.byDigest.get(digest);
  }

  /** Takes the bundles for the next batch, round-robin over the nodes. */
  take(maxBytes: number): Bundle[] {
    const taken: Bundle[] = [];
    let bytes = 0;
    let idle = 0;
    while (idle < this.queues.length && bytes < maxBytes) {
      const queue = this.queues[this.turn] as Queue;
      this.turn = (this.turn + 1) % this.queues.length;
      const next = queue.pending.get(queue.proposed + 1);
      idle = next === undefined ? idle + 1 : 0;
      if (next === undefined) continue;
      queue.proposed++;
      taken.push(next.bundle);
      bytes += next.bundle.size;
    }
    return taken;
  }

  /** Drops the node's executed bundles, up to and including `last`. */
  executed(node: ReplicaId, last: number, nowMs: number): void {
    const queue = this.queues[node];
    if (queue === undefined || last <= queue.last) return;
    for (const [number, { bundle }] of queue.pending) {
      if (number > last) continue;
      queue.pending.delete(number);
      this.byDigest.delete(bundle.digest);
    }
    queue.last = last;
    queue.proposed = Math.max(queue.proposed, last);
    queue.sinceMs = nowMs;
  }

  /** Rewinds the node's queue after a bundle was skipped as out of order, so that it is proposed again. */
  passedOver(node: ReplicaId): void {
    const queue = this.queues[node];
    if (queue !== undefined) queue.proposed = queue.last;
  }

  /** Resets for a new primary: timers restart, and only the bundles in `underway` count as proposed. */
  restart(underway: Iterable<Bundle>, nowMs: number): void {
    for (const queue of this.queues) {
      queue.proposed = queue.last;
      queue.sinceMs = nowMs;
    }
    for (const { replica, number } of underway) {
      const queue = this.queues[replica];
      if (queue !== undefined) queue.proposed = Math.max(queue.proposed, number);
    }
  }

  /** The longest wait in ms of any node's next bundle for execution, or 0 if no node's next bundle is pending. */
  waitedMs(nowMs: number): number {
    let longest = 0;
    for (const { pending, last, sinceMs } of this.queues) {
      if (pending.has(last + 1)) longest = Math.max(longest, nowMs - sinceMs);
    }
    return longest;
  }

  /** How long the bundle has been eligible for execution, in ms; 0 if it arrived only with its batch. */
  waitOf({ replica, number }: Bundle, nowMs: number): number {
    const queue = this.queues[replica];
    return queue?.last === number - 1 && queue.pending.has(number) ? nowMs - queue.sinceMs : 0;
  }

  /** Returns the bundles that are due for forwarding, and restarts their timers. */
  overdue(nowMs: number, afterMs: number): Bundle[] {
    const overdue: Bundle[] = [];
    for (const { pending } of this.queues) {
      for (const each of pending.values()) {
        if (nowMs - each.forwardedAtMs < afterMs) continue;
        each.forwardedAtMs = nowMs;
        overdue.push(each.bundle);
      }
    }
    return overdue;
  }

  /** One node's pending bundles, in order. */
  of(node: ReplicaId): Bundle[] {
    const pending = [...(this.queues[node]?.pending.values() ?? [])].map(({ bundle }) => bundle);
    return pending.sort((a, b) => a.number - b.number);
  }
}
