import { existsSync, readdirSync, renameSync, rmdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { StartError } from "../../../core/kernel/start-error.ts";
import {
  LEDGER_FILE,
  LOG,
  makeDirectory,
  RECOVERING,
  refuseDirectory,
  RESTORED_AUDIT,
  SNAPSHOTS,
  UNFINISHED_MARK,
  UNUSED_MARK,
} from "./data-directory.ts";
import {
  decodeIdentity,
  type DirectoryIdentity,
  IDENTITY_FILE,
  rewriteIdentity,
  VERSION_TEXT,
} from "./directory-identity.ts";
import { type DirectoryLock, lockDirectory } from "./directory-lock.ts";
import { readFileIfThere, syncDirectory, UNFINISHED, writeFileDurably } from "./durable-file.ts";
import { platform } from "../platform.ts";

/**
 * Files that remain if creation was interrupted before the file `unfinished` was written, or if a first start was
 * refused.
 */
const BEFORE_MARK = new Set(["lock", "lock-journal", "pid", UNFINISHED_MARK + UNFINISHED, UNUSED_MARK]);

/**
 * A data directory being built from existing state by `restore` or `recover`. It contains a marker file until it is
 * complete; the marker is then atomically renamed to `VERSION`. No node starts on partial state, and an interrupted
 * command can be run again.
 */
export class NewDataDirectory {
  readonly logDirectory: string;
  readonly snapshotDirectory: string;
  private readonly lock: DirectoryLock;
  private readonly isCreated: boolean;

  /**
   * Creates the directory, or reuses an empty or unfinished one.
   *
   * @throws {StartError} if it contains other files or another process holds its lock
   */
  constructor(readonly path: string) {
    this.isCreated = !existsSync(path);
    this.lock = lockFree(path);
    try {
      // Check again under the lock.
      requireFree(path);
      const mark = join(path, UNFINISHED_MARK);
      if (!existsSync(mark)) writeFileDurably(mark, VERSION_TEXT);
      removeOurs(path);
      this.logDirectory = join(path, LOG);
      this.snapshotDirectory = join(path, SNAPSHOTS);
      makeDirectory(this.logDirectory);
      makeDirectory(this.snapshotDirectory);
    } catch (error) {
      this.lock.release();
      throw refuseDirectory(path, error);
    }
  }

  /** Writes the identity, making {@link isSealed} true. All other files must already be durable. */
  seal(identity: DirectoryIdentity): void {
    rewriteIdentity(this.path, identity);
  }

  /** Makes the directory usable by a node. */
  finish(): void {
    finishDirectory(this.path);
  }

  /** Removes what was written, and releases the lock. */
  discard(): void {
    const { path } = this;
    try {
      removeOurs(path);
      if (!platform.canDeleteHeldLocks) this.close();
      for (const name of [UNFINISHED_MARK, ...BEFORE_MARK]) rmSync(join(path, name), { force: true });
    } finally {
      this.close();
    }
    if (this.isCreated && readdirSync(path).length === 0) rmdirSync(path);
  }

  /** Releases the lock. An unfinished directory stays unfinished. */
  close(): void {
    this.lock.release();
  }
}

function removeOurs(path: string): void {
  // Remove the identity first, because its presence means that all other files are complete.
  rmSync(join(path, IDENTITY_FILE), { force: true });
  syncDirectory(path);
  for (const name of readdirSync(path)) if (isOurs(name)) rmSync(join(path, name), { recursive: true });
}

function lockFree(path: string): DirectoryLock {
  requireFree(path);
  try {
    makeDirectory(path);
    return lockDirectory(path);
  } catch (error) {
    throw refuseDirectory(path, error);
  }
}

export function finishDirectory(path: string): void {
  renameSync(join(path, UNFINISHED_MARK), join(path, "VERSION"));
  syncDirectory(path);
}

/** Whether the directory is complete except for {@link finishDirectory}. */
export function isSealed(path: string): boolean {
  return existsSync(join(path, UNFINISHED_MARK)) && existsSync(join(path, IDENTITY_FILE));
}

/** @throws {StartError} if the directory contains files that must not be overwritten */
export function requireFree(path: string): void {
  if (!existsSync(path)) return;
  let names: string[];
  try {
    names = readdirSync(path);
  } catch (error) {
    throw refuseDirectory(path, error);
  }
  if (!names.includes("VERSION") && names.includes(UNFINISHED_MARK)) return;
  if (!names.includes("VERSION") && names.includes(RECOVERING)) {
    throw new StartError(
      `The directory ${path} holds an interrupted recovery and was left unchanged: run "mufakat recover" again, or choose another --data.`,
    );
  }
  const found = names.find((name) => !name.startsWith(".") && name !== "lost+found" && !BEFORE_MARK.has(name));
  if (found === undefined) return;
  const owner = names.includes("VERSION") ? ownerOf(path) : `is not empty (it has ${found})`;
  throw new StartError(`The directory ${path} ${owner} and was left unchanged: choose another --data or move it away.`);
}

function ownerOf(path: string): string {
  const identity = decodeIdentity(readFileIfThere(join(path, IDENTITY_FILE)) ?? "");
  if (identity === undefined) return "holds the data of a node";
  return `holds the data of node "${identity.nodeId}" of cluster "${identity.clusterName}"`;
}

/** Whether the file is left over from an interrupted attempt. The file `unfinished` and the lock files do not count. */
function isOurs(name: string): boolean {
  const finished = name.endsWith(UNFINISHED) ? name.slice(0, -UNFINISHED.length) : name;
  return (
    [LOG, SNAPSHOTS, RESTORED_AUDIT, IDENTITY_FILE, UNUSED_MARK].includes(finished) ||
    name.startsWith(LEDGER_FILE) ||
    name === UNFINISHED_MARK + UNFINISHED
  );
}
