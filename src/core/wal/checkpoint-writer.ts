import { assert } from "../kernel/assert.ts";
import { combineCrc32c, crc32c } from "../kernel/crc32c.ts";
import { pageBlocks, type SnapshotPiece } from "../kernel/snapshot-pages.ts";
import { asError } from "../kernel/thrown.ts";
import type { Configuration, GroupId, LogPoint, Snapshot } from "../raft/types.ts";
import { decodeOutline, encodeOutline, type Piece } from "./checkpoint-outline.ts";
import type { CheckpointRows } from "./checkpoint-rows.ts";
import { DatabaseDamagedError } from "./errors.ts";
import type { SnapshotWritten } from "./snapshot-writer.ts";

/** The destination of a checkpoint, as plain data that can be sent to a worker. */
export interface CheckpointTarget {
  /** The database's file name. */
  readonly database: string;
  /** The indexes of the checkpoints to keep. Writing the new checkpoint deletes all others. */
  readonly kept: readonly number[];
}

/**
 * Commit after this many bytes. With one commit at the end, all data would reach the disk at once and delay the log's
 * fdatasync.
 */
const COMMIT_EVERY_BYTES = 2 * 1024 * 1024;
/**
 * The bytes that each deleted piece counts towards `COMMIT_EVERY_BYTES`. A deletion takes space in the database's
 * journal until its transaction commits.
 */
const REMOVAL_BYTES = 8 * 1024;
/**
 * A row with this id in the `outline` table means that there may be pieces that no checkpoint's manifest lists. The
 * other ids are log indexes, which are never 0.
 */
export const UNFINISHED = 0;
const EMPTY = new Uint8Array(0);

/**
 * Writes a checkpoint: a snapshot that shares pages with earlier checkpoints. The writer stores only new pieces,
 * deletes unreferenced pieces, and can run on any thread. The checkpoint exists once its manifest (`Outline`) is
 * durable (rule D8); the caller then reports it to the `SnapshotStore`.
 */
export class CheckpointWriter {
  private readonly pieces: Piece[] = [];
  /** The pieces of the earlier checkpoints that stay in the database, by id. */
  private readonly stored = new Map<number, Piece>();
  private nextOwn = -1;
  private totalBytes = 0;
  /** The CRC-32C of the content so far. */
  crc = 0;
  private uncommittedBytes = 0;
  private committing = 0;
  private committed: (() => void) | undefined;
  private failure: Error | undefined;

  constructor(
    private readonly rows: CheckpointRows,
    private readonly group: GroupId,
    private readonly point: LogPoint & { readonly configuration: Configuration },
    private readonly kept: readonly number[],
  ) {
    this.attempt(() => this.begin());
  }

  /** The first failure, after which nothing more is written. */
  get error(): Error | undefined {
    return this.failure;
  }

  /** Adds the next piece of content. A page is loaded only if the database does not have it yet. */
  write(piece: SnapshotPiece): void {
    if (piece instanceof Uint8Array) this.add(this.nextOwn--, piece);
    else {
      const known = this.stored.get(piece.id);
      if (known === undefined) this.attempt(() => this.add(piece.id, pageBlocks(piece.load())));
      else this.append(known);
    }
  }

  /** Calls `done` once. By then, either the checkpoint is durable or it has been abandoned. */
  finish(done: SnapshotWritten): void {
    assert(this.totalBytes > 0, "checkpoint must not be empty");
    const { index, term, leaseTimeMs, configuration } = this.point;
    const snapshot: Snapshot = {
      index,
      term,
      leaseTimeMs,
      configuration,
      totalBytes: this.totalBytes,
      digest: this.crc,
    };
    this.attempt(() => {
      this.rows.put("outline", index, encodeOutline({ group: this.group, snapshot, pieces: this.pieces }));
      this.rows.remove("outline", UNFINISHED);
      this.commit();
    });
    this.committed = (): void => {
      if (this.failure === undefined) done(undefined, snapshot);
      else {
        this.abandon();
        done(this.failure, undefined);
      }
    };
    if (this.committing === 0) this.committed();
  }

  /** Frees this checkpoint's space, best effort. The next writer cleans up the rest. */
  abandon(): void {
    const { rows } = this;
    try {
      rows.rollback();
      // The last transaction may have committed, with only its durability in doubt.
      rows.put("outline", UNFINISHED, EMPTY);
      rows.remove("outline", this.point.index);
      for (const { id } of this.pieces) if (!this.stored.has(id)) rows.remove("piece", id);
      rows.commit(() => {});
    } catch {
      // The underlying disk or database error has already been reported.
    }
  }

  /** First deletes the obsolete checkpoints, so that the new pieces can use their space on a full disk. */
  private begin(): void {
    const { rows } = this;
    const indexes = rows.ids("outline");
    // An interrupted checkpoint has left pieces that no checkpoint's manifest lists.
    const present = new Set(indexes.includes(UNFINISHED) ? rows.ids("piece") : []);
    rows.put("outline", UNFINISHED, EMPTY);
    for (const index of indexes) {
      if (index === UNFINISHED) continue;
      const outline = decodeOutline(rows.read("outline", index) ?? EMPTY);
      if (outline === undefined || outline === "newer")
        throw new DatabaseDamagedError(`checkpoint ${index} is damaged`);
      for (const { id } of outline.pieces) present.add(id);
      if (this.kept.includes(index)) for (const piece of outline.pieces) this.stored.set(piece.id, piece);
      else rows.remove("outline", index);
    }
    for (const id of present) {
      this.nextOwn = Math.min(this.nextOwn, id - 1);
      if (!this.stored.has(id)) this.remove(id);
    }
  }

  private add(id: number, bytes: Uint8Array): void {
    this.attempt(() => this.rows.put("piece", id, bytes));
    this.append({ id, bytes: bytes.length, crc: crc32c(bytes) });
    this.countChange(bytes.length);
  }

  private remove(id: number): void {
    this.attempt(() => this.rows.remove("piece", id));
    this.countChange(REMOVAL_BYTES);
  }

  private countChange(bytes: number): void {
    this.uncommittedBytes += bytes;
    if (this.uncommittedBytes >= COMMIT_EVERY_BYTES) this.commit();
  }

  private append(piece: Piece): void {
    this.pieces.push(piece);
    this.crc = combineCrc32c(this.crc, piece.crc, piece.bytes);
    this.totalBytes += piece.bytes;
  }

  private commit(): void {
    this.uncommittedBytes = 0;
    if (this.failure !== undefined) return;
    this.committing++;
    this.rows.commit((error) => {
      this.committing--;
      if (error !== undefined) this.failure ??= error;
      if (this.committing === 0) this.committed?.();
    });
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
