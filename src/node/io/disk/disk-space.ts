import { type StatsFs, statfsSync } from "node:fs";

/** The size of a file system, and the part that an unprivileged process may still use. */
export interface DiskSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
}

/** @returns undefined if the file system does not report its size, like some user-space file systems */
export function diskSpaceOf(directory: string): DiskSpace | undefined {
  try {
    return toDiskSpace(statfsSync(directory));
  } catch {
    return undefined;
  }
}

/**
 * `blocks` and `bavail` count units of `frsize`. `bsize` is only the preferred size of a transfer, which is 256 times
 * as large on Docker Desktop's bind mounts. `frsize` is 0 where a file system leaves it out.
 */
export function toDiskSpace(found: Pick<StatsFs, "blocks" | "bavail" | "bsize" | "frsize">): DiskSpace | undefined {
  const { blocks, bavail } = found;
  const unitBytes = found.frsize || found.bsize;
  return blocks > 0 ? { freeBytes: bavail * unitBytes, totalBytes: blocks * unitBytes } : undefined;
}
