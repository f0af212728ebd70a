/**
 * The file operations that snapshots need. `io/` implements them with a directory, and `sim/` with in-memory files that
 * crashes can tear. Several threads may share a directory if each has its own instance and writes its own files.
 */
export interface SnapshotFiles {
  /** The names of all files, in no particular order. */
  list(): string[];
  /** @returns size in bytes */
  size(name: string): number;
  /** Up to `length` bytes at `offset`; fewer at the end of the file. */
  read(name: string, offset: number, length: number): Uint8Array;
  /** Creates an empty file, replacing any existing one. Not durable. */
  create(name: string): void;
  /** Writes to the page cache, extending the file as needed. @throws disk errors, including lack of space */
  write(name: string, offset: number, bytes: Uint8Array): void;
  /** Earlier writes and the file's name are durable when `done` is called. */
  sync(name: string, done: (error?: Error) => void): void;
  /** Atomic, and durable when `done` is called. Replaces any file named `to`. */
  rename(from: string, to: string, done: (error?: Error) => void): void;
  /** Frees the name immediately and the space by the time `done` is called. The file may reappear after a power cut. */
  remove(name: string, done: (error?: Error) => void): void;
}
