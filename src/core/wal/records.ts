import type { Entry, GroupId, HardState, LogPoint } from "../raft/types.ts";
import type { EntryReader, GroupLog } from "../raft/storage.ts";
import type { PinnedExcerpt } from "./excerpt.ts";

/** A record in a flush. Records apply in order. */
export type LogRecord =
  | { readonly type: "hardState"; readonly group: GroupId; readonly hardState: HardState }
  /** Discards the group's entries from `fromIndex` on. A truncation is an explicit record (rule D6). */
  | { readonly type: "truncate"; readonly group: GroupId; readonly fromIndex: number }
  /**
   * Advances the start of the group's log to after `point`. A durable snapshot covers the entries up to there
   * (rule D8), so their segments can be deleted. With `keepsRest`, the entry at `point` must be in the log. Without it,
   * all entries are discarded, as after installing a conflicting snapshot. Index 0 without `keepsRest` discards the log
   * of a replica that has left the group.
   */
  | { readonly type: "logStart"; readonly group: GroupId; readonly point: LogPoint; readonly keepsRest: boolean }
  /** Continues the group's log without a gap. */
  | { readonly type: "entries"; readonly group: GroupId; readonly entries: readonly Entry[] };

/** The log space that is already allocated, even if the disk fills up (rule D9). */
export interface LogRoom {
  /** Entry bytes that the next flush can hold. At 0, only terms, votes and no-ops fit. */
  readonly entryBytes: number;
  /** The error from the last attempt to get disk space; undefined if that attempt succeeded. */
  readonly refusal: Error | undefined;
  /** Tries again to get disk space. */
  retry(): void;
}

/** The node's one write-ahead log, shared by all groups. */
export interface WriteAheadLog extends EntryReader {
  /** The state recovered at startup. Groups without records are absent. */
  readonly recovered: ReadonlyMap<GroupId, GroupLog>;
  readonly room: LogRoom;
  /**
   * Writes the records as one frame and syncs it. Calls `onDurable` once, possibly synchronously; the records must not
   * change until then. Must not be called before the previous flush is durable (rule D4).
   *
   * A disk error is passed to `onDurable`, and the log then accepts no more flushes (rule D9). Lack of space for a new
   * segment is not an error: a flush that exceeds {@link room} waits for space.
   */
  flush(records: readonly LogRecord[], onDurable: (error?: Error) => void): void;
  /** Pins the committed, durable entries `from`…`to`, so another thread can read them until the pin is released. */
  pin(group: GroupId, from: number, to: number): PinnedExcerpt;
  /**
   * How many segments before the active one stay on disk for the group's entries. Absent if the log has no segments.
   */
  heldSegments?(group: GroupId): number;
  /** Called when the log is idle. Writes, without syncing, the mark that proves the last flush durable. */
  settle(): void;
}
