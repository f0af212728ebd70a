import { closeSync, ftruncateSync, openSync, readSync, unlinkSync, writeSync } from "node:fs";
import { type PageExtent, type PagePlace, pageSum } from "../../../core/kernel/snapshot-pages.ts";
import type { PageStore } from "../../../core/shard/page-store.ts";

/** A page occupies whole blocks, which need not be contiguous. */
const BLOCK_BYTES = 16 * 1024;
/** The most blocks that one call of `shrink` copies, and the most that it truncates. It runs on the event loop. */
const MAX_MOVED_BLOCKS = 256;
const MAX_CUT_BLOCKS = 2048;
const NO_PAGE = -1;

type Stored = PagePlace & { readonly source: PageExtent };

/**
 * Stores pages in a temporary file, so long backlogs use disk instead of memory. The file is unlinked on creation and
 * never synced: its content can be rebuilt from the snapshot and the log.
 */
export class FilePages implements PageStore {
  writtenBytes = 0;
  private fd: number | undefined;
  private readonly stored = new Map<number, Stored>();
  /** Pages held in memory because writing them failed. */
  private readonly kept = new Map<number, Uint8Array>();
  /**
   * The numbers of unused blocks. Some may lie beyond the end of the file after a `shrink`, and `allocate` skips those.
   * The file grows only when this list is empty.
   */
  private readonly free: number[] = [];
  /** For each block of the file, the id of the page that it belongs to. */
  private readonly owners: number[] = [];
  private usedBlocks = 0;

  /** @param path the file is created here on the first write, replacing any existing file */
  constructor(private readonly path: string) {}

  /** The size of the file, including the unused blocks that later pages will fill. */
  get fileBytes(): number {
    return this.owners.length * BLOCK_BYTES;
  }

  get usedBytes(): number {
    return this.usedBlocks * BLOCK_BYTES;
  }

  /** Moves the file's last blocks into unused ones, and truncates the file. */
  shrink(): boolean {
    const { owners, fd } = this;
    // A few unused blocks are normal. Reclaiming them all the time would keep the other shards' files from being
    // shrunk.
    if (fd === undefined || owners.length - this.usedBlocks < MAX_MOVED_BLOCKS / 4) return false;
    const before = owners.length;
    const least = Math.max(this.usedBlocks, before - MAX_CUT_BLOCKS);
    for (let moved = 0; owners.length > least && moved < MAX_MOVED_BLOCKS; owners.pop()) {
      const id = owners.at(-1) ?? NO_PAGE;
      if (id === NO_PAGE) continue;
      if (!this.moveLastBlock(id)) break;
      moved++;
    }
    try {
      ftruncateSync(fd, this.fileBytes);
    } catch {
      // A full copy-on-write file system can refuse the truncation. The next call truncates these blocks too.
    }
    return owners.length < before;
  }

  /** The number of pages held in memory because writing them failed. */
  get keptCount(): number {
    return this.kept.size;
  }

  put(id: number, content: Uint8Array): void {
    this.writtenBytes += content.length;
    const blocks = this.allocate(id, Math.ceil(content.length / BLOCK_BYTES));
    try {
      const source = { fd: this.open(), length: content.length, blocks };
      transfer(source, content, writeSync);
      this.stored.set(id, { id, ...pageSum(content), source });
    } catch {
      // A full disk is not fatal here. The log reports it and rejects writes that need space.
      this.release(blocks);
      this.kept.set(id, content);
    }
  }

  /** @throws if the page is damaged; the process must then restart from its snapshot and log */
  get(id: number): Uint8Array {
    const kept = this.kept.get(id);
    if (kept !== undefined) return kept;
    const page = this.find(id);
    const content = readExtent(page.source);
    if (pageSum(content).crc !== page.crc) throw new Error(`page ${id} is damaged`);
    return content;
  }

  placeOf(id: number): PagePlace {
    const source = this.kept.get(id);
    return source === undefined ? this.find(id) : { id, ...pageSum(source), source };
  }

  delete(id: number): void {
    this.kept.delete(id);
    const page = this.stored.get(id);
    if (page === undefined) return;
    this.stored.delete(id);
    this.release(page.source.blocks);
  }

  close(): void {
    this.stored.clear();
    this.kept.clear();
    if (this.fd !== undefined) closeSync(this.fd);
    this.fd = undefined;
  }

  private find(id: number): Stored {
    const page = this.stored.get(id);
    if (page === undefined) throw new Error(`page ${id} does not exist`);
    return page;
  }

  private open(): number {
    if (this.fd === undefined) {
      this.fd = openSync(this.path, "w+", 0o600);
      unlinkSync(this.path);
    }
    return this.fd;
  }

  private allocate(id: number, count: number): number[] {
    const { free, owners } = this;
    const blocks: number[] = [];
    while (blocks.length < count) {
      const unused = free.pop();
      if (unused !== undefined && unused >= owners.length) continue;
      const block = unused ?? owners.length;
      owners[block] = id;
      blocks.push(block);
    }
    this.usedBlocks += count;
    return blocks.sort((a, b) => a - b);
  }

  private release(blocks: readonly number[]): void {
    for (const block of blocks) this.owners[block] = NO_PAGE;
    this.free.push(...blocks);
    this.usedBlocks -= blocks.length;
  }

  /** The file must have an unused block. @returns false if the copy failed, which leaves the page where it was */
  private moveLastBlock(id: number): boolean {
    const page = this.find(id);
    const { fd, length, blocks } = page.source;
    const from = this.owners.length - 1;
    const at = blocks.indexOf(from);
    const part = { fd, length: Math.min(BLOCK_BYTES, length - at * BLOCK_BYTES) };
    const to = this.allocate(id, 1);
    try {
      transfer({ ...part, blocks: to }, readExtent({ ...part, blocks: [from] }), writeSync);
    } catch {
      this.release(to);
      return false;
    }
    this.stored.set(id, { ...page, source: { fd, length, blocks: blocks.toSpliced(at, 1, ...to) } });
    this.release([from]);
    return true;
  }
}

/** Reads a page of a {@link FilePages} on any thread. The caller verifies it. */
export function readExtent(extent: PageExtent): Uint8Array {
  const content = new Uint8Array(extent.length);
  transfer(extent, content, readSync);
  return content;
}

/** Reads or writes the content, with one call for each run of adjacent blocks. */
function transfer(
  { fd, blocks }: PageExtent,
  content: Uint8Array,
  move: (fd: number, content: Uint8Array, at: number, length: number, position: number) => number,
): void {
  for (let first = 0, next = 1; first < blocks.length; first = next++) {
    const block = blocks[first] ?? 0;
    while (blocks[next] === block + next - first) next++;
    const start = first * BLOCK_BYTES;
    const end = Math.min(content.length, next * BLOCK_BYTES);
    for (let at = start; at < end;) {
      const moved = move(fd, content, at, end - at, block * BLOCK_BYTES + at - start);
      if (moved === 0) throw new Error("a page is truncated");
      at += moved;
    }
  }
}
