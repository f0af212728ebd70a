import { assert } from "../kernel/assert.ts";
import { crc32c } from "../kernel/crc32c.ts";
import { limits } from "../kernel/limits.ts";
import { asError } from "../kernel/thrown.ts";
import type { Configuration, GroupId, LogPoint, Snapshot } from "../raft/types.ts";
import type { SnapshotFiles } from "./snapshot-files.ts";
import { SNAPSHOT_HEAD_BYTES, encodeSnapshotHead, snapshotName } from "./snapshot-header.ts";

/**
 * Sync after this many bytes. With one sync at the end, many MiB would reach the disk at once and delay the log's
 * fdatasync.
 */
const SYNC_EVERY_BYTES = 1024 * 1024;

/** @param snapshot undefined if and only if there is an error */
export type SnapshotWritten = (error: Error | undefined, snapshot: Snapshot | undefined) => void;

/**
 * Writes a local snapshot in chunks, on any thread. The file gets its final name only when it is complete and durable
 * (rule D8). The caller then passes it to the store's `adopt`.
 */
export class SnapshotWriter {
  private readonly unfinished: string;
  private contentBytes = 0;
  private syncedBytes = 0;
  private syncing = 0;
  /** Runs when no sync is in flight. */
  private synced: (() => void) | undefined;
  /** The CRC-32C of the content so far. */
  crc = 0;
  private failure: Error | undefined;
  private ended = false;

  /** @param point the last entry that the snapshot covers, and the configuration at that entry */
  constructor(
    private readonly files: SnapshotFiles,
    private readonly group: GroupId,
    private readonly point: LogPoint & { readonly configuration: Configuration },
  ) {
    this.unfinished = snapshotName(group, { ...point, totalBytes: 0, digest: 0 }, "tmp");
    this.attempt(() => files.create(this.unfinished));
  }

  /** The first failure, after which nothing is written. The caller must still {@link finish} or {@link abandon}. */
  get error(): Error | undefined {
    return this.failure;
  }

  /** Appends at most `limits.maxSnapshotChunkBytes` to the page cache, which takes well under 1 ms. */
  write(bytes: Uint8Array): void {
    assert(!this.ended, "cannot write to a finished snapshot");
    assert(bytes.length <= limits.maxSnapshotChunkBytes, "snapshot chunk is too large (rule D10)");
    const at = SNAPSHOT_HEAD_BYTES + this.contentBytes;
    this.attempt(() => this.files.write(this.unfinished, at, bytes));
    this.contentBytes += bytes.length;
    this.crc = crc32c(bytes, 0, bytes.length, this.crc);
    if (this.contentBytes - this.syncedBytes >= SYNC_EVERY_BYTES) this.sync();
  }

  private sync(): void {
    this.syncedBytes = this.contentBytes;
    if (this.failure !== undefined) return;
    this.syncing++;
    this.files.sync(this.unfinished, (error) => {
      this.syncing--;
      if (error !== undefined) this.failure ??= error;
      if (this.syncing === 0) this.synced?.();
    });
  }

  /** Calls `done` once. Either the snapshot is durable under its final name or the file is deleted. */
  finish(done: SnapshotWritten): void {
    assert(!this.ended && this.contentBytes > 0, "snapshot is empty or already finished");
    this.ended = true;
    const { index, term, leaseTimeMs, configuration } = this.point;
    const snapshot = { index, term, leaseTimeMs, configuration, totalBytes: this.contentBytes, digest: this.crc };
    const { files, group, unfinished } = this;
    const head = encodeSnapshotHead({ group, snapshot, heldBytes: snapshot.totalBytes });
    this.attempt(() => files.write(unfinished, 0, head));
    // Wait for earlier syncs. Otherwise one of them could consume a write error, and the final sync would report
    // success (rule D9).
    this.synced = (): void => {
      if (this.failure !== undefined) this.end(this.failure, snapshot, done);
      else nameDurably(files, group, snapshot, unfinished, (error) => this.end(error, snapshot, done));
    };
    if (this.syncing === 0) this.synced();
  }

  /** Deletes the unfinished file. */
  abandon(): void {
    this.ended = true;
    this.files.remove(this.unfinished, () => {});
  }

  private end(error: Error | undefined, snapshot: Snapshot, done: SnapshotWritten): void {
    if (error !== undefined) this.abandon();
    done(error, error === undefined ? snapshot : undefined);
  }

  private attempt(work: () => void): void {
    if (this.failure !== undefined) return;
    try {
      work();
    } catch (error) {
      this.failure = asError(error);
    }
  }
}

/** Syncs before renaming, or a crash could leave a partial file under the final name. */
export function nameDurably(
  files: SnapshotFiles,
  group: GroupId,
  snapshot: Snapshot,
  unfinished: string,
  done: (error?: Error) => void,
): void {
  files.sync(unfinished, (error) => {
    if (error !== undefined) done(error);
    else files.rename(unfinished, snapshotName(group, snapshot, "snapshot"), done);
  });
}
