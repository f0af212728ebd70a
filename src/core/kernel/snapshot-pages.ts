import { assert } from "./assert.ts";
import { demand } from "./bytes.ts";
import { crc32c } from "./crc32c.ts";
import { limits } from "./limits.ts";
import { BLOCK_LENGTH_BYTES, type BlockReader, type Pieces } from "./snapshot-blocks.ts";
import type { Steps } from "./steps.ts";

/**
 * An immutable part of a state. Its id is never reused and is equal on all replicas. A page is encoded in its own
 * self-contained blocks, so a store that already has it can refer to it instead of writing it again.
 */
export interface SnapshotPage {
  /** A positive integer. */
  readonly id: number;
  readonly load: () => Uint8Array;
}

/** One item of a state machine's snapshot output. */
export type SnapshotPiece = Uint8Array | SnapshotPage;

/** The length and the CRC-32C of a page's blocks. */
export interface PageSum {
  readonly bytes: number;
  readonly crc: number;
}

/** Where a page's content lies in a file that this process has open. */
export interface PageExtent {
  readonly fd: number;
  readonly length: number;
  readonly blocks: readonly number[];
}

/** A page's location and checksum as plain data, so that another thread can read and verify the page. */
export interface PagePlace extends PageSum {
  readonly id: number;
  /** Absent if only a stored snapshot has the page. */
  readonly source?: Uint8Array | PageExtent;
}

/** A state at one entry, which stays readable while later entries are applied. */
export interface FrozenState {
  /** The snapshot's first pieces. They must be read before the next entry is applied. */
  readonly live: Iterable<SnapshotPiece>;
  /** The snapshot's remaining pieces, which can be read at any time before {@link release}. */
  readonly frozen: Iterator<SnapshotPiece>;
  placeOf(page: number): PagePlace;
  /** Lets the state delete the pages that it no longer needs. Call it once. */
  release(): void;
}

/** Access to the pages of a stored snapshot. */
export interface KeptPages {
  has(id: number): boolean;
  /** @throws if the page is damaged; the process must exit, and the next start detects the damage */
  get(id: number): Uint8Array;
  placeOf(id: number): PagePlace;
  /** Releases a page that the state no longer refers to. It remains in the snapshot. */
  delete(id: number): void;
  close(): void;
}

const BLOCK_BYTES = limits.maxSnapshotChunkBytes - BLOCK_LENGTH_BYTES;

/** Encodes a page as snapshot blocks. */
export function pageBlocks(content: Uint8Array): Uint8Array {
  assert(content.length > 0, "page must not be empty");
  const blocks = new Uint8Array(content.length + Math.ceil(content.length / BLOCK_BYTES) * BLOCK_LENGTH_BYTES);
  const view = new DataView(blocks.buffer);
  for (let at = 0, to = 0; at < content.length; at += BLOCK_BYTES) {
    const part = content.subarray(at, at + BLOCK_BYTES);
    view.setUint32(to, part.length, true);
    blocks.set(part, to + BLOCK_LENGTH_BYTES);
    to += BLOCK_LENGTH_BYTES + part.length;
  }
  return blocks;
}

/** Measures what {@link pageBlocks} would return, without a copy. */
export function pageSum(content: Uint8Array): PageSum {
  const length = new Uint8Array(BLOCK_LENGTH_BYTES);
  let crc = 0;
  let bytes = 0;
  for (let at = 0; at < content.length; at += BLOCK_BYTES) {
    const size = Math.min(BLOCK_BYTES, content.length - at);
    for (let i = 0; i < BLOCK_LENGTH_BYTES; i++) length[i] = size >> (8 * i);
    crc = crc32c(content, at, at + size, crc32c(length, 0, BLOCK_LENGTH_BYTES, crc));
    bytes += BLOCK_LENGTH_BYTES + size;
  }
  return { bytes, crc };
}

/** @param blocks trusted output of {@link pageBlocks}; it is not validated */
export function pageContent(blocks: Uint8Array): Uint8Array {
  // Most pages fit in one block and need no copy.
  if (blocks.length <= limits.maxSnapshotChunkBytes) return blocks.subarray(BLOCK_LENGTH_BYTES);
  const count = Math.ceil(blocks.length / limits.maxSnapshotChunkBytes);
  const content = new Uint8Array(blocks.length - count * BLOCK_LENGTH_BYTES);
  for (let i = 0; i < count; i++) {
    const start = i * limits.maxSnapshotChunkBytes;
    content.set(blocks.subarray(start + BLOCK_LENGTH_BYTES, start + limits.maxSnapshotChunkBytes), i * BLOCK_BYTES);
  }
  return content;
}

/**
 * Reads a page's content from a snapshot.
 *
 * @returns undefined for a page passed by reference. Such a page needs no validation, because checksums cover it and
 *   its metadata
 */
export function* readPageContent(
  input: BlockReader,
  page: { id: number; size: number },
): Steps<Uint8Array | undefined> {
  yield;
  if (input.page === page.id) {
    input.page = undefined;
    return undefined;
  }
  const content = new Uint8Array(page.size);
  for (let at = 0; ;) {
    const part = input.bytes.raw(input.bytes.remaining);
    demand(at + part.length <= page.size, "a page exceeds its declared size");
    content.set(part, at);
    at += part.length;
    if (at === page.size) return content;
    yield;
  }
}

/** Serializes a whole snapshot in chunks of at most `limits.maxSnapshotChunkBytes`. */
export function* snapshotBytes(pieces: Iterable<SnapshotPiece>): Pieces {
  for (const piece of pieces) {
    if (piece instanceof Uint8Array) yield piece;
    else yield* cut(pageBlocks(piece.load()));
  }
}

function* cut(bytes: Uint8Array): Pieces {
  for (let at = 0; at < bytes.length; at += limits.maxSnapshotChunkBytes) {
    yield bytes.subarray(at, at + limits.maxSnapshotChunkBytes);
  }
}

/** The disk usage of the file that holds a state's pages. An in-memory store omits all these members. */
export interface PageFile {
  readonly usedBytes?: number | undefined;
  /** The size of all pages so far, including the deleted ones. */
  readonly writtenBytes?: number | undefined;
  /**
   * Returns a few megabytes of unused space to the file system, which may move pages.
   *
   * @returns whether any space was returned
   */
  shrink?(): boolean;
}
