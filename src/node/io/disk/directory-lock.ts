import { Database, SQLiteError } from "bun:sqlite";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { PassingStartError } from "../../../core/kernel/start-error.ts";
import { errorCode } from "../../../core/kernel/thrown.ts";
import { readFileIfThere } from "./durable-file.ts";
import { writeError } from "../sqlite/files.ts";

const LOCK = "lock";

/** Held until {@link DirectoryLock.release} is called or the process exits for any reason. */
export interface DirectoryLock {
  release(): void;
}

/** Keeps the databases reachable. The garbage collector would otherwise close them and release their locks. */
const held = new Set<Database>();

/**
 * Locks the directory for this process. SQLite's exclusive lock is a kernel lock (`fcntl`), so it ends with the process
 * and never goes stale. SQLite also refuses a second lock within the same process.
 *
 * @throws {PassingStartError} if another process holds the lock
 */
export function lockDirectory(path: string): DirectoryLock {
  const database = open(path);
  try {
    database.run("PRAGMA busy_timeout = 0");
    // A journal file would need disk space, and SQLite ignores OFF here. Nothing commits, so no page is written.
    database.run("PRAGMA journal_mode = MEMORY");
    database.run("BEGIN EXCLUSIVE");
  } catch (error) {
    database.close();
    if (errorCode(error)?.startsWith("SQLITE_BUSY") !== true) throw error;
    throw new PassingStartError(
      `The data directory ${path} is in use by another process${holder(path)}: stop it or choose another --data.`,
    );
  }
  writePid(path);
  held.add(database);
  return {
    release: () => {
      held.delete(database);
      database.close();
    },
  };
}

function open(path: string): Database {
  const file = join(path, LOCK);
  try {
    return new Database(file, { create: true });
  } catch (error) {
    // SQLite reports the same error for a disk without inodes and a file owned by another user.
    throw (error instanceof SQLiteError && writeError(file, error)) || error;
  }
}

/** The pid file is informational, so a full disk must not prevent startup here. */
function writePid(path: string): void {
  try {
    writeFileSync(join(path, "pid"), `${process.pid}\n`);
  } catch (error) {
    const code = errorCode(error);
    if (code !== "ENOSPC" && code !== "EDQUOT") throw error;
  }
}

/** Names the process that holds the lock, for a message. The pid file may briefly name the previous holder. */
function holder(path: string): string {
  const text = readFileIfThere(join(path, "pid")) ?? "";
  return /^\d+\n$/.test(text) ? ` (pid ${text.trim()})` : "";
}
