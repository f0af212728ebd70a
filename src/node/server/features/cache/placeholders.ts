import {
  type CacheMiss,
  type CacheBackend,
  type CachedValue,
  CacheError,
  type CacheHit,
  type CacheStatistics,
  lateChange,
  type LineState,
  type Precondition,
  type RemoveOptions,
  type WriteOptions,
  type Written,
} from "../../../engine/cache/cache-backend.ts";
import { ReadCounts } from "./read-counts.ts";

/**
 * The content type that marks a placeholder. No client's value can have it, because a header cannot contain a line
 * feed.
 */
const PLACEHOLDER_TYPE = "\nfill";
/**
 * The maximum number of attempts at one compare-and-set. Every failed attempt means that another change of the key
 * succeeded.
 */
export const MAX_ATTEMPTS = 64;

type ReadOptions = Parameters<CacheBackend["read"]>[1];

/** The value that occupies a key while a client loads the key's real value. It is always written with a TTL. */
export function placeholder(token: string): CachedValue {
  return { body: new TextEncoder().encode(token), contentType: PLACEHOLDER_TYPE };
}

export function isPlaceholder(value: CachedValue | undefined): boolean {
  return value?.contentType === PLACEHOLDER_TYPE;
}

/** @returns the fill token if a read found a placeholder */
export function tokenIn(found: CacheHit | CacheMiss | undefined): string | undefined {
  // Check the TTL first, because `value` may have to be unpacked.
  if (typeof found !== "object" || found.expiresInMs === undefined || !isPlaceholder(found.value)) return undefined;
  return new TextDecoder().decode(found.value.body);
}

export function isMismatch(error: unknown): error is CacheError {
  return error instanceof CacheError && error.code === "version_mismatch";
}

export function contended(): CacheError {
  return new CacheError("unreachable", undefined, "The key changes too often. The request had no effect: retry.");
}

/**
 * The cache as ordinary requests see it: a key that holds a placeholder has no value. The coherence protocol treats a
 * placeholder like any value, so a delete or a failed condition needs a read to tell the two apart.
 */
export class PlaceholderFilter implements CacheBackend {
  /** Corrects the backend's statistics: a read of a placeholder is a miss, and the node's own reads do not count. */
  private readonly counts = new ReadCounts();

  constructor(readonly inner: CacheBackend) {}

  peek(key: string): CacheHit | undefined {
    const hit = this.inner.peek(key);
    if (hit === undefined) return undefined;
    if (tokenIn(hit) !== undefined) {
      this.counts.ignore(true);
      return undefined;
    }
    this.counts.read(key, true);
    return hit;
  }

  /** An internal {@link peek}, which does not count as a hit. */
  peekUncounted(key: string): CacheHit | undefined {
    const hit = this.inner.peek(key);
    if (hit !== undefined) this.counts.ignore(true);
    return tokenIn(hit) === undefined ? hit : undefined;
  }

  recall(key: string): object | undefined {
    const made = this.inner.recall(key);
    if (made !== undefined) this.counts.read(key, true);
    return made;
  }

  remember(key: string, made: object, bytes: number): void {
    this.inner.remember(key, made, bytes);
  }

  async read(key: string, options?: ReadOptions): Promise<CacheHit | CacheMiss> {
    const found = await this.readUnfiltered(key, options);
    return tokenIn(found) === undefined ? found : "absent";
  }

  /** A client's read that may return a placeholder. */
  async readUnfiltered(key: string, options?: ReadOptions): Promise<CacheHit | CacheMiss> {
    const found = await this.inner.read(key, options);
    const isHit = isLocal(found) && tokenIn(found) === undefined;
    if (isLocal(found) && !isHit) this.counts.hitWasMiss();
    this.counts.read(key, isHit);
    return found;
  }

  /** An internal read that may return a placeholder. It counts as neither a hit nor a miss. */
  async inspect(key: string, options?: ReadOptions): Promise<CacheHit | CacheMiss> {
    let found: CacheHit | CacheMiss = "unreachable";
    try {
      found = await this.inner.read(key, options);
      return found;
    } finally {
      this.counts.ignore(isLocal(found));
    }
  }

  write(key: string, value: CachedValue, options?: WriteOptions): Written | Promise<Written> {
    if (this.counts.hasHit(key)) this.counts.replaced(key, this.peekUncounted(key)?.value, value);
    if (options?.condition === undefined) return this.inner.write(key, value, options);
    return this.changeIf(key, options, (condition) => this.inner.write(key, value, { ...options, condition }));
  }

  async remove(key: string, options: RemoveOptions = {}): Promise<boolean> {
    const wanted = options.condition;
    if (wanted !== undefined) {
      this.counts.removedVersion(key);
      const existed = await this.changeIf(key, options, (condition) =>
        this.inner.remove(key, { ...options, condition }),
      );
      return existed && wanted !== "none";
    }
    // Issue the read and the delete together, so that the read neither extends the delete's timeout nor lets later
    // changes overtake it. The read only decides the reported status.
    const [before, existed] = await Promise.all([
      this.inspect(key).catch(() => undefined),
      this.inner.remove(key, options),
    ]);
    return existed && tokenIn(before) === undefined;
  }

  async invalidate(key: string): Promise<boolean> {
    const hit = this.inner.peek(key);
    if (hit !== undefined) this.counts.ignore(true);
    return tokenIn(hit) === undefined && this.inner.invalidate(key);
  }

  statistics(): CacheStatistics {
    return this.counts.corrected(this.inner.statistics());
  }

  lines(limit: number): readonly { readonly key: string; readonly state: LineState }[] {
    return this.inner.lines(limit);
  }

  /**
   * Makes a conditional change. A key with a placeholder counts as absent: it satisfies the condition `none`, and a
   * mismatch never reports the placeholder's version.
   */
  private async changeIf<Result>(
    key: string,
    { condition: wanted, sender }: RemoveOptions,
    change: (condition: Precondition) => Result | Promise<Result>,
  ): Promise<Result> {
    let condition = wanted;
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      try {
        return await change(condition);
      } catch (error) {
        if (!isMismatch(error) || (error.current === undefined && wanted !== "none")) throw error;
      }
      const found = await this.inspect(key);
      if (found === "unreachable") throw new CacheError(found);
      const version = typeof found === "string" ? undefined : found.version;
      if (version !== undefined && tokenIn(found) === undefined) throw new CacheError("version_mismatch", version);
      if (wanted !== "none") throw new CacheError("version_mismatch");
      if (sender?.isLate === true) throw lateChange();
      condition = version === undefined ? "none" : { version };
    }
    throw contended();
  }
}

function isLocal(found: CacheHit | CacheMiss): boolean {
  return typeof found === "object" && found.servedBy === "local";
}
