import type { StoreDependencies } from "./dependencies.ts";

/** The size of a cache that nobody has set, and the least that memory pressure leaves. */
export const MIN_PAGE_CACHE_BYTES = 2 * 1024 * 1024;

interface CachedPage {
  readonly owner: Map<number, CachedPage>;
  readonly id: number;
  readonly content: Uint8Array;
  /** Whether the page was read since the last eviction passed it. */
  wasUsed: boolean;
}

/**
 * Keeps recently used pages in memory, for tables whose rows are read at random. A read from the disk costs a whole page
 * and its checksum, which is dozens of times the work for one row. All shards of a node share one cache, which evicts by
 * the CLOCK algorithm. It is not replicated state.
 */
export class PageCache {
  bytes = 0;
  private limitBytes = MIN_PAGE_CACHE_BYTES;
  /** In the order in which evictions examine them. */
  private readonly pages = new Set<CachedPage>();

  limitTo(bytes: number): void {
    this.limitBytes = Math.max(MIN_PAGE_CACHE_BYTES, bytes);
    this.evict();
  }

  add(owner: CachedPage["owner"], id: number, content: Uint8Array): void {
    const page = { owner, id, content, wasUsed: false };
    owner.set(id, page);
    this.pages.add(page);
    this.bytes += content.length;
    this.evict();
  }

  remove(page: CachedPage): void {
    page.owner.delete(page.id);
    this.pages.delete(page);
    this.bytes -= page.content.length;
  }

  private evict(): void {
    if (this.bytes <= this.limitBytes) return;
    for (const page of this.pages) {
      if (this.bytes <= this.limitBytes) return;
      if (!page.wasUsed) this.remove(page);
      else {
        page.wasUsed = false;
        this.pages.delete(page);
        this.pages.add(page);
      }
    }
  }
}

/** A shard's pages, as seen through a {@link PageCache}. */
export class CachedPages implements StoreDependencies {
  /** The size of all pages that were not in the cache when they were read. */
  missedBytes = 0;
  private readonly own = new Map<number, CachedPage>();

  constructor(
    private readonly shard: StoreDependencies,
    private readonly cache: PageCache,
    readonly limits: StoreDependencies["limits"],
  ) {}

  get featureLevel(): number {
    return this.shard.featureLevel;
  }

  get pageCounter(): number {
    return this.shard.pageCounter;
  }

  get pages(): StoreDependencies["pages"] {
    return this.shard.pages;
  }

  store(content: Uint8Array): number {
    const id = this.shard.store(content);
    this.cache.add(this.own, id, content);
    return id;
  }

  load(id: number): Uint8Array {
    return this.own.get(id)?.content ?? this.shard.load(id);
  }

  loadBodies(id: number): Uint8Array {
    const page = this.own.get(id);
    if (page !== undefined) {
      page.wasUsed = true;
      return page.content;
    }
    const content = this.shard.load(id);
    this.missedBytes += content.length;
    this.cache.add(this.own, id, content);
    return content;
  }

  drop(id: number): void {
    const page = this.own.get(id);
    if (page !== undefined) this.cache.remove(page);
    this.shard.drop(id);
  }

  note(a: number, b: number, c: number): void {
    this.shard.note(a, b, c);
  }
}
