import type { GroupId } from "../raft/types.ts";
import type { Position } from "./position-index.ts";
import type { Segment } from "./segment.ts";

/**
 * The positions of some of a group's committed entries, as plain data. Another thread can read the entries while the
 * log is being written: durable flushes never change on disk, even in the active segment, and committed entries are
 * never truncated.
 */
export interface LogExcerpt {
  readonly group: GroupId;
  readonly from: number;
  readonly to: number;
  readonly segments: readonly Segment[];
  /** Invariant: `lastIndex` strictly increases and reaches at least `to`. */
  readonly positions: readonly Position[];
}

/** A range of entries whose segments stay on disk until `release` is called, even if the log is compacted. */
export interface PinnedExcerpt {
  readonly excerpt: LogExcerpt;
  /** Call exactly once when reading has finished or failed. */
  release(): void;
}
