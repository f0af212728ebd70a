import {
  close,
  closeSync,
  fdatasync,
  fdatasyncSync,
  fstatSync,
  fsync,
  openSync,
  readdirSync,
  rename,
  statfs,
  unlink,
  unlinkSync,
  write,
} from "node:fs";
import { join } from "node:path";
import { assert } from "../../../core/kernel/assert.ts";
import { asError } from "../../../core/kernel/thrown.ts";
import { isNoRoom } from "../../../core/wal/errors.ts";
import type { Volume } from "../../../core/wal/volume.ts";
import { copiesOnWrite, overwriteInPlace } from "./copy-on-write.ts";
import { UNFINISHED } from "./durable-file.ts";
import { toDiskSpace } from "./disk-space.ts";
import { FileDescriptors } from "./file-descriptors.ts";
import type { SyncPlacement } from "./sync-placement.ts";
import { syncOpenDirectory } from "../platform.ts";

const ZEROS = new Uint8Array(256 * 1024);
/**
 * A new segment is zeroed and synced in pieces of this size. The log's own syncs queue behind these writes, so syncing
 * a whole segment at once would stall the event loop.
 */
const MAX_UNSYNCED_ZEROS = 2 * 1024 * 1024;

/**
 * The free space that a copy-on-write file system must have. There, overwriting a preallocated segment needs new
 * blocks.
 */
const SPARE_BYTES = 32 * 1024 * 1024;
/** The interval between checks of free space. */
const SPACE_CHECK_MS = 250;
/** A sync in the thread pool counts as hung after this long. */
const HUNG_SYNC_MS = 500;

export interface FileVolumeOptions {
  /** Whether overwrites need new space. Detected from the file system by default. */
  readonly copiesOnWrite?: boolean;
  /** Chooses between the event loop and the thread pool for each sync. If absent, every sync runs on the event loop. */
  readonly placement?: SyncPlacement;
  /** Called with the duration of each fdatasync. */
  readonly onSynced?: (durationMs: number) => void;
}

type Done = (error?: Error) => void;
/** Receives either an error or the file's descriptor. */
type Created = (error: Error | undefined, descriptor?: number) => void;

const ABANDONED = new Error("the volume was closed");

/**
 * A {@link Volume} backed by a directory.
 *
 * `write` only reaches the page cache, and runs on the main thread. `sync` runs where its {@link SyncPlacement} says.
 * `create` is asynchronous.
 */
export class FileVolume implements Volume {
  private readonly descriptors: FileDescriptors;
  private readonly directoryDescriptor: number;
  private readonly inFlight = new Set<Promise<void>>();
  private failure: Error | undefined;
  private closed = false;
  private readonly copiesOnWrite: boolean;
  private lastShortage: Error | undefined;
  private checkedAtMs = Number.NEGATIVE_INFINITY;

  /** @param directory must exist and be used only by this process */
  constructor(
    private readonly directory: string,
    private readonly options: FileVolumeOptions = {},
  ) {
    this.descriptors = new FileDescriptors(directory, "r+");
    // Directory entries created just before a crash may not be durable yet.
    for (const name of readdirSync(directory)) if (name.endsWith(UNFINISHED)) unlinkSync(join(directory, name));
    this.directoryDescriptor = openSync(directory, "r");
    syncOpenDirectory(this.directoryDescriptor);
    this.copiesOnWrite = options.copiesOnWrite ?? copiesOnWrite(directory);
  }

  /**
   * The error if a copy-on-write file system is short of space. It is cached, because the engine reads it in every
   * turn.
   */
  get shortage(): Error | undefined {
    if (!this.copiesOnWrite) return undefined;
    const nowMs = performance.now();
    if (nowMs - this.checkedAtMs >= SPACE_CHECK_MS) {
      this.checkedAtMs = nowMs;
      requireRoom(this.directory, SPARE_BYTES, (error) => (this.lastShortage = error));
    }
    return this.lastShortage;
  }

  list(): string[] {
    return readdirSync(this.directory).filter((name) => !name.endsWith(UNFINISHED));
  }

  size(name: string): number {
    return fstatSync(this.descriptors.get(name)).size;
  }

  read(name: string, offset: number, length: number, into?: Uint8Array): Uint8Array {
    const size = Math.max(0, Math.min(length, this.size(name) - offset));
    const bytes = this.descriptors.read(name, offset, size, into);
    assert(bytes.length === size, "file shrank while it was being read");
    return bytes;
  }

  write(name: string, offset: number, bytes: Uint8Array): void {
    this.descriptors.write(name, offset, bytes);
  }

  /** Never retries a failed fdatasync: the retry would succeed although the data may be lost (rule D9). */
  sync(name: string, done: Done): void {
    const { placement, onSynced } = this.options;
    const started = performance.now();
    const finish = (error: Error | null): void => {
      this.failure ??= error ?? undefined;
      if (this.failure !== undefined) return done(this.failure);
      const durationMs = performance.now() - started;
      const diskMs = placement?.record(durationMs) ?? durationMs;
      onSynced?.(diskMs);
      done();
    };
    if (this.failure !== undefined) return done(this.failure);
    try {
      if (placement?.isOffLoop === true && this.descriptors.busy === undefined) return this.syncOffLoop(name, finish);
      fdatasyncSync(this.descriptors.get(name));
    } catch (error) {
      return finish(asError(error));
    }
    finish(null);
  }

  private syncOffLoop(name: string, finish: (error: Error | null) => void): void {
    const descriptor = this.descriptors.get(name);
    const { promise, resolve } = Promise.withResolvers<void>();
    this.inFlight.add(promise);
    this.descriptors.busy = descriptor;
    const timer = setTimeout(() => this.blockOnDisk(descriptor), HUNG_SYNC_MS);
    fdatasync(descriptor, (error) => {
      clearTimeout(timer);
      this.descriptors.busy = undefined;
      this.inFlight.delete(promise);
      resolve();
      if (this.closed) closeSync(descriptor);
      else finish(error);
    });
  }

  /**
   * Makes the loop wait for a hung disk, so that the peers elect another leader. Otherwise the leader would keep
   * sending heartbeats while it applies nothing, answers no request and proposes no expiry.
   */
  private blockOnDisk(descriptor: number): void {
    if (this.closed) return;
    try {
      fdatasyncSync(descriptor);
    } catch (error) {
      // The kernel may report the error to only one of the two syncs.
      this.failure ??= asError(error);
    }
  }

  create(name: string, size: number, done: Done): void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.inFlight.add(promise);
    const isAbandoned = (): boolean => this.closed;
    const path = join(this.directory, name);
    const open = (unfinished: string): number => {
      const descriptor = this.descriptors.open(unfinished, "w+");
      if (this.copiesOnWrite) overwriteInPlace(descriptor);
      return descriptor;
    };
    const finish: Created = (error, descriptor) => {
      this.inFlight.delete(promise);
      resolve();
      if (this.closed) {
        if (descriptor !== undefined) closeSync(descriptor);
      } else if (descriptor === undefined) done(error);
      else this.created(name, descriptor, done);
    };
    const failed = (error: Error): void => {
      this.failure ??= error;
    };
    requireRoom(this.directory, size, (error) => {
      if (error !== undefined || this.closed) finish(error ?? ABANDONED);
      else createZeroed(path, size, { open, isAbandoned, failed }, finish);
    });
  }

  /** Runs on the thread pool, because freeing a large file's blocks is slow. */
  remove(name: string, done: Done): void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.inFlight.add(promise);
    this.descriptors.forget(name);
    unlink(join(this.directory, name), (error) => {
      this.inFlight.delete(promise);
      resolve();
      if (!this.closed) done(error ?? undefined);
    });
  }

  /** Keeps the descriptor open, because none may be available when the file is needed. */
  private created(name: string, descriptor: number, done: Done): void {
    this.descriptors.set(name, descriptor);
    try {
      syncOpenDirectory(this.directoryDescriptor);
    } catch (error) {
      const failure = asError(error);
      this.failure ??= failure;
      done(failure);
      return;
    }
    done();
  }

  /** Resolves when all operations in flight have finished. Their callbacks are not called. */
  async close(): Promise<void> {
    this.closed = true;
    this.descriptors.close();
    closeSync(this.directoryDescriptor);
    await Promise.all(this.inFlight);
  }
}

/**
 * Checks free space before writing, so retries do not repeatedly fill a nearly full disk that other programs share.
 * Limits that statfs does not report, such as quotas, show up as write errors.
 */
function requireRoom(directory: string, size: number, done: (error: Error | undefined) => void): void {
  statfs(directory, (error, found) => {
    const isShort = error === null && (toDiskSpace(found)?.freeBytes ?? Infinity) < size;
    if (!isShort) done(undefined);
    else done(Object.assign(new Error(`ENOSPC: no space for ${size} bytes in ${directory}`), { code: "ENOSPC" }));
  });
}

interface Creation {
  open(path: string): number;
  isAbandoned(): boolean;
  /** Reports an fsync error other than lack of space. The disk can no longer be trusted (rule D9). */
  failed(error: Error): void;
}

/**
 * Creates a file by writing zeros rather than as a sparse file. A later flush then needs no allocation or journaling,
 * and a full disk fails here instead of during the flush.
 */
function createZeroed(path: string, size: number, creation: Creation, done: Created): void {
  const isAbandoned = (): boolean => creation.isAbandoned();
  const unfinished = path + UNFINISHED;
  let descriptor: number;
  try {
    descriptor = creation.open(unfinished);
  } catch (error) {
    queueMicrotask(() => done(asError(error)));
    return;
  }
  const fail = (error: Error): void => close(descriptor, () => unlink(unfinished, () => done(error)));
  const finish = (error: Error | null): void => {
    const failure = error ?? (isAbandoned() ? ABANDONED : undefined);
    if (failure !== undefined) fail(failure);
    else rename(unfinished, path, (renameError) => (renameError ? fail(renameError) : done(undefined, descriptor)));
  };
  const fillFrom = (at: number): void => {
    const end = Math.min(size, at + MAX_UNSYNCED_ZEROS);
    writeZeros(descriptor, at, end, isAbandoned, (error) => {
      if (error !== null) return finish(error);
      fsync(descriptor, (failure) => {
        if (failure !== null && !isNoRoom(failure)) creation.failed(failure);
        if (failure === null && end < size) fillFrom(end);
        else finish(failure);
      });
    });
  };
  fillFrom(0);
}

function writeZeros(
  descriptor: number,
  at: number,
  end: number,
  isAbandoned: () => boolean,
  done: (error: Error | null) => void,
): void {
  if (at === end || isAbandoned()) {
    done(isAbandoned() ? ABANDONED : null);
    return;
  }
  write(descriptor, ZEROS, 0, Math.min(ZEROS.length, end - at), at, (error, written) => {
    if (error !== null) done(error);
    else writeZeros(descriptor, at + written, end, isAbandoned, done);
  });
}
