import { existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import type { SnapshotFiles } from "../../../core/wal/snapshot-files.ts";
import { FileDescriptors } from "./file-descriptors.ts";

/**
 * Read-only access to a directory of segments or snapshots. Unlike `FileVolume`, it does not delete the unfinished
 * files of a crash or of another thread.
 */
export class DirectoryReads implements Pick<SnapshotFiles, "list" | "size" | "read" | "remove"> {
  private readonly descriptors: FileDescriptors;

  constructor(private readonly directory: string) {
    this.descriptors = new FileDescriptors(directory, "r");
  }

  /** The snapshot directory may not exist. */
  list(): string[] {
    return existsSync(this.directory) ? readdirSync(this.directory) : [];
  }

  size(name: string): number {
    return statSync(join(this.directory, name)).size;
  }

  read(name: string, offset: number, length: number): Uint8Array {
    return this.descriptors.read(name, offset, length);
  }

  remove(_name: string, done: (error?: Error) => void): void {
    done();
  }

  close(): void {
    this.descriptors.close();
  }
}
