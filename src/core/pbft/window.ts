import type { Bounds } from "./options.ts";
import { Slot } from "./slot.ts";
import type { ExecutedCertificate } from "./types.ts";

/**
 * The slots of the batches in flight. Votes are accepted up to `maxBatchesAhead` after the stable checkpoint (OSDI 1999
 * §4.3). A lagging replica also keeps `maxBatchesAhead` slots after its last executed batch, so there are at most 2 ·
 * `maxBatchesAhead` slots.
 */
export class Window {
  private readonly slots = new Map<number, Slot>();
  /** The last batch that this replica executed. Never decreases. */
  executed: number;
  /** The newest stable checkpoint, which can be ahead of `executed`. */
  checkpoint: ExecutedCertificate | undefined;

  constructor(
    private readonly bounds: Bounds,
    executed: number,
    /** The last batch of the previous validator set, which counts as the first checkpoint. */
    private readonly start = 0,
  ) {
    this.executed = executed;
  }

  get stable(): number {
    return this.checkpoint?.batch ?? this.start;
  }

  /** Low-water mark: batches up to it are executed and stable, and have no slot. */
  get low(): number {
    return Math.min(this.executed, this.stable);
  }

  get high(): number {
    return this.stable + this.bounds.maxBatchesAhead;
  }

  /** This replica lacks committed batches, so it must not blame the primary for delays. */
  get isBehind(): boolean {
    if (this.stable > this.executed) return true;
    for (const { decided, missing } of this.slots.values())
      if (decided !== undefined && missing !== undefined) return true;
    return false;
  }

  get size(): number {
    return this.slots.size;
  }

  takes(batch: number): boolean {
    if (batch <= this.low || batch > this.high) return false;
    return batch > this.stable || batch <= this.executed + this.bounds.maxBatchesAhead;
  }

  /** Finds or creates the batch's slot. `takes(batch)` must be true. */
  open(batch: number): Slot {
    let slot = this.slots.get(batch);
    if (slot === undefined) {
      slot = new Slot(batch);
      this.slots.set(batch, slot);
    }
    return slot;
  }

  find(batch: number): Slot | undefined {
    return this.slots.get(batch);
  }

  /** Sorted by batch number. */
  all(): Slot[] {
    return [...this.slots.values()].sort((a, b) => a.batch - b.batch);
  }

  values(): Iterable<Slot> {
    return this.slots.values();
  }

  /** Drops the slots outside the window. @returns the dropped slots that were executed, in order */
  trim(): Slot[] {
    const settled: Slot[] = [];
    for (const slot of this.all()) {
      if (this.takes(slot.batch)) continue;
      this.slots.delete(slot.batch);
      if (slot.batch <= this.executed) settled.push(slot);
    }
    return settled;
  }
}
