import { describe, expect, test } from "bun:test";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { pageBlocks, pageContent, snapshotBytes } from "../../../../src/core/kernel/snapshot-pages.ts";
import { readBlock } from "../../../../src/core/kernel/snapshot-blocks.ts";
import { filler } from "../../../support/storage/wal.ts";

const chunk = limits.maxSnapshotChunkBytes;

describe("a page in a snapshot", () => {
  test.each([1, 5_000, chunk - 5, chunk - 4, chunk - 3, 2 * (chunk - 4), 1_300_000])(
    "of %i bytes is encoded as valid blocks and round-trips",
    (size) => {
      const content = filler(size, size);
      const blocks = pageBlocks(content);
      expect(pageContent(blocks)).toEqual(content);
      let read = 0;
      for (let at = 0; at < blocks.length;) {
        const next = readBlock(blocks, at);
        read += next?.block.remaining ?? 0;
        at = next?.end ?? Infinity;
      }
      expect(read).toBe(size);
    },
  );

  test("is serialized in chunks within the size limit", () => {
    const content = filler(600_000, 1);
    const pieces = [...snapshotBytes([filler(10, 2), { id: 1, load: () => content }, filler(10, 3)])];
    expect(Math.max(...pieces.map(({ length }) => length))).toBeLessThanOrEqual(chunk);
    expect(Buffer.concat(pieces)).toEqual(Buffer.concat([filler(10, 2), pageBlocks(content), filler(10, 3)]));
  });
});
