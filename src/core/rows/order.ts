import { assert } from "../kernel/assert.ts";
import { FloatColumn } from "./columns.ts";
import type { Slot } from "./slots.ts";

const CHUNK_BITS = 9;
/** A chunk splits when it reaches this size, so the position after its last slot is a valid cursor too. */
const CHUNK_SLOTS = 1 << CHUNK_BITS;
const INDEX_MASK = CHUNK_SLOTS - 1;

/**
 * A position in the sorted index: a chunk's number and an offset in that chunk. Any insert or removal invalidates it.
 */
export type Cursor = number;

/** A snapshot of the sorted index, which later changes do not affect. */
export interface FrozenOrder extends Record<"lines" | "scores" | "sequences", Pick<FloatColumn, "get">> {
  readonly chunks: Iterable<Int32Array>;
}

/**
 * The sorted index of a table: its slots, ordered by line, score and sequence. A *line* is a number that identifies one
 * list of one scope. All lists share this index, so a list has no overhead of its own. The slots are stored in chunks,
 * and no result depends on where the chunks split.
 */
export class Order {
  readonly lines = new FloatColumn();
  readonly scores = new FloatColumn();
  readonly sequences = new FloatColumn();
  /** A chunk is empty only if it is the only one. */
  private readonly chunks = [new Int32Array(CHUNK_SLOTS)];
  /** The sizes of the chunks. They share one array, so that counting a million rows takes a few microseconds. */
  private readonly sizes = [0];
  /** For each chunk, whether a frozen order shares it, so that a change must copy it first. */
  private readonly isShared = [false];

  /** The position of the first slot whose key is at least (`line`, `score`, `sequence`). */
  seek(line: number, score: number, sequence: number): Cursor {
    const { end } = this;
    // Most rows of events and jobs are added at the end of their table.
    if (end === 0 || this.isBefore(this.slotAt(end - 1), line, score, sequence)) return end;
    let low = 0;
    for (let high = this.chunks.length - 1; low < high;) {
      const middle = (low + high) >> 1;
      if (this.isBefore(this.chunk(middle)[this.size(middle) - 1] ?? 0, line, score, sequence)) low = middle + 1;
      else high = middle;
    }
    const slots = this.chunk(low);
    const size = this.size(low);
    if (!this.isBefore(slots[0] ?? 0, line, score, sequence)) return low << CHUNK_BITS;
    let index = 0;
    for (let high = size; index < high;) {
      const middle = (index + high) >> 1;
      if (this.isBefore(slots[middle] ?? 0, line, score, sequence)) index = middle + 1;
      else high = middle;
    }
    return (low << CHUNK_BITS) | index;
  }

  /** The position after the last slot. */
  get end(): Cursor {
    const last = this.chunks.length - 1;
    return (last << CHUNK_BITS) | this.size(last);
  }

  /** The slot at a position that {@link seek} has returned, or 0 at the end. */
  slotAt(at: Cursor): Slot {
    const number = at >> CHUNK_BITS;
    return (at & INDEX_MASK) < this.size(number) ? (this.chunk(number)[at & INDEX_MASK] as Slot) : 0;
  }

  isBefore(slot: Slot, line: number, score: number, sequence: number): boolean {
    const ownLine = this.lines.get(slot);
    if (ownLine !== line) return ownLine < line;
    const ownScore = this.scores.get(slot);
    return ownScore === score ? this.sequences.get(slot) < sequence : ownScore < score;
  }

  insert(slot: Slot, line: number, score: number, sequence: number, at = this.seek(line, score, sequence)): void {
    this.lines.set(slot, line);
    this.scores.set(slot, score);
    this.sequences.set(slot, sequence);
    const number = at >> CHUNK_BITS;
    const index = at & INDEX_MASK;
    const size = this.size(number);
    const slots = this.ownChunk(number);
    if (index < size) slots.copyWithin(index + 1, index, size);
    slots[index] = slot;
    this.sizes[number] = size + 1;
    if (size + 1 < CHUNK_SLOTS) return;
    this.chunks.splice(number + 1, 0, new Int32Array(CHUNK_SLOTS));
    this.sizes.splice(number + 1, 0, 0);
    this.isShared.splice(number + 1, 0, false);
    this.transfer(number, CHUNK_SLOTS / 2, number + 1);
  }

  remove(slot: Slot): void {
    const at = this.seek(this.lines.get(slot), this.scores.get(slot), this.sequences.get(slot));
    assert(this.slotAt(at) === slot, "a row is not in its place");
    this.removeRun(at, 1);
  }

  /** Removes `count` consecutive slots, starting at `at`. */
  removeRun(at: Cursor, count: number): void {
    if (count === 0) return;
    const number = at >> CHUNK_BITS;
    const index = at & INDEX_MASK;
    const removed = Math.min(count, this.size(number) - index);
    // Remove from the later chunks first, because this chunk may be merged or deleted, which renumbers them.
    this.removeRun((number + 1) << CHUNK_BITS, count - removed);
    const size = this.size(number) - removed;
    if (index < size) this.ownChunk(number).copyWithin(index, index + removed, size + removed);
    this.sizes[number] = size;
    if (number > 0 && this.size(number - 1) + size < CHUNK_SLOTS / 2) this.transfer(number, 0, number - 1);
    if (this.size(number) > 0 || this.chunks.length === 1) return;
    this.chunks.splice(number, 1);
    this.sizes.splice(number, 1);
    this.isShared.splice(number, 1);
  }

  /** The number of slots from `from` (inclusive) to `to` (exclusive). */
  count(from: Cursor, to: Cursor): number {
    if (from >= to) return 0;
    let count = (to & INDEX_MASK) - (from & INDEX_MASK);
    for (let number = from >> CHUNK_BITS; number < to >> CHUNK_BITS; number++) count += this.size(number);
    return count;
  }

  /**
   * Up to `limit` slots between `from` and `to`. It first skips `offset` slots from the start, or from the end if
   * `reverse` is set.
   */
  slice(from: Cursor, to: Cursor, offset: number, limit: number, reverse: boolean): Slot[] {
    const found: Slot[] = [];
    const first = from >> CHUNK_BITS;
    const last = to >> CHUNK_BITS;
    let skip = offset;
    for (let step = 0; from < to && step <= last - first && found.length < limit; step++) {
      const number = reverse ? last - step : first + step;
      const slots = this.chunk(number);
      const start = number === first ? from & INDEX_MASK : 0;
      const count = (number === last ? to & INDEX_MASK : this.size(number)) - start;
      for (let i = skip; i < count && found.length < limit; i++) {
        found.push(slots[start + (reverse ? count - 1 - i : i)] ?? 0);
      }
      skip = Math.max(0, skip - count);
    }
    return found;
  }

  /** Visits the slots between `from` and `to`, until `visit` returns false. */
  scan(from: Cursor, to: Cursor, reverse: boolean, visit: (slot: Slot) => boolean): void {
    const first = from >> CHUNK_BITS;
    const last = to >> CHUNK_BITS;
    for (let step = 0; from < to && step <= last - first; step++) {
      const number = reverse ? last - step : first + step;
      const slots = this.chunk(number);
      const start = number === first ? from & INDEX_MASK : 0;
      const end = number === last ? to & INDEX_MASK : this.size(number);
      for (let i = 0; i < end - start; i++) if (!visit(slots[reverse ? end - 1 - i : start + i] ?? 0)) return;
    }
  }

  /** Returns a copy-on-write snapshot of the order. No chunk or segment is copied until it is written. */
  freeze(): FrozenOrder {
    this.isShared.fill(true);
    return {
      lines: this.lines.freeze(),
      scores: this.scores.freeze(),
      sequences: this.sequences.freeze(),
      chunks: filledParts(this.chunks.slice(), this.sizes.slice()),
    };
  }

  /** Moves the slots of chunk `from`, from `start` on, to the end of chunk `to`. */
  private transfer(from: number, start: number, to: number): void {
    const moved = this.chunk(from).subarray(start, this.size(from));
    this.ownChunk(to).set(moved, this.size(to));
    this.sizes[to] = this.size(to) + moved.length;
    this.sizes[from] = start;
  }

  private chunk(number: number): Int32Array {
    return this.chunks[number] as Int32Array;
  }

  private ownChunk(number: number): Int32Array {
    if (this.isShared[number] === true) {
      this.chunks[number] = this.chunk(number).slice();
      this.isShared[number] = false;
    }
    return this.chunk(number);
  }

  private size(number: number): number {
    return this.sizes[number] as number;
  }
}

function* filledParts(chunks: readonly Int32Array[], sizes: readonly number[]): Generator<Int32Array> {
  for (const [number, slots] of chunks.entries()) yield slots.subarray(0, sizes[number]);
}
