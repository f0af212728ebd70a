import { truncateSync, writeFileSync } from "node:fs";

/** The file records when each of this many recent writes ended. Reusing a slot can hide a stale read, but never invent one. */
const KEPT_WRITES = 1 << 20;
/** Every write's number has nine digits, so all values have the same size. */
const FIRST_NUMBER = 100_000_000;
const NOT_RETURNED = 2 ** 31 - 1;

/**
 * Numbers the writes of several processes, in a file that they all map into memory. One write is newer than another if
 * it began after that had returned. Writes that overlap have no known order.
 */
export class WriteOrder {
  /** One element: the number of writes that have begun. */
  private readonly begun: Int32Array;
  /** For each write, the highest number that had been given out when it returned. */
  private readonly ends: Int32Array;
  /** For each key, the highest number of a write that has returned. */
  private readonly newest: Int32Array;

  static createFile(path: string, keys: number): void {
    writeFileSync(path, "");
    truncateSync(path, (1 + KEPT_WRITES + keys) * Int32Array.BYTES_PER_ELEMENT);
  }

  constructor(path: string) {
    const all = new Int32Array(Bun.mmap(path).buffer);
    this.begun = all.subarray(0, 1);
    this.ends = all.subarray(1, 1 + KEPT_WRITES);
    this.newest = all.subarray(1 + KEPT_WRITES);
  }

  /** Returns the number that the write's value must carry. */
  beginWrite(): number {
    const number = FIRST_NUMBER + Atomics.add(this.begun, 0, 1) + 1;
    Atomics.store(this.ends, number % KEPT_WRITES, NOT_RETURNED);
    return number;
  }

  endWrite(key: number, number: number): void {
    Atomics.store(this.ends, number % KEPT_WRITES, FIRST_NUMBER + Atomics.load(this.begun, 0));
    // A race between two processes can keep the lower number, which can only hide a stale read.
    if (number > Atomics.load(this.newest, key)) Atomics.store(this.newest, key, number);
  }

  /** Call it before the read begins, and pass the result to {@link isStale}. */
  newestOf(key: number): number {
    return Atomics.load(this.newest, key);
  }

  isStale(numberRead: number, newest: number): boolean {
    return numberRead < newest && Atomics.load(this.ends, numberRead % KEPT_WRITES) < newest;
  }
}
