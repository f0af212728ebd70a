import { DecodeError } from "../kernel/bytes.ts";
import type { GroupId, HardState, LogPoint } from "../raft/types.ts";
import { type FlushId, type Frame, MARK_BYTES, UNIT_ALIGNMENT, readFrame, readMark } from "./frame.ts";
import { type RecordVisitor, decodeEntries, isReset, readRecords } from "./record-codec.ts";
import { SEGMENT_HEAD_BYTES, type Segment, decodeSegmentHead, segmentName, segmentNumber } from "./segment.ts";
import type { Volume } from "./volume.ts";

/** One group's state according to the readable frames after the last damage. */
export interface SurveyedGroup {
  readonly hardState: HardState | undefined;
  /** The index and term of the last entry, if known. */
  readonly last: { readonly index: number; readonly term: number } | undefined;
}

/** The information that can be salvaged from a damaged log. */
export interface Survey {
  /** Every group named in any frame, before or after the damage. */
  readonly groups: ReadonlyMap<GroupId, SurveyedGroup>;
  /** A readable flush follows the last damage, and there is no evidence of a later lost flush. */
  readonly isEndIntact: boolean;
  /** The highest sequence number in any readable frame or mark. */
  readonly lastSequence: number;
  /** The numbers of all existing segments. */
  readonly numbers: readonly number[];
  /** Segments after this one are blank. */
  readonly lastUsed: number;
}

/**
 * Reads past the damage in a log that `scanLog` has rejected (rule D7). Units are aligned, and each frame names its
 * segment and sequence number, so frames can be found without their predecessors.
 */
export function surveyLog(volume: Volume): Survey {
  return new Surveyor(volume).run();
}

class Surveyor {
  private groups = new Map<GroupId, SurveyedGroup>();
  /** The last flush that was read. */
  private flush: FlushId | undefined;
  private shownSequence = 0;
  /** Whether durable data is missing after the last flush that was read. */
  private hole = false;
  private lastUsed = 0;

  constructor(private readonly volume: Volume) {}

  run(): Survey {
    const numbers = this.volume
      .list()
      .map(segmentNumber)
      .filter((number) => number !== undefined)
      .sort((a, b) => a - b);
    for (const [i, number] of numbers.entries()) {
      if (i > 0 && number !== (numbers[i - 1] ?? 0) + 1) this.hole = true;
      this.segment(number);
    }
    const lastSequence = Math.max(this.shownSequence, this.flush?.sequence ?? 0);
    const isEndIntact = this.flush !== undefined && !this.hole && this.shownSequence <= this.flush.sequence;
    return { groups: this.groups, isEndIntact, lastSequence, numbers, lastUsed: this.lastUsed };
  }

  private segment(number: number): void {
    const { volume } = this;
    const name = segmentName(number);
    const bytes = volume.read(name, 0, volume.size(name));
    const isUsed = bytes.length < SEGMENT_HEAD_BYTES || bytes.subarray(SEGMENT_HEAD_BYTES).some((byte) => byte !== 0);
    const head = decodeSegmentHead(bytes.subarray(0, SEGMENT_HEAD_BYTES));
    if (isUsed || bytes.length < (head?.bytes ?? 0)) this.lastUsed = number;
    if (head === undefined || head.number !== number) {
      // Skip the segment. Its damaged header held the random salt, without which a client's payload could pass for a
      // frame.
      if (isUsed) this.hole = true;
      return;
    }
    this.walk(bytes, { number, name, bytes: bytes.length, salt: head.salt });
    if (bytes.length < head.bytes) this.hole = true;
  }

  private walk(bytes: Uint8Array, segment: Segment): void {
    let due = SEGMENT_HEAD_BYTES;
    for (let at = due; at + MARK_BYTES <= bytes.length;) {
      const mark = readMark(bytes, at, segment);
      if (mark !== undefined) this.marked(mark);
      const frame = readFrame(bytes, at + MARK_BYTES, 0, segment);
      if (frame === undefined || frame.sequence <= (this.flush?.sequence ?? 0)) {
        at += UNIT_ALIGNMENT;
        continue;
      }
      if (isReset(bytes, frame.bodyStart)) this.begin();
      const isNext = this.flush === undefined || frame.sequence === this.flush.sequence + 1;
      if (at !== due || !isNext || this.hole) this.forget();
      this.take(bytes, frame);
      at = due = frame.bodyEnd;
    }
  }

  /** A mark proves that the flush with this sequence number and CRC was durable. */
  private marked({ sequence, crc }: FlushId): void {
    this.shownSequence = Math.max(this.shownSequence, sequence);
    const { flush } = this;
    if (flush === undefined || sequence < flush.sequence) return;
    if (sequence > flush.sequence || crc !== flush.crc) this.hole = true;
  }

  private take(bytes: Uint8Array, frame: Frame): void {
    this.flush = { sequence: frame.sequence, crc: frame.crc };
    this.hole = false;
    const visitor = new Collector(this.groups);
    try {
      readRecords(bytes, frame.bodyStart, frame.bodyEnd, visitor);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.hole = true;
    }
  }

  /** Discards the state read so far, which the lost records may have superseded. */
  private forget(): void {
    for (const group of this.groups.keys()) this.groups.set(group, { hardState: undefined, last: undefined });
  }

  /** An earlier repair reset the log here, so everything before it is obsolete. */
  private begin(): void {
    this.groups = new Map();
    this.flush = undefined;
    this.shownSequence = 0;
    this.hole = false;
  }
}

class Collector implements RecordVisitor {
  constructor(private readonly groups: Map<GroupId, SurveyedGroup>) {}

  hardState(group: GroupId, hardState: HardState): void {
    this.groups.set(group, { ...this.group(group), hardState });
  }

  /** The last entry is unknown until the replacement entries are read. */
  truncate(group: GroupId): void {
    this.groups.set(group, { ...this.group(group), last: undefined });
  }

  logStart(group: GroupId, point: LogPoint, keepsRest: boolean): void {
    if (!keepsRest) this.groups.set(group, { ...this.group(group), last: point });
  }

  oldestSegment(): void {}

  extent(group: GroupId, point: LogPoint, lastIndex: number): void {
    const before = this.group(group);
    this.groups.set(group, lastIndex === point.index ? { ...before, last: point } : before);
  }

  entries(group: GroupId, firstIndex: number, count: number, encoded: Uint8Array): void {
    const entry = decodeEntries(firstIndex, count, encoded).at(-1);
    if (entry === undefined) return;
    this.groups.set(group, { ...this.group(group), last: { index: entry.index, term: entry.term } });
  }

  private group(group: GroupId): SurveyedGroup {
    return this.groups.get(group) ?? { hardState: undefined, last: undefined };
  }
}
