import { closeSync, openSync, readSync, unlinkSync, writeSync } from "node:fs";
import { crc32c } from "../../kernel/crc32c.ts";
import type { PageStore } from "../../queue/pages.ts";

/** A page occupies whole blocks, which need not be contiguous. */
const BLOCK_BYTES = 16 * 1024;

interface Stored {
  readonly length: number;
  readonly crc: number;
  readonly blocks: readonly number[];
}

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
      const fd = this.open();
      for (const [place, block] of blocks.entries()) {
        const piece = content.subarray(place * BLOCK_BYTES, (place + 1) * BLOCK_BYTES);
        for (let at = 0; at < piece.length;) {
          at += writeSync(fd, piece, at, piece.length - at, block * BLOCK_BYTES + at);
        }
      }
    } catch {
      // A full disk is not fatal here. The log reports it and rejects writes that need space.
      this.free.push(...blocks);
      this.kept.set(id, content);
      return;
    }
    this.stored.set(id, { length: content.length, crc: crc32c(content, 0, content.length), blocks });
  }

  /** @throws if the page is damaged; the process must then restart from its snapshot and log */
  get(id: number): Uint8Array {
    const kept = this.kept.get(id);
    if (kept !== undefined) return kept;
    const page = this.stored.get(id);
    if (page === undefined) throw new Error(`page ${id} does not exist`);
    const fd = this.open();
    const content = new Uint8Array(page.length);
    for (const [place, block] of page.blocks.entries()) {
      const start = place * BLOCK_BYTES;
      const end = Math.min(page.length, start + BLOCK_BYTES);
      for (let at = start; at < end;) {
        const read = readSync(fd, content, at, end - at, block * BLOCK_BYTES + at - start);
        if (read === 0) throw new Error(`page ${id} is truncated`);
        at += read;
      }
    }
    if (crc32c(content, 0, content.length) !== page.crc) throw new Error(`page ${id} is damaged`);
    return content;
  }

  delete(id: number): void {
    this.kept.delete(id);
    const page = this.stored.get(id);
    if (page === undefined) return;
    this.stored.delete(id);
    this.free.push(...page.blocks);
  }

  close(): void {
    this.stored.clear();
    this.kept.clear();
    if (this.fd !== undefined) closeSync(this.fd);
    this.fd = undefined;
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
    return blocks;
  }
}
