import { edenGC } from "bun:jsc";
import { nodeLimits } from "../limits.ts";
import { heapUsage, residentBytes } from "./process-memory.ts";

const MIB = 2 ** 20;
/** The growth of resident memory that triggers a collection of the young generation. */
const YOUNG_BYTES = 16 * MIB;
/**
 * The growth of the heap that triggers a full collection. A large heap takes longer to collect, so it may grow by
 * `OLD_FRACTION` of its size if that is more.
 */
const MIN_OLD_BYTES = 48 * MIB;
const OLD_FRACTION = 1 / 4;
/** `YOUNG_BYTES` and `MIN_OLD_BYTES` are capped at these fractions of the memory budget. */
const YOUNG_BUDGET_FRACTION = 1 / 64;
const OLD_BUDGET_FRACTION = 1 / 24;

/** The garbage collector of one thread. */
export interface Collector {
  residentBytes(): number;
  /** The size of the heap after the last collection, including the buffers that it refers to. */
  heapBytes(): number;
  collectYoung(): void;
  collectAll(): void;
}

/**
 * Bounds a thread's garbage. On its own, Bun 1.5 lets a heap grow to four times its live size. A growing backlog of
 * messages reaches that factor, because every entry stays in the log's cache for long enough to count as old.
 *
 * To see whether a later Bun still needs this class, remove `limit.check()` from test/support/programs/old-garbage.ts.
 * The class can go if test/unit/node/io/garbage-limit.test.ts then passes.
 */
export class GarbageLimit {
  private lowestResidentBytes = Number.POSITIVE_INFINITY;
  private lowestHeapBytes = Number.POSITIVE_INFINITY;
  private readonly youngBytes: number;
  private readonly minOldBytes: number;

  constructor(
    private readonly collector: Collector,
    budgetBytes: number = Number.POSITIVE_INFINITY,
  ) {
    const bytes = Math.max(budgetBytes, nodeLimits.minMemoryBytes);
    this.youngBytes = Math.min(YOUNG_BYTES, YOUNG_BUDGET_FRACTION * bytes);
    this.minOldBytes = Math.min(MIN_OLD_BYTES, OLD_BUDGET_FRACTION * bytes);
  }

  check(): void {
    const { collector } = this;
    const heapBytes = collector.heapBytes();
    const residentBytes = collector.residentBytes();
    this.lowestHeapBytes = Math.min(this.lowestHeapBytes, heapBytes);
    this.lowestResidentBytes = Math.min(this.lowestResidentBytes, residentBytes);
    if (heapBytes >= this.lowestHeapBytes + Math.max(this.minOldBytes, OLD_FRACTION * this.lowestHeapBytes)) {
      collector.collectAll();
      this.lowestHeapBytes = collector.heapBytes();
    } else if (residentBytes >= this.lowestResidentBytes + this.youngBytes) collector.collectYoung();
    else return;
    this.lowestResidentBytes = collector.residentBytes();
  }
}

/** Collects while the calling thread waits. A full collection takes about half a second for a million records. */
export const blockingCollector: Collector = {
  residentBytes,
  heapBytes: () => heapUsage().heapUsed,
  collectYoung: edenGC,
  collectAll: () => Bun.gc(true),
};

/** The runtime collects everything once the old objects have grown by this multiple of the live ones. */
const CLAIM_FACTOR = 3;
const MAX_BUFFER_BYTES = 2 ** 31;
/**
 * How many times the heap is inflated with a {@link Claim} to trigger one collection. The sizes of failed claims add
 * up, and several may be needed because each is capped at the memory limit.
 */
const MAX_CLAIM_ATTEMPTS = 5;

/**
 * A *claim* is a set of large, untouched buffers that make the heap look bigger, so that the runtime starts a full
 * collection. They count as part of the heap until that collection.
 */
interface Claim {
  readonly bytes: number;
  /**
   * The heap size including the claim. The runtime updates the heap size only at the end of a collection, so a
   * different value means that the collection has ended.
   */
  readonly heapBytes: number;
  /** How many claims have been made so far to trigger this collection. */
  readonly attempts: number;
}

/** Collects on another thread, so that the event loop keeps running. */
export class BackgroundCollector implements Collector {
  private claim: Claim | undefined;

  /** @param limitBytes the memory that the process may use. The runtime refuses buffers far beyond it */
  constructor(private readonly limitBytes: number) {}

  residentBytes(): number {
    return blockingCollector.residentBytes();
  }

  heapBytes(): number {
    return blockingCollector.heapBytes();
  }

  collectYoung(): void {
    if (!this.isCollecting()) Bun.gc(false);
  }

  /**
   * Bun 1.5 has no call that starts a full collection in the background. So this makes the heap look large enough for
   * the runtime to choose one. A resizable buffer takes only addresses until it is written to.
   *
   * The buffers can go once test/unit/node/io/garbage-limit.test.ts passes with only `Bun.gc(false)`, or another call
   * that does not block, in this method.
   */
  collectAll(): void {
    // While a collection is running, the `edenGC` in `startCollection` would block until it ends.
    if (!this.isCollecting()) this.startCollection(1);
  }

  /**
   * Whether a background collection is running. Call this regularly, because it also retries a {@link Claim} that
   * failed to trigger one. A claim fails if a full collection runs while its buffers are still referenced. The runtime
   * then counts them as live data, and would let the garbage grow to a multiple of their size.
   */
  isCollecting(): boolean {
    const { claim } = this;
    if (claim === undefined) return false;
    const heapBytes = this.heapBytes();
    if (heapBytes === claim.heapBytes) return true;
    this.claim = undefined;
    const hasFailed = heapBytes >= claim.heapBytes - claim.bytes / 2;
    if (hasFailed && claim.attempts < MAX_CLAIM_ATTEMPTS) this.startCollection(claim.attempts + 1);
    return this.claim !== undefined;
  }

  private startCollection(attempts: number): void {
    const bytes = Math.min(CLAIM_FACTOR * this.heapBytes(), this.limitBytes);
    const count = Math.ceil(bytes / MAX_BUFFER_BYTES);
    const each = Math.ceil(bytes / count);
    try {
      const claims = Array.from({ length: count }, () => new ArrayBuffer(each, { maxByteLength: each }));
      edenGC();
      for (const claim of claims) claim.resize(0);
      this.claim = { bytes, heapBytes: this.heapBytes(), attempts };
      Bun.gc(false);
    } catch {
      // The allocation fails if the system limits the process's address space.
      blockingCollector.collectAll();
    }
  }
}
