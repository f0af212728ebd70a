import { readdirSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { replaceableFile, syncDirectory } from "../../io/disk/durable-file.ts";
import type { BackupHead } from "../../wal/backup-format.ts";

export interface Rotated {
  /** The new name of the backup. */
  readonly file: string;
  readonly deleted: readonly string[];
}

const TIME_AND_END = /^\d{8}T\d{9}Z\.backup$/;

/**
 * Gives a verified backup a name with its cluster and time, and deletes the oldest such files of that directory.
 *
 * It deletes none of another cluster. Otherwise a cluster that came back empty would replace the backups of the lost one.
 *
 * @param keep how many remain. This backup is always among them, even if a wrong clock makes it look old.
 */
export function rotateBackups(path: string, { clusterId, wallMs }: BackupHead, keep: number): Rotated {
  const source = replaceableFile(path);
  const directory = dirname(source);
  const prefix = `mufakat-${clusterId.replaceAll(/\W/g, "").slice(0, 16)}-`;
  const name = `${prefix}${new Date(wallMs).toISOString().replaceAll(/[-:.]/g, "")}.backup`;
  const file = join(directory, name);
  renameSync(source, file);
  // Otherwise a power failure could undo the rename but not the deletions, and the next run would replace this backup.
  syncDirectory(directory);
  const deleted = readdirSync(directory, { withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name !== name)
    .filter((entry) => entry.name.startsWith(prefix) && TIME_AND_END.test(entry.name.slice(prefix.length)))
    .map((entry) => join(directory, entry.name))
    .sort()
    .reverse()
    .slice(keep - 1);
  for (const old of deleted.toReversed()) rmSync(old, { force: true });
  return { file, deleted };
}
