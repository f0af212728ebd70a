/**
 * A data directory has one database for each ledger that it has held. The first is `ledger.db`, and later ones carry
 * their genesis's id. The ledger records in the node's log belong to the *present* ledger, the one that the node
 * currently runs.
 */
import { existsSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { LEDGER_FILE } from "../../../io/disk/data-directory.ts";
import { readFileIfThere, writeFileDurably } from "../../../io/disk/durable-file.ts";
import { ownerOfLedger } from "../../../io/sqlite/ledger.ts";

/**
 * The file that names the ledger which the node currently runs. Without this file, that is the ledger in `ledger.db`.
 */
const PRESENT_FILE = `${LEDGER_FILE}.present`;

export interface PresentLedger {
  readonly clusterId: string;
  /** When the restore or recovery that made this directory closed the ledger, or 0. */
  readonly closedAtMs: number;
}

/** The path of a ledger's database, which need not exist. */
export function ledgerPath(directory: string, clusterId: string): string {
  const first = join(directory, LEDGER_FILE);
  const own = join(directory, `${LEDGER_FILE}.${clusterId}`);
  if (existsSync(own)) return own;
  return !existsSync(first) || (ownerOfLedger(first) ?? clusterId) === clusterId ? first : own;
}

export function presentLedger(directory: string): PresentLedger | undefined {
  const [named, closedAtMs] = readFileIfThere(join(directory, PRESENT_FILE))?.trim().split(" ") ?? [];
  const first = join(directory, LEDGER_FILE);
  const clusterId = named ?? (existsSync(first) ? ownerOfLedger(first) : undefined);
  return clusterId === undefined ? undefined : { clusterId, closedAtMs: Number(closedAtMs ?? 0) };
}

/** Records which ledger the node currently runs. The record is durable when this returns. */
export function notePresentLedger(directory: string, { clusterId, closedAtMs }: PresentLedger): void {
  writeFileDurably(join(directory, PRESENT_FILE), `${clusterId} ${closedAtMs}\n`);
}

/** The names of all databases and their write-ahead logs. */
export function databaseFiles(directory: string): string[] {
  return readdirSync(directory).filter((name) => /^ledger\.db(\.[0-9a-f]{64})?(-wal)?$/.test(name));
}

/**
 * Deletes a closed database. Its write-ahead log goes first: if a crash left the log behind, SQLite would apply it to a
 * new database of the same name.
 */
export function removeDatabase(path: string): void {
  for (const suffix of ["-wal", "-shm", ""]) rmSync(path + suffix, { force: true });
}
