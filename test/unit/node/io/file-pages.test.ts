import { describe, expect, test } from "bun:test";
import { existsSync, fstatSync } from "node:fs";
import { join } from "node:path";
import { FilePages } from "../../../../src/node/io/disk/file-pages.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import type { PageExtent } from "../../../../src/core/kernel/snapshot-pages.ts";
import { PinnedPages } from "../../../../src/core/shard/pinned-pages.ts";
import { variedSeed } from "../../../support/seed.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";

function content(seed: number, length: number): Uint8Array {
  const random = new Prng(seed);
  return Uint8Array.from({ length }, () => random.int(256));
}

describe("pages in a file", () => {
  test("read back unchanged under random writes and deletes", () => {
    using temporary = temporaryDirectory();
    const pages = new FilePages(join(temporary.path, "pages"));
    const random = new Prng(variedSeed(1));
    const known = new Map<number, Uint8Array>();
    for (let id = 1; id <= 400; id++) {
      const page = content(id, 1 + random.int(80_000));
      pages.put(id, page);
      known.set(id, page);
      const gone = random.int(id);
      if (random.chance(0.8) && known.delete(gone)) pages.delete(gone);
    }
    for (const [id, page] of known) expect(Buffer.compare(pages.get(id), page)).toBe(0);
    expect(() => pages.get(9_999)).toThrow("does not exist");
    pages.close();
  });

  test("read back unchanged while the file shrinks to what they use, and grows again", () => {
    using temporary = temporaryDirectory();
    const pages = new FilePages(join(temporary.path, "pages"));
    const random = new Prng(variedSeed(2));
    const source = content(1, 81_000);
    const known = new Map<number, Uint8Array>();
    for (let id = 1; id <= 900; id++) {
      known.set(id, source.subarray(id, id + 1 + random.int(80_000)));
      pages.put(id, known.get(id)!);
      if (id % 300 !== 0) continue;
      for (const gone of known.keys()) if (random.chance(0.6) && known.delete(gone)) pages.delete(gone);
      expect(pages.shrink()).toBe(true);
    }
    while (pages.shrink());
    for (const [id, page] of known) expect(Buffer.compare(pages.get(id), page)).toBe(0);
    const { fd } = pages.placeOf([...known.keys()][0]!).source as PageExtent;
    expect(fstatSync(fd).size).toBeLessThan(pages.usedBytes + 2 ** 20);
    pages.close();
  });

  test("stay in their places while a snapshot reads them", () => {
    using temporary = temporaryDirectory();
    const pages = new PinnedPages(new FilePages(join(temporary.path, "pages")));
    for (const id of [1, 2]) pages.put(id, new Uint8Array(2 ** 21));
    pages.delete(1);
    const release = pages.pin(2);
    expect(pages.shrink()).toBe(false);
    release();
    expect(pages.shrink()).toBe(true);
    pages.close();
  });

  test("reuse the space of deleted pages", () => {
    using temporary = temporaryDirectory();
    const pages = new FilePages(join(temporary.path, "pages"));
    const page = content(1, 50_000);
    for (let id = 1; id <= 100; id++) {
      pages.put(id, page);
      pages.delete(id - 3);
    }
    expect(pages.fileBytes).toBeLessThan(20 * 16 * 1024);
    pages.close();
  });

  test("leave no file behind, even if the process is killed", () => {
    using temporary = temporaryDirectory();
    const path = join(temporary.path, "pages");
    const pages = new FilePages(path);
    pages.put(1, content(1, 10));
    expect(existsSync(path)).toBe(false);
    pages.close();
  });

  test("stay in memory if the write fails", () => {
    using temporary = temporaryDirectory();
    const pages = new FilePages(join(temporary.path, "no such directory", "pages"));
    const page = content(7, 40_000);
    pages.put(1, page);
    expect([pages.keptCount, Buffer.compare(pages.get(1), page)]).toEqual([1, 0]);
    pages.delete(1);
    expect(pages.keptCount).toBe(0);
  });
});
