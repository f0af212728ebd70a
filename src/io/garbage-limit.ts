/**
 * Collects this thread's garbage whenever the process has grown by some bytes. On its own, the runtime lets garbage
 * grow to the size of the live heap, so a backlog's records would count twice.
 */
export class GarbageLimit {
  private lowestBytes = Number.POSITIVE_INFINITY;

  constructor(
    private readonly growthBytes: number,
    private readonly collect: () => void,
  ) {}

  check(): void {
    const bytes = process.memoryUsage.rss();
    this.lowestBytes = Math.min(this.lowestBytes, bytes);
    if (bytes < this.lowestBytes + this.growthBytes) return;
    this.collect();
    this.lowestBytes = process.memoryUsage.rss();
  }
}
