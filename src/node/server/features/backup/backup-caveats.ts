/**
 * Warnings about what a backup may lack, shared by the node and the `backup` and `restore` commands. Each text
 * completes a sentence that begins with "the backup".
 */
import { BackupError } from "../../../../core/wal/backup-error.ts";
import { capability } from "../../../../core/kernel/feature-level.ts";
import { type BackupHead, PARTIAL } from "../../../../core/wal/backup-format.ts";

/**
 * The response headers of a download. The first says whether all Raft groups show the same moment (`true` or `false`).
 * The second lists the nodes whose audit logs are missing.
 */
export const MOMENT_HEADER = "Mufakat-Backup-One-Moment";
export const UNAUDITED_HEADER = "Mufakat-Backup-Missing-Audit";

export const NO_MOMENT = `is not one moment of the cluster, which needs feature level ${capability.consistentBackups}, so it may lack a message that moved between queues while it was taken, and ledger entries that its node had missed`;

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
    : "lacks the ledger and the audit logs, because a command before release 0.3.0 took it";
}

/** @throws {BackupError} if the backup must not count as a success */
export function requireWhole(head: BackupHead): void {
  const why = whyPartial(head);
  if (why !== undefined) throw new BackupError("partial_backup", why);
}
