import { assert } from "../kernel/assert.ts";
import type { Volume } from "./volume.ts";

interface ScratchFile {
  readonly size: number;
  /** The file exists only in memory. */
  readonly isNew: boolean;
  /** The writes to this file, oldest first. */
  readonly patches: { readonly offset: number; readonly bytes: Uint8Array }[];
}

/**
 * An in-memory overlay for opening a log without modifying it. Reads fall through to the files, and writes stay in
 * memory. Recovery can therefore rewrite the last flush and zero a torn one without touching the disk.
 */
export class ScratchVolume implements Volume {
  private readonly files = new Map<string, ScratchFile>();

  constructor(private readonly source: Pick<Volume, "list" | "size" | "read">) {
    for (const name of source.list()) this.files.set(name, { size: source.size(name), isNew: false, patches: [] });
  }

  list(): string[] {
    return [...this.files.keys()];
  }

  size(name: string): number {
    return this.file(name).size;
  }

  read(name: string, offset: number, length: number): Uint8Array {
    const { size, isNew, patches } = this.file(name);
    const end = Math.max(offset, Math.min(size, offset + length));
    const bytes = isNew ? new Uint8Array(end - offset) : this.source.read(name, offset, end - offset);
    for (const patch of patches) {
      const from = Math.max(offset, patch.offset);
      const to = Math.min(end, patch.offset + patch.bytes.length);
      if (from < to) bytes.set(patch.bytes.subarray(from - patch.offset, to - patch.offset), from - offset);
    }
    return bytes;
  }

  write(name: string, offset: number, bytes: Uint8Array): void {
    const { size, patches } = this.file(name);
    assert(offset >= 0 && offset + bytes.length <= size, "write is outside the file");
    patches.push({ offset, bytes: bytes.slice() });
  }

  sync(_name: string, done: (error?: Error) => void): void {
    done();
  }

  create(name: string, size: number, done: (error?: Error) => void): void {
    assert(!this.files.has(name), "file already exists");
    this.files.set(name, { size, isNew: true, patches: [] });
    done();
  }

  remove(name: string, done: (error?: Error) => void): void {
    this.files.delete(name);
    done();
  }

  private file(name: string): ScratchFile {
    const file = this.files.get(name);
    assert(file !== undefined, `file ${name} does not exist`);
    return file;
  }
}
