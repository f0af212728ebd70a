import { FRAME_OVERHEAD_BYTES, type FrameType, writeFrame } from "./frames.ts";

/** The write side of a socket. It accepts as much as the kernel does and buffers nothing. */
export interface ByteSink {
  /** @returns bytes taken, or a negative number when the socket is closed */
  write(bytes: Uint8Array, offset: number, size: number): number;
}

const CHUNK_BYTES = 256 * 1024;

/** Header and body are assembled here, so a frame takes one system call. */
let scratch = new Uint8Array(CHUNK_BYTES);

/**
 * Writes frames to a socket immediately, using a bounded buffer when the kernel's is full. The engine already coalesces
 * each turn's messages, so delaying a frame would only add latency.
 */
export class FrameWriter {
  /** Unsent bytes, in order. The first chunk starts at `head`; the last ends at `tail`. */
  private readonly chunks: Uint8Array[] = [];
  private head = 0;
  private tail = 0;
  /** Invariant: 0 ≤ bufferedBytes ≤ max(maxBufferBytes, the rest of one frame). */
  bufferedBytes = 0;

  constructor(
    private readonly sink: ByteSink,
    private readonly maxBufferBytes: number,
  ) {}

  /** @returns false if the whole frame was dropped because the buffer is full or the socket is closed */
  send(type: FrameType, body: Uint8Array): boolean {
    const size = FRAME_OVERHEAD_BYTES + body.length;
    if (this.bufferedBytes > 0 && this.bufferedBytes + size > this.maxBufferBytes) return false;
    if (size > scratch.length) scratch = new Uint8Array(Math.max(size, scratch.length * 2));
    writeFrame(scratch, type, body);
    let written = 0;
    if (this.bufferedBytes === 0) {
      written = this.sink.write(scratch, 0, size);
      if (written < 0) return false;
    }
    this.hold(scratch, written, size);
    return true;
  }

  /** Resumes writing buffered bytes. Call it when the socket drains. */
  drain(): void {
    for (let chunk = this.chunks[0]; chunk !== undefined; chunk = this.chunks[0]) {
      const end = this.chunks.length === 1 ? this.tail : chunk.length;
      const written = this.sink.write(chunk, this.head, end - this.head);
      if (written <= 0) return;
      this.bufferedBytes -= written;
      this.head += written;
      if (this.head < end) return;
      this.chunks.shift();
      this.head = 0;
    }
  }

  private hold(bytes: Uint8Array, from: number, to: number): void {
    let at = from;
    while (at < to) {
      let last = this.chunks.at(-1);
      if (last === undefined || this.tail === last.length) {
        last = new Uint8Array(CHUNK_BYTES);
        this.chunks.push(last);
        this.tail = 0;
      }
      const size = Math.min(to - at, last.length - this.tail);
      last.set(bytes.subarray(at, at + size), this.tail);
      this.tail += size;
      at += size;
    }
    this.bufferedBytes += to - from;
  }
}
