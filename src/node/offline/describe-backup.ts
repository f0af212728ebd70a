import { closeSync, openSync, readdirSync, readSync, statSync } from "node:fs";
import { join } from "node:path";
import {
  backupHeadBytes,
  BACKUP_PREFIX_BYTES,
  decodeBackupHead,
  MAX_BACKUP_HEAD_BYTES,
} from "../../core/wal/backup-format.ts";
import { timeInName } from "./retention.ts";
import { ageFormOf } from "../../core/wal/age-form.ts";

export interface ListedBackup {
  readonly name: string;
  readonly taken_at: string;
  readonly bytes: number;
  readonly encrypted?: true;
}

/** @returns undefined if the file is no backup @throws if the file or its header cannot be read */
export function describeBackup(directory: string, name: string): ListedBackup | undefined {
  const path = join(directory, name);
  const stats = statSync(path);
  if (!stats.isFile() || stats.size < BACKUP_PREFIX_BYTES) return undefined;
  const start = new Uint8Array(MAX_BACKUP_HEAD_BYTES);
  const descriptor = openSync(path, "r");
  try {
    readSync(descriptor, start);
  } finally {
    closeSync(descriptor);
  }
  if (ageFormOf(start) !== undefined) {
    return { name, taken_at: timeInName(name) ?? stats.mtime.toISOString(), bytes: stats.size, encrypted: true };
  }
  const length = backupHeadBytes(start);
  if (length === undefined) return undefined;
  const head = length > start.length ? undefined : decodeBackupHead(start.subarray(0, length));
  if (head === undefined) throw new Error("its header is damaged");
  if (head === "newer") throw new Error("a newer release wrote it");
  return { name, taken_at: new Date(head.wallMs).toISOString(), bytes: stats.size };
}

/** Warns of unencrypted backups that remain in a directory to which encrypted ones are written. */
export function clearBackupWarnings(directory: string): string[] {
  const clear = readdirSync(directory).filter((name) => name.endsWith(".backup"));
  if (clear.length === 0) return [];
  const which = clear.length === 1 ? clear[0] : `${clear.length} backups, such as ${clear[0]},`;
  return [
    `${directory} still has ${which} in clear text: delete them and their copies, once a rehearsal has opened an encrypted one`,
  ];
}
