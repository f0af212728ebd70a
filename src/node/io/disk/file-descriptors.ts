import { closeSync, openSync } from "node:fs";
import { errorCode } from "../../../core/kernel/thrown.ts";

/**
 * The open file descriptors of one volume, by file name. Client connections can exhaust the process's descriptors, but
 * the log must still be able to open files. One descriptor is kept in reserve. Once that is used, the oldest file is
 * closed and later reopened on demand.
 *
 * Otherwise EMFILE would stop the node when the log needs its next segment. Its clients would move to the next node,
 * and stop that one too.
 */
export class FileDescriptors {
  /** In use by another thread. If it were closed, its number could be reused, and the sync would reach another file. */
  busy: number | undefined;
  private readonly byName = new Map<string, number>();
  private spare: number | undefined = openSync("/dev/null", "r");

  get(name: string): number | undefined {
    return this.byName.get(name);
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
