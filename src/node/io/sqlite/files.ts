import { constants, Database, type SQLiteError } from "bun:sqlite";
import {
  accessSync,
  closeSync,
  constants as fileConstants,
  existsSync,
  openSync,
  statSync,
  unlinkSync,
  writeSync,
} from "node:fs";
import { dirname } from "node:path";
import { pathToFileURL } from "node:url";
import { errorCode } from "../../../core/kernel/thrown.ts";
import { UNFINISHED } from "../disk/durable-file.ts";
import { platform } from "../platform.ts";

const VFS = platform.exclusiveVfs === undefined ? "" : `?vfs=${platform.exclusiveVfs}`;

/** Opens or creates a database for exclusive use by this process. */
export function openDatabaseFile(path: string): Database {
  const flags = constants.SQLITE_OPEN_READWRITE | constants.SQLITE_OPEN_CREATE | constants.SQLITE_OPEN_URI;
  const database = new Database(`${pathToFileURL(path).href}${VFS}`, flags);
  try {
    // The container image has no temporary directory.
    database.run("PRAGMA temp_store = MEMORY");
    // Keep the WAL file on close: a disk without free inodes could not recreate it.
    if (VFS !== "") database.fileControl(constants.SQLITE_FCNTL_PERSIST_WAL, 1);
    return database;
  } catch (error) {
    database.close();
    throw error;
  }
}

/**
 * Opens a database without modifying it or any file next to it. No other connection may write to it meanwhile.
 *
 * After a process was killed during a commit, the main file is partly updated, and a normal open would run recovery.
 */
export function openUnchanged(path: string): Database {
  const flags = constants.SQLITE_OPEN_READONLY | constants.SQLITE_OPEN_URI;
  const open = (parameter: string): Database => new Database(`${pathToFileURL(path).href}?${parameter}`, flags);
  // SQLite neither creates nor reads side files for an immutable database.
  if (fileSize(`${path}-wal`) === 0) return open("immutable=1");
  // Without locks and in exclusive mode, the WAL index is in memory. A read-only database is not checkpointed on close.
  const database = open(`vfs=${platform.locklessVfs}`);
  database.run("PRAGMA locking_mode = EXCLUSIVE");
  database.fileControl(constants.SQLITE_FCNTL_PERSIST_WAL, 1);
  return database;
}

/** 0 for a file that does not exist. */
export function fileSize(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}

/** Codes for lack of space, whether from free blocks, a quota or a file size limit. */
const NO_ROOM = new Set(["SQLITE_FULL", "SQLITE_IOERR_SHMSIZE"]);
/** Codes for a file that could not be created, written or extended. SQLite does not report the system's error code. */
const NOT_WRITTEN = /^SQLITE_(CANTOPEN|IOERR_(WRITE|TRUNCATE|SHMOPEN|SHMMAP|MMAP|GETTEMPPATH))/;

/**
 * Converts an SQLite write failure to an error with a system code. Returns undefined for other errors, including a
 * failed fsync, which leaves earlier writes in doubt.
 */
export function writeError(path: string, { code = "", message }: SQLiteError): Error | undefined {
  if (!NO_ROOM.has(code) && !NOT_WRITTEN.test(code)) return undefined;
  // If a small write succeeds, the large file hit a quota or size limit, or space has been freed since.
  const systemCode = (NO_ROOM.has(code) ? undefined : trial(path)) ?? "ENOSPC";
  return Object.assign(new Error(`${systemCode}: ${message}`), { code: systemCode });
}

/** Checks access to the file and writes a small file next to it. Returns the error code, or undefined on success. */
function trial(path: string): string | undefined {
  const beside = `${dirname(path)}/trial${UNFINISHED}`;
  try {
    // Do not open the file: closing any descriptor of it would release SQLite's locks.
    if (existsSync(path)) accessSync(path, fileConstants.R_OK | fileConstants.W_OK);
    const descriptor = openSync(beside, "w", 0o600);
    try {
      writeSync(descriptor, new Uint8Array(4096));
    } finally {
      closeSync(descriptor);
      unlinkSync(beside);
    }
    return undefined;
  } catch (error) {
    return errorCode(error);
  }
}
