import type { Steps } from "../kernel/steps.ts";
import { LogCorruptError, LogFormatError } from "./errors.ts";
import {
  type FlushId,
  type Frame,
  MARK_BYTES,
  UNIT_ALIGNMENT,
  UNIT_HEAD_BYTES,
  frameBodyBytes,
  readFrame,
  readMark,
} from "./frame.ts";
import { isReset } from "./record-codec.ts";
import {
  LOG_FORMAT,
  SEGMENT_HEAD_BYTES,
  type Segment,
  decodeSegmentHead,
  segmentName,
  segmentNumber,
} from "./segment.ts";
import type { Volume } from "./volume.ts";

/** The byte range of a torn flush in one segment. */
export interface Remains {
  readonly segment: Segment;
  readonly offset: number;
  readonly bytes: number;
}

export interface Scan {
  /** Obsolete segments before a gap or a log reset, left over from compaction or repair. */
  readonly strays: readonly number[];
  /** The oldest segment after the last gap or reset. */
  readonly lowest: number;
  /** The first valid flush, if any. */
  readonly first: { readonly segment: Segment; readonly sequence: number } | undefined;
  /** Segments with a valid header, in ascending order. */
  readonly segments: readonly Segment[];
  /** Segments with an unfinished header followed only by zeros. */
  readonly headless: readonly { readonly number: number; readonly name: string; readonly bytes: number }[];
  /** The last valid flush's location, and the id of the flush before it. Undefined if the log has no valid flush. */
  readonly last: { readonly segment: Segment; readonly offset: number; readonly before: FlushId } | undefined;
  /** The id of the last flush, which the next flush names as its predecessor. */
  readonly flush: FlushId;
  /** The offset for the next flush, in the segment of `last` or else the first segment. */
  readonly end: number;
  readonly remains: readonly Remains[];
}

export interface ScanDependencies {
  readonly volume: Volume;
  /** Maps a file name to the path shown in messages. */
  readonly pathOf: (name: string) => string;
  /** Called with every valid frame, in order. The next segment overwrites `bytes`. */
  readonly onFrame: (bytes: Uint8Array, frame: Frame, segment: Segment, unitOffset: number) => void;
}

/** Bytes read per step. */
const PIECE_BYTES = 1024 * 1024;

/**
 * Reads the whole log and distinguishes a torn tail from corruption (rule D4).
 *
 * The first bad flush counts as torn, unless later bytes prove that it was once durable: its own durability mark, or a
 * mark or frame of a later flush, in the same segment or a later one.
 *
 * @throws {LogCorruptError}
 * @throws {LogFormatError}
 */
export function scanLog(deps: ScanDependencies): Steps<Scan> {
  return new Scanner(deps).run();
}

class Scanner {
  private strays: readonly number[] = [];
  private lowest = 1;
  private readonly segments: Segment[] = [];
  private readonly headless: { number: number; name: string; bytes: number }[] = [];
  private readonly remains: Remains[] = [];
  private flush: FlushId = { sequence: 0, crc: 0 };
  private first: Scan["first"];
  private last: Scan["last"];
  private end = SEGMENT_HEAD_BYTES;
  /** Reused for every segment. Otherwise startup would allocate as many bytes as the whole log has. */
  private buffer = new Uint8Array(0);

  constructor(private readonly deps: ScanDependencies) {}

  *run(): Steps<Scan> {
    this.loadHeads();
    for (const segment of this.segments) {
      yield* this.walk(segment);
    }
    const { strays, lowest, first, segments, headless, last, flush, end, remains } = this;
    return { strays, lowest, first, segments, headless, last, flush, end, remains };
  }

  private loadHeads(): void {
    const { volume } = this.deps;
    const numbers: number[] = [];
    for (const name of volume.list()) {
      const number = segmentNumber(name);
      if (number !== undefined) numbers.push(number);
    }
    numbers.sort((a, b) => a - b);
    const afterGap = numbers.findLastIndex((number, i) => number !== (numbers[i - 1] ?? -1) + 1);
    const start = Math.max(
      afterGap,
      numbers.findLastIndex((number) => this.startsWithReset(number)),
    );
    this.lowest = numbers[start] ?? 1;
    this.strays = numbers.slice(0, Math.max(0, start));
    for (const number of numbers.slice(this.strays.length)) this.loadHead(number);
  }

  /** Whether a repair reset the log at this segment. Earlier segments are then obsolete, but may still exist. */
  private startsWithReset(number: number): boolean {
    const { volume } = this.deps;
    const name = segmentName(number);
    const head = decodeSegmentHead(volume.read(name, 0, SEGMENT_HEAD_BYTES));
    if (head === undefined || head.number !== number || head.format > LOG_FORMAT) return false;
    const segment = { number, name, bytes: volume.size(name), salt: head.salt };
    const start = volume.read(name, SEGMENT_HEAD_BYTES, UNIT_HEAD_BYTES + 1);
    const bodyBytes = frameBodyBytes(start, MARK_BYTES, SEGMENT_HEAD_BYTES, segment);
    if (bodyBytes === undefined || !isReset(start, UNIT_HEAD_BYTES)) return false;
    const unit = volume.read(name, SEGMENT_HEAD_BYTES, UNIT_HEAD_BYTES + bodyBytes);
    return readFrame(unit, MARK_BYTES, SEGMENT_HEAD_BYTES, segment) !== undefined;
  }

  private loadHead(number: number): void {
    const { volume, pathOf } = this.deps;
    const name = segmentName(number);
    const bytes = volume.size(name);
    const head = decodeSegmentHead(volume.read(name, 0, SEGMENT_HEAD_BYTES));
    if (head === undefined) {
      const body = volume.read(name, SEGMENT_HEAD_BYTES, bytes);
      if (bytes < SEGMENT_HEAD_BYTES || lengthWithoutZeros(body, 0) > 0) {
        throw this.corrupt(name, 0, "the file header is unreadable");
      }
      this.headless.push({ number, name, bytes });
      return;
    }
    if (head.format > LOG_FORMAT) throw LogFormatError.of(pathOf(name), head.format, LOG_FORMAT);
    if (head.number !== number) throw this.corrupt(name, 0, "the file header has a different segment number");
    // The file was durable at full size before its first write, so this is not a torn write.
    if (bytes < head.bytes) throw this.corrupt(name, bytes, `the file ends before offset ${head.bytes}`);
    this.segments.push({ number, name, bytes, salt: head.salt });
  }

  /**
   * Replays the segment's valid flushes. The bytes after the last valid flush are empty, torn, or evidence of
   * corruption.
   */
  private *walk(segment: Segment): Steps<void> {
    if (this.buffer.length !== segment.bytes) this.buffer = new Uint8Array(segment.bytes);
    const bytes = this.buffer;
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
      const piece = this.deps.volume.read(segment.name, at, PIECE_BYTES, bytes.subarray(at));
      if (piece.buffer !== bytes.buffer) bytes.set(piece, at);
      yield;
    }
    let at = SEGMENT_HEAD_BYTES;
    for (;;) {
      const frame = readFrame(bytes, at + MARK_BYTES, 0, segment);
      if (frame === undefined) break;
      this.begin(bytes, at, segment, frame.sequence);
      if (frame.sequence !== this.flush.sequence + 1) throw this.gapBefore(segment, at);
      this.checkMark(bytes, at, segment);
      this.deps.onFrame(bytes, frame, segment, at);
      // This frame has the next sequence number, so earlier bytes that looked torn were not a flush.
      this.remains.length = 0;
      this.last = { segment, offset: at, before: this.flush };
      this.flush = { sequence: frame.sequence, crc: frame.crc };
      at = frame.bodyEnd;
      this.end = at;
    }
    this.judgeTail(bytes, at, segment);
  }

  /**
   * Accepts any sequence number for the first flush, because compaction may have deleted earlier segments. `openLog`
   * verifies that the missing segments are obsolete.
   */
  private begin(bytes: Uint8Array, at: number, segment: Segment, sequence: number): void {
    if (this.first !== undefined || at !== SEGMENT_HEAD_BYTES) return;
    this.first = { segment, sequence };
    if (sequence > 1) this.flush = readMark(bytes, at, segment) ?? { sequence: sequence - 1, crc: 0 };
  }

  private judgeTail(bytes: Uint8Array, end: number, segment: Segment): void {
    const mark = readMark(bytes, end, segment);
    const start = mark !== undefined && this.isExpected(mark) ? end + MARK_BYTES : end;
    const length = lengthWithoutZeros(bytes, start);
    if (length === 0) return;
    for (let at = start; at < start + length; at += UNIT_ALIGNMENT) {
      const later = readMark(bytes, at, segment) ?? readFrame(bytes, at, 0, segment);
      if (later === undefined || later.sequence <= this.flush.sequence) continue;
      const torn = this.remains[0];
      throw this.lost(torn?.segment ?? segment, torn?.offset ?? end, segment, at);
    }
    this.remains.push({ segment, offset: start, bytes: length });
  }

  /**
   * Whether a durability mark refers to the last flush that was read, or to a flush in a deleted segment. The second
   * case arises when a segment's first flush was torn and the next flush was too large for the segment, so only the
   * mark remains. `openLog` checks that no deleted segment is needed.
   */
  private isExpected({ sequence, crc }: FlushId): boolean {
    if (this.first === undefined && this.lowest > 1) return true;
    return sequence === this.flush.sequence && crc === this.flush.crc;
  }

  private checkMark(bytes: Uint8Array, at: number, segment: Segment): void {
    const mark = readMark(bytes, at, segment);
    if (mark === undefined || this.last === undefined) return;
    if (mark.sequence === this.flush.sequence && mark.crc === this.flush.crc) return;
    const { name } = this.last.segment;
    throw this.corrupt(
      name,
      this.last.offset,
      `the flush differs from the one that was durable here, as ${segment.name} shows`,
    );
  }

  /** The error for a missing flush. It points at the end of the last valid flush, where the missing flush should be. */
  private gapBefore(segment: Segment, at: number): LogCorruptError {
    return this.lost(this.last?.segment ?? segment, this.end, segment, at);
  }

  private lost(segment: Segment, offset: number, shownBy: Segment, shownAt: number): LogCorruptError {
    const place = shownBy === segment ? `offset ${shownAt}` : `${shownBy.name} at offset ${shownAt}`;
    return this.corrupt(segment.name, offset, `a durable flush is unreadable, as ${place} shows`);
  }

  private corrupt(name: string, offset: number, what: string): LogCorruptError {
    return new LogCorruptError(this.deps.pathOf(name), offset, what);
  }
}

/** Bytes from `start` to the last one that is not zero. */
function lengthWithoutZeros(bytes: Uint8Array, start: number): number {
  let end = bytes.length;
  while (end > start && bytes[end - 1] === 0) end--;
  return end - start;
}
