/**
 * The file operations that the write-ahead log needs. `io/` implements them with real files, and `sim/` with in-memory
 * files that lose, tear and corrupt writes as a real disk can.
 */
export interface Volume {
  /** The names of all files, in no particular order. */
  list(): string[];
  /** @returns size in bytes */
  size(name: string): number;
  /**
   * Up to `length` bytes at `offset`; fewer at the end of the file.
   *
   * @param into an optional buffer of sufficient size, to avoid an allocation. A volume may ignore it, so use the
   * returned bytes.
   */
  read(name: string, offset: number, length: number, into?: Uint8Array): Uint8Array;
  /**
   * Writes to the page cache. The range must be within the file.
   *
   * @throws disk errors. A copy-on-write file system may run out of space (`isNoRoom`) after a partial write.
   */
  write(name: string, offset: number, bytes: Uint8Array): void;
  /**
   * Runs fdatasync on the file. `done` is called once, possibly before `sync` returns. An error passed to `done` is
   * fatal for the log (rule D9).
   */
  sync(name: string, done: (error?: Error) => void): void;
  /**
   * Atomically creates a file of `size` zero bytes. The file and its directory are synced when `done` is called. After
   * a crash the file is either absent or complete.
   */
  create(name: string, size: number, done: (error?: Error) => void): void;
  /** Not durable: the file may reappear after a power cut. A failed removal is retried at the next start. */
  remove(name: string, done: (error?: Error) => void): void;
  /** Set when overwrites may soon run out of space. Always undefined on a volume that overwrites in place. */
  readonly shortage?: Error | undefined;
}
