import { assert } from "../kernel/assert.ts";
import { crc32c } from "../kernel/crc32c.ts";
import { readU32, writeU32, writeU64, readU64 } from "../kernel/integers.ts";

/**
 * The segment header fills one sector: magic, format version, number, salt, file size and, at the end, a CRC of the
 * sector. The positions of the magic, version and CRC are the same in all formats.
 *
 * The header is durable before the first frame is written. A bad header followed only by zeros is therefore an
 * interrupted creation, and a bad header followed by data is corruption.
 */
export const SEGMENT_HEAD_BYTES = 512;
/** The format that is written. Format 1, which has no compaction and always starts at segment 1, is still read. */
export const LOG_FORMAT = 2;

const MAGIC_LOW = 0x616b756d; // "muka"
const MAGIC_HIGH = 0x67656c66; // "fleg"
const BYTES_AT = 24;
const CRC_AT = SEGMENT_HEAD_BYTES - 4;

/** A decoded header. For an unknown `format` the other fields are meaningless. */
export interface SegmentHead {
  readonly format: number;
  readonly number: number;
  readonly salt: number;
  /** The file's fixed size, or 0 if the header does not record the size. */
  readonly bytes: number;
}

export interface Segment {
  /** Consecutive, starting at 1, and never reused. */
  readonly number: number;
  readonly name: string;
  readonly bytes: number;
  /** Random, so no payload can imitate a frame of this segment. */
  readonly salt: number;
}

/** Zero-padded, so that names sort like numbers. */
export function segmentName(number: number): string {
  return `${String(number).padStart(10, "0")}.wal`;
}

/** @returns undefined if the file is not a segment */
export function segmentNumber(name: string): number | undefined {
  return /^\d{10}\.wal$/.test(name) ? Number(name.slice(0, 10)) : undefined;
}

export function encodeSegmentHead(segment: Segment): Uint8Array {
  assert(segment.number >= 1 && segment.number < 2 ** 32, "segment number is out of range");
  const head = new Uint8Array(SEGMENT_HEAD_BYTES);
  writeU32(head, 0, MAGIC_LOW);
  writeU32(head, 4, MAGIC_HIGH);
  writeU32(head, 8, LOG_FORMAT);
  writeU32(head, 12, segment.number);
  writeU64(head, 16, segment.salt);
  writeU64(head, BYTES_AT, segment.bytes);
  writeU32(head, CRC_AT, crc32c(head, 0, CRC_AT));
  return head;
}

/** @returns undefined if the header is damaged */
export function decodeSegmentHead(head: Uint8Array): SegmentHead | undefined {
  if (head.length < SEGMENT_HEAD_BYTES) return undefined;
  if (readU32(head, 0) !== MAGIC_LOW || readU32(head, 4) !== MAGIC_HIGH) return undefined;
  if (readU32(head, CRC_AT) !== crc32c(head, 0, CRC_AT)) return undefined;
  const bytes = readU64(head, BYTES_AT);
  return { format: readU32(head, 8), number: readU32(head, 12), salt: readU64(head, 16), bytes };
}
