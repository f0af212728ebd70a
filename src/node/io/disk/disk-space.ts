import { statfsSync } from "node:fs";

/** The size of a file system, and the part that an unprivileged process may still use. */
export interface DiskSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
}

/** @returns undefined if the file system does not tell, as some in user space do not */
export function diskSpaceOf(directory: string): DiskSpace | undefined {
  try {
    const { blocks, bavail, bsize } = statfsSync(directory);
    return blocks > 0 ? { freeBytes: bavail * bsize, totalBytes: blocks * bsize } : undefined;
  } catch {
    return undefined;
  }
}
