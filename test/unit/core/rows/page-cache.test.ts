import { expect, test } from "bun:test";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { CachedPages, MIN_PAGE_CACHE_BYTES, PageCache } from "../../../../src/core/rows/page-cache.ts";
import { MemoryPages } from "../../../../src/core/shard/page-store.ts";
import { ShardState } from "../../../../src/core/shard/state.ts";

const PAGE_BYTES = MIN_PAGE_CACHE_BYTES / 4;
const page = (fill: number) => new Uint8Array(PAGE_BYTES).fill(fill);
const shardOn = (cache: PageCache) => new CachedPages(new ShardState(limits, new MemoryPages()), cache, limits);

test("a page that is read again and again outlasts those that are only written", () => {
  const cache = new PageCache();
  const pages = shardOn(cache);
  const hot = pages.store(page(1));
  for (let turn = 0; turn < 20; turn++) {
    pages.loadBodies(hot);
    pages.store(page(2));
  }
  expect(pages.missedBytes).toBe(0);
  expect(cache.bytes).toBe(MIN_PAGE_CACHE_BYTES);
});

test("shards that share a cache get their own pages under equal ids", () => {
  const cache = new PageCache();
  const [one, other] = [shardOn(cache), shardOn(cache)];
  const id = one.store(page(1));
  expect(other.store(page(2))).toBe(id);
  expect(one.loadBodies(id)[0]).toBe(1);
});

test("a lowered limit frees the pages at once, and they can still be read", () => {
  const cache = new PageCache();
  cache.limitTo(4 * MIN_PAGE_CACHE_BYTES);
  const pages = shardOn(cache);
  const ids = Array.from({ length: 16 }, (_, at) => pages.store(page(at)));
  cache.limitTo(0);
  expect(cache.bytes).toBe(MIN_PAGE_CACHE_BYTES);
  expect(pages.loadBodies(ids[3]!)[0]).toBe(3);
  for (const id of ids) pages.drop(id);
  expect(cache.bytes).toBe(0);
});
