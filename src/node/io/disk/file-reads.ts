import { readSync } from "node:fs";
import { join } from "node:path";
import { FileDescriptors } from "./file-descriptors.ts";

/**
 * Reads pinned segments and snapshots in a directory that another thread writes to. Unlike `FileVolume`, it does not
 * delete the other thread's unfinished files.
 */
export class FileReads {
  private readonly descriptors = new FileDescriptors();

  constructor(private readonly directory: string) {}

  /** Up to `length` bytes at `offset`; fewer at the end of the file. */
  read(name: string, offset: number, length: number, into?: Uint8Array): Uint8Array {
    const bytes = into?.subarray(0, length) ?? new Uint8Array(length);
    const descriptor = this.descriptor(name);
    for (let at = 0; at < length;) {
      const count = readSync(descriptor, bytes, at, length - at, offset + at);
      if (count === 0) return bytes.subarray(0, at);
      at += count;
    }
    return bytes;
  }

  close(): void {
    this.descriptors.close();
  }

  private descriptor(name: string): number {
    let descriptor = this.descriptors.get(name);
    if (descriptor === undefined) {
      descriptor = this.descriptors.open(join(this.directory, name), "r");
      this.descriptors.set(name, descriptor);
    }
    return descriptor;
  }
}
