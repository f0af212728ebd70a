import { assert } from "../kernel/assert.ts";
import { DecodeError } from "../kernel/bytes.ts";
import { crc32c } from "../kernel/crc32c.ts";
import { limits } from "../kernel/limits.ts";
import type { KeptPages } from "../kernel/snapshot-pages.ts";
import type { GroupId, Snapshot } from "../raft/types.ts";
import type { Checkpoints } from "./checkpoints.ts";
import type { SnapshotFiles } from "./snapshot-files.ts";
import { SNAPSHOT_HEAD_BYTES, snapshotName } from "./snapshot-header.ts";

/** A stored snapshot, opened for restoring local state. */
export interface SnapshotContent {
  /** Yields bytes and page ids in order. Throws `DecodeError` or `DatabaseDamagedError` if the snapshot is damaged. */
  parts(): Iterable<Uint8Array | number>;
  /** Reads the pages whose ids `parts` yields. Undefined if there are none. */
  readonly pages: KeptPages | undefined;
}

/** One thread's access to stored snapshots. */
export interface SnapshotPlaces {
  readonly files: Pick<SnapshotFiles, "read">;
  /** Absent if all snapshots are files. */
  readonly checkpoints?: Checkpoints | undefined;
}

/**
 * @param database the database that holds the snapshot; undefined for a snapshot file
 * @throws {DatabaseDamagedError}
 */
export function contentOf(
  { files, checkpoints }: SnapshotPlaces,
  group: GroupId,
  snapshot: Snapshot,
  database: string | undefined,
): SnapshotContent {
  if (database === undefined || checkpoints === undefined) {
    return { parts: () => readFile(files, group, snapshot), pages: undefined };
  }
  return { parts: () => checkpoints.parts(database, snapshot), pages: checkpoints.pages(database, snapshot) };
}

/** Reads a byte range of the content from a file or database. */
export function readKept(
  { files, checkpoints }: SnapshotPlaces,
  group: GroupId,
  snapshot: Snapshot,
  database: string | undefined,
  [offset, length]: readonly [offset: number, length: number],
): Uint8Array {
  if (database === undefined || checkpoints === undefined) return readSnapshot(files, group, snapshot, offset, length);
  return checkpoints.read(database, snapshot, offset, length);
}

function* readFile(files: SnapshotPlaces["files"], group: GroupId, snapshot: Snapshot): Generator<Uint8Array> {
  let crc = 0;
  for (let at = 0; at < snapshot.totalBytes; at += limits.maxSnapshotChunkBytes) {
    const length = Math.min(limits.maxSnapshotChunkBytes, snapshot.totalBytes - at);
    const bytes = readSnapshot(files, group, snapshot, at, length);
    crc = crc32c(bytes, 0, bytes.length, crc);
    yield bytes;
  }
  if (crc !== snapshot.digest) throw new DecodeError(`the snapshot of entry ${snapshot.index} is damaged`);
}

/** Reads a byte range of a snapshot file, on any thread. The caller must keep the file from being deleted. */
export function readSnapshot(
  files: Pick<SnapshotFiles, "read">,
  group: GroupId,
  snapshot: Snapshot,
  offset: number,
  length: number,
): Uint8Array {
  assert(offset >= 0 && length >= 0 && offset + length <= snapshot.totalBytes, "read is outside the snapshot");
  return files.read(snapshotName(group, snapshot, "snapshot"), SNAPSHOT_HEAD_BYTES + offset, length);
}
