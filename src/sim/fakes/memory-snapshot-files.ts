import { assert } from "../../core/kernel/assert.ts";
import type { SnapshotFiles } from "../../core/wal/snapshot-files.ts";
import { type MemoryFile, NO_ROOM, SECTOR_BYTES } from "./memory-volume.ts";
import { StrayReads } from "../faults/stray-reads.ts";
import { MemoryDevice } from "./memory-device.ts";

/** An unsynced directory change. */
type Change =
  | { readonly type: "create"; readonly name: string; readonly file: MemoryFile }
  | { readonly type: "rename"; readonly from: string; readonly to: string; readonly file: MemoryFile }
  | { readonly type: "remove"; readonly name: string };

type Done = (error?: Error) => void;

/**
 * Deterministic in-memory files that can grow and be renamed, with a page cache as in `MemoryVolume`. A power cut keeps
 * or loses each unsynced sector and each unsynced directory change independently.
 */
export class MemorySnapshotFiles extends MemoryDevice implements SnapshotFiles {
  /** The directory as the process sees it. `durableNames` is its last synced state. */
  private names = new Map<string, MemoryFile>();
  private durableNames = new Map<string, MemoryFile>();
  private changes: Change[] = [];
  readonly strayReads = new StrayReads();

  list(): string[] {
    return [...this.names.keys()];
  }

  size(name: string): number {
    return this.file(name).cache.length;
  }

  read(name: string, offset: number, length: number): Uint8Array {
    return this.strayReads.read(name, this.file(name).cache, offset, length);
  }

  create(name: string): void {
    const file: MemoryFile = { durable: new Uint8Array(0), cache: new Uint8Array(0), dirty: new Set() };
    this.names.set(name, file);
    this.changes.push({ type: "create", name, file });
  }

  write(name: string, offset: number, bytes: Uint8Array): void {
    const file = this.file(name);
    const growth = Math.max(0, offset + bytes.length - file.cache.length);
    if (growth > this.roomBytes) throw NO_ROOM;
    this.roomBytes -= growth;
    if (growth > 0) file.cache = grown(file.cache, offset + bytes.length);
    file.cache.set(bytes, offset);
    const last = Math.floor((offset + bytes.length - 1) / SECTOR_BYTES);
    for (let sector = Math.floor(offset / SECTOR_BYTES); sector <= last; sector++) file.dirty.add(sector);
  }

  sync(name: string, done: Done): void {
    const file = this.names.get(name);
    const sectors = [...(file?.dirty ?? [])];
    this.begin(() => {
      const failure = this.takeSyncFailure() ?? (file === undefined ? new Error("ENOENT") : undefined);
      if (failure === undefined && file !== undefined) {
        for (const sector of sectors) store(file, sector);
        this.syncDirectory();
      }
      done(failure);
    });
  }

  rename(from: string, to: string, done: Done): void {
    const file = this.file(from);
    this.names.delete(from);
    this.names.set(to, file);
    this.changes.push({ type: "rename", from, to, file });
    this.begin(() => {
      this.syncDirectory();
      done();
    });
  }

  remove(name: string, done: Done): void {
    const size = this.names.get(name)?.cache.length ?? 0;
    this.names.delete(name);
    this.changes.push({ type: "remove", name });
    this.begin(() => {
      this.roomBytes += size;
      done();
    });
  }

  /**
   * `kill -9`: the page cache survives. Also syncs the directory, as `SnapshotDirectory` does at startup, so a name
   * that the next process has seen cannot disappear (rule D5).
   */
  crashProcess(): void {
    this.forgetPending();
    this.strayReads.disarm();
    this.syncDirectory();
  }

  crashPower(random: () => number): void {
    this.forgetPending();
    this.strayReads.disarm();
    const files = new Set([...this.names.values(), ...this.durableNames.values()]);
    for (const file of files) {
      for (const sector of file.dirty) if (random() < 0.5) store(file, sector);
      file.dirty.clear();
      file.cache = file.durable.slice();
    }
    for (const change of this.changes) if (random() < 0.5) apply(this.durableNames, change);
    this.changes = [];
    this.names = new Map(this.durableNames);
  }

  /** The files whose name and content survive any power cut. */
  *durableFiles(): Generator<readonly [name: string, bytes: Uint8Array]> {
    for (const [name, file] of this.durableNames) {
      if (this.names.get(name) === file && file.dirty.size === 0) yield [name, file.durable];
    }
  }

  /** Corrupts the file, both on disk and in the cache. */
  damage(name: string, offset: number, bytes: Uint8Array): void {
    const file = this.file(name);
    // The range may exist only in the cache so far.
    if (offset + bytes.length <= file.durable.length) file.durable.set(bytes, offset);
    file.cache.set(bytes, offset);
  }

  private syncDirectory(): void {
    this.durableNames = new Map(this.names);
    this.changes = [];
  }

  private file(name: string): MemoryFile {
    const file = this.names.get(name);
    assert(file !== undefined, `the file ${name} exists`);
    return file;
  }
}

function apply(names: Map<string, MemoryFile>, change: Change): void {
  if (change.type === "create") names.set(change.name, change.file);
  else if (change.type === "remove") names.delete(change.name);
  else {
    names.delete(change.from);
    names.set(change.to, change.file);
  }
}

function store(file: MemoryFile, sector: number): void {
  const start = sector * SECTOR_BYTES;
  const bytes = file.cache.subarray(start, start + SECTOR_BYTES);
  if (start + bytes.length > file.durable.length) file.durable = grown(file.durable, start + bytes.length);
  file.durable.set(bytes, start);
  file.dirty.delete(sector);
}

function grown(bytes: Uint8Array, size: number): Uint8Array {
  const larger = new Uint8Array(size);
  larger.set(bytes);
  return larger;
}
