import { DecodeError } from "../kernel/bytes.ts";
import type { Entry, GroupId, LogPoint } from "../raft/types.ts";
import { LogCorruptError } from "./errors.ts";
import { type Frame, MARK_BYTES, UNIT_HEAD_BYTES, frameBodyBytes, readFrame } from "./frame.ts";
import { type RecordVisitor, decodeEntries, readRecords } from "./record-codec.ts";
import type { Segment } from "./segment.ts";
import type { Volume } from "./volume.ts";

const CHUNK_BYTES = 64 * 1024;
const NOTHING = new Uint8Array(0);

/** Entries of one group in one frame. */
export interface FrameEntries {
  /**
   * The entries in order, without a gap. Those before the wanted index may be missing. The next read may overwrite
   * their payloads.
   */
  readonly entries: readonly Entry[];
  /** The segment offset at which the next flush starts. */
  readonly nextOffset: number;
}

/** Reads and verifies frames. It caches the last chunk, so sequential reads are cheap. */
export class FrameReader {
  private chunk: Uint8Array = NOTHING;
  private chunkSegment = 0;
  private chunkBase = 0;
  /**
   * A reusable buffer for frames larger than a chunk. A frame can take many megabytes, and groups that take turns
   * replaying the log would otherwise allocate such a buffer again in each step.
   */
  private largeBuffer: WeakRef<Uint8Array> | undefined;

  constructor(
    private readonly volume: Pick<Volume, "read">,
    private readonly pathOf: (name: string) => string,
  ) {}

  /**
   * @param unitOffset the segment offset at which a durable flush starts
   * @param wanted entries before this index may be left out
   * @throws {LogCorruptError} when the frame is damaged
   */
  read(segment: Segment, unitOffset: number, group: GroupId, wanted: number): FrameEntries {
    const frame = this.load(segment, unitOffset);
    const collector = new EntryCollector(group, wanted);
    try {
      readRecords(this.chunk, frame.bodyStart, frame.bodyEnd, collector);
    } catch (error) {
      if (error instanceof DecodeError) throw this.damaged(segment, unitOffset);
      throw error;
    }
    return { entries: collector.found, nextOffset: this.chunkBase + frame.bodyEnd };
  }

  private load(segment: Segment, unitOffset: number): Frame {
    if (this.chunkSegment === segment.number && unitOffset >= this.chunkBase) {
      const frame = this.frameAt(segment, unitOffset);
      if (frame !== undefined) return frame;
    }
    // The cached chunk may predate the frame, so read again before reporting damage.
    this.fetch(segment, unitOffset, CHUNK_BYTES);
    const body = frameBodyBytes(this.chunk, MARK_BYTES, unitOffset, segment) ?? 0;
    if (UNIT_HEAD_BYTES + body > CHUNK_BYTES) this.fetch(segment, unitOffset, UNIT_HEAD_BYTES + body);
    const frame = this.frameAt(segment, unitOffset);
    if (frame === undefined) throw this.damaged(segment, unitOffset);
    return frame;
  }

  private frameAt(segment: Segment, unitOffset: number): Frame | undefined {
    return readFrame(this.chunk, unitOffset - this.chunkBase + MARK_BYTES, this.chunkBase, segment);
  }

  private fetch(segment: Segment, offset: number, bytes: number): void {
    const length = Math.min(bytes, segment.bytes - offset);
    // Invalidate the cached chunk first, because a read that fails may have overwritten part of it.
    this.chunk = NOTHING;
    this.chunk = this.volume.read(
      segment.name,
      offset,
      length,
      length > CHUNK_BYTES ? this.roomFor(length) : undefined,
    );
    this.chunkSegment = segment.number;
    this.chunkBase = offset;
  }

  private roomFor(length: number): Uint8Array {
    const last = this.largeBuffer?.deref();
    if (last !== undefined && last.length >= length) return last;
    const buffer = new Uint8Array(length);
    this.largeBuffer = new WeakRef(buffer);
    return buffer;
  }

  private damaged(segment: Segment, unitOffset: number): LogCorruptError {
    return new LogCorruptError(this.pathOf(segment.name), unitOffset, "a previously readable flush is now unreadable");
  }
}

/** Collects one group's entries, applying the frame's truncations. */
class EntryCollector implements RecordVisitor {
  readonly found: Entry[] = [];

  constructor(
    private readonly group: GroupId,
    private readonly wanted: number,
  ) {}

  hardState(): void {}

  truncate(group: GroupId, fromIndex: number): void {
    if (group !== this.group) return;
    while ((this.found.at(-1)?.index ?? 0) >= fromIndex) this.found.pop();
  }

  logStart(group: GroupId, _point: LogPoint, keepsRest: boolean): void {
    if (group === this.group && !keepsRest) this.found.length = 0;
  }

  oldestSegment(): void {}

  extent(): void {}

  entries(group: GroupId, firstIndex: number, count: number, encoded: Uint8Array): void {
    if (group !== this.group) return;
    // Skip only leading records that end before the wanted index. Once a record is kept, so are all later records.
    if (this.found.length === 0 && firstIndex + count <= this.wanted) return;
    for (const entry of decodeEntries(firstIndex, count, encoded)) this.found.push(entry);
  }
}
