import { ByteReader, ByteWriter, demand } from "./bytes.ts";
import { limits } from "./limits.ts";
import type { Steps } from "./steps.ts";

/**
 * Snapshot content is a sequence of blocks. Each has a 4-byte length and whole *elements*, such as a session, a hold or
 * one name in a list. Writer and reader can pause between elements, so a long list never blocks the event loop (rule
 * D10).
 */
export const BLOCK_LENGTH_BYTES = 4;
/**
 * A block ends with the element that reaches this size. No element exceeds a tenth of this size, because each item of a
 * list is its own element.
 */
const FULL_BYTES = limits.maxSnapshotChunkBytes / 4;

/** The incremental output of a snapshot writer. */
export type Pieces<Piece = Uint8Array> = Generator<Piece, void>;
/**
 * A function that writes part of a state as it was when the function was created, even if entries have been applied
 * since. Call it only once.
 */
export type Frozen<Piece = Uint8Array> = (out: BlockWriter) => Pieces<Piece>;

/** Collects elements into blocks. Before each element: `if (out.isFull) yield out.take();` */
export class BlockWriter {
  readonly bytes = new ByteWriter(limits.maxSnapshotChunkBytes);

  constructor() {
    this.bytes.skip(BLOCK_LENGTH_BYTES);
  }

  get isFull(): boolean {
    return this.bytes.length >= FULL_BYTES;
  }

  /** Returns the current block and starts the next. */
  take(): Uint8Array {
    const { bytes } = this;
    bytes.patchU32(0, bytes.length - BLOCK_LENGTH_BYTES);
    const block = bytes.copy();
    bytes.reset();
    bytes.skip(BLOCK_LENGTH_BYTES);
    return block;
  }
}

const EMPTY = new Uint8Array(0);

/** Supplies blocks to a decoder. Before each element: `if (input.isEmpty) yield;` */
export class BlockReader {
  /** The current block, replaced after each `yield`. */
  bytes = new ByteReader(EMPTY);
  /**
   * Set to a page's id if the snapshot refers to an already stored page at this point, instead of containing its
   * blocks.
   */
  page: number | undefined;
  /** The content's format version, which may be older than the current one. */
  format = 0;

  get isEmpty(): boolean {
    return this.bytes.remaining === 0;
  }
}

/** @returns undefined if the block at `offset` is incomplete */
export function readBlock(bytes: Uint8Array, offset: number): { block: ByteReader; end: number } | undefined {
  if (bytes.length - offset < BLOCK_LENGTH_BYTES) return undefined;
  const size = new ByteReader(bytes, offset).u32();
  demand(size > 0 && size <= limits.maxSnapshotChunkBytes - BLOCK_LENGTH_BYTES, `invalid block size ${size}`);
  const end = offset + BLOCK_LENGTH_BYTES + size;
  if (end > bytes.length) return undefined;
  return { block: new ByteReader(bytes, offset + BLOCK_LENGTH_BYTES, end), end };
}

export function* writeList<Item>(
  out: BlockWriter,
  items: readonly Item[],
  write: (bytes: ByteWriter, item: Item) => void,
): Pieces {
  out.bytes.varint(items.length);
  for (const item of items) {
    if (out.isFull) yield out.take();
    write(out.bytes, item);
  }
}

/** @param read must consume at least one byte, so a forged count cannot cause a large allocation */
export function* readList<Item>(input: BlockReader, read: (bytes: ByteReader) => Item): Steps<Item[]> {
  const count = input.bytes.varint();
  const items: Item[] = [];
  for (let i = 0; i < count; i++) {
    if (input.isEmpty) yield;
    items.push(read(input.bytes));
  }
  return items;
}

/** Bodies and pages can exceed a block, so they are split into pieces of this size. */
const PIECE_BYTES = 32 * 1024;

export function* writeBytes(out: BlockWriter, bytes: Uint8Array): Pieces {
  out.bytes.varint(bytes.length);
  for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
    if (out.isFull) yield out.take();
    out.bytes.raw(bytes.subarray(at, at + PIECE_BYTES));
  }
}

/** Returns a copy, so that the block can be freed. */
export function* readBytes(input: BlockReader, maxBytes: number): Steps<Uint8Array> {
  const size = input.bytes.varint();
  demand(size <= maxBytes, "a byte string is too long");
  const bytes = new Uint8Array(size);
  for (let at = 0; at < size; at += PIECE_BYTES) {
    if (input.isEmpty) yield;
    bytes.set(input.bytes.raw(Math.min(PIECE_BYTES, size - at)), at);
  }
  return bytes;
}
