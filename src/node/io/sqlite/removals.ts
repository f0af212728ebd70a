/**
 * Deletes the databases of shard snapshots, which a state machine may still be reading. Only Linux allows deleting an
 * open database. Elsewhere an empty file marks the database as removed, and it is deleted when its last connection
 * closes, or by the next process.
 *
 * Each thread counts only its own connections. That is enough, because the snapshot worker's databases are in use, and
 * the main thread removes only unused ones.
 */
import { existsSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { errorCode } from "../../../core/kernel/thrown.ts";
import { platform } from "../platform.ts";

const REMOVED = ".removed";
const FILES = ["", "-wal", "-shm"];

const connections = new Map<string, number>();

/** Call it with 1 after opening a database, and with -1 after closing it. */
export function countConnection(path: string, change: 1 | -1): void {
  const count = (connections.get(path) ?? 0) + change;
  if (count > 0) connections.set(path, count);
  else connections.delete(path);
  if (isRemoved(path)) deleteIfClosed(path);
}

export function removeEvenIfOpen(path: string): void {
  if (platform.canDeleteOpenDatabases) return deleteFiles(path, FILES);
  writeFileSync(path + REMOVED, "");
  deleteIfClosed(path);
}

/** Whether the database has been removed, although its files are still there. */
export function isRemoved(path: string): boolean {
  return !platform.canDeleteOpenDatabases && existsSync(path + REMOVED);
}

/** Deletes what an earlier process or attempt has left. Call it only on the main thread. */
export function finishRemovals(directory: string): void {
  if (platform.canDeleteOpenDatabases) return;
  for (const name of readdirSync(directory)) {
    if (name.endsWith(REMOVED)) deleteIfClosed(join(directory, name.slice(0, -REMOVED.length)));
  }
}

function deleteIfClosed(path: string): void {
  try {
    if (!connections.has(path)) deleteFiles(path, [...FILES, REMOVED]);
  } catch (error) {
    // On Windows, another program such as a virus scanner may have a file open.
    if (!["EBUSY", "EPERM"].includes(errorCode(error) ?? "")) throw error;
  }
}

function deleteFiles(path: string, suffixes: readonly string[]): void {
  for (const suffix of suffixes) rmSync(path + suffix, { force: true });
}
