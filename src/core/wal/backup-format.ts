import { ByteReader, ByteWriter, unlessMalformed } from "../kernel/bytes.ts";
import { crc32c } from "../kernel/crc32c.ts";
import type { GroupId, Snapshot } from "../raft/types.ts";
import { readU32, readU64, writeU32, writeU64 } from "../kernel/integers.ts";
import { encodeSnapshotHead } from "./snapshot-header.ts";

/**
 * A backup is one file: a header, then each group's snapshot (header and content, as in a snapshot file), then any
 * number of parts (pieces of a ledger or audit log, only in format 2 and later), and then a trailer with a CRC of
 * everything before it. See docs/internals/storage.md.
 *
 * The layout of the magic, version, header length and header CRC never changes, so every release can distinguish a
 * newer format from damage.
 */
export const BACKUP_FORMAT = 2;
/** The format without ledger or audit parts. */
export const FIRST_BACKUP_FORMAT = 1;
const MAGIC = [0x616b756d, 0x6b636162] as const; // "muka", "back"
const END_MAGIC = [0x616b756d, 0x2e646e65] as const; // "muka", "end."
/** The size of the header's fixed prefix: the magic, the format version and the length of the header's fields. */
export const BACKUP_PREFIX_BYTES = 16;
/** The maximum size of the header's fields. The names and the version in a real header are far shorter. */
export const MAX_BACKUP_FIELD_BYTES = 4096;
const CRC_BYTES = 4;
/** The trailer: magic, number of preceding bytes, CRC. */
export const BACKUP_END_BYTES = 20;

/** A part's header: the number of its kind, its length and its CRC. Kind 0 marks the end of the list of parts. */
export const PART_HEAD_BYTES = 12;
/** The file stores a kind as its index in this list plus one, so add new kinds only at the end. */
export const partKinds = ["genesis", "batch", "checkpoint", "audit"] as const;

/** A bounded piece of a ledger or an audit log. It is never empty. */
export interface BackupPart {
  readonly kind: (typeof partKinds)[number];
  readonly bytes: Uint8Array;
}

/**
 * The suffix of the header's `version` in a backup that omits some of the cluster's data.
 */
export const PARTIAL = "+partial";

/** The backup's header. */
export interface BackupHead {
  /** Defaults to {@link FIRST_BACKUP_FORMAT}. */
  readonly format?: typeof BACKUP_FORMAT;
  readonly clusterName: string;
  readonly clusterId: string;
  /** The version of the program that wrote the backup. */
  readonly version: string;
  /** When the backup was requested. For display only. */
  readonly wallMs: number;
  /** The number of groups that follow, in ascending order. */
  readonly groups: number;
}

/** Encodes the parts of a backup in order and tracks their CRC. The caller writes or sends the bytes. */
export class BackupWriter {
  private bytes = 0;
  private crc = 0;
  private hasParts = false;

  head({ format, groups, wallMs, clusterName, clusterId, version }: BackupHead): Uint8Array {
    this.hasParts = format !== undefined;
    const writer = new ByteWriter();
    for (const half of MAGIC) writer.u32(half);
    writer.u32(format ?? FIRST_BACKUP_FORMAT);
    const lengthAt = writer.skip(4);
    writer.varint(groups);
    writer.varint(wallMs);
    for (const text of [clusterName, clusterId, version]) writer.string(text);
    writer.patchU32(lengthAt, writer.length - BACKUP_PREFIX_BYTES);
    writer.u32(crc32c(writer.written()));
    return this.count(writer.copy());
  }

  group(group: GroupId, snapshot: Snapshot): Uint8Array {
    return this.count(encodeSnapshotHead({ group, snapshot, heldBytes: snapshot.totalBytes }));
  }

  /** Adds the next bytes of a group's content and returns them unchanged. */
  content(bytes: Uint8Array): Uint8Array {
    return this.count(bytes);
  }

  /** Encodes a piece of a ledger or audit log. Call only after the last group has been written. */
  part({ kind, bytes }: BackupPart): Uint8Array {
    const part = new Uint8Array(PART_HEAD_BYTES + bytes.length);
    writeU32(part, 0, partKinds.indexOf(kind) + 1);
    writeU32(part, 4, bytes.length);
    writeU32(part, 8, crc32c(bytes));
    part.set(bytes, PART_HEAD_BYTES);
    return this.count(part);
  }

  end(): Uint8Array {
    const whole = new Uint8Array((this.hasParts ? PART_HEAD_BYTES : 0) + BACKUP_END_BYTES);
    this.count(whole.subarray(0, -BACKUP_END_BYTES));
    const end = whole.subarray(-BACKUP_END_BYTES);
    writeU32(end, 0, END_MAGIC[0]);
    writeU32(end, 4, END_MAGIC[1]);
    writeU64(end, 8, this.bytes);
    writeU32(end, BACKUP_END_BYTES - CRC_BYTES, crc32c(end, 0, BACKUP_END_BYTES - CRC_BYTES, this.crc));
    return whole;
  }

  private count(bytes: Uint8Array): Uint8Array {
    this.bytes += bytes.length;
    this.crc = crc32c(bytes, 0, bytes.length, this.crc);
    return bytes;
  }
}

/** The header's total size, read from its first {@link BACKUP_PREFIX_BYTES}. Undefined if this is not a backup. */
export function backupHeadBytes(prefix: Uint8Array): number | undefined {
  if (readU32(prefix, 0) !== MAGIC[0] || readU32(prefix, 4) !== MAGIC[1]) return undefined;
  return BACKUP_PREFIX_BYTES + readU32(prefix, 12) + CRC_BYTES;
}

export const MAX_BACKUP_HEAD_BYTES = BACKUP_PREFIX_BYTES + MAX_BACKUP_FIELD_BYTES + CRC_BYTES;

/** @returns undefined when the header is damaged, "newer" when a newer release wrote it */
export function decodeBackupHead(head: Uint8Array): BackupHead | "newer" | undefined {
  const crcAt = head.length - CRC_BYTES;
  if (readU32(head, crcAt) !== crc32c(head, 0, crcAt)) return undefined;
  if (readU32(head, 8) > BACKUP_FORMAT) return "newer";
  return unlessMalformed(() => {
    const reader = new ByteReader(head, BACKUP_PREFIX_BYTES, crcAt);
    const [groups, wallMs] = [reader.varint(), reader.varint()];
    const [clusterName, clusterId, version] = [reader.string(), reader.string(), reader.string()];
    reader.finish();
    const fields = { groups, wallMs, clusterName, clusterId, version };
    // Format 2 allows zero groups: a backup that one node fetches from another may hold only ledger or audit parts.
    if (readU32(head, 8) === BACKUP_FORMAT) return { format: BACKUP_FORMAT, ...fields };
    return groups === 0 ? undefined : fields;
  });
}

/** @param before the count and CRC of the bytes before the trailer */
export function isBackupEnd(end: Uint8Array, before: { readonly bytes: number; readonly crc: number }): boolean {
  const crcAt = BACKUP_END_BYTES - CRC_BYTES;
  return (
    readU32(end, 0) === END_MAGIC[0] &&
    readU32(end, 4) === END_MAGIC[1] &&
    readU64(end, 8) === before.bytes &&
    readU32(end, crcAt) === crc32c(end, 0, crcAt, before.crc)
  );
}
