interface Write {
  readonly id: number;
  readonly key: number;
  readonly startMs: number;
  readonly endMs: number;
}

/**
 * Counts the reads that began after a newer write of their key had returned, in any process. One write is newer than
 * another if it began after that had returned. Writes that overlap have no known order.
 */
export class StaleReads {
  /** For each key, the writes that no newer one has replaced. */
  private readonly current = new Map<number, Write[]>();
  /** For each other write, when the first newer one returned. */
  private readonly replacedMs = new Map<number, number>();

  /** Takes a turn's writes from all processes. Each has four numbers: its value's id, its key, its start and its end. */
  addWrites(records: readonly Float64Array[]): void {
    const writes = records.flatMap((numbers) =>
      Array.from({ length: numbers.length / 4 }, (_, at): Write => {
        const [id = 0, key = 0, startMs = 0, endMs = 0] = numbers.subarray(4 * at, 4 * at + 4);
        return { id, key, startMs, endMs };
      }),
    );
    for (const write of writes.toSorted((a, b) => a.endMs - b.endMs)) {
      const kept = [write];
      for (const earlier of this.current.get(write.key) ?? []) {
        if (earlier.endMs < write.startMs) this.replacedMs.set(earlier.id, write.endMs);
        else kept.push(earlier);
      }
      this.current.set(write.key, kept);
    }
  }

  /** Each read has two numbers: the id of the value that it returned, and its start. */
  countIn(reads: Float64Array): number {
    let count = 0;
    for (let at = 0; at < reads.length; at += 2) {
      if ((reads[at + 1] as number) > (this.replacedMs.get(reads[at] as number) ?? Infinity)) count++;
    }
    return count;
  }
}
