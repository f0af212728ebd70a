/** Carries a ledger into a restored or recovered directory, where it is readable and closed (rule P5). */
import { closeSync, constants, copyFileSync, fsyncSync, openSync, statSync } from "node:fs";
import { join } from "node:path";
import { LEDGER_GROUP } from "../engine/ledger/ledger-host.ts";
import { RecordLog } from "../engine/ledger/record-log.ts";
import type { LedgerRecord } from "../../core/pbft/records.ts";
import type { SegmentedLog } from "../../core/wal/log.ts";
import type { LogRecord } from "../../core/wal/records.ts";
import { databaseFiles, ledgerPath, presentLedger } from "../server/features/ledger/ledger-files.ts";
import { sha256 } from "../server/features/ledger/sha256.ts";

export interface LedgerExtent {
  /** The last batch that the node executed. */
  readonly batches: number;
  /** The last batch whose entries the node can prove. An old log has only the proofs of its checkpoints. */
  readonly certified: number;
}

/**
 * A ledger that is carried into a new cluster. Its batches up to the last stable checkpoint are in the directory's
 * database, and later ones in `records`.
 */
export interface KeptLedger extends LedgerExtent {
  readonly clusterId: string;
  readonly records: readonly LedgerRecord[];
}

/** The ledger of a node that a cluster is recovered from. Its databases are still in that node's directory. */
export interface SurvivingLedger extends KeptLedger {
  readonly directory: string;
  /**
   * When the database last changed. The ledger's keys were created before this time, even if this machine's clock has
   * since been set back.
   */
  readonly changedAtMs: number;
}

/** @returns undefined if the node was no validator */
export function readKeptLedger(directory: string, log: SegmentedLog): SurvivingLedger | undefined {
  const clusterId = presentLedger(directory)?.clusterId;
  if (clusterId === undefined) return undefined;
  const changedAtMs = Math.ceil(statSync(ledgerPath(directory, clusterId), { throwIfNoEntry: false })?.mtimeMs ?? 0);
  const records = new RecordLog(log, LEDGER_GROUP).read(sha256);
  let batches = 0;
  let certified = 0;
  for (const record of records) {
    if (record.type !== "decided" && record.type !== "stable" && record.type !== "certified") continue;
    batches = Math.max(batches, record.certificate.batch);
    if (record.type !== "decided") certified = Math.max(certified, record.certificate.batch);
  }
  return { directory, clusterId, changedAtMs, records, batches, certified };
}

/** Copies the databases, also those of earlier ledgers. The caller syncs the directory. */
export function copyLedgerFiles({ directory }: SurvivingLedger, to: string): void {
  for (const name of databaseFiles(directory)) {
    copyFileSync(join(directory, name), join(to, name), constants.COPYFILE_FICLONE);
    const descriptor = openSync(join(to, name), "r+");
    try {
      fsyncSync(descriptor);
    } finally {
      closeSync(descriptor);
    }
  }
}

/** The ledger's records for the new log, followed by a `silenced` record, which keeps the replica from signing. */
export function closedRecords({ records }: KeptLedger, log: SegmentedLog): LogRecord[] {
  return new RecordLog(log, LEDGER_GROUP).append([...records, { type: "silenced" }]);
}
