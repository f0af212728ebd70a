/** Carries a survivor's ledger into the recovered directory, where it is readable and closed (rule P5). */
import { closeSync, constants, copyFileSync, existsSync, fsyncSync, openSync, statSync } from "node:fs";
import { join } from "node:path";
import { LEDGER_GROUP } from "../../engine/ledger/ledger-host.ts";
import { RecordLog } from "../../engine/ledger/record-log.ts";
import { LEDGER_FILE } from "../../io/disk/data-directory.ts";
import type { LedgerRecord } from "../../pbft/records.ts";
import type { SegmentedLog } from "../../wal/log.ts";
import type { LogRecord } from "../../wal/records.ts";
import { sha256 } from "../ledger/open-validator.ts";

export interface LedgerExtent {
  /** The last batch that the node executed. */
  readonly batches: number;
  /** The last batch whose entries it can prove. Below `RESTORE_LEVEL` a node stores only its checkpoints' proofs. */
  readonly certified: number;
}

/** The batches up to the last checkpoint are in the directory's database, and later ones in the records. */
export interface KeptLedger extends LedgerExtent {
  readonly directory: string;
  /** When the database last changed. The keys are older, whatever this machine's clock says now. */
  readonly changedAtMs: number;
  readonly records: readonly LedgerRecord[];
}

/** @returns undefined if the node was no validator */
export function readKeptLedger(directory: string, log: SegmentedLog): KeptLedger | undefined {
  const database = statSync(join(directory, LEDGER_FILE), { throwIfNoEntry: false });
  if (database === undefined) return undefined;
  const records = new RecordLog(log, LEDGER_GROUP).read(sha256);
  let [batches, certified] = [0, 0];
  for (const record of records) {
    if (record.type !== "decided" && record.type !== "stable" && record.type !== "certified") continue;
    batches = Math.max(batches, record.certificate.batch);
    if (record.type !== "decided") certified = Math.max(certified, record.certificate.batch);
  }
  return { directory, changedAtMs: Math.ceil(database.mtimeMs), records, batches, certified };
}

/** Copies the database. The caller syncs the directory. */
export function copyLedgerFiles({ directory }: KeptLedger, to: string): void {
  for (const name of [LEDGER_FILE, `${LEDGER_FILE}-wal`]) {
    if (!existsSync(join(directory, name))) continue;
    copyFileSync(join(directory, name), join(to, name), constants.COPYFILE_FICLONE);
    const descriptor = openSync(join(to, name), "r+");
    try {
      fsyncSync(descriptor);
    } finally {
      closeSync(descriptor);
    }
  }
}

/** The records for a new log. The last one keeps the replica from signing. */
export function closedRecords({ records }: KeptLedger, log: SegmentedLog): LogRecord[] {
  return new RecordLog(log, LEDGER_GROUP).append([...records, { type: "silenced" }]);
}
