/** The minimum distance between indexed positions. Readers scan the frames in between, which keeps the index small. */
const STRIDE_BYTES = 32 * 1024;

/** A location from which a forward scan reaches the entry. */
export interface Position {
  /** The number of the segment in which the scan starts. */
  readonly segment: number;
  /** The segment offset of the flush at which the scan starts. */
  readonly offset: number;
  /** The last entry that a scan from this position may return. */
  readonly lastIndex: number;
}

/**
 * A sparse index of one group's entries, with 16 bytes per 32 KiB of log. A row covers the entries from its first index
 * up to the next row's. Those entries are in one segment, in order, with no truncation between them.
 */
export class PositionIndex {
  /** The first entry index of each row. Invariant: strictly ascending over the first `rows` elements. */
  private firstIndexes = new Float64Array(16);
  private segments = new Uint32Array(16);
  private offsets = new Uint32Array(16);
  private rows = 0;
  private truncated = false;
  private end = 0;

  /** The index of the last entry, or the log's start if there is none. */
  get lastIndex(): number {
    return this.end;
  }

  /** The first entry with a position, or lastIndex + 1 if there is none. */
  get firstIndex(): number {
    return this.rows === 0 ? this.end + 1 : (this.firstIndexes[0] ?? 0);
  }

  /** Drops all positions. The next entry is `index + 1`. */
  restart(index: number): void {
    this.rows = 0;
    this.end = index;
  }

  /** Drops the positions that no entry after `index` needs. */
  compact(index: number): void {
    let drop = 0;
    while (drop < this.rows && this.lastIndexOf(drop) <= index) drop++;
    if (drop === 0) return;
    for (const column of [this.firstIndexes, this.segments, this.offsets]) column.copyWithin(0, drop, this.rows);
    this.rows -= drop;
  }

  /** Records that the entries from `firstIndex` to `lastIndex` are in the flush at `offset`. */
  append(firstIndex: number, lastIndex: number, segment: number, offset: number): void {
    this.end = lastIndex;
    const last = this.rows - 1;
    const near = last >= 0 && this.segments[last] === segment && offset - (this.offsets[last] ?? 0) < STRIDE_BYTES;
    if (near && !this.truncated) return;
    this.truncated = false;
    if (this.rows === this.offsets.length) this.grow();
    this.firstIndexes[this.rows] = firstIndex;
    this.segments[this.rows] = segment;
    this.offsets[this.rows] = offset;
    this.rows++;
  }

  truncate(fromIndex: number): void {
    while (this.rows > 0 && (this.firstIndexes[this.rows - 1] ?? 0) >= fromIndex) this.rows--;
    this.end = Math.min(this.end, fromIndex - 1);
    this.truncated = true;
  }

  /** @returns undefined for an index that is not in the log */
  find(index: number): Position | undefined {
    if (index > this.end) return undefined;
    let low = 0;
    let high = this.rows;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.firstIndexes[middle] ?? 0) <= index) low = middle + 1;
      else high = middle;
    }
    if (low === 0) return undefined;
    return this.row(low - 1);
  }

  /** The positions that cover entries `from`…`to`, in order. */
  range(from: number, to: number): Position[] {
    const found: Position[] = [];
    for (let next = from; next <= to;) {
      const position = this.find(next);
      if (position === undefined) break;
      found.push(position);
      next = position.lastIndex + 1;
    }
    return found;
  }

  private row(row: number): Position {
    return {
      segment: this.segments[row] ?? 0,
      offset: this.offsets[row] ?? 0,
      lastIndex: this.lastIndexOf(row),
    };
  }

  private lastIndexOf(row: number): number {
    return row + 1 < this.rows ? (this.firstIndexes[row + 1] ?? 0) - 1 : this.end;
  }

  private grow(): void {
    const firstIndexes = new Float64Array(this.rows * 2);
    const segments = new Uint32Array(this.rows * 2);
    const offsets = new Uint32Array(this.rows * 2);
    firstIndexes.set(this.firstIndexes);
    segments.set(this.segments);
    offsets.set(this.offsets);
    this.firstIndexes = firstIndexes;
    this.segments = segments;
    this.offsets = offsets;
  }
}
