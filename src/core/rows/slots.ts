import { assert } from "../kernel/assert.ts";
import { bucketOf } from "../kernel/hash-table.ts";
import { IntColumn } from "./columns.ts";

/** A row's index in the columns of its table, or 0 for no row. Slots differ between replicas. */
export type Slot = number;

/** A damaged snapshot may claim any number of rows, so `reserve` is capped at 16 MiB of buckets. */
const MAX_RESERVED_BUCKETS = 2 ** 22;

/**
 * Hands out slots and finds them by the hash of a row's key. It is the linear hashing of `HashTable` without an object
 * for each element.
 */
export class RowSlots {
  size = 0;
  private readonly hashes = new IntColumn();
  /** The next slot in the same bucket, or the next free one. */
  private readonly links = new IntColumn();
  private readonly buckets = new IntColumn();
  private bucketCount = 8;
  /** The number of buckets when the current round of linear hashing's splits began. */
  private level = 8;
  private firstFree: Slot = 0;

  /**
   * Prepares an empty table for this many rows. Growing the table bucket by bucket would take a third of the time of a
   * restore.
   */
  reserve(count: number): void {
    assert(this.size === 0, "only an empty table can change its buckets at once");
    this.bucketCount = Math.max(this.bucketCount, Math.min(count, MAX_RESERVED_BUCKETS));
    while (2 * this.level <= this.bucketCount) this.level *= 2;
  }

  hashOf(slot: Slot): number {
    return this.hashes.get(slot);
  }

  /** The hashes by slot, as they are now. */
  freezeHashes(): Pick<IntColumn, "get"> {
    return this.hashes.freeze();
  }

  /** The first slot with this hash, or the next such slot after `after`. Returns 0 if there is none. */
  find(hash: number, after: Slot = 0): Slot {
    let slot = after === 0 ? this.buckets.get(this.bucketOf(hash)) : this.links.get(after);
    while (slot !== 0 && this.hashes.get(slot) !== hash) slot = this.links.get(slot);
    return slot;
  }

  add(hash: number): Slot {
    this.size += 1;
    const slot = this.firstFree === 0 ? this.size : this.firstFree;
    if (slot === this.firstFree) this.firstFree = this.links.get(slot);
    this.hashes.set(slot, hash);
    this.link(slot);
    if (this.size > this.bucketCount) this.split();
    return slot;
  }

  remove(slot: Slot): void {
    const { links, buckets } = this;
    const bucket = this.bucketOf(this.hashes.get(slot));
    let before = buckets.get(bucket);
    if (before === slot) buckets.set(bucket, links.get(slot));
    else {
      while (links.get(before) !== slot) before = links.get(before);
      links.set(before, links.get(slot));
    }
    links.set(slot, this.firstFree);
    this.firstFree = slot;
    this.size -= 1;
  }

  private bucketOf(hash: number): number {
    return bucketOf(hash, this.level, this.bucketCount);
  }

  private link(slot: Slot): void {
    const bucket = this.bucketOf(this.hashes.get(slot));
    this.links.set(slot, this.buckets.get(bucket));
    this.buckets.set(bucket, slot);
  }

  private split(): void {
    const bucket = this.bucketCount - this.level;
    let slot = this.buckets.get(bucket);
    this.buckets.set(bucket, 0);
    this.bucketCount += 1;
    while (slot !== 0) {
      const next = this.links.get(slot);
      this.link(slot);
      slot = next;
    }
    if (this.bucketCount === 2 * this.level) this.level *= 2;
  }
}
