import type { PagePlace } from "../../../core/kernel/snapshot-pages.ts";
import type { Configuration, GroupId, LogPoint, Snapshot } from "../../../core/raft/types.ts";
import type { CheckpointTarget } from "../../../core/wal/checkpoint-writer.ts";
import type { LogExcerpt } from "../../../core/wal/excerpt.ts";

/** A state that the loop has encoded, and whose checksum a majority has confirmed (rule R8). */
export interface CapturedState {
  /** Encoded bytes, the location of a page, or the id of a page that the previous snapshot (`base`) already has. */
  readonly pieces: readonly (Uint8Array | PagePlace | number)[];
  readonly checksum: number;
}

/** A request to build a snapshot. It is plain data, so it can be sent to another thread. */
export interface SnapshotOrder {
  readonly group: GroupId;
  /** The snapshot to start from, or undefined for the empty state. Its file is pinned until the build ends. */
  readonly base: Snapshot | undefined;
  /** The database that holds `base`. Absent if `base` has its own file. */
  readonly baseDatabase?: string | undefined;
  /** The database to write to. If absent, the snapshot gets its own file. */
  readonly target?: CheckpointTarget | undefined;
  /** The encoded state at `point`. If present, `base` only supplies pages, and the excerpt is empty. */
  readonly captured?: CapturedState | undefined;
  /** The entries after `base`, up to `point`. Their segments are pinned until the build ends. */
  readonly excerpt: LogExcerpt;
  readonly point: LogPoint & { readonly configuration: Configuration };
  /** The loop's state hash at `point`. The build fails if its own differs (rule R8). */
  readonly stateHash: number;
  /**
   * The bytes of disk space that the node needs to free (rule D12). After the build, the `target` database returns up
   * to this much of its unused space to the file system.
   */
  readonly wantedBytes?: number;
  /** The node's snapshots lag (rule D11), so the build must not give way to other work. */
  readonly isUrgent?: boolean;
}

/**
 * Why a build failed.
 *
 * - `noRoom`: the disk is full.
 * - `disk`: a write failed, which is fatal (rule D9).
 * - `damaged`: the base snapshot or the log is unreadable.
 * - `diverged`: the rebuilt state differs from the loop's, so memory or disk is corrupt.
 * - `died`: the builder crashed, possibly while applying an entry.
 * - `overtaken`: a backup asked for the snapshot of an entry that the replica has passed, or that was replaced.
 */
export interface SnapshotFailure {
  readonly reason: "noRoom" | "disk" | "damaged" | "diverged" | "died" | "overtaken";
  readonly message: string;
}

/** Exactly one argument is defined. A snapshot is durable under its final name; a failure leaves nothing behind. */
export type SnapshotMade = (failure: SnapshotFailure | undefined, snapshot: Snapshot | undefined) => void;

/** Builds the snapshots of a node's groups off the loop, one at a time. */
export interface SnapshotMaker {
  /** Calls `done` once, asynchronously. */
  make(order: SnapshotOrder, done: SnapshotMade): void;
  /** Frees the memory that is kept for the next build, unless a build is running. */
  shrink?(): void;
}
