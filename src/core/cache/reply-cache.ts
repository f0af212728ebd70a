/**
 * The size limit of each of the two generations (`young` and `old`): enough for a few large replies, or for all hot
 * keys.
 */
const MAX_BYTES = 4 * 1024 * 1024;

interface CachedReply {
  readonly reply: object;
  readonly bytes: number;
  isUsed: boolean;
}

/**
 * Rendered replies by key, so that a repeated read needs only one lookup. Replies that are unused for a whole
 * generation are dropped with it, so a hit has no LRU list to update.
 *
 * Call `forget` before changing a line's value or state; entries are not validated on read.
 */
export class ReplyCache {
  private young = new Map<string, CachedReply>();
  private old = new Map<string, CachedReply>();
  private youngBytes = 0;

  get(key: string): object | undefined {
    const cached = this.young.get(key) ?? this.promote(key);
    if (cached === undefined) return undefined;
    cached.isUsed = true;
    return cached.reply;
  }

  set(key: string, reply: object, bytes: number): void {
    this.put(key, { reply, bytes, isUsed: true });
  }

  /** Tests and clears the reply's reference bit, which gives its line a second chance at eviction. */
  wasUsed(key: string): boolean {
    const cached = this.young.get(key) ?? this.old.get(key);
    if (cached?.isUsed !== true) return false;
    cached.isUsed = false;
    return true;
  }

  forget(key: string): void {
    const cached = this.young.get(key);
    if (cached !== undefined) {
      this.young.delete(key);
      this.youngBytes -= cached.bytes;
    }
    // A promoted reply is in both generations. Its stale copy in `old` would otherwise be served again.
    this.old.delete(key);
  }

  clear(): void {
    this.young.clear();
    this.old.clear();
    this.youngBytes = 0;
  }

  private promote(key: string): CachedReply | undefined {
    const cached = this.old.get(key);
    if (cached !== undefined) this.put(key, cached);
    return cached;
  }

  private put(key: string, cached: CachedReply): void {
    if (this.youngBytes >= MAX_BYTES) {
      this.old = this.young;
      this.young = new Map();
      this.youngBytes = 0;
    }
    this.young.set(key, cached);
    this.youngBytes += cached.bytes;
  }
}
