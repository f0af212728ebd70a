import { assert } from "../../../core/kernel/assert.ts";
import { DecodeError } from "../../../core/kernel/bytes.ts";
import {
  type KeptPages,
  type PageExtent,
  type PagePlace,
  type SnapshotPiece,
  snapshotBytes,
} from "../../../core/kernel/snapshot-pages.ts";
import type { EntryReader } from "../../../core/raft/storage.ts";
import type { Snapshot } from "../../../core/raft/types.ts";
import { CheckpointWriter } from "../../../core/wal/checkpoint-writer.ts";
import { DatabaseDamagedError, isNoRoom, LogCorruptError } from "../../../core/wal/errors.ts";
import { contentOf, type SnapshotPlaces } from "../../../core/wal/snapshot-content.ts";
import type { SnapshotFiles } from "../../../core/wal/snapshot-files.ts";
import { SnapshotWriter, type SnapshotWritten } from "../../../core/wal/snapshot-writer.ts";
import type { StateMachine } from "../consensus/state-machine.ts";
import { takePart } from "./restore-newest.ts";
import type { CapturedState, SnapshotFailure, SnapshotMade, SnapshotOrder } from "./snapshot-maker.ts";

export interface BuildDependencies extends SnapshotPlaces {
  /**
   * A second instance of the event loop's state machine. If the build has no base snapshot, this instance must have
   * applied everything before the first entry to replay.
   */
  readonly machine: StateMachine<unknown>;
  readonly files: SnapshotFiles;
  /** Reads the log entries that the build replays (`SnapshotOrder.excerpt`). */
  readonly entries: EntryReader;
  /** Reads a page of a captured state from the running state machine's page file. Absent if all pages are in memory. */
  readonly readExtent?: (extent: PageExtent) => Uint8Array;
  /**
   * Called after each entry, so that the thread can collect garbage within a step. A step's size does not bound its
   * memory: receives are tiny entries, but one step of them can load 100 MiB of message bodies.
   */
  readonly afterEntry: () => void;
}

/** The size of the entries read and applied in one step. */
const STEP_BYTES = 256 * 1024;

/** Writes a snapshot to a file or a database. */
interface Writer<Piece> {
  readonly error: Error | undefined;
  /** The CRC-32C of the pieces so far. */
  readonly crc: number;
  write(piece: Piece): void;
  finish(done: SnapshotWritten): void;
  abandon(): void;
}

class BuildError extends Error {
  constructor(
    readonly reason: SnapshotFailure["reason"],
    message: string,
  ) {
    super(message);
  }
}

/**
 * Builds one snapshot in small steps, on any thread. It loads the previous snapshot, applies the entries after it,
 * compares the state hash with the event loop's, and writes the result.
 *
 * If the order has a captured state, the build writes those bytes unchanged. It first loads them into its state
 * machine, so that bytes which do not decode never reach the disk.
 */
export class SnapshotBuild {
  private readonly steps: Iterator<undefined>;
  private writer: Pick<Writer<never>, "abandon"> | undefined;
  private ended = false;
  /** The pages of the previous snapshot. They are opened when a captured state first refers to one. */
  private basePages: KeptPages | undefined;

  constructor(
    private readonly order: SnapshotOrder,
    private readonly deps: BuildDependencies,
    private readonly done: SnapshotMade,
  ) {
    this.steps = this.run();
  }

  /** @returns false when no steps remain; `done` has then been called, or will be */
  step(): boolean {
    if (this.ended) return false;
    try {
      this.ended = this.steps.next().done === true;
    } catch (error) {
      this.ended = true;
      this.writer?.abandon();
      this.end(toSnapshotFailure(error), undefined);
    }
    if (this.ended) this.basePages?.close();
    return !this.ended;
  }

  private *run(): Generator<undefined, void> {
    yield* this.load();
    yield* this.replay();
    yield* this.write();
  }

  private *load(): Generator<undefined, void> {
    const { order, deps } = this;
    const { base, group, captured } = order;
    const content =
      captured === undefined
        ? base && contentOf(deps, group, base, order.baseDatabase)
        : { parts: () => captured.pieces.map(toPart), pages: undefined };
    if (content === undefined) return;
    const restoration = deps.machine.restore(content.pages);
    for (const part of content.parts()) {
      takePart(restoration, part);
      yield;
    }
    restoration.finish();
  }

  private *replay(): Generator<undefined, void> {
    const { order, deps } = this;
    const { from, to } = order.excerpt;
    const { machine } = deps;
    const ignore = (): void => {};
    for (let next = from; next <= to;) {
      for (const entry of deps.entries.read(order.group, next, to, STEP_BYTES)) {
        machine.apply(entry, ignore);
        next = entry.index + 1;
        deps.afterEntry();
      }
      yield;
    }
    const hash = machine.stateHash();
    if (hash === order.stateHash) return;
    throw new BuildError(
      "diverged",
      `the state at entry ${to} hashes to ${hash} in the snapshot but to ${order.stateHash} in the running replica`,
    );
  }

  private *write(): Generator<undefined, void> {
    const { group, point, target, captured } = this.order;
    const { machine, files, checkpoints } = this.deps;
    const pieces = captured === undefined ? machine.snapshot() : this.piecesOf(captured);
    if (target === undefined || checkpoints === undefined) {
      yield* this.fill(new SnapshotWriter(files, group, point), snapshotBytes(pieces));
    } else {
      yield* this.fill(new CheckpointWriter(checkpoints.rows(target.database), group, point, target.kept), pieces);
    }
  }

  private *piecesOf({ pieces }: CapturedState): Generator<SnapshotPiece> {
    for (const piece of pieces) {
      if (piece instanceof Uint8Array) yield piece;
      else if (typeof piece === "number") yield { id: piece, load: () => this.loadFromBase(piece) };
      else yield { id: piece.id, load: () => this.loadFromLoop(piece) };
    }
  }

  private loadFromBase(id: number): Uint8Array {
    const { group, base, baseDatabase } = this.order;
    this.basePages ??= base && contentOf(this.deps, group, base, baseDatabase).pages;
    if (this.basePages?.has(id) !== true) throw new BuildError("died", `the previous snapshot has no page ${id}`);
    return this.basePages.get(id);
  }

  /**
   * Reads a page that the event loop has captured. It is not verified here, because `fill` compares the checksum of the
   * whole snapshot with the one that the loop computed.
   */
  private loadFromLoop({ id, source }: PagePlace): Uint8Array {
    assert(source !== undefined, `page ${id} has no source`);
    if (source instanceof Uint8Array) return source;
    assert(this.deps.readExtent !== undefined, "a build must be able to read the pages of its node");
    return this.deps.readExtent(source);
  }

  private *fill<Piece>(writer: Writer<Piece>, pieces: Iterable<Piece>): Generator<undefined, void> {
    this.writer = writer;
    for (const piece of pieces) {
      writer.write(piece);
      if (writer.error !== undefined) throw writer.error;
      yield;
    }
    const { captured } = this.order;
    if (captured !== undefined && writer.crc !== captured.checksum) {
      throw new BuildError("diverged", "the written state differs from the one that a majority has confirmed");
    }
    writer.finish((error, snapshot) => this.end(error && writeFailure(error), snapshot));
  }

  /**
   * Shrinks the database if the node needs to free disk space, and reports the result. It shrinks even after a build
   * that failed on a full disk, because that build has taken the last free bytes.
   */
  private end(failure: SnapshotFailure | undefined, snapshot: Snapshot | undefined): void {
    const { target, wantedBytes = 0 } = this.order;
    try {
      const isSound = failure === undefined || failure.reason === "noRoom";
      if (target && wantedBytes > 0 && isSound) this.deps.checkpoints?.rows(target.database).shrink?.(wantedBytes);
    } catch (error) {
      const found = toSnapshotFailure(error);
      if (found.reason !== "noRoom") return this.done(found, undefined);
    }
    this.done(failure, snapshot);
  }
}

function toPart(piece: CapturedState["pieces"][number]): Uint8Array | number {
  return typeof piece === "number" || piece instanceof Uint8Array ? piece : piece.id;
}

function toSnapshotFailure(error: unknown): SnapshotFailure {
  if (error instanceof BuildError) return { reason: error.reason, message: error.message };
  if (error instanceof DecodeError || error instanceof LogCorruptError || error instanceof DatabaseDamagedError) {
    return { reason: "damaged", message: error.message };
  }
  // An error with a `code` comes from the file system. Any other comes from the state machine.
  if (error instanceof Error && "code" in error) return writeFailure(error);
  return { reason: "died", message: String(error) };
}

function writeFailure(error: Error): SnapshotFailure {
  const { message } = error;
  if (error instanceof BuildError) return { reason: error.reason, message };
  if (error instanceof DatabaseDamagedError) return { reason: "damaged", message };
  return { reason: isNoRoom(error) ? "noRoom" : "disk", message };
}
