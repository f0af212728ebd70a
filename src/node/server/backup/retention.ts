import { readdirSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { replaceableFile, syncDirectory } from "../../io/disk/durable-file.ts";
import type { BackupHead } from "../../../core/wal/backup-format.ts";

const TIME_AND_END = /\d{8}T\d{9}Z\.backup$/;

/** Gives a verified backup a name with its cluster and time. @returns its new path */
export function nameBackup(path: string, { clusterId, wallMs }: BackupHead): string {
  const source = replaceableFile(path);
  const directory = dirname(source);
  const cluster = clusterId.replaceAll(/\W/g, "").slice(0, 16);
  const file = join(directory, `mufakat-${cluster}-${new Date(wallMs).toISOString().replaceAll(/[-:.]/g, "")}.backup`);
  renameSync(source, file);
  // Otherwise a power failure could undo the rename but not the deletions, and the next run would replace this backup.
  syncDirectory(directory);
  return file;
}

/**
 * Deletes the oldest backups beside one that {@link nameBackup} has named, and returns their paths.
 *
 * It deletes none of another cluster. Otherwise a cluster that came back empty would replace the backups of the lost one.
 *
 * @param keep how many remain. `file` is always among them, even if a wrong clock makes it look old.
 */
export function deleteOlderBackups(file: string, keep: number): string[] {
  const directory = dirname(file);
  const prefix = file.replace(TIME_AND_END, "");
  const deleted = readdirSync(directory, { withFileTypes: true })
    .filter((entry) => entry.isFile() && TIME_AND_END.test(entry.name))
    .map((entry) => join(directory, entry.name))
    .filter((other) => other !== file && other.replace(TIME_AND_END, "") === prefix)
    .sort()
    .reverse()
    .slice(keep - 1);
  for (const old of deleted.toReversed()) rmSync(old, { force: true });
  return deleted;
}
