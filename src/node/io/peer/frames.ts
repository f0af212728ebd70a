import { assert } from "../../../core/kernel/assert.ts";
import { crc32c } from "../../../core/kernel/crc32c.ts";
import { readU32, writeU32 } from "../../../core/kernel/integers.ts";

/** The type of a frame, which is the first byte that the CRC covers. Append only, never renumber: 4 is retired. */
export const frameTypes = { hello: 1, welcome: 2, refusal: 3, ping: 5, pong: 6, payload: 7 } as const;

export type FrameType = (typeof frameTypes)[keyof typeof frameTypes];

/** [u32 length of type and body][u32 checksum of type and body], then [u8 type][body]; little-endian. */
const PREFIX_BYTES = 8;
export const FRAME_OVERHEAD_BYTES = PREFIX_BYTES + 1;

const INITIAL_STORE_BYTES = 64 * 1024;
/** A reassembly buffer above this size is released after the frame that needed it. */
const KEPT_STORE_BYTES = 1024 * 1024;

/** Writes one frame at the start of `target`, which must have room, and returns its size. */
export function writeFrame(target: Uint8Array, type: FrameType, body: Uint8Array): number {
  const size = FRAME_OVERHEAD_BYTES + body.length;
  assert(target.length >= size, "target buffer is too small for the frame");
  target[PREFIX_BYTES] = type;
  target.set(body, FRAME_OVERHEAD_BYTES);
  writeU32(target, 0, size - PREFIX_BYTES);
  writeU32(target, 4, checksum(target, PREFIX_BYTES, size));
  return size;
}

/**
 * The runtime computes CRC-32 about six times faster than JavaScript computes CRC-32C. The other frames are small, and
 * keep CRC-32C so that a node of any release can read why it is refused.
 *
 * @param start the offset of the type
 */
export function checksum(bytes: Uint8Array, start: number, end: number): number {
  if (bytes[start] === frameTypes.payload) return Bun.hash.crc32(bytes.subarray(start, end));
  return crc32c(bytes, start, end);
}

/** A fatal stream error: `length` is out of bounds, `checksum` is wrong, or the receiver `rejected` a frame. */
export type FrameFault = "length" | "checksum" | "rejected";

/** @returns false when the frame is not acceptable */
export type FrameReceiver = (type: number, body: Uint8Array) => boolean;

/**
 * Splits a byte stream into frames. A frame contained in one chunk is delivered as a view of that chunk; only frames
 * that span chunks are copied.
 */
export class FrameDecoder {
  private store = new Uint8Array(0);
  /** How many bytes of a frame that spans chunks are in `store`. Invariant: held < needed. */
  private held = 0;
  /** Bytes that `store` must hold before the next step: the prefix, then the whole frame. */
  private needed = PREFIX_BYTES;
  private fault: FrameFault | undefined;

  /** @param maxBodyBytes checked before allocating memory for a body; may be raised later */
  constructor(public maxBodyBytes: number) {}

  /**
   * Delivers every frame that `chunk` completes. The bodies are valid only during the call.
   *
   * @returns the stream's fault, if any; no frame is delivered after a fault
   */
  push(chunk: Uint8Array, receive: FrameReceiver): FrameFault | undefined {
    this.fault ??= this.decode(chunk, receive);
    return this.fault;
  }

  private decode(chunk: Uint8Array, receive: FrameReceiver): FrameFault | undefined {
    let at = 0;
    while (this.held > 0) {
      at += this.hold(chunk, at);
      if (this.held < this.needed) return undefined;
      const fault = this.step(receive);
      if (fault !== undefined) return fault;
    }
    while (chunk.length - at >= PREFIX_BYTES) {
      const length = readU32(chunk, at);
      if (!this.acceptable(length)) return "length";
      const end = at + PREFIX_BYTES + length;
      if (end > chunk.length) break;
      const fault = deliver(chunk, at, end, receive);
      if (fault !== undefined) return fault;
      at = end;
    }
    if (at < chunk.length) this.holdTail(chunk, at);
    return undefined;
  }

  /** Called when the prefix or the whole of a split frame has arrived. */
  private step(receive: FrameReceiver): FrameFault | undefined {
    if (this.needed === PREFIX_BYTES) {
      const length = readU32(this.store, 0);
      if (!this.acceptable(length)) return "length";
      this.needed = PREFIX_BYTES + length;
      return undefined;
    }
    const end = this.needed;
    this.held = 0;
    this.needed = PREFIX_BYTES;
    const fault = deliver(this.store, 0, end, receive);
    if (this.store.length > KEPT_STORE_BYTES) this.store = new Uint8Array(0);
    return fault;
  }

  private holdTail(chunk: Uint8Array, from: number): void {
    if (chunk.length - from >= PREFIX_BYTES) this.needed = PREFIX_BYTES + readU32(chunk, from);
    this.hold(chunk, from);
  }

  /** Copies the bytes that the split frame still needs and returns their count. */
  private hold(chunk: Uint8Array, from: number): number {
    const size = Math.min(this.needed - this.held, chunk.length - from);
    const total = this.held + size;
    if (total > this.store.length) {
      // Grow by the bytes received, not the declared length, so a forged length allocates nothing.
      const grown = new Uint8Array(Math.max(total, Math.min(this.needed, this.store.length * 2), INITIAL_STORE_BYTES));
      grown.set(this.store.subarray(0, this.held));
      this.store = grown;
    }
    this.store.set(chunk.subarray(from, from + size), this.held);
    this.held = total;
    return size;
  }

  private acceptable(length: number): boolean {
    return length >= 1 && length <= this.maxBodyBytes + 1;
  }
}

function deliver(source: Uint8Array, start: number, end: number, receive: FrameReceiver): FrameFault | undefined {
  if (checksum(source, start + PREFIX_BYTES, end) !== readU32(source, start + 4)) return "checksum";
  const body = source.subarray(start + FRAME_OVERHEAD_BYTES, end);
  return receive(source[start + PREFIX_BYTES] ?? 0, body) ? undefined : "rejected";
}
