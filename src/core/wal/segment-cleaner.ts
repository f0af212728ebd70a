import type { Volume } from "./volume.ts";
import { segmentName } from "./segment.ts";

export interface SegmentCleanerDependencies {
  readonly volume: Volume;
  /** The oldest existing segment. */
  readonly lowest: number;
  /** Called after a segment is deleted, which frees space for a new one. */
  readonly removed: (number: number) => void;
}

/**
 * Deletes segments that a durable frame in a later segment declares obsolete (rule D6). It deletes one at a time,
 * oldest first, and stops at a pinned segment. Deletions need not be durable: the next start deletes any segment that
 * reappears after a power cut.
 */
export class SegmentCleaner {
  private readonly pins = new Map<object, number>();
  private lowest: number;
  private oldestNeeded: number;
  private removing = false;

  constructor(private readonly deps: SegmentCleanerDependencies) {
    this.lowest = deps.lowest;
    this.oldestNeeded = deps.lowest;
  }

  /** Allows deleting the segments before `oldestNeeded`. Their content must be obsolete or durable elsewhere. */
  release(oldestNeeded: number): void {
    this.oldestNeeded = Math.max(this.oldestNeeded, oldestNeeded);
    this.proceed();
  }

  /** Keeps this segment and all later ones. @returns a function that releases the pin */
  pin(segment: number): () => void {
    const pin = {};
    this.pins.set(pin, segment);
    return () => {
      this.pins.delete(pin);
      this.proceed();
    };
  }

  private proceed(): void {
    if (this.removing || this.lowest >= this.oldestNeeded || this.lowest >= Math.min(...this.pins.values())) return;
    this.removing = true;
    const number = this.lowest;
    this.deps.volume.remove(segmentName(number), (error) => {
      this.removing = false;
      // A failed deletion is retried at the next call of `release`.
      if (error !== undefined) return;
      this.lowest = number + 1;
      this.deps.removed(number);
      this.proceed();
    });
  }
}
