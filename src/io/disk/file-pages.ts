import { closeSync, openSync, readSync, unlinkSync, writeSync } from "node:fs";
import { type PageExtent, type PagePlace, pageSum } from "../../kernel/snapshot-pages.ts";
import type { PageStore } from "../../queue/pages.ts";

/** A page occupies whole blocks, which need not be contiguous. */
const BLOCK_BYTES = 16 * 1024;

type Stored = PagePlace & { readonly source: PageExtent };

/**
 * Stores pages in a temporary file, so long backlogs use disk instead of memory. The file is unlinked on creation and
 * never synced: its content can be rebuilt from the snapshot and the log.
 */
export class FilePages implements PageStore {
  private fd: number | undefined;
  private readonly stored = new Map<number, Stored>();
  /** Pages held in memory because writing them failed. */
  private readonly kept = new Map<number, Uint8Array>();
  private readonly free: number[] = [];
  private blocks = 0;

  /** @param path the file is created here on the first write, replacing any existing file */
  constructor(private readonly path: string) {}

  /** The file never shrinks; free blocks are reused. */
  get fileBytes(): number {
    return this.blocks * BLOCK_BYTES;
  }

  /** The number of pages held in memory because writing them failed. */
  get keptCount(): number {
    return this.kept.size;
  }

  put(id: number, content: Uint8Array): void {
    const blocks = this.allocate(Math.ceil(content.length / BLOCK_BYTES));
    try {
      const source = { fd: this.open(), length: content.length, blocks };
      transfer(source, content, writeSync);
      this.stored.set(id, { id, ...pageSum(content), source });
    } catch {
      // A full disk is not fatal here. The log reports it and rejects writes that need space.
      this.free.push(...blocks);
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
    this.free.push(...page.source.blocks);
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

  private allocate(count: number): number[] {
    const blocks: number[] = [];
    for (let i = 0; i < count; i++) blocks.push(this.free.pop() ?? this.blocks++);
    return blocks.sort((a, b) => a - b);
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
