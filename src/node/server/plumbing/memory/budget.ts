/** A shortage begins at the first share of the budget and ends below the second. The rest is left for running work. */
const SHORT_FRACTION = 0.8;
const RECOVERED_FRACTION = 0.7;
/** Above this share, a node does not wait for a collection before its cache gives way or it refuses work. */
const URGENT_FRACTION = 0.9;
/** The cache may grow up to the first share. It shrinks back to that if a collection leaves more than the second. */
const CACHE_FRACTION = 0.65;
const CACHE_YIELDS_FRACTION = RECOVERED_FRACTION;
/**
 * Bun 1.4.5 returns freed memory to the system within this time after a collection. After a blocking one it usually does so
 * at once, but not always. Without that wait, "a full cache gives way" in test/integration/cluster/memory-budget.test.ts fails often.
 */
const SETTLE_MS = 500;
/** A collection takes a core, so it is followed by a pause of this length, or of several times its own duration. */
const MIN_PAUSE_MS = 1_000;
const PAUSE_FACTOR = 4;

/**
 * - `collecting`: memory is nearly used up, and a collection will show how much of it is garbage.
 * - `tight`: it is nearly used up, but the cache can still shrink or requests can still finish.
 * - `short`: the cluster must refuse new work.
 */
export type Pressure = "none" | "collecting" | "tight" | "short";

/** The snapshot worker loads a second copy of a group's records. */
export interface SnapshotCopy {
  /** An estimate for the largest group. */
  readonly bytes: number;
  /** Whether a build is running, whose copy is then part of the resident memory. */
  readonly isLoaded: boolean;
}

export interface ProcessMemory {
  residentBytes(): number;
  /** Frees all garbage, or starts to. @param isUrgent the result is worth a short stop of the loop */
  collectAll(isUrgent: boolean): void;
  /** Whether a collection continues in the background. */
  isCollecting(): boolean;
}

/** The cache, as memory that the budget can take back. */
export interface YieldingCache {
  readonly bytes: number;
  /** Whether it holds more than its least size. */
  readonly canShrink: boolean;
  /** Whether it is still evicting to reach its limit. */
  readonly isShrinking: boolean;
  lowerLimit(bytes: number): void;
  raiseLimit(bytes: number): void;
}

/**
 * Keeps a node within its memory. Near the budget it takes three steps, in this order: it collects garbage, it shrinks
 * the cache, and it reports a shortage. An idle runtime may keep garbage indefinitely, so it also collects repeatedly
 * during a shortage.
 *
 * It keeps room for the next snapshot. Otherwise a backlog that grew between two snapshots could make every later one
 * end the process, also after a restart.
 */
export class MemoryBudget {
  pressure: Pressure = "none";
  /** The start of the last collection, until a check notices its end. */
  private startedAtMs: number | undefined;
  private collectAtMs = Number.NEGATIVE_INFINITY;
  /** When the result of the last collection will show. Undefined once it has been judged. */
  private settledAtMs: number | undefined;
  /** Whether the last collection ran on the loop. */
  private wasBlocking = false;
  /** The least lasting memory, without the cache, since a blocking collection that has not been judged yet. */
  private leastBytes = 0;
  /** What the last collection left resident. Growth is measured from here. */
  private collectedBytes = 0;
  /** What the cache evicts stays resident until a later collection, so nothing is judged before that one has ended. */
  private eviction: "none" | "evicting" | "collecting" = "none";
  /** The cache's size when the last eviction began. */
  private evictedFromBytes = 0;

  /** @param growthBytes growth by this much ends the pause after a collection */
  constructor(
    readonly bytes: number,
    private readonly memory: ProcessMemory,
    private readonly cache: YieldingCache,
    private readonly growthBytes: number,
  ) {}

  get isShort(): boolean {
    return this.pressure === "short";
  }

  /** @param requestBytes the memory of the requests under way, which ends with them and so is no shortage */
  check(nowMs: number, copy: SnapshotCopy, requestBytes: number): void {
    const { cache, isShort, bytes } = this;
    // A build that has only begun to load its copy must not end a shortage.
    const copyBytes = copy.isLoaded && !isShort ? 0 : copy.bytes;
    const limitBytes = (isShort ? RECOVERED_FRACTION : SHORT_FRACTION) * bytes;
    const residentBytes = this.collect(nowMs, limitBytes - copyBytes);
    const usedBytes = residentBytes + copyBytes;
    const isUrgent = residentBytes >= URGENT_FRACTION * bytes;
    let lastingBytes = usedBytes - requestBytes;
    let isSettled = this.settledAtMs !== undefined && nowMs >= this.settledAtMs;
    if (this.wasBlocking && this.settledAtMs !== undefined) {
      // Garbage that has appeared since the collection is not part of its result.
      this.leastBytes = Math.min(this.leastBytes, lastingBytes - cache.bytes);
      if (!isUrgent) lastingBytes = this.leastBytes + cache.bytes;
      // Waiting for more memory to return serves only to avoid an eviction or a shortage, and needs room.
      const isHarmless = lastingBytes < (cache.canShrink ? CACHE_YIELDS_FRACTION * bytes : limitBytes);
      // Without the wait, evicted bytes that are still resident would make the cache give way a second time.
      const awaitsEvicted = this.eviction === "collecting" && cache.canShrink;
      isSettled ||= isHarmless || isShort || (isUrgent && !awaitsEvicted);
    }
    if (this.wasBlocking) this.collectedBytes = Math.min(this.collectedBytes, residentBytes);
    else if (isSettled) this.collectedBytes = residentBytes;
    if (isSettled) this.startedAtMs = this.settledAtMs = undefined;
    const isEvictionOver = isSettled && this.eviction === "collecting";
    if (isEvictionOver || (usedBytes < limitBytes && !cache.isShrinking)) this.eviction = "none";
    // An eviction that freed nothing waits for someone else. Repeating it must not hold off the refusal.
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

  /** Collects if that is due and the process has reached `limitBytes`. @returns its resident bytes afterwards */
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
      // Peers keep sending during the wait. It does not begin again, or it might never end.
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
