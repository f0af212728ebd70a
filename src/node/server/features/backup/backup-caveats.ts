/**
 * Warnings about what a backup may lack, shared by the node and the `backup` and `restore` commands. Each text
 * completes a sentence that begins with "the backup".
 */
import { BackupError } from "../../../../core/wal/backup-error.ts";
import { type BackupHead, PARTIAL } from "../../../../core/wal/backup-format.ts";

/** Says that all Raft groups of a download show the same moment. The command of 0.7.0 warns unless it is `true`. */
export const MOMENT_HEADER = "Mufakat-Backup-One-Moment";
/** The response header of a download that lists the nodes whose audit logs are missing. */
export const UNAUDITED_HEADER = "Mufakat-Backup-Missing-Audit";

/** The variable lets an installed nightly job accept such a backup, and the command of 0.7.0 ignores it. */
export const WITHOUT_REDIS_VARIABLE = "MUFAKAT_BACKUP_WITHOUT_REDIS";
export const WITHOUT_REDIS_REMEDY = `back up Redis yourself, and give "mufakat backup" the flag --without-redis or the variable ${WITHOUT_REDIS_VARIABLE}=true`;

/**
 * Says what a partial backup leaves out.
 * @returns undefined for a whole backup
 */
export function whyPartial({ version, groups }: BackupHead): string | undefined {
  if (!version.endsWith(PARTIAL)) return undefined;
  return groups <= 1
    ? "holds only a part of the cluster"
    : "lacks the ledger and the audit logs, because it was written in format 1";
}

/** @throws {BackupError} if the backup must not count as a success */
export function requireWhole(head: BackupHead): void {
  const why = whyPartial(head);
  if (why !== undefined) throw new BackupError("partial_backup", why);
}
