import { ByteReader, ByteWriter, DecodeError } from "../kernel/bytes.ts";
import { crc32c } from "../kernel/crc32c.ts";
import type { GroupId, Snapshot } from "../raft/types.ts";
import { SNAPSHOT_HEAD_BYTES, decodeSnapshotHead, encodeSnapshotHead } from "./snapshot-header.ts";

/**
 * A stored part of a checkpoint's content. If the piece is a page of the state machine, `id` is the page's id; all
 * other pieces have negative ids.
 */
export interface Piece {
  readonly id: number;
  readonly bytes: number;
  readonly crc: number;
}

/** A checkpoint's manifest: the list of its pieces. Several checkpoints may share a piece. */
export interface Outline {
  readonly group: GroupId;
  readonly snapshot: Snapshot;
  readonly pieces: readonly Piece[];
}

/** The layout is a snapshot file header, the list of pieces, and a CRC of that list. */
export function encodeOutline({ group, snapshot, pieces }: Outline): Uint8Array {
  const writer = new ByteWriter(SNAPSHOT_HEAD_BYTES + 16 * pieces.length);
  writer.raw(encodeSnapshotHead({ group, snapshot, heldBytes: snapshot.totalBytes }));
  writer.varint(pieces.length);
  for (const { id, bytes, crc } of pieces) {
    writer.varint(id > 0 ? 2 * id : 1 - 2 * id);
    writer.varint(bytes);
    writer.u32(crc);
  }
  writer.u32(crc32c(writer.written(), SNAPSHOT_HEAD_BYTES));
  return writer.copy();
}

/** @returns undefined when the manifest is damaged, "newer" when a newer release wrote it */
export function decodeOutline(row: Uint8Array): Outline | "newer" | undefined {
  const head = decodeSnapshotHead(row.subarray(0, SNAPSHOT_HEAD_BYTES));
  if (head === undefined || head === "newer") return head;
  try {
    const end = row.length - 4;
    if (new ByteReader(row, end).u32() !== crc32c(row, SNAPSHOT_HEAD_BYTES, end)) return undefined;
    const reader = new ByteReader(row, SNAPSHOT_HEAD_BYTES, end);
    const pieces: Piece[] = [];
    for (let left = reader.varint(); left > 0; left--) {
      const id = reader.varint();
      pieces.push({ id: id % 2 === 0 ? id / 2 : (1 - id) / 2, bytes: reader.varint(), crc: reader.u32() });
    }
    reader.finish();
    return { group: head.group, snapshot: head.snapshot, pieces };
  } catch (error) {
    if (error instanceof DecodeError || error instanceof RangeError) return undefined;
    throw error;
  }
}
