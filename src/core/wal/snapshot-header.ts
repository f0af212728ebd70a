import { assert } from "../kernel/assert.ts";
import { ByteReader, ByteWriter, unlessMalformed } from "../kernel/bytes.ts";
import { crc32c } from "../kernel/crc32c.ts";
import { decodeConfiguration, encodeConfiguration, isSame } from "../raft/configuration.ts";
import type { GroupId, Snapshot } from "../raft/types.ts";
import { readU32, writeU32 } from "../kernel/integers.ts";

/**
 * The header of a snapshot file takes two pages. Its first sector holds the magic, format version, group, metadata and
 * the configuration's CRC, and ends with its own CRC. The rest holds the configuration. The content follows the header;
 * the content's CRC is the snapshot's digest.
 *
 * The positions of the magic, version and sector CRC never change. All fields that change during a transfer are in the
 * first sector, so a crash cannot tear a header update.
 */
export const SNAPSHOT_HEAD_BYTES = 8192;
const SECTOR_BYTES = 512;
const SNAPSHOT_FORMAT = 1;
const MAGIC_LOW = 0x616b756d; // "muka"
const MAGIC_HIGH = 0x70616e73; // "snap"
const CRC_AT = SECTOR_BYTES - 4;
const FACTS_AT = 12;

export interface SnapshotHead {
  readonly group: GroupId;
  readonly snapshot: Snapshot;
  /** The length of the content's durable prefix. Equals `totalBytes` in a complete snapshot. */
  readonly heldBytes: number;
}

export function encodeSnapshotHead({ group, snapshot, heldBytes }: SnapshotHead): Uint8Array {
  const members = encodeConfiguration(snapshot.configuration);
  assert(SECTOR_BYTES + members.length <= SNAPSHOT_HEAD_BYTES, "configuration does not fit in the snapshot header");
  const writer = new ByteWriter(SNAPSHOT_HEAD_BYTES);
  writer.u32(MAGIC_LOW);
  writer.u32(MAGIC_HIGH);
  writer.u32(SNAPSHOT_FORMAT);
  writer.varint(group);
  writer.varint(heldBytes);
  for (const value of facts(snapshot)) writer.varint(value);
  writer.varint(members.length);
  const head = new Uint8Array(SNAPSHOT_HEAD_BYTES);
  head.set(members, SECTOR_BYTES);
  writer.u32(crc32c(head, SECTOR_BYTES, SNAPSHOT_HEAD_BYTES));
  head.set(writer.written());
  writeU32(head, CRC_AT, crc32c(head, 0, CRC_AT));
  return head;
}

/** @returns undefined when the header is damaged, "newer" when a newer release wrote it */
export function decodeSnapshotHead(head: Uint8Array): SnapshotHead | "newer" | undefined {
  if (head.length < SNAPSHOT_HEAD_BYTES) return undefined;
  if (readU32(head, 0) !== MAGIC_LOW || readU32(head, 4) !== MAGIC_HIGH) return undefined;
  if (readU32(head, CRC_AT) !== crc32c(head, 0, CRC_AT)) return undefined;
  if (readU32(head, 8) > SNAPSHOT_FORMAT) return "newer";
  return unlessMalformed(() => {
    const reader = new ByteReader(head, FACTS_AT, CRC_AT);
    const group = reader.varint();
    const heldBytes = reader.varint();
    const point = {
      index: reader.varint(),
      term: reader.varint(),
      leaseTimeMs: reader.varint(),
      totalBytes: reader.varint(),
      digest: reader.varint(),
    };
    const members = head.subarray(SECTOR_BYTES, SECTOR_BYTES + reader.varint());
    if (reader.u32() !== crc32c(head, SECTOR_BYTES, SNAPSHOT_HEAD_BYTES)) return undefined;
    return { group, snapshot: { ...point, configuration: decodeConfiguration(members) }, heldBytes };
  });
}

function facts({ index, term, leaseTimeMs, totalBytes, digest }: Snapshot): number[] {
  return [index, term, leaseTimeMs, totalBytes, digest];
}

export function isSameSnapshot(one: Snapshot, other: Snapshot): boolean {
  const theirs = facts(other);
  return facts(one).every((value, i) => value === theirs[i]) && isSame(one.configuration, other.configuration);
}

/** The file extension: a complete snapshot, one being received, or one being written. */
export type SnapshotFileKind = "snapshot" | "partial" | "tmp";

/** The name includes the digest, so different snapshots of the same entry do not collide. */
export function snapshotName(group: GroupId, snapshot: Snapshot, kind: SnapshotFileKind): string {
  const { index, term, digest } = snapshot;
  assert(index < 1e16, "snapshot index exceeds 16 digits");
  return `${group}-${String(index).padStart(16, "0")}-${term}-${digest.toString(16)}.${kind}`;
}

/** @returns undefined for an unrelated file */
export function snapshotFileKind(name: string): SnapshotFileKind | undefined {
  const found = /^\d+-\d{16}-\d+-[0-9a-f]+\.(snapshot|partial|tmp)$/.exec(name)?.[1];
  return found === "snapshot" || found === "partial" || found === "tmp" ? found : undefined;
}
