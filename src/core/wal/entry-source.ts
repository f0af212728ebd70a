import { assert } from "../kernel/assert.ts";
import type { Entry, GroupId } from "../raft/types.ts";
import { type FrameEntries, FrameReader } from "./frame-reader.ts";
import type { Position } from "./position-index.ts";
import type { Segment } from "./segment.ts";
import type { Volume } from "./volume.ts";
import type { EntryReader } from "../raft/storage.ts";
import type { LogExcerpt } from "./excerpt.ts";

/** The frame that was read last, decoded for one group. */
interface CachedFrame extends FrameEntries {
  readonly group: GroupId;
  readonly segment: number;
  readonly offset: number;
}

const NO_FRAME: CachedFrame = { group: -1, segment: 0, offset: 0, entries: [], nextOffset: 0 };

/** Reads entries from the segments, given their positions. */
export class EntrySource {
  private readonly segments = new Map<number, Segment>();
  private readonly frames: FrameReader;
  private cached = NO_FRAME;

  constructor(volume: Pick<Volume, "read">, pathOf: (name: string) => string) {
    this.frames = new FrameReader(volume, pathOf);
  }

  addSegment(segment: Segment): void {
    this.segments.set(segment.number, segment);
  }

  dropSegment(number: number): void {
    this.segments.delete(number);
  }

  /** The segments numbered `first` to `last`, in order. */
  segmentsOf(first: number, last: number): Segment[] {
    return [...this.segments.values()].filter(({ number }) => number >= first && number <= last);
  }

  /** @param find returns an entry's position, or undefined if it does not exist */
  read(
    group: GroupId,
    from: number,
    to: number,
    maxBytes: number,
    find: (index: number) => Position | undefined,
  ): Entry[] {
    const found: Entry[] = [];
    let bytes = 0;
    for (let next = from; next <= to;) {
      const position = find(next);
      assert(position !== undefined, "entry does not exist");
      const { entries } = this.frameOf(group, next, position);
      // Any entries in the frame after `position.lastIndex` were truncated after the frame was written.
      const end = Math.min(to, position.lastIndex);
      const taken: Entry[] = [];
      let isFull = false;
      for (let i = next - (entries[0]?.index ?? 0); i < entries.length && next <= end; i++, next++) {
        const entry = entries[i];
        assert(entry?.index === next, "frame has a gap in its entries");
        bytes += entry.payload.length;
        isFull = bytes > maxBytes && next > from;
        if (isFull) break;
        taken.push(entry);
      }
      appendCopies(found, taken);
      if (isFull) break;
    }
    return found;
  }

  /** Scans forward from the position, or from the cached frame, to the frame that holds the entry. */
  private frameOf(group: GroupId, index: number, position: Position): CachedFrame {
    const segment = this.segments.get(position.segment);
    assert(segment !== undefined, "position is in an unknown segment");
    const { cached } = this;
    let offset = position.offset;
    // A frame before the position may hold entries that have since been truncated.
    if (cached.group === group && cached.segment === segment.number && cached.offset >= offset) {
      if (holds(cached, index)) return cached;
      if ((cached.entries.at(-1)?.index ?? index) < index) offset = cached.nextOffset;
    }
    this.cached = NO_FRAME;
    for (;;) {
      const frame = this.frames.read(segment, offset, group, index);
      if (holds(frame, index)) {
        this.cached = { group, segment: segment.number, offset, ...frame };
        return this.cached;
      }
      offset = frame.nextOffset;
    }
  }
}

/**
 * Copies the payloads out of the frame. A state machine may keep a view of a payload, and without a copy that view
 * would keep the whole frame, with the entries of all groups, in memory.
 */
function appendCopies(target: Entry[], entries: readonly Entry[]): void {
  const buffer = new Uint8Array(entries.reduce((sum, { payload }) => sum + payload.length, 0));
  let at = 0;
  for (const { index, term, kind, leaseTimeMs, payload } of entries) {
    buffer.set(payload, at);
    target.push({ index, term, kind, leaseTimeMs, payload: buffer.subarray(at, (at += payload.length)) });
  }
}

function holds(frame: FrameEntries, index: number): boolean {
  const first = frame.entries[0];
  return first !== undefined && first.index <= index && index < first.index + frame.entries.length;
}

/** Reads a range of committed entries from their positions (a `LogExcerpt`), on any thread. */
export class ExcerptReader implements EntryReader {
  private readonly source: EntrySource;

  constructor(
    volume: Pick<Volume, "read">,
    private readonly excerpt: LogExcerpt,
    pathOf: (name: string) => string = (name) => name,
  ) {
    this.source = new EntrySource(volume, pathOf);
    for (const segment of excerpt.segments) this.source.addSegment(segment);
  }

  /** @throws {LogCorruptError} when a frame is damaged */
  read(group: GroupId, from: number, to: number, maxBytes: number): Entry[] {
    const { excerpt } = this;
    assert(group === excerpt.group && from >= excerpt.from && to <= excerpt.to, "read is outside the excerpt");
    return this.source.read(group, from, to, maxBytes, (index) => this.find(index));
  }

  private find(index: number): Position | undefined {
    const { positions } = this.excerpt;
    let low = 0;
    let high = positions.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((positions[middle]?.lastIndex ?? 0) < index) low = middle + 1;
      else high = middle;
    }
    return positions[low];
  }
}
