import { edenGC } from "bun:jsc";
import { nodeLimits } from "../limits.ts";
import { heapUsage, residentBytes } from "./process-memory.ts";

const MIB = 2 ** 20;
/** The growth of the process after which new objects are collected. */
const YOUNG_BYTES = 16 * MIB;
/** The growth of the heap after which all objects are collected. A large heap takes longer, so it may grow more. */
const MIN_OLD_BYTES = 48 * MIB;
const OLD_FRACTION = 1 / 4;
/** With a small budget, these shares of it replace the two sizes above. */
const YOUNG_BUDGET_FRACTION = 1 / 64;
const OLD_BUDGET_FRACTION = 1 / 24;

/** The garbage collector of one thread. */
export interface Collector {
  residentBytes(): number;
  /** What the last collection left, with the buffers that it refers to. */
  heapBytes(): number;
  collectYoung(): void;
  collectAll(): void;
}

/**
 * Bounds a thread's garbage. On its own, Bun 1.4.5 lets a heap grow to four times its live size. A backlog reaches
 * that, because every entry stays in the log's cache for long enough to count as old.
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
/** Failed claims add up. It may take several, because none is larger than the memory limit. */
const MAX_CLAIM_ATTEMPTS = 5;

/** Empty buffers that count as part of the heap until a full collection. */
interface Claim {
  readonly bytes: number;
  /** The heap with the claim. The runtime changes that figure only at the end of a collection. */
  readonly heapBytes: number;
  /** The claims so far that were made for this collection. */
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
   * Bun 1.4.5 has no call that starts a full collection in the background. So this makes the heap look large enough for
   * the runtime to choose one. A resizable buffer takes only addresses until it is written to.
   *
   * The buffers can go once test/unit/node/io/garbage-limit.test.ts passes with only `Bun.gc(false)`, or another call that
   * does not block, in this method.
   */
  collectAll(): void {
    // Otherwise `edenGC` would wait for the end of that collection.
    if (!this.isCollecting()) this.startCollection(1);
  }

  /**
   * Call this regularly, because it also repeats a claim that has failed. That happens if the runtime collects everything
   * while the claim is alive. It then takes the claim for live data, and would let the garbage grow to a multiple of it.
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
