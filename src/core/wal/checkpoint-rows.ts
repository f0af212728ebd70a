/** `outline` holds each checkpoint's manifest by log index. `piece` holds content by piece id. */
export type RowTable = "outline" | "piece";

/**
 * A transactional store of byte rows with integer keys. A crash preserves a prefix of the transactions, each one whole.
 * `io/` implements it with SQLite and `sim/` in memory. One thread writes at a time; concurrent readers see only whole
 * transactions.
 *
 * Methods other than `commit` throw on a full disk (`isNoRoom`), damage ({@link DatabaseDamagedError}) or an I/O error.
 */
export interface CheckpointRows {
  ids(table: RowTable): number[];
  read(table: RowTable, id: number): Uint8Array | undefined;
  /** Inserts or replaces a row in the transaction that the next {@link commit} ends. */
  put(table: RowTable, id: number, bytes: Uint8Array): void;
  remove(table: RowTable, id: number): void;
  /** All changes so far are durable when `done` is called without an error, which may happen synchronously. */
  commit(done: (error?: Error) => void): void;
  /** Returns at most `bytes` of unused space to the file system, if possible. No transaction may be open. */
  shrink?(bytes: number): void;
  /** Discards the open transaction. */
  rollback(): void;
  close(): void;
}

/** The databases of one node, as files of a directory. */
export interface CheckpointDatabases {
  list(): string[];
  /**
   * Syncs the database to disk. Call this at startup, before opening the database. Otherwise the node could rely on
   * changes that the previous process left only in the page cache (rule D5).
   */
  makeDurable(name: string): void;
  /** Creates the database if it does not exist. Does not wait for writers. */
  open(name: string): CheckpointRows;
  /** Deletes the database, but not durably: it may reappear after a power cut. Open connections can still read it. */
  remove(name: string): void;
  /** Records whether a read has found damage, so that the next start verifies the whole database. Never throws. */
  setSuspect?(name: string, isSuspect: boolean): void;
  isSuspect?(name: string): boolean;
  /**
   * Whether to replace the database, because it is much larger than the `usedBytes` that it holds.
   *
   * @param isRead whether a state machine still reads pages from the database. Deleting the file would then free no
   *   space, because the file stays open.
   */
  isWasteful(name: string, usedBytes: number, isRead?: boolean): boolean;
}
