import { assert } from "../kernel/assert.ts";
import { crc32c } from "../kernel/crc32c.ts";
import { limits } from "../kernel/limits.ts";
import { type KeptPages, pageContent } from "../kernel/snapshot-pages.ts";
import type { Steps } from "../kernel/steps.ts";
import type { GroupId, Snapshot } from "../raft/types.ts";
import { decodeOutline, type Outline, type Piece } from "./checkpoint-outline.ts";
import type { CheckpointDatabases, CheckpointRows } from "./checkpoint-rows.ts";
import { UNFINISHED } from "./checkpoint-writer.ts";
import { DatabaseDamagedError, SnapshotFormatError } from "./errors.ts";
import { isSameSnapshot } from "./snapshot-header.ts";

const EMPTY = new Uint8Array(0);

/** The checkpoints found in one database at startup. */
export interface FoundCheckpoints {
  /** The checkpoints in which no damage was found, oldest first. */
  readonly whole: readonly Snapshot[];
  readonly isDamaged: boolean;
}

/** Reads checkpoints. Each thread uses its own instance. */
export class Checkpoints {
  private readonly opened = new Map<string, CheckpointRows>();
  /** Caches the manifest and the piece that were read last, because transfers and backups read sequentially. */
  private last: { readonly database: string; readonly outline: Outline; bytes: Uint8Array; place: number } | undefined;

  /** The pages that {@link check} has left for {@link verifyRest}, by database. */
  private readonly unverified = new Map<string, readonly Piece[]>();
  /**
   * The databases from which a state machine's pages were restored. `verifyRest` checks only these, because damage in
   * an unused database must not stop the node.
   */
  private readonly restored = new Map<string, PagesOfCheckpoint>();

  /**
   * @param isFor selects the groups with paged state; other groups use snapshot files
   * @param startBytes how much of each database {@link check} reads
   */
  constructor(
    readonly databases: CheckpointDatabases,
    readonly isFor: (group: GroupId) => boolean,
    private readonly startBytes: number = limits.maxStartVerifiedBytes,
  ) {}

  rows(database: string): CheckpointRows {
    let rows = this.opened.get(database);
    if (rows === undefined) this.opened.set(database, (rows = this.databases.open(database)));
    return rows;
  }

  /**
   * Verifies a database at startup, reading each row once. To keep startup short, the oldest pages beyond `startBytes`
   * are left for {@link verifyRest}, unless the previous process found damage. Pages that only the newest checkpoint
   * has are always verified here, because if such a page is damaged the node can still fall back to the older
   * checkpoint.
   *
   * @throws {SnapshotFormatError} if a newer release wrote the database
   */
  *check(database: string, group: GroupId, path: string): Steps<FoundCheckpoints> {
    const sound = new Map<number, number>();
    const outlines: Outline[] = [];
    const later: Piece[] = [];
    let isDamaged = false;
    try {
      this.databases.makeDurable(database);
      const rows = this.rows(database);
      for (const index of rows.ids("outline")) {
        if (index === UNFINISHED) continue;
        const outline = decodeOutline(rows.read("outline", index) ?? EMPTY);
        if (outline === "newer") throw new SnapshotFormatError(path);
        if (outline?.group === group && outline.snapshot.index === index) outlines.push(outline);
        else isDamaged = true;
      }
      outlines.sort((a, b) => a.snapshot.index - b.snapshot.index);
      const pieces = new Map(outlines.flatMap((outline) => outline.pieces.map((piece) => [piece.id, piece] as const)));
      const inOldest = new Set(outlines[0]?.pieces.map(({ id }) => id));
      let leftBytes = this.databases.isSuspect?.(database) === true ? Infinity : this.startBytes;
      for (const piece of [...pieces.values()].sort((a, b) => b.id - a.id)) {
        if (piece.id > 0 && (leftBytes -= piece.bytes) < 0 && inOldest.has(piece.id)) {
          later.push(piece);
          sound.set(piece.id, piece.crc);
          continue;
        }
        const bytes = rows.read("piece", piece.id);
        if (bytes !== undefined) sound.set(piece.id, crc32c(bytes));
        yield;
      }
    } catch (error) {
      if (!(error instanceof DatabaseDamagedError)) throw error;
      isDamaged = true;
    } finally {
      // Close the connection, because most databases are not read again soon.
      this.release(database);
    }
    const whole = outlines.filter(({ pieces }) => pieces.every(({ id, crc }) => sound.get(id) === crc));
    isDamaged ||= whole.length < outlines.length;
    if (!isDamaged) this.databases.setSuspect?.(database, false);
    // The state is restored from the newest checkpoint. A page that only the older checkpoint has is verified if it is
    // ever read.
    const needed = new Set(whole.at(-1)?.pieces.map(({ id }) => id));
    this.unverified.set(
      database,
      later.filter(({ id }) => needed.has(id)),
    );
    return { whole: whole.map(({ snapshot }) => snapshot), isDamaged };
  }

  /**
   * Verifies the pages that {@link check} skipped at startup, one per step. The oldest come first, because a queue
   * reads them first.
   *
   * @throws {DatabaseDamagedError} after which the next start verifies that entire database
   */
  *verifyRest(): Steps<void> {
    for (const [database, pieces] of this.unverified) {
      if (!this.restored.has(database)) continue;
      for (const piece of pieces.toReversed()) {
        if (!this.unverified.has(database)) break;
        this.verifyListed(database, piece);
        yield;
      }
      this.unverified.delete(database);
    }
  }

  /**
   * A missing page is not an error here, because a later checkpoint may have deleted it. If the state machine still
   * needs the page, its own read reports the damage.
   */
  private verifyListed(database: string, piece: Piece): void {
    const rows = this.rows(database);
    this.noticingDamage(database, () => {
      const bytes = rows.read("piece", piece.id);
      if (bytes !== undefined) checkPiece(bytes, piece);
    });
  }

  private noticingDamage<Value>(database: string, read: () => Value): Value {
    try {
      return read();
    } catch (error) {
      if (error instanceof DatabaseDamagedError) this.databases.setSuspect?.(database, true);
      throw error;
    }
  }

  private readPiece(database: string, rows: CheckpointRows, piece: Piece): Uint8Array {
    return this.noticingDamage(database, () => checkPiece(rows.read("piece", piece.id), piece));
  }

  /** Reads a byte range of the content. @throws {DatabaseDamagedError} */
  read(database: string, snapshot: Snapshot, offset: number, length: number): Uint8Array {
    assert(offset >= 0 && length >= 0 && offset + length <= snapshot.totalBytes, "read is outside the checkpoint");
    const result = new Uint8Array(length);
    const { pieces } = this.outline(database, snapshot);
    let start = 0;
    for (const [place, piece] of pieces.entries()) {
      const end = start + piece.bytes;
      if (end > offset && start < offset + length) {
        const bytes = this.piece(database, snapshot, place, piece);
        const from = Math.max(0, offset - start);
        result.set(bytes.subarray(from, offset + length - start), Math.max(0, start - offset));
      }
      if (end >= offset + length) break;
      start = end;
    }
    return result;
  }

  /**
   * Yields the content in order, for restoring local state. A page is yielded as its id, not its bytes.
   *
   * @throws {DatabaseDamagedError}
   */
  *parts(database: string, snapshot: Snapshot): Generator<Uint8Array | number> {
    const { pieces } = this.outline(database, snapshot);
    for (const piece of pieces) yield piece.id > 0 ? piece.id : this.readPiece(database, this.rows(database), piece);
  }

  /**
   * Opens the checkpoint's pages on a separate connection, which stays open while a restored state machine needs it.
   * Returns undefined if the checkpoint has no pages.
   */
  pages(database: string, snapshot: Snapshot): KeptPages | undefined {
    const pages = this.outline(database, snapshot).pieces.filter(({ id }) => id > 0);
    if (pages.length === 0) return undefined;
    const rows = this.databases.open(database);
    const opened = new PagesOfCheckpoint(rows, pages, (piece) => this.readPiece(database, rows, piece));
    this.restored.set(database, opened);
    return opened;
  }

  /** Whether the state that was last restored from the database still has pages there. */
  isRead(database: string): boolean {
    return this.restored.get(database)?.isOpen === true;
  }

  remove(database: string): void {
    this.unverified.delete(database);
    this.restored.delete(database);
    this.release(database);
    this.databases.remove(database);
  }

  close(): void {
    for (const rows of this.opened.values()) rows.close();
    this.opened.clear();
  }

  private release(database: string): void {
    this.opened.get(database)?.close();
    this.opened.delete(database);
    if (this.last?.database === database) this.last = undefined;
  }

  private outline(database: string, snapshot: Snapshot): Outline {
    if (this.last?.database === database && isSameSnapshot(this.last.outline.snapshot, snapshot))
      return this.last.outline;
    const outline = decodeOutline(this.rows(database).read("outline", snapshot.index) ?? EMPTY);
    if (outline === undefined || outline === "newer" || !isSameSnapshot(outline.snapshot, snapshot)) {
      throw new DatabaseDamagedError(`the checkpoint of entry ${snapshot.index} is missing from ${database}`);
    }
    this.last = { database, outline, bytes: EMPTY, place: -1 };
    return outline;
  }

  private piece(database: string, snapshot: Snapshot, place: number, piece: Piece): Uint8Array {
    const { last } = this;
    assert(last !== undefined && last.outline.snapshot.index === snapshot.index, "checkpoint outline is not loaded");
    if (last.place !== place) {
      last.bytes = this.readPiece(database, this.rows(database), piece);
      last.place = place;
    }
    return last.bytes;
  }
}

class PagesOfCheckpoint implements KeptPages {
  private readonly pieces: Map<number, Piece>;

  constructor(
    private readonly rows: CheckpointRows,
    pieces: readonly Piece[],
    private readonly read: (piece: Piece) => Uint8Array,
  ) {
    this.pieces = new Map(pieces.map((piece) => [piece.id, piece]));
  }

  get isOpen(): boolean {
    return this.pieces.size > 0;
  }

  has(id: number): boolean {
    return this.pieces.has(id);
  }

  get(id: number): Uint8Array {
    return pageContent(this.read(this.placeOf(id)));
  }

  placeOf(id: number): Piece {
    const piece = this.pieces.get(id);
    assert(piece !== undefined, `page ${id} is not in the checkpoint`);
    return piece;
  }

  delete(id: number): void {
    this.pieces.delete(id);
    if (this.pieces.size === 0) this.rows.close();
  }

  close(): void {
    this.pieces.clear();
    this.rows.close();
  }
}

function checkPiece(bytes: Uint8Array | undefined, { id, bytes: size, crc }: Piece): Uint8Array {
  if (bytes?.length === size && crc32c(bytes) === crc) return bytes;
  throw new DatabaseDamagedError(`piece ${id} of a checkpoint is ${bytes === undefined ? "missing" : "damaged"}`);
}
