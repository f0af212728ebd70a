import { closeSync, openSync, readSync, statSync } from "node:fs";
import { join } from "node:path";
import {
  backupHeadBytes,
  BACKUP_PREFIX_BYTES,
  decodeBackupHead,
  MAX_BACKUP_HEAD_BYTES,
} from "../../../core/wal/backup-format.ts";

export interface ListedBackup {
  readonly name: string;
  readonly taken_at: string;
  readonly bytes: number;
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
  const length = backupHeadBytes(start);
  if (length === undefined) return undefined;
  const head = length > start.length ? undefined : decodeBackupHead(start.subarray(0, length));
  if (head === undefined) throw new Error("its header is damaged");
  if (head === "newer") throw new Error("a newer release wrote it");
  return { name, taken_at: new Date(head.wallMs).toISOString(), bytes: stats.size };
}
