import { assert } from "./assert.ts";
import { readUtf8, utf8Length, writeUtf8 } from "./utf8.ts";

/** Malformed bytes from a peer or a file. Caught at the decoding boundary. */
export class DecodeError extends Error {
  override name = "DecodeError";
}

/** A type code that this version does not know, but a newer one may. */
export class UnknownKindError extends DecodeError {
  override name = "UnknownKindError";
}

/** Validates decoded input before it is used. @throws {DecodeError} if `condition` is false */
export function demand(condition: boolean, message: string): asserts condition {
  if (!condition) throw new DecodeError(message);
}

const EMPTY = new Uint8Array(0);

/** Encodes into one growing buffer. Little-endian; a varint is LEB128 of an integer in 0…2⁵³−1. */
export class ByteWriter {
  private bytes: Uint8Array;
  private view: DataView;
  /** Bytes written. Invariant: 0 ≤ length ≤ capacity. */
  length = 0;

  constructor(capacity = 256) {
    this.bytes = new Uint8Array(capacity);
    this.view = new DataView(this.bytes.buffer);
  }

  /** Clears the content and keeps the buffer. Views from {@link written} become invalid. */
  reset(): void {
    this.length = 0;
  }

  /** A view of the written bytes, valid until the next write or reset. */
  written(): Uint8Array {
    return this.bytes.subarray(0, this.length);
  }

  /**
   * The whole buffer, of which the first {@link length} bytes are written. It lets callers copy short values without
   * allocating a view.
   */
  get buffer(): Uint8Array {
    return this.bytes;
  }

  /** A copy of the written bytes. */
  copy(): Uint8Array {
    return this.bytes.slice(0, this.length);
  }

  /** Makes room for `size` bytes to be filled in later with a `patch…`, and returns their offset. */
  skip(size: number): number {
    this.reserve(size);
    const at = this.length;
    this.bytes.fill(0, at, at + size);
    this.length += size;
    return at;
  }

  patchU32(offset: number, value: number): void {
    this.view.setUint32(offset, value, true);
  }

  u8(value: number): void {
    this.reserve(1);
    this.bytes[this.length++] = value;
  }

  u32(value: number): void {
    this.reserve(4);
    this.view.setUint32(this.length, value, true);
    this.length += 4;
  }

  /** @param value an integer in 0…2⁵³−1 */
  varint(value: number): void {
    assert(Number.isSafeInteger(value) && value >= 0, "varint must be an integer in 0…2^53-1");
    this.reserve(8);
    const { bytes } = this;
    let at = this.length;
    let rest = value | 0;
    // Split off the low 28 bits of a large value, so that both loops use integer arithmetic.
    if (value > 0x7fff_ffff) {
      for (let i = 0; i < 4; i++, rest >>= 7) bytes[at++] = rest | 0x80;
      rest = (value / 2 ** 28) | 0;
    }
    for (; rest >= 0x80; rest >>= 7) bytes[at++] = rest | 0x80;
    bytes[at] = rest;
    this.length = at + 1;
  }

  /** Writes the bytes without a length prefix. */
  raw(value: Uint8Array): void {
    this.reserve(value.length);
    this.bytes.set(value, this.length);
    this.length += value.length;
  }

  /** Appends the bytes of another writer. For a few bytes, a loop is faster than a view and a native copy. */
  append(other: ByteWriter): void {
    const { bytes: source, length } = other;
    if (length > 128) return this.raw(other.written());
    this.reserve(length);
    const { bytes, length: start } = this;
    for (let i = 0; i < length; i++) bytes[start + i] = source[i] as number;
    this.length = start + length;
  }

  /** A varint of the length, then the bytes. */
  blob(value: Uint8Array): void {
    this.varint(value.length);
    this.raw(value);
  }

  /** A varint of the length in bytes, then UTF-8. */
  string(value: string): void {
    if (value.length < 0x80 && this.shortAscii(value)) return;
    const size = utf8Length(value);
    this.varint(size);
    this.reserve(size);
    this.length = writeUtf8(this.bytes, this.length, value);
  }

  /** Writes text of under 128 characters in one pass. @returns false, without writing, if the text is not ASCII */
  private shortAscii(value: string): boolean {
    this.reserve(1 + value.length);
    const { bytes, length } = this;
    let bits = 0;
    for (let i = 0; i < value.length; i++) bits |= bytes[length + 1 + i] = value.charCodeAt(i);
    if (bits >= 0x80) return false;
    bytes[length] = value.length;
    this.length = length + 1 + value.length;
    return true;
  }

  private reserve(size: number): void {
    if (this.length + size > this.bytes.length) this.grow(this.length + size);
  }

  private grow(needed: number): void {
    const grown = new Uint8Array(Math.max(needed, this.bytes.length * 2));
    grown.set(this.bytes.subarray(0, this.length));
    this.bytes = grown;
    this.view = new DataView(grown.buffer);
  }
}

/** Decodes the output of {@link ByteWriter}. Every method throws {@link DecodeError} on malformed input. */
export class ByteReader {
  constructor(
    private readonly bytes: Uint8Array,
    private offset = 0,
    private readonly end = bytes.length,
  ) {}

  get position(): number {
    return this.offset;
  }

  get remaining(): number {
    return this.end - this.offset;
  }

  u8(): number {
    this.need(1);
    return this.bytes[this.offset++] ?? 0;
  }

  /** The next byte, which stays unread. */
  peek(): number {
    this.need(1);
    return this.bytes[this.offset] ?? 0;
  }

  u32(): number {
    // Creating a DataView per reader would cost more than decoding a whole command.
    return (this.u8() | (this.u8() << 8) | (this.u8() << 16) | (this.u8() << 24)) >>> 0;
  }

  varint(): number {
    // Decode in two halves of 28 bits, so that small values stay integers in the JIT. A double would slow every map
    // that uses the value as a key.
    let low = 0;
    for (let shift = 0; shift < 28; shift += 7) {
      const byte = this.u8();
      low |= (byte & 0x7f) << shift;
      if (byte < 0x80) return low;
    }
    let high = 0;
    for (let shift = 0; shift < 28; shift += 7) {
      const byte = this.u8();
      high |= (byte & 0x7f) << shift;
      if (byte >= 0x80) continue;
      if (high >= 2 ** 25) throw new DecodeError("varint exceeds 2^53-1");
      return high * 2 ** 28 + low;
    }
    throw new DecodeError("varint is longer than 8 bytes");
  }

  skip(size: number): void {
    this.need(size);
    this.offset += size;
  }

  /** A view on `size` bytes, without a copy. */
  raw(size: number): Uint8Array {
    this.need(size);
    const value = this.bytes.subarray(this.offset, this.offset + size);
    this.offset += size;
    return value;
  }

  /** A view of the bytes that were read from `position` on. */
  since(position: number): Uint8Array {
    return this.bytes.subarray(position, this.offset);
  }

  /** Reads length-prefixed bytes. Returns a view, not a copy. */
  blob(): Uint8Array {
    const size = this.varint();
    return size === 0 ? EMPTY : this.raw(size);
  }

  string(): string {
    const size = this.varint();
    this.need(size);
    const text = readUtf8(this.bytes, this.offset, this.offset + size);
    if (text === undefined) throw new DecodeError("text is not UTF-8");
    this.offset += size;
    return text;
  }

  /** @throws {DecodeError} when bytes are left over: an unknown field is refused, not skipped */
  finish(): void {
    if (this.remaining !== 0) throw new DecodeError(`${this.remaining} trailing bytes`);
  }

  private need(size: number): void {
    if (size > this.end - this.offset) throw new DecodeError("unexpected end of input");
  }
}

export function readFlag(reader: ByteReader): boolean {
  const value = reader.u8();
  if (value > 1) throw new DecodeError("flag must be 0 or 1");
  return value === 1;
}

export function readPositive(reader: ByteReader): number {
  const value = reader.varint();
  if (value === 0) throw new DecodeError("number must be positive");
  return value;
}

/** Returns undefined if `decode` throws a {@link DecodeError}. */
export function unlessMalformed<Value>(decode: () => Value): Value | undefined {
  try {
    return decode();
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
