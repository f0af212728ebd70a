/**
 * Names, stages and prunes the files of a scheduled backup job. A backup that is to be copied off site first waits in
 * the folder `outbox`, where the next run replaces it. An upload that keeps failing therefore neither fills the disk
 * nor pushes the earlier backups out of retention.
 */
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { replaceableFile, syncDirectory } from "../io/disk/durable-file.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import type { BackupHead } from "../../core/wal/backup-format.ts";

const TIME_AND_END = /(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)(\d{3})Z\.backup(?:\.age)?$/;
export const OUTBOX = "outbox";

export function backupName({ clusterId, wallMs }: BackupHead, isEncrypted: boolean): string {
  const cluster = clusterId.replaceAll(/\W/g, "").slice(0, 16);
  const time = new Date(wallMs).toISOString().replaceAll(/[-:.]/g, "");
  return `mufakat-${cluster}-${time}.backup${isEncrypted ? ".age" : ""}`;
}

/** The time in a name that {@link backupName} has made, in ISO 8601. */
export function timeInName(name: string): string | undefined {
  return TIME_AND_END.exec(name)?.[0].replace(TIME_AND_END, "$1-$2-$3T$4:$5:$6.$7Z");
}

/** Gives a verified backup a name with its cluster and time. @returns its new path */
export function nameBackup(path: string, head: BackupHead, isEncrypted: boolean = false): string {
  const source = replaceableFile(path);
  return moveDurably(source, join(dirname(source), backupName(head, isEncrypted)));
}

/**
 * Creates the subfolder `outbox`, where a backup waits to be copied off site, unless it exists.
 * @returns its path
 */
export function openOutbox(directory: string): string {
  const outbox = join(directory, OUTBOX);
  if (!existsSync(outbox)) mkdirSync(outbox, { mode: 0o700 });
  return outbox;
}

/** Deletes the backups that earlier runs have left in the folder `outbox`, except the file `kept`. */
export function clearOutbox(kept: string): void {
  for (const name of readdirSync(dirname(kept))) {
    if (name !== basename(kept) && TIME_AND_END.test(name)) rmSync(join(dirname(kept), name), { force: true });
  }
}

/**
 * Moves a backup from the outbox into the directory, unless an earlier attempt has already moved it.
 *
 * @returns its new path
 * @throws {StartError}
 */
export function takeFromOutbox(directory: string, head: BackupHead): string {
  for (const name of [true, false].map((isEncrypted) => backupName(head, isEncrypted))) {
    const [staged, file] = [join(directory, OUTBOX, name), join(directory, name)];
    if (existsSync(staged)) return moveDurably(staged, file);
    if (existsSync(file)) return file;
  }
  throw new StartError(`The outbox of ${directory} lacks this backup: run "mufakat backups stage" first.`);
}

function moveDurably(source: string, file: string): string {
  renameSync(source, file);
  // Without this sync, a power failure could undo the rename but keep the deletion of older backups, and the next run
  // would overwrite this one.
  syncDirectory(dirname(file));
  return file;
}

/**
 * Deletes the oldest backups in the directory of `file`, which {@link nameBackup} has named, and returns their paths.
 *
 * Backups of other clusters are never deleted. Otherwise the backups of a cluster that was recreated empty would push
 * out those of the lost one.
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
