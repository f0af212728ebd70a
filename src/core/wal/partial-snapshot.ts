import { assert } from "../kernel/assert.ts";
import { crc32c } from "../kernel/crc32c.ts";
import { limits } from "../kernel/limits.ts";
import { asError } from "../kernel/thrown.ts";
import type { GroupId, Snapshot } from "../raft/types.ts";
import { SnapshotDamagedError } from "./errors.ts";
import type { SnapshotFiles } from "./snapshot-files.ts";
import { SNAPSHOT_HEAD_BYTES, encodeSnapshotHead, snapshotName } from "./snapshot-header.ts";
import { nameDurably } from "./snapshot-writer.ts";

/**
 * @param bytes the length of the durable prefix. After an error, the length of the written prefix, which may not be
 * durable yet; the rest must be sent again.
 */
export type PieceStored = (error: Error | undefined, snapshot: Snapshot, bytes: number) => void;

/**
 * The file for a snapshot being received from a leader. Its header records how many bytes are durable. The header is
 * updated after each sync, so it never claims more than is durable, and a restart resumes from there.
 */
export class PartialSnapshot {
  private readonly name: string;
  private contentBytes: number;
  private durableBytes: number;
  private syncing = false;
  private abandoned = false;
  private failure: Error | undefined;

  private constructor(
    private readonly files: SnapshotFiles,
    private readonly group: GroupId,
    readonly snapshot: Snapshot,
    private crc: number,
    heldBytes: number,
    private readonly stored: PieceStored,
  ) {
    this.name = snapshotName(group, snapshot, "partial");
    this.contentBytes = heldBytes;
    this.durableBytes = heldBytes;
  }

  /** @throws disk errors */
  static begin(files: SnapshotFiles, group: GroupId, snapshot: Snapshot, stored: PieceStored): PartialSnapshot {
    const partial = new PartialSnapshot(files, group, snapshot, 0, 0, stored);
    files.create(partial.name);
    files.write(partial.name, 0, partial.head());
    return partial;
  }

  /** @param found the partial file found at startup. Its `crc` covers the first `heldBytes` of the content. */
  static resume(
    files: SnapshotFiles,
    group: GroupId,
    found: { readonly snapshot: Snapshot; readonly heldBytes: number; readonly crc: number },
    stored: PieceStored,
  ): PartialSnapshot {
    return new PartialSnapshot(files, group, found.snapshot, found.crc, found.heldBytes, stored);
  }

  /**
   * Writes the next chunk. Durability is reported later, possibly for several chunks at once. After a chunk fails for
   * lack of space, later chunks are refused until the failed chunk is sent again.
   */
  write(offset: number, bytes: Uint8Array): void {
    // A disk failure has already been reported.
    if (this.abandoned) return;
    assert(offset <= this.contentBytes || this.failure !== undefined, "snapshot chunks must arrive in order");
    if (offset !== this.contentBytes) {
      this.refuse();
      return;
    }
    assert(bytes.length <= limits.maxSnapshotChunkBytes, "snapshot chunk is too large (rule D10)");
    assert(
      this.contentBytes + bytes.length <= this.snapshot.totalBytes,
      "chunk extends beyond the end of the snapshot",
    );
    try {
      this.files.write(this.name, SNAPSHOT_HEAD_BYTES + offset, bytes);
    } catch (error) {
      this.failure = asError(error);
      this.refuse();
      return;
    }
    this.failure = undefined;
    this.contentBytes += bytes.length;
    this.crc = crc32c(bytes, 0, bytes.length, this.crc);
    if (!this.syncing) this.sync();
  }

  /** Whether all bytes are durable and match the sender's checksum. */
  get isIntact(): boolean {
    return this.durableBytes === this.snapshot.totalBytes && this.crc === this.snapshot.digest;
  }

  read(offset: number, length: number): Uint8Array {
    assert(offset >= 0 && length >= 0 && offset + length <= this.contentBytes, "read is outside the received bytes");
    return this.files.read(this.name, SNAPSHOT_HEAD_BYTES + offset, length);
  }

  /** Verifies the fully durable file and renames it to its final name. */
  complete(done: (error?: Error) => void): void {
    const { files, group, snapshot, name } = this;
    assert(
      !this.syncing && this.durableBytes === snapshot.totalBytes,
      "cannot complete a snapshot that is not fully durable",
    );
    if (!this.isIntact) {
      done(new SnapshotDamagedError(`The snapshot ${name} does not match its sender's checksum.`));
      return;
    }
    nameDurably(files, group, snapshot, name, done);
  }

  /** Deletes the file and stops reporting progress. */
  abandon(): void {
    this.abandoned = true;
    this.files.remove(this.name, () => {});
  }

  /** Runs one sync at a time. The next sync covers chunks that arrive meanwhile. */
  private sync(): void {
    const written = this.contentBytes;
    this.syncing = true;
    this.files.sync(this.name, (error) => {
      this.syncing = false;
      if (this.abandoned) return;
      const failure = error ?? this.markDurable(written);
      if (failure === undefined) {
        if (this.contentBytes > written) this.sync();
        this.stored(undefined, this.snapshot, this.durableBytes);
        return;
      }
      // After a failed sync the file's content is unknown, even if the cause was a full disk.
      this.abandon();
      this.stored(failure, this.snapshot, 0);
    });
  }

  private refuse(): void {
    if (this.failure === undefined) this.stored(undefined, this.snapshot, this.durableBytes);
    else this.stored(this.failure, this.snapshot, this.contentBytes);
  }

  private markDurable(bytes: number): Error | undefined {
    this.durableBytes = bytes;
    try {
      this.files.write(this.name, 0, this.head());
    } catch (error) {
      return asError(error);
    }
    return undefined;
  }

  private head(): Uint8Array {
    return encodeSnapshotHead({ group: this.group, snapshot: this.snapshot, heldBytes: this.durableBytes });
  }
}
