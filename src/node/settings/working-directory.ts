import { readlinkSync } from "node:fs";
import { isAbsolute } from "node:path";
import { StartError } from "../../core/kernel/start-error.ts";

/**
 * Rejects a relative path if the working directory was deleted. Otherwise Bun would resolve it against the
 * executable's directory: the node would store its data there, and the next start would not find it.
 *
 * @throws {StartError}
 */
export function checkWorkingDirectory(path: string): void {
  if (isAbsolute(path) || !isWorkingDirectoryDeleted()) return;
  throw new StartError(
    `${path} is relative to the working directory, which was deleted: change to another directory, or give the full path.`,
  );
}

/** Only Linux can detect this. Elsewhere the result is false. */
function isWorkingDirectoryDeleted(): boolean {
  try {
    return readlinkSync("/proc/self/cwd").endsWith(" (deleted)");
  } catch {
    return false;
  }
}
