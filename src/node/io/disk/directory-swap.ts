/**
 * Replaces the files of a data directory from within it, because the directory may be a mount point, and its parent
 * may be read-only. The caller holds the directory's lock.
 *
 * `VERSION` leaves first and arrives last, so no node starts on a mixture. While it is missing, {@link settleSwap} can
 * put every old file back.
 */
import { copyFileSync, existsSync, readdirSync, renameSync, rmdirSync, rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Steps } from "../../../core/kernel/steps.ts";
import { errorCode } from "../../../core/kernel/thrown.ts";
import { makeDirectory, NODE_FOLDERS, RECOVERING, UNFINISHED_MARK } from "./data-directory.ts";
import { syncDirectory, syncFile } from "./durable-file.ts";

const VERSION = "VERSION";
/** The name of the old files' folder once the swap is over. */
const KEPT = "before-recovery";
/** The suffix of a file that is being copied to another file system. */
const PARTIAL = ".copying";
/**
 * `moveNodeFiles` skips these: the lock and pid files stay in place, and `VERSION` and `UNFINISHED_MARK` are moved
 * separately.
 */
const STAYING = new Set(["lock", "lock-journal", "pid", VERSION, UNFINISHED_MARK]);

/** Where the new files are built. */
export function stagingOf(path: string): string {
  return join(path, RECOVERING, "new");
}

/** Holds the old files while they move. */
function leavingOf(path: string): string {
  return join(path, RECOVERING, "leaving");
}

/**
 * The folder that holds the old files once all of them have been moved out. While this folder exists, the node's files
 * in the data directory are all new ones.
 */
function leftOf(path: string): string {
  return join(path, RECOVERING, "left");
}

/**
 * Exchanges the directory's files for the complete new set in {@link stagingOf}. Each step is durable, and is a point
 * at which the process may die.
 *
 * @returns the folder with the old files
 */
export function* swapIn(path: string): Steps<string> {
  const staging = stagingOf(path);
  const leaving = leavingOf(path);
  makeDirectory(leaving);
  yield;
  yield* move(join(path, VERSION), join(leaving, VERSION));
  yield* moveNodeFiles(path, leaving);
  yield* move(leaving, leftOf(path));
  yield* moveNodeFiles(staging, path);
  yield* move(join(staging, UNFINISHED_MARK), join(path, VERSION));
  const keptAt = keepOldFiles(path);
  yield;
  removeWork(path);
  return keptAt;
}

/** Undoes an interrupted swap, or tidies up after one that was complete. It can be interrupted too. */
export function* settleSwap(path: string): Steps<void> {
  if (!existsSync(join(path, RECOVERING))) return;
  const leaving = leavingOf(path);
  if (existsSync(leftOf(path)) && existsSync(join(path, VERSION))) keepOldFiles(path);
  if (existsSync(leftOf(path))) {
    yield* moveNodeFiles(path, stagingOf(path));
    yield* move(leftOf(path), leaving);
  }
  if (existsSync(join(leaving, VERSION))) {
    yield* moveNodeFiles(leaving, path);
    yield* move(join(leaving, VERSION), join(path, VERSION));
  }
  removeWork(path);
}

/** Removes the work folder. It deletes only new files, and throws if the folder still holds old ones. */
function removeWork(path: string): void {
  rmSync(stagingOf(path), { recursive: true, force: true });
  if (existsSync(leavingOf(path))) rmdirSync(leavingOf(path));
  rmdirSync(join(path, RECOVERING));
  syncDirectory(path);
}

/** Moves the old files beside the data directory if a rename can do that, and otherwise keeps them inside it. */
function keepOldFiles(path: string): string {
  let keptAt: string;
  try {
    keptAt = freeName(`${path}.${KEPT}`);
    renameSync(leftOf(path), keptAt);
  } catch (error) {
    if (errorCode(error) === undefined) throw error;
    keptAt = freeName(join(path, KEPT));
    renameSync(leftOf(path), keptAt);
  }
  syncDirectory(dirname(keptAt));
  syncDirectory(join(path, RECOVERING));
  return keptAt;
}

function freeName(path: string): string {
  for (let i = 1; ; i++) {
    const name = i === 1 ? path : `${path}-${i}`;
    if (!existsSync(name)) return name;
  }
}

/**
 * Moves the node's files and folders. Hidden files and other folders, such as the operator's keys or the files of an
 * earlier recovery, stay where they are.
 */
function* moveNodeFiles(from: string, to: string): Steps<void> {
  for (const entry of readdirSync(from, { withFileTypes: true })) {
    const { name } = entry;
    const isNodeFile = entry.isFile() && !STAYING.has(name) && !name.startsWith(".");
    if (NODE_FOLDERS.includes(name)) yield* moveFolder(join(from, name), join(to, name));
    else if (isNodeFile) yield* moveUnlessMounted(join(from, name), join(to, name));
  }
}

/**
 * Moves a file unless it is a mount point. A mounted file, such as a configuration, does not belong to the node and
 * cannot be renamed.
 */
function* moveUnlessMounted(from: string, to: string): Steps<void> {
  try {
    yield* move(from, to);
  } catch (error) {
    if (errorCode(error) !== "EBUSY") throw error;
  }
}

/** A folder that is a mount point itself cannot be renamed or replaced, so its content is copied and then deleted. */
function* moveFolder(from: string, to: string): Steps<void> {
  try {
    return yield* move(from, to);
  } catch (error) {
    if (!["EBUSY", "EXDEV", "ENOTEMPTY", "EEXIST"].includes(errorCode(error) ?? "")) throw error;
  }
  makeDirectory(to);
  for (const name of readdirSync(from).filter((each) => each !== "lost+found")) {
    if (statSync(join(from, name)).isDirectory()) yield* moveFolder(join(from, name), join(to, name));
    else yield* copyAndDelete(join(from, name), join(to, name));
  }
  try {
    rmdirSync(from);
  } catch (error) {
    if (!["EBUSY", "ENOTEMPTY"].includes(errorCode(error) ?? "")) throw error;
  }
}

function* copyAndDelete(from: string, to: string): Steps<void> {
  // Copy under a temporary name. If a partial copy had the final name, undoing the swap would overwrite the complete
  // file with it.
  if (!from.endsWith(PARTIAL)) {
    copyFileSync(from, to + PARTIAL);
    syncFile(to + PARTIAL);
    yield;
    yield* move(to + PARTIAL, to);
  }
  rmSync(from, { force: true });
  syncDirectory(dirname(from));
  yield;
}

function* move(from: string, to: string): Steps<void> {
  renameSync(from, to);
  syncDirectory(dirname(to));
  syncDirectory(dirname(from));
  yield;
}
