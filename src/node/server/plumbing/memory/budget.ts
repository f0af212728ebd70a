/**
 * A memory shortage begins when the process uses `SHORT_FRACTION` of its budget, and ends below `RECOVERED_FRACTION`.
 * The memory above `SHORT_FRACTION` is headroom for the work that is already running.
 */
const SHORT_FRACTION = 0.8;
const RECOVERED_FRACTION = 0.7;
/**
 * Above this fraction of the budget, a node shrinks its cache or refuses work without waiting for a garbage collection.
 */
const URGENT_FRACTION = 0.9;
/**
 * The cache may grow until the process uses `CACHE_FRACTION` of the budget. If the process still uses more than
 * `CACHE_YIELDS_FRACTION` after a garbage collection, the cache shrinks until the use is back at `CACHE_FRACTION`.
 */
const CACHE_FRACTION = 0.65;
const CACHE_YIELDS_FRACTION = RECOVERED_FRACTION;
/**
 * Bun 1.4.5 returns freed memory to the system within this time after a collection. After a blocking collection it
 * usually does so at once, but not always. Without this wait, the test "a full cache gives way" in
 * test/integration/cluster/memory-budget.test.ts often fails.
 */
const SETTLE_MS = 500;
/**
 * A garbage collection occupies a CPU core, so the next one normally waits this long, or `PAUSE_FACTOR` times the
 * duration of the last one if that is longer. Growth of the process or a finished cache eviction ends the pause early.
 */
const MIN_PAUSE_MS = 1_000;
const PAUSE_FACTOR = 4;

/**
 * - `collecting`: memory is nearly used up, and a collection will show how much of it is garbage.
 * - `tight`: it is nearly used up, but the cache can still shrink or requests can still finish.
 * - `short`: the cluster must refuse new work.
 */
export type Pressure = "none" | "collecting" | "tight" | "short";

/** The memory for the second copy of a group's records that the worker thread loads to build a snapshot. */
export interface SnapshotCopy {
  /** An estimate for the largest group. */
  readonly bytes: number;
  /** Whether a snapshot is being built. The copy is then already part of the resident memory. */
  readonly isLoaded: boolean;
}

export interface ProcessMemory {
  residentBytes(): number;
  /** Runs or starts a full collection. @param isUrgent whether it may block the event loop to finish sooner */
  collectAll(isUrgent: boolean): void;
  /** Whether a collection continues in the background. */
  isCollecting(): boolean;
}

/** The cache, as memory that the budget can take back. */
export interface YieldingCache {
  readonly bytes: number;
  /** Whether the cache is larger than its minimum size. */
  readonly canShrink: boolean;
  /** Whether it is still evicting to reach its limit. */
  readonly isShrinking: boolean;
  lowerLimit(bytes: number): void;
  raiseLimit(bytes: number): void;
}

/**
 * Keeps a node within its memory budget (docs/internals/memory.md). Near the budget it takes three steps, in this
 * order: it collects garbage, it shrinks the cache, and it reports a shortage. An idle runtime may keep garbage
 * indefinitely, so it also collects repeatedly during a shortage.
 *
 * The resident size includes garbage, so it is reliable only once a collection has *settled*: it has ended, and the
 * freed memory has gone back to the system. The last two steps wait for that, unless memory is nearly exhausted. They
 * are decided by the *lasting* memory, which leaves out the requests under way, because those will end by themselves.
 *
 * Room for the next snapshot counts as used. Otherwise a backlog could grow so much between two snapshots that every
 * later snapshot would run the process out of memory, even after a restart.
 */
export class MemoryBudget {
  pressure: Pressure = "none";
  /** When the last garbage collection began. It is cleared once a check notices that the collection has ended. */
  private startedAtMs: number | undefined;
  private collectAtMs = Number.NEGATIVE_INFINITY;
  /**
   * When the memory that the last garbage collection freed will be back with the system. Undefined once {@link check}
   * has acted on the result.
   */
  private settledAtMs: number | undefined;
  /** Whether the last garbage collection blocked the event loop, instead of running in the background. */
  private wasBlocking = false;
  /**
   * The lowest memory use seen while waiting for a blocking collection's freed memory to return to the system. It
   * excludes the cache and the requests in progress.
   */
  private leastBytes = 0;
  /** The resident bytes after the last garbage collection. Growth is measured from this value. */
  private collectedBytes = 0;
  /**
   * Evicted values stay resident until a later garbage collection, so no new decision is made until that collection
   * has returned their memory.
   */
  private eviction: "none" | "evicting" | "collecting" = "none";
  /** The cache's size when the last eviction began. */
  private evictedFromBytes = 0;

  /**
   * @param growthBytes if the process grows by this much, the next garbage collection starts without the usual pause
   */
  constructor(
    readonly bytes: number,
    private readonly memory: ProcessMemory,
    private readonly cache: YieldingCache,
    private readonly growthBytes: number,
  ) {}

  get isShort(): boolean {
    return this.pressure === "short";
  }

  /**
   * Measures the process, collects or resizes the cache if needed, and updates {@link pressure}.
   *
   * @param requestBytes the memory of the requests under way. It is freed when they end, so it never causes a shortage
   */
  check(nowMs: number, copy: SnapshotCopy, requestBytes: number): void {
    const { cache, isShort, bytes } = this;
    // The copy of a running snapshot build is already in the resident size. During a shortage it is added anyway,
    // because a build that has only begun to load its copy must not end the shortage.
    const copyBytes = copy.isLoaded && !isShort ? 0 : copy.bytes;
    const limitBytes = (isShort ? RECOVERED_FRACTION : SHORT_FRACTION) * bytes;
    const residentBytes = this.collect(nowMs, limitBytes - copyBytes);
    const usedBytes = residentBytes + copyBytes;
    const isUrgent = residentBytes >= URGENT_FRACTION * bytes;
    let lastingBytes = usedBytes - requestBytes;
    let isSettled = this.settledAtMs !== undefined && nowMs >= this.settledAtMs;
    if (this.wasBlocking && this.settledAtMs !== undefined) {
      // Keep the lowest reading, because garbage that has appeared since the collection says nothing about what it
      // freed.
      this.leastBytes = Math.min(this.leastBytes, lastingBytes - cache.bytes);
      if (!isUrgent) lastingBytes = this.leastBytes + cache.bytes;
      // Waiting for the freed memory to return to the system only serves to avoid a needless eviction or shortage. It
      // ends early if neither threatens, if the shortage has already begun, or if too little memory is left to wait.
      const isHarmless = lastingBytes < (cache.canShrink ? CACHE_YIELDS_FRACTION * bytes : limitBytes);
      // After an eviction, wait even if memory is nearly exhausted. Otherwise the evicted bytes that are still resident
      // would make the cache shrink a second time.
      const awaitsEvicted = this.eviction === "collecting" && cache.canShrink;
      isSettled ||= isHarmless || isShort || (isUrgent && !awaitsEvicted);
    }
    if (this.wasBlocking) this.collectedBytes = Math.min(this.collectedBytes, residentBytes);
    else if (isSettled) this.collectedBytes = residentBytes;
    if (isSettled) this.startedAtMs = this.settledAtMs = undefined;
    const isEvictionOver = isSettled && this.eviction === "collecting";
    if (isEvictionOver || (usedBytes < limitBytes && !cache.isShrinking)) this.eviction = "none";
    // An eviction that freed nothing is blocked, for example by a near cache that does not answer. Repeating it must
    // not postpone the shortage.
    const isStuck = isEvictionOver && cache.bytes >= this.evictedFromBytes;
    const isCertain = this.eviction === "none" && (isSettled || isUrgent);
    const cacheBytes = cache.bytes + CACHE_FRACTION * bytes - lastingBytes;
    if (isCertain && lastingBytes >= CACHE_YIELDS_FRACTION * bytes && cache.canShrink && !isStuck) {
      this.evictedFromBytes = cache.bytes;
      cache.lowerLimit(cacheBytes);
      this.eviction = "evicting";
      this.pressure = isShort ? "short" : "tight";
      return;
    }
    if (usedBytes < CACHE_FRACTION * bytes) cache.raiseLimit(cacheBytes);
    if (usedBytes < limitBytes) this.pressure = "none";
    else if (isShort || (isCertain && lastingBytes >= limitBytes)) this.pressure = "short";
    else this.pressure = this.settledAtMs === undefined ? "tight" : "collecting";
  }

  /**
   * Collects garbage if a collection is due and the process has reached `limitBytes`.
   *
   * @returns the resident bytes afterwards
   */
  private collect(nowMs: number, limitBytes: number): number {
    const { memory } = this;
    if (this.startedAtMs !== undefined && !memory.isCollecting()) {
      this.settledAtMs = nowMs + SETTLE_MS;
      this.collectAtMs = nowMs + Math.max(MIN_PAUSE_MS, PAUSE_FACTOR * (nowMs - this.startedAtMs));
      this.startedAtMs = undefined;
    }
    const residentBytes = memory.residentBytes();
    if (residentBytes < limitBytes) return residentBytes;
    const hasGrown = residentBytes >= this.collectedBytes + this.growthBytes;
    if (this.settledAtMs !== undefined) {
      if (!this.wasBlocking || !hasGrown) return residentBytes;
      // The process has grown while waiting for the last collection's freed memory to return to the system, because
      // peers keep sending. Collect again, but do not restart the wait, or it might never end.
      memory.collectAll(true);
    } else {
      if (this.eviction === "evicting" && !this.cache.isShrinking) this.eviction = "collecting";
      else if (!hasGrown && nowMs < this.collectAtMs) return residentBytes;
      memory.collectAll(hasGrown || !this.isShort);
      this.wasBlocking = !memory.isCollecting();
      this.startedAtMs = nowMs;
      this.settledAtMs = this.leastBytes = Number.POSITIVE_INFINITY;
      if (!this.wasBlocking) return residentBytes;
    }
    this.collectAtMs = nowMs + MIN_PAUSE_MS;
    this.collectedBytes = memory.residentBytes();
    return this.collectedBytes;
  }
}
