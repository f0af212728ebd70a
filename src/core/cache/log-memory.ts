import { assert } from "../kernel/assert.ts";
import { type Linked, LinkedList } from "../kernel/linked-list.ts";

/** A record's address, valid until the record moves. 0 means none. */
export type RecordAddress = number;

/** Record alignment. */
const UNIT_BYTES = 16;
/** The low bits of a record's address (its *place*) are the offset in units; the high bits are the segment number. */
const UNIT_BITS = 14;
const MAX_SEGMENT_BYTES = UNIT_BYTES << UNIT_BITS;
const MAX_SEGMENTS = 2 ** (32 - UNIT_BITS);
const MIN_SEGMENT_BYTES = 4_096;
/** A record larger than 1/8 of a segment gets its own segment, which limits the waste at segment ends. */
const LARGE_PART = 8;
/** Waste may reach 1/5 of the live bytes. Each update then copies two other records; at 1/10 it would copy five. */
const WASTED_PART = 5;
/** Up to this size, a loop copies bytes faster than `TypedArray.set`. */
const MAX_LOOPED_BYTES = 256;

/** An append-only block of memory. */
export interface Segment extends Linked<Segment> {
  readonly number: number;
  /** Increases in the order in which segments are written. */
  age: number;
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly words: Uint32Array<ArrayBuffer>;
  /** Where the next record begins. */
  end: number;
  /** Bytes of live records, including alignment padding. */
  usedBytes: number;
  /** No live record starts before this offset. */
  first: number;
}

/** A position in the order in which records were written. */
export interface Position {
  age: number;
  offset: number;
}

/**
 * Log-structured memory (Rumble, Kejriwal & Ousterhout, FAST 2014). Records are appended to segments, and a segment
 * with too many freed records is compacted. At most a sixth of the memory is wasted for any mix of sizes, and the
 * garbage collector does not scan the records.
 *
 * The first word of a record belongs to this class and the rest to the caller. Views are valid until the next change.
 */
export class LogMemory {
  private readonly byNumber: (Segment | undefined)[] = [undefined];
  private readonly freeNumbers: number[] = [];
  /** Oldest first. */
  private readonly segments = new LinkedList<Segment>();
  private head: Segment | undefined;
  private lastAge = 0;
  /** The total size of all segments. */
  allocatedBytes = 0;
  usedBytes = 0;

  /** @param moved called after a record is relocated; must not allocate, free or move records */
  constructor(private readonly moved: (from: RecordAddress, to: RecordAddress) => void) {}

  segmentAt(place: RecordAddress): Segment {
    return this.byNumber[place >>> UNIT_BITS] as Segment;
  }

  /** The record's byte offset in its segment. */
  offsetAt(place: RecordAddress): number {
    return (place & (2 ** UNIT_BITS - 1)) * UNIT_BYTES;
  }

  /** The record's size, including its first word. */
  sizeAt(place: RecordAddress): number {
    return sizeOf(this.segmentAt(place), this.offsetAt(place));
  }

  /** Allocates a record with unspecified content. @param size in bytes, including the first word */
  allocate(size: number): RecordAddress {
    const room = roomFor(size);
    const segment = this.segmentFor(room);
    const offset = segment.end;
    segment.end += room;
    segment.usedBytes += room;
    this.usedBytes += room;
    segment.words[offset >>> 2] = size * 2 + 1;
    return placeOf(segment, offset);
  }

  free(place: RecordAddress): void {
    const segment = this.segmentAt(place);
    const word = this.offsetAt(place) >>> 2;
    const first = segment.words[word] ?? 0;
    assert((first & 1) === 1, "record freed twice");
    segment.words[word] = first - 1;
    const room = roomFor(first >>> 1);
    segment.usedBytes -= room;
    this.usedBytes -= room;
    if (segment.usedBytes === 0 && segment !== this.head) this.close(segment);
  }

  /** Compacts one segment if too much memory is wasted. This may invalidate record addresses that the caller holds. */
  tidy(): void {
    const { head } = this;
    const wasted = this.allocatedBytes - this.usedBytes - (head === undefined ? 0 : head.bytes.length - head.end);
    if (wasted <= this.usedBytes / WASTED_PART + MIN_SEGMENT_BYTES) return;
    let emptiest: Segment | undefined;
    for (let segment = this.segments.first; segment !== undefined; segment = segment.next) {
      if (segment !== head && (emptiest === undefined || wastedIn(segment) > wastedIn(emptiest))) emptiest = segment;
    }
    // Compaction gains nothing if the only waste is the unused space at the ends of segments.
    if (emptiest === undefined || wastedIn(emptiest) * 2 * WASTED_PART < emptiest.bytes.length) return;
    for (const place of [...placesIn(emptiest)]) this.move(place);
  }

  /** Moves a record to the end of the log. */
  move(from: RecordAddress): void {
    const source = this.segmentAt(from);
    const start = this.offsetAt(from);
    const size = sizeOf(source, start);
    const to = this.allocate(size);
    copy(source, start, size, this.segmentAt(to), this.offsetAt(to));
    this.free(from);
    this.moved(from, to);
  }

  /** The oldest live record, or 0 if there is none. */
  oldest(): RecordAddress {
    for (let segment = this.segments.first; segment !== undefined; segment = segment.next) {
      while (segment.first < segment.end && !isUsed(segment, segment.first)) {
        segment.first += roomFor(sizeOf(segment, segment.first));
      }
      if (segment.first < segment.end) return placeOf(segment, segment.first);
    }
    return 0;
  }

  /**
   * Returns the next records and advances `position`. A record that is live throughout the scan is returned at least
   * once, and again if it moves.
   *
   * @returns an empty array at the end
   */
  following(position: Position, maxRecords: number): RecordAddress[] {
    const places: RecordAddress[] = [];
    for (let segment = this.segments.first; segment !== undefined; segment = segment.next) {
      if (segment.age < position.age) continue;
      if (segment.age > position.age) position.offset = 0;
      position.age = segment.age;
      while (position.offset < segment.end) {
        if (places.length >= maxRecords) return places;
        if (isUsed(segment, position.offset)) places.push(placeOf(segment, position.offset));
        position.offset += roomFor(sizeOf(segment, position.offset));
      }
    }
    return places;
  }

  /** Iterates over live records, newest first. Nothing may change during iteration. */
  *newest(): Generator<RecordAddress> {
    for (let segment = this.segments.last; segment !== undefined; segment = segment.previous) {
      yield* [...placesIn(segment)].reverse();
    }
  }

  private segmentFor(room: number): Segment {
    const { head } = this;
    if (head !== undefined && head.end + room <= head.bytes.length) return head;
    // Size the new segment at about an eighth of the live bytes, so a small cache stays small and a large one has few
    // segments.
    const wanted = Math.min(
      MAX_SEGMENT_BYTES,
      Math.max(MIN_SEGMENT_BYTES, 2 ** Math.floor(Math.log2(this.usedBytes / 8 + 1))),
    );
    if (room * LARGE_PART > wanted) {
      const own = this.open(room);
      if (head !== undefined) this.putLast(head);
      return own;
    }
    this.head = this.open(wanted);
    if (head?.usedBytes === 0) this.close(head);
    return this.head;
  }

  /**
   * Moves the segment being appended to (the head) to the end of the list. Otherwise a scan that has passed the head
   * would miss records written to it later.
   */
  private putLast(head: Segment): void {
    this.segments.remove(head);
    this.segments.push(head);
    head.age = ++this.lastAge;
  }

  private open(size: number): Segment {
    const number = this.freeNumbers.pop() ?? this.byNumber.length;
    assert(number < MAX_SEGMENTS, "log memory has run out of segment numbers");
    const bytes = new Uint8Array(size);
    const words = new Uint32Array(bytes.buffer);
    const links = { previous: undefined, next: undefined };
    const segment = { number, age: ++this.lastAge, bytes, words, end: 0, usedBytes: 0, first: 0, ...links };
    this.byNumber[number] = segment;
    this.segments.push(segment);
    this.allocatedBytes += size;
    return segment;
  }

  private close(segment: Segment): void {
    this.segments.remove(segment);
    this.byNumber[segment.number] = undefined;
    this.freeNumbers.push(segment.number);
    this.allocatedBytes -= segment.bytes.length;
    // Free the buffer now. The garbage collector tolerates as much garbage as live memory, so a full cache would use
    // twice its limit.
    (segment.bytes.buffer as ArrayBuffer).transfer(0);
  }
}

function roomFor(size: number): number {
  return Math.ceil(size / UNIT_BYTES) * UNIT_BYTES;
}

function copy(source: Segment, start: number, size: number, target: Segment, offset: number): void {
  if (size > MAX_LOOPED_BYTES) {
    target.bytes.set(source.bytes.subarray(start, start + size), offset);
    return;
  }
  const from = start >>> 2;
  const to = offset >>> 2;
  for (let word = 0; word * 4 < size; word++) target.words[to + word] = source.words[from + word] ?? 0;
}

function placeOf({ number }: Segment, offset: number): RecordAddress {
  return number * 2 ** UNIT_BITS + offset / UNIT_BYTES;
}

function sizeOf({ words }: Segment, offset: number): number {
  return (words[offset >>> 2] ?? 0) >>> 1;
}

function isUsed({ words }: Segment, offset: number): boolean {
  return ((words[offset >>> 2] ?? 0) & 1) === 1;
}

function wastedIn({ bytes, usedBytes }: Segment): number {
  return bytes.length - usedBytes;
}

function* placesIn(segment: Segment): Generator<RecordAddress> {
  for (let offset = segment.first; offset < segment.end; offset += roomFor(sizeOf(segment, offset))) {
    if (isUsed(segment, offset)) yield placeOf(segment, offset);
  }
}
