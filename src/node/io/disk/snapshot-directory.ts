import {
  close,
  closeSync,
  fdatasync,
  open,
  openSync,
  readdirSync,
  rename,
  renameSync,
  statSync,
  unlink,
  unlinkSync,
} from "node:fs";
import { join } from "node:path";
import { assert } from "../../../core/kernel/assert.ts";
import { asError } from "../../../core/kernel/thrown.ts";
import type { SnapshotFiles } from "../../../core/wal/snapshot-files.ts";
import { FileDescriptors } from "./file-descriptors.ts";
import { syncOpenDirectory, syncOpenDirectoryOffLoop } from "../platform.ts";

type Done = (error?: Error) => void;

/** The suffix of files that are being deleted. */
const DELETED_SUFFIX = ".gone";

/**
 * {@link SnapshotFiles} backed by a directory, for use by one thread. Slow operations (syncing, freeing a large file's
 * blocks) run on the thread pool.
 */
export class SnapshotDirectory implements SnapshotFiles {
  private readonly descriptors: FileDescriptors;
  private readonly directoryDescriptor: number;
  /** Files created since the last directory sync. */
  private readonly unnamed = new Set<string>();
  private readonly inFlight = new Set<Promise<void>>();
  private removals = 0;
  private closed = false;

  /** @param directory must exist and be used only by this process */
  constructor(private readonly directory: string) {
    this.descriptors = new FileDescriptors(directory, "r+");
    // Directory entries created just before a crash may not be durable yet. Sync before relying on them.
    this.directoryDescriptor = openSync(directory, "r");
    syncOpenDirectory(this.directoryDescriptor);
  }

  /** Finishes the previous process's deletions. Call it from one thread at startup. */
  sweep(): void {
    for (const name of readdirSync(this.directory))
      if (name.endsWith(DELETED_SUFFIX)) unlinkSync(join(this.directory, name));
  }

  list(): string[] {
    return readdirSync(this.directory).filter((name) => !name.endsWith(DELETED_SUFFIX));
  }

  size(name: string): number {
    return statSync(join(this.directory, name)).size;
  }

  read(name: string, offset: number, length: number): Uint8Array {
    return this.descriptors.read(name, offset, length);
  }

  create(name: string): void {
    assert(!this.closed, "snapshot directory used after close");
    this.descriptors.forget(name);
    this.descriptors.set(name, this.descriptors.open(join(this.directory, name), "w+"));
    this.unnamed.add(name);
  }

  write(name: string, offset: number, bytes: Uint8Array): void {
    this.descriptors.write(name, offset, bytes);
  }

  /** Opens its own descriptor, because the cached one may be closed and its number reused during the sync. */
  sync(name: string, done: Done): void {
    const isUnnamed = this.unnamed.has(name);
    const finish = this.begin(done);
    open(join(this.directory, name), "r+", (openError, descriptor) => {
      if (openError !== null) {
        finish(openError);
        return;
      }
      fdatasync(descriptor, (error) => {
        close(descriptor);
        if (error !== null || !isUnnamed) {
          finish(error);
          return;
        }
        this.unnamed.delete(name);
        this.syncDirectory(finish);
      });
    });
  }

  rename(from: string, to: string, done: Done): void {
    const finish = this.begin(done);
    // Windows does not replace a file that is open.
    this.descriptors.forget(to);
    rename(join(this.directory, from), join(this.directory, to), (error) => {
      // Forget both cached descriptors, because they refer to the files that had these names before the rename.
      this.descriptors.forget(from);
      this.descriptors.forget(to);
      this.unnamed.delete(from);
      if (error === null) this.syncDirectory(finish);
      else finish(error);
    });
  }

  remove(name: string, done: Done): void {
    const gone = join(this.directory, `${name}.${++this.removals}${DELETED_SUFFIX}`);
    this.descriptors.forget(name);
    this.unnamed.delete(name);
    const finish = this.begin(done);
    try {
      renameSync(join(this.directory, name), gone);
    } catch (error) {
      queueMicrotask(() => finish(asError(error)));
      return;
    }
    unlink(gone, finish);
  }

  /** Resolves when all operations in flight have finished. Their callbacks are not called. */
  async close(): Promise<void> {
    this.closed = true;
    this.descriptors.close();
    await Promise.all(this.inFlight);
    closeSync(this.directoryDescriptor);
  }

  private syncDirectory(finish: (error: Error | null) => void): void {
    syncOpenDirectoryOffLoop(this.directoryDescriptor, finish);
  }

  private begin(done: Done): (error: Error | null) => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.inFlight.add(promise);
    return (error) => {
      this.inFlight.delete(promise);
      resolve();
      if (!this.closed) done(error ?? undefined);
    };
  }
}
