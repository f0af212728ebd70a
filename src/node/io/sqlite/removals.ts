/**
 * Deletes checkpoint databases, which a state may still be reading. Windows refuses that, so there an empty file marks the
 * database as removed, and {@link finishRemovals} deletes it after its last connection has closed.
 */
import { existsSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { errorCode } from "../../../core/kernel/thrown.ts";
import { platform } from "../platform.ts";

const REMOVED = ".removed";
const FILES = ["", "-wal", "-shm"];

export function removeEvenIfOpen(directory: string, name: string): void {
  const path = join(directory, name);
  if (platform.canDeleteOpenDatabases) return deleteFiles(path, FILES);
  writeFileSync(path + REMOVED, "");
  finishRemovals(directory);
}

/** Whether the database has been removed, although its files are still there. */
export function isRemoved(directory: string, name: string): boolean {
  return !platform.canDeleteOpenDatabases && existsSync(join(directory, name + REMOVED));
}

export function finishRemovals(directory: string): void {
  if (platform.canDeleteOpenDatabases) return;
  for (const mark of readdirSync(directory).filter((name) => name.endsWith(REMOVED))) {
    try {
      deleteFiles(join(directory, mark.slice(0, -REMOVED.length)), [...FILES, REMOVED]);
    } catch (error) {
      // EPERM means that another thread is deleting the same file.
      if (!["EBUSY", "EPERM"].includes(errorCode(error) ?? "")) throw error;
    }
  }
}

function deleteFiles(path: string, suffixes: readonly string[]): void {
  for (const suffix of suffixes) rmSync(path + suffix, { force: true });
}
