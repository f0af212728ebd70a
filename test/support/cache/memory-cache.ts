import {
  type CacheMiss,
  type CacheBackend,
  type CachedValue,
  CacheError,
  type CacheHit,
  type CacheStatistics,
  type LineState,
  type Precondition,
  type WriteOptions,
  type Written,
} from "../../../src/node/engine/cache/cache-backend.ts";
import { DurationHistogram } from "../../../src/node/engine/duration-histogram.ts";

interface Line {
  made?: object;
  readonly value: CachedValue;
  readonly version: string;
  readonly untilMs: number;
  /** State I means that this node dropped its copy and the home has the value. */
  state: LineState;
}

export interface MemoryCacheOptions {
  readonly maxEntries?: number;
  readonly maxBytes?: number;
  readonly nowMs?: () => number;
}

/** A minimal single-node cache backend without a coherence protocol, for tests of the layers above it. */
export class MemoryCache implements CacheBackend {
  /** The most recently used entry comes last. */
  private readonly entries = new Map<string, Line>();
  private readonly latenciesMs = {
    remoteFill: new DurationHistogram([1, 10]),
    ownershipTransfer: new DurationHistogram([1, 10]),
    invalidationRound: new DurationHistogram([1, 10]),
  };
  private readonly counts = { hits: 0, misses: 0, invalidations: 0, evictions: 0, writeBacks: 0, staleMessages: 0 };
  private written = 0;
  private bytes = 0;
  private readonly maxEntries: number;
  private readonly maxBytes: number;
  private readonly nowMs: () => number;

  constructor({ maxEntries = 1_000, maxBytes = 16 * 1024 * 1024, nowMs }: MemoryCacheOptions = {}) {
    this.maxEntries = maxEntries;
    this.maxBytes = maxBytes;
    this.nowMs = nowMs ?? (() => performance.now());
  }

  peek(key: string): CacheHit | undefined {
    const line = this.live(key);
    if (line === undefined || line.state === "I") return undefined;
    this.counts.hits++;
    return this.found(key, line, "local");
  }

  recall(key: string): object | undefined {
    const made = this.live(key)?.made;
    if (made !== undefined) this.counts.hits++;
    return made;
  }

  remember(key: string, made: object): void {
    const line = this.live(key);
    if (line?.untilMs === Number.POSITIVE_INFINITY) line.made = made;
  }

  async read(key: string): Promise<CacheHit | CacheMiss> {
    const hit = this.peek(key);
    if (hit !== undefined) return hit;
    this.counts.misses++;
    const line = this.live(key);
    if (line === undefined) return "absent";
    line.state = "E";
    return this.found(key, line, "home");
  }

  async write(key: string, value: CachedValue, { condition, ttlMs }: WriteOptions = {}): Promise<Written> {
    this.check(key, condition);
    const size = sizeOf(key, value);
    if (size > this.maxBytes) throw new CacheError("limit");
    this.drop(key);
    const version = `1.${String(++this.written).padStart(12, "0")}`;
    this.entries.set(key, { value, version, untilMs: this.nowMs() + (ttlMs ?? Number.POSITIVE_INFINITY), state: "M" });
    this.bytes += size;
    this.evict();
    return { version, lineState: "M" };
  }

  async remove(key: string, { condition }: { readonly condition?: Precondition } = {}): Promise<boolean> {
    this.check(key, condition);
    const isThere = this.live(key) !== undefined;
    this.drop(key);
    return isThere;
  }

  async invalidate(key: string): Promise<boolean> {
    const line = this.live(key);
    if (line === undefined || line.state === "I") return false;
    if (line.state === "M") this.counts.writeBacks++;
    line.state = "I";
    delete line.made;
    return true;
  }

  statistics(): CacheStatistics {
    const states = { M: 0, E: 0, S: 0, I: 0 };
    for (const { state } of this.entries.values()) states[state]++;
    const { bytes, maxBytes, maxEntries, latenciesMs } = this;
    const held = { entries: this.entries.size - states.I, bytes, maxEntries, maxBytes, states };
    return { ...this.counts, ...held, hasLease: true, epoch: 1, latenciesMs };
  }

  lines(limit: number): { readonly key: string; readonly state: LineState }[] {
    const held = [...this.entries].filter(([, { state }]) => state !== "I");
    return held
      .toReversed()
      .slice(0, limit)
      .map(([key, { state }]) => ({ key, state }));
  }

  private found(key: string, line: Line, servedBy: "local" | "home"): CacheHit {
    this.entries.delete(key);
    this.entries.set(key, line);
    const { value, version, state: lineState, untilMs } = line;
    const expiresInMs = Number.isFinite(untilMs) ? untilMs - this.nowMs() : undefined;
    return { value, version, servedBy, lineState, expiresInMs };
  }

  private live(key: string): Line | undefined {
    const line = this.entries.get(key);
    if (line === undefined || line.untilMs > this.nowMs()) return line;
    this.drop(key);
    return undefined;
  }

  private check(key: string, condition: Precondition): void {
    if (condition === undefined) return;
    const current = this.live(key)?.version;
    if (current !== (condition === "none" ? undefined : condition.version)) {
      throw new CacheError("version_mismatch", current);
    }
  }

  private drop(key: string): void {
    const line = this.entries.get(key);
    if (line === undefined) return;
    this.entries.delete(key);
    this.bytes -= sizeOf(key, line.value);
  }

  private evict(): void {
    for (const key of this.entries.keys()) {
      if (this.entries.size <= this.maxEntries && this.bytes <= this.maxBytes) return;
      this.drop(key);
      this.counts.evictions++;
    }
  }
}

function sizeOf(key: string, { body, contentType }: CachedValue): number {
  return key.length + body.length + contentType.length;
}
