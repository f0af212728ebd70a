import type { ConfigurationAt } from "./configuration.ts";
import type { Entry, GroupId, HardState, LogPoint } from "./types.ts";

/** Reads durable entries. It is synchronous, like etcd's `Storage`, because the log is local. */
export interface EntryReader {
  /**
   * Reads entries `from`…`to` (inclusive) up to `maxBytes` of payload, but at least one. The entries must exist and not
   * be compacted.
   */
  read(group: GroupId, from: number, to: number, maxBytes: number): Entry[];
}

/** The start of a run of entries with the same term. */
export interface TermRun {
  readonly firstIndex: number;
  readonly term: number;
}

/** One group's state as recovered from the write-ahead log. */
export interface GroupLog {
  readonly group: GroupId;
  readonly hardState: HardState;
  /** Entries up to here exist only in a snapshot. Absent if the log starts at entry 1. */
  readonly compacted?: LogPoint;
  /** Without entries, this is the index of `compacted`, or 0. */
  readonly lastIndex: number;
  /** The terms of the entries up to lastIndex, in order. */
  readonly termRuns: readonly TermRun[];
  /** The configuration entries after `compacted`, in order, if any. */
  readonly configurations?: readonly ConfigurationAt[];
  /** The lease time of the last entry. Without entries, that of `compacted`, or 0. */
  readonly leaseTimeMs: number;
}
