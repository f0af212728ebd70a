/** Simulates a misdirected read: once armed, one read returns valid bytes from the offset of an earlier read. */
export class StrayReads {
  /** Misdirected reads so far. */
  count = 0;
  private awaited = false;
  /** The offset of the last read of each file. */
  private readonly lastOffsets = new Map<string, number>();

  /** Misdirects the next eligible read. */
  arm(): void {
    this.awaited = true;
  }

  disarm(): void {
    this.awaited = false;
  }

  read(name: string, file: Uint8Array, offset: number, length: number): Uint8Array {
    const right = file.slice(offset, offset + length);
    const elsewhere = this.awaited ? this.lastOffsets.get(name) : undefined;
    // Never redirect a read to offset 0: file headers look alike, and whole-file reads start there.
    if (offset > 0) this.lastOffsets.set(name, offset);
    if (elsewhere === undefined || elsewhere === offset) return right;
    this.awaited = false;
    this.count++;
    const stray = new Uint8Array(right.length);
    stray.set(file.subarray(elsewhere, elsewhere + right.length));
    return stray;
  }
}
