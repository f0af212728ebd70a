import { expect, test } from "bun:test";
import { MemoryPages } from "../../../../src/core/shard/page-store.ts";
import { PinnedPages } from "../../../../src/core/shard/pinned-pages.ts";

function store(ids: readonly number[]) {
  const inner = new MemoryPages();
  const pages = new PinnedPages(inner);
  for (const id of ids) pages.put(id, Uint8Array.of(id));
  return { pages, kept: () => [...inner["pages"].keys()] };
}

test("a deleted page stays until every pin that was taken while it lived has gone", () => {
  for (const order of [
    [0, 1],
    [1, 0],
  ] as const) {
    const { pages, kept } = store([1, 2, 3, 4, 5]);
    const older = pages.pin(2);
    pages.delete(1);
    const newer = pages.pin(4);
    for (const id of [2, 3, 5]) pages.delete(id);
    expect(kept()).toEqual([1, 2, 3, 4]);
    [older, newer][order[0]]!();
    expect(kept()).toEqual(order[0] === 0 ? [2, 3, 4] : [1, 2, 4]);
    [older, newer][order[1]]!();
    expect(kept()).toEqual([4]);
  }
});

test("a store closes only after its last pin, because another thread may read its file", () => {
  const { pages, kept } = store([1]);
  const release = pages.pin(1);
  pages.close();
  expect(kept()).toEqual([1]);
  release();
  expect(kept()).toEqual([]);
});
