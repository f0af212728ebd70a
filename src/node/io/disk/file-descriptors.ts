import { closeSync, openSync, readSync, writeSync } from "node:fs";
import { devNull } from "node:os";
import { join } from "node:path";
import { assert } from "../../../core/kernel/assert.ts";
import { errorCode } from "../../../core/kernel/thrown.ts";

/**
 * The open file descriptors of one directory, by file name. Client connections can exhaust the process's descriptors,
 * but the log must still be able to open files. One descriptor is kept in reserve. Once that is used, the oldest file
 * is closed and later reopened on demand.
 *
 * Otherwise EMFILE would stop the node when the log needs its next segment. Its clients would move to the next node,
 * and stop that one too.
 */
export class FileDescriptors {
  /**
   * The descriptor that another thread is syncing. If it were closed, its number could be reused, and the sync would
   * reach another file.
   */
  busy: number | undefined;
  private readonly byName = new Map<string, number>();
  private spare: number | undefined = openSync(devNull, "r");
  private isClosed = false;

  constructor(
    private readonly directory: string,
    private readonly flags: "r" | "r+",
  ) {}

  /** Opens the file unless it is open. */
  get(name: string): number {
    let descriptor = this.byName.get(name);
    if (descriptor === undefined) {
      assert(!this.isClosed, "directory used after close");
      descriptor = this.open(join(this.directory, name), this.flags);
      this.byName.set(name, descriptor);
    }
    return descriptor;
  }

  /** Up to `length` bytes at `offset`; fewer at the end of the file. */
  read(name: string, offset: number, length: number, into?: Uint8Array): Uint8Array {
    const bytes = into?.subarray(0, length) ?? new Uint8Array(length);
    const descriptor = this.get(name);
    for (let at = 0; at < bytes.length;) {
      const count = readSync(descriptor, bytes, at, bytes.length - at, offset + at);
      if (count === 0) return bytes.subarray(0, at);
      at += count;
    }
    return bytes;
  }

  write(name: string, offset: number, bytes: Uint8Array): void {
    const descriptor = this.get(name);
    for (let at = 0; at < bytes.length;) at += writeSync(descriptor, bytes, at, bytes.length - at, offset + at);
  }

  set(name: string, descriptor: number): void {
    this.byName.set(name, descriptor);
  }

  forget(name: string): void {
    const descriptor = this.byName.get(name);
    if (descriptor === undefined) return;
    this.byName.delete(name);
    closeSync(descriptor);
  }

  /** Frees a descriptor and opens the file synchronously, so no connection can take the descriptor in between. */
  open(path: string, flags: "r" | "r+" | "w+"): number {
    try {
      return openSync(path, flags, 0o600);
    } catch (error) {
      const code = errorCode(error);
      if ((code !== "EMFILE" && code !== "ENFILE") || !this.giveUpOne()) throw error;
      return openSync(path, flags, 0o600);
    }
  }

  close(): void {
    this.isClosed = true;
    for (const descriptor of this.byName.values()) if (descriptor !== this.busy) closeSync(descriptor);
    this.byName.clear();
    if (this.spare !== undefined) closeSync(this.spare);
    this.spare = undefined;
  }

  private giveUpOne(): boolean {
    const { spare } = this;
    this.spare = undefined;
    if (spare !== undefined) {
      closeSync(spare);
      return true;
    }
    for (const [name, descriptor] of this.byName) {
      if (descriptor === this.busy) continue;
      this.byName.delete(name);
      closeSync(descriptor);
      return true;
    }
    return false;
  }
}
