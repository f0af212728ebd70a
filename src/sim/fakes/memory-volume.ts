import { assert } from "../../core/kernel/assert.ts";
import type { Volume } from "../../core/wal/volume.ts";
import { StrayReads } from "../faults/stray-reads.ts";
import { MemoryDevice, type MemoryDeviceOptions } from "./memory-device.ts";

/** The error of a full disk. */
export const NO_ROOM: Error = Object.assign(new Error("no room on the simulated disk"), { code: "ENOSPC" });

/** The unit of atomic writes. */
export const SECTOR_BYTES = 512;

export interface MemoryFile {
  /** The bytes that survive a power cut. */
  durable: Uint8Array;
  /** The bytes that the process reads. */
  cache: Uint8Array;
  /** Sectors written and not yet synced. */
  readonly dirty: Set<number>;
}

type Done = (error?: Error) => void;

/**
 * Deterministic in-memory files with a page cache (rule D5). A process crash keeps the cache. A power cut keeps or
 * loses each unsynced sector independently.
 *
 * Discard the log that used the volume after a crash; its pending I/O never completes.
 */
export class MemoryVolume extends MemoryDevice implements Volume {
  private readonly files = new Map<string, MemoryFile>();
  /** Files removed since the last directory sync. A power cut may bring them back. */
  private readonly removed = new Map<string, MemoryFile>();
  private createFailure: Error | undefined;
  /** Whether overwrites need free space too, as on btrfs or ZFS. */
  copiesOnWrite = false;
  /** This counter and the following ones cover the volume's whole life. */
  writes = 0;
  syncs = 0;
  powerCuts = 0;
  readonly strayReads = new StrayReads();

  list(): string[] {
    return [...this.files.keys()];
  }

  size(name: string): number {
    return this.file(name).cache.length;
  }

  read(name: string, offset: number, length: number): Uint8Array {
    return this.strayReads.read(name, this.file(name).cache, offset, length);
  }

  write(name: string, offset: number, bytes: Uint8Array): void {
    const file = this.file(name);
    assert(offset >= 0 && offset + bytes.length <= file.cache.length, "a write stays within the file");
    const isFull = this.copiesOnWrite && this.roomBytes < bytes.length;
    // A full disk writes the first sector and then fails.
    this.store(file, offset, isFull ? bytes.subarray(0, SECTOR_BYTES) : bytes);
    if (isFull) throw NO_ROOM;
  }

  private store(file: MemoryFile, offset: number, bytes: Uint8Array): void {
    file.cache.set(bytes, offset);
    this.writes++;
    if (bytes.length === 0) return;
    const last = Math.floor((offset + bytes.length - 1) / SECTOR_BYTES);
    for (let sector = Math.floor(offset / SECTOR_BYTES); sector <= last; sector++) file.dirty.add(sector);
  }

  sync(name: string, done: Done): void {
    const sectors = [...this.file(name).dirty];
    this.begin(() => this.completeSync(name, sectors, done));
  }

  create(name: string, size: number, done: Done): void {
    assert(!this.files.has(name), "a file is created once");
    const despiteCrash = (): void => {
      if (size <= this.roomBytes) this.addFile(name, size);
    };
    this.begin(() => this.completeCreate(name, size, done), despiteCrash);
  }

  remove(name: string, done: Done): void {
    const despiteCrash = (): void => this.completeRemove(name, () => {});
    this.begin(() => this.completeRemove(name, done), despiteCrash);
  }

  /** Whether every written sector is synced. */
  get isDurable(): boolean {
    return [...this.files.values()].every(({ dirty }) => dirty.size === 0);
  }

  /** `kill -9`: the page cache survives. A file being created may or may not exist. */
  crashProcess(random: () => number): void {
    this.dropPending(random);
  }

  /** Keeps or loses each unsynced sector, and each file being created, independently. */
  crashPower(random: () => number): void {
    this.powerCuts++;
    for (const [name, file] of this.removed) if (random() < 0.5) this.bringBack(name, file);
    this.removed.clear();
    for (const file of this.files.values()) {
      for (const sector of file.dirty) if (random() < 0.5) store(file, sector);
      this.forgetCache(file);
    }
    this.dropPending(random);
  }

  failNextCreate(error: Error): void {
    this.createFailure = error;
  }

  /** Flips a bit, both on disk and in the cache. */
  flipBit(name: string, bit: number): void {
    const file = this.file(name);
    for (const bytes of [file.durable, file.cache]) {
      const at = bit >>> 3;
      bytes[at] = (bytes[at] ?? 0) ^ (1 << (bit & 7));
    }
  }

  /** Corrupts the file, both on disk and in the cache. */
  damage(name: string, offset: number, bytes: Uint8Array): void {
    const file = this.file(name);
    file.durable.set(bytes, offset);
    file.cache.set(bytes, offset);
  }

  /** Truncates the file durably. */
  cut(name: string, size: number): void {
    const { durable, cache } = this.file(name);
    this.files.set(name, { durable: durable.slice(0, size), cache: cache.slice(0, size), dirty: new Set() });
  }

  /** Deletes the file durably. */
  lose(name: string): void {
    this.files.delete(name);
  }

  /** Copies the files, but not the pending I/O. */
  clone(options: MemoryDeviceOptions = {}): MemoryVolume {
    const copy = new MemoryVolume(options);
    for (const [name, { durable, cache, dirty }] of this.files) {
      copy.files.set(name, { durable: durable.slice(), cache: cache.slice(), dirty: new Set(dirty) });
    }
    return copy;
  }

  private completeCreate(name: string, size: number, done: Done): void {
    const failure = this.createFailure ?? (size > this.roomBytes ? NO_ROOM : undefined);
    this.createFailure = undefined;
    if (failure === undefined) this.addFile(name, size);
    // Creating a file syncs the directory.
    if (failure === undefined) this.removed.clear();
    done(failure);
  }

  private completeRemove(name: string, done: Done): void {
    this.removed.set(name, this.file(name));
    this.roomBytes += this.size(name);
    this.files.delete(name);
    done();
  }

  private bringBack(name: string, file: MemoryFile): void {
    this.roomBytes -= file.cache.length;
    this.files.set(name, file);
  }

  /**
   * A sync fails as on Linux: the pages are marked clean without reaching the disk, and a process that reopens the file
   * reads them from the cache (Rebello et al., "Can Applications Recover from fsync Failures?", 2020).
   */
  private completeSync(name: string, sectors: readonly number[], done: Done): void {
    const file = this.file(name);
    const failure = this.takeSyncFailure();
    this.syncs++;
    for (const sector of sectors) {
      if (failure === undefined) store(file, sector);
      file.dirty.delete(sector);
    }
    done(failure);
  }

  private addFile(name: string, size: number): void {
    this.roomBytes -= size;
    this.files.set(name, { durable: new Uint8Array(size), cache: new Uint8Array(size), dirty: new Set() });
  }

  private forgetCache(file: MemoryFile): void {
    file.cache.set(file.durable);
    file.dirty.clear();
  }

  private dropPending(random: () => number): void {
    this.strayReads.disarm();
    for (const { despiteCrash } of this.forgetPending()) {
      if (despiteCrash !== undefined && random() < 0.5) despiteCrash();
    }
    this.createFailure = undefined;
  }

  private file(name: string): MemoryFile {
    const file = this.files.get(name);
    assert(file !== undefined, `the file ${name} exists`);
    return file;
  }
}

function store(file: MemoryFile, sector: number): void {
  const start = sector * SECTOR_BYTES;
  file.durable.set(file.cache.subarray(start, start + SECTOR_BYTES), start);
}
