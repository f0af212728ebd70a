import { unreachable } from "../kernel/assert.ts";
import { ByteReader, type ByteWriter, DecodeError, UnknownKindError } from "../kernel/bytes.ts";
import { readEntry, writeEntries } from "../raft/codec.ts";
import type { Entry, GroupId, HardState, LogPoint } from "../raft/types.ts";
import type { LogRecord } from "./records.ts";

/**
 * Record codes on disk: add new ones only at the end, and never renumber. The zero padding of a frame's body reads as
 * END.
 */
const END = 0;
const HARD_STATE = 1;
const TRUNCATE = 2;
const ENTRIES = 3;
const LOG_START = 4;
const OLDEST_SEGMENT = 5;
const EXTENT = 6;
const FLOORED_HARD_STATE = 7;
const RESET = 8;

/** One byte each for kind, term, index, lease time and payload length. */
const MIN_ENTRY_BYTES = 5;

/** Receives the records of a frame in the order in which they apply. */
export interface RecordVisitor {
  hardState(group: GroupId, hardState: HardState): void;
  truncate(group: GroupId, fromIndex: number): void;
  logStart(group: GroupId, point: LogPoint, keepsRest: boolean): void;
  /** Segments before `number` may have been deleted. */
  oldestSegment(number: number): void;
  /** Repeats the start and end of the group's log, as of this point in the frame. */
  extent(group: GroupId, point: LogPoint, lastIndex: number): void;
  /** `count` encoded entries starting at `firstIndex`. Decode them with {@link decodeEntries} if needed. */
  entries(group: GroupId, firstIndex: number, count: number, encoded: Uint8Array): void;
}

export function writeRecord(writer: ByteWriter, record: LogRecord): void {
  switch (record.type) {
    case "hardState":
      writeHardState(writer, record.group, record.hardState);
      return;
    case "truncate":
      writer.u8(TRUNCATE);
      writer.varint(record.group);
      writer.varint(record.fromIndex);
      return;
    case "logStart":
      writer.u8(LOG_START);
      writer.varint(record.group);
      writePoint(writer, record.point);
      writer.u8(record.keepsRest ? 1 : 0);
      return;
    case "entries": {
      const first = record.entries[0];
      if (first === undefined) return;
      writer.u8(ENTRIES);
      writer.varint(record.group);
      writer.varint(first.index);
      writer.varint(record.entries.length);
      const lengthAt = writer.skip(4);
      writeEntries(writer, record.entries);
      writer.patchU32(lengthAt, writer.length - lengthAt - 4);
      return;
    }
    default:
      unreachable(record);
  }
}

export function writeHardState(writer: ByteWriter, group: GroupId, hardState: HardState): void {
  const { term, vote, floor } = hardState;
  writer.u8(floor === undefined ? HARD_STATE : FLOORED_HARD_STATE);
  writer.varint(group);
  writer.varint(term);
  writer.varint(vote);
  if (floor === undefined) return;
  writer.varint(floor.index);
  writer.varint(floor.term);
}

function readHardState(reader: ByteReader, hasFloor: boolean): HardState {
  const hardState = { term: reader.varint(), vote: reader.varint() };
  return hasFloor ? { ...hardState, floor: { index: reader.varint(), term: reader.varint() } } : hardState;
}

/** Marks a log reset. This must be a segment's first record, and invalidates all earlier segments, readable or not. */
export function writeReset(writer: ByteWriter): void {
  writer.u8(RESET);
  writer.varint(0);
}

export function isReset(bytes: Uint8Array, bodyStart: number): boolean {
  return bytes[bodyStart] === RESET;
}

/** @returns the offset at which to patch in the segment number with {@link ByteWriter.patchU32} */
export function writeOldestSegment(writer: ByteWriter): number {
  writer.u8(OLDEST_SEGMENT);
  writer.varint(0);
  return writer.skip(4);
}

export function writeExtent(writer: ByteWriter, group: GroupId, point: LogPoint, lastIndex: number): void {
  writer.u8(EXTENT);
  writer.varint(group);
  writePoint(writer, point);
  writer.varint(lastIndex);
}

function writePoint(writer: ByteWriter, { index, term, leaseTimeMs }: LogPoint): void {
  writer.varint(index);
  writer.varint(term);
  writer.varint(leaseTimeMs);
}

function readPoint(reader: ByteReader): LogPoint {
  return { index: reader.varint(), term: reader.varint(), leaseTimeMs: reader.varint() };
}

/** @throws {DecodeError} for anything that {@link writeRecord} does not write */
export function readRecords(bytes: Uint8Array, start: number, end: number, visitor: RecordVisitor): void {
  const reader = new ByteReader(bytes, start, end);
  while (reader.remaining > 0) {
    const type = reader.u8();
    if (type === END) return;
    const group = reader.varint();
    switch (type) {
      case HARD_STATE:
      case FLOORED_HARD_STATE:
        visitor.hardState(group, readHardState(reader, type === FLOORED_HARD_STATE));
        break;
      case RESET:
        break;
      case TRUNCATE:
        visitor.truncate(group, reader.varint());
        break;
      case LOG_START:
        visitor.logStart(group, readPoint(reader), reader.u8() === 1);
        break;
      case OLDEST_SEGMENT:
        visitor.oldestSegment(reader.u32());
        break;
      case EXTENT:
        visitor.extent(group, readPoint(reader), reader.varint());
        break;
      case ENTRIES: {
        const firstIndex = reader.varint();
        const count = reader.varint();
        visitor.entries(group, firstIndex, count, reader.raw(reader.u32()));
        break;
      }
      default:
        throw new UnknownKindError("unknown record type");
    }
  }
}

/** Payloads are views on `encoded`. */
export function decodeEntries(firstIndex: number, count: number, encoded: Uint8Array): Entry[] {
  if (count > encoded.length / MIN_ENTRY_BYTES) throw new DecodeError("entry count exceeds the remaining bytes");
  const reader = new ByteReader(encoded);
  const entries: Entry[] = [];
  for (let i = 0; i < count; i++) {
    const entry = readEntry(reader);
    if (entry.index !== firstIndex + i) throw new DecodeError("entry indexes have a gap");
    entries.push(entry);
  }
  reader.finish();
  return entries;
}
