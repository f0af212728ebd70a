import { recordBackup } from "../../../../api/cluster.ts";
import { badField } from "../../../../api/errors.ts";
import { isServed } from "../../../../core/kernel/feature-level.ts";
import { expectResult } from "../../plumbing/groups/control-errors.ts";
import type { NodeContext, Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import type { Exposition } from "../../plumbing/telemetry/exposition.ts";

/**
 * Records the time of the last successful backup. A node cannot know whether a download was stored, so the backup
 * command reports it after verifying the stored copy.
 */
export function openLastBackup(context: NodeContext): Subsystem {
  const { group, identity, clock } = context;
  return {
    handlers(register) {
      register(recordBackup, async ({ cluster_id: clusterId, taken_at_ms: claimedMs }) => {
        if (clusterId !== identity.clusterId)
          throw badField("cluster_id", "shows that another cluster made the backup");
        const nowMs = Math.floor(clock.wallMs());
        const result = await group.submit({ type: "recordBackup", takenAtMs: Math.min(claimedMs, nowMs), nowMs });
        return { last_backup_at_ms: expectResult(result, "backupRecorded").lastAtMs };
      });
    },
    metrics: { text: (page) => addLastBackup(page, context) },
  };
}

/**
 * Adds the backup metrics. They are omitted below the base level, where the node is still replaying its log and a 0
 * would wrongly say that none was taken.
 */
function addLastBackup(page: Exposition, { group: { state } }: NodeContext): void {
  if (!isServed(state.featureLevel)) return;
  page.add(
    "mufakat_backup_last_success_timestamp_seconds",
    "gauge",
    "When the newest verified and stored backup was taken, in seconds since the Unix epoch, or 0 if none is recorded.",
    state.lastBackupAtMs / 1000,
  );
  // An expired token counts, because it is a likely reason why the backups have stopped.
  const tokens = state.access.table.tokens.filter(({ role }) => role === "backup");
  page.add(
    "mufakat_backup_expected_since_timestamp_seconds",
    "gauge",
    "When the oldest token with the role backup was created, in seconds since the Unix epoch, or 0 without one.",
    (tokens[0]?.createdAtMs ?? 0) / 1000,
  );
}
