import {
  closeSync,
  fsyncSync,
  lstatSync,
  openSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeSync,
} from "node:fs";
import { dirname, resolve } from "node:path";
import { StartError } from "../../../core/kernel/start-error.ts";
import { errorCode } from "../../../core/kernel/thrown.ts";
import { syncOpenDirectory } from "../platform.ts";

/** The suffix of files that are still being written. */
export const UNFINISHED = ".tmp";

/** Makes file creations, renames and removals in the directory durable. */
export function syncDirectory(path: string): void {
  withOpen(path, "r", syncOpenDirectory);
}

export function syncFile(path: string): void {
  withOpen(path, "r+", fsyncSync);
}

function withOpen(path: string, flags: "r" | "r+", use: (descriptor: number) => void): void {
  const descriptor = openSync(path, flags);
  try {
    use(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

/**
 * Atomically replaces the file's content. Durable on return. The file is synced before the rename, because a crash
 * could otherwise leave an empty file under the final name.
 */
export function writeFileDurably(given: string, text: string, mode = 0o600): void {
  const path = replaceableFile(given);
  const unfinished = unfinishedFile(path + UNFINISHED);
  const bytes = new TextEncoder().encode(text);
  const descriptor = openSync(unfinished, "w", mode);
  try {
    for (let at = 0; at < bytes.length;) at += writeSync(descriptor, bytes, at);
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
  renameSync(unfinished, path);
  syncDirectory(dirname(path));
}

/**
 * Returns the path to rename a new file to. It follows symbolic links, also to a missing file, so that they stay links.
 *
 * @throws {StartError} if something other than a regular file is there
 */
export function replaceableFile(path: string): string {
  // This throws for a loop of links, so the recursion ends.
  if (statSync(path, { throwIfNoEntry: false })?.isFile() === false) throw notRegular(path);
  if (lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() !== true) return path;
  return replaceableFile(resolve(realpathSync(dirname(path)), readlinkSync(path)));
}

/**
 * Deletes any leftover temporary file at `path`, which would otherwise keep its old permissions. Returns `path`.
 *
 * @throws {StartError}
 */
export function unfinishedFile(path: string): string {
  if (lstatSync(path, { throwIfNoEntry: false })?.isFile() === false) throw notRegular(path);
  rmSync(path, { force: true });
  return path;
}

function notRegular(path: string): StartError {
  return new StartError(`${path} is not a regular file, so it is not replaced: move it away, or choose another name.`);
}

/** @returns undefined when there is no such file */
export function readFileIfThere(path: string): string | undefined {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    if (errorCode(error) === "ENOENT") return undefined;
    throw error;
  }
}
