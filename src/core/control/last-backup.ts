import { changes } from "../locks/transitions.ts";
import { commandsOf } from "../machine/commands.ts";
import { variant, type VariantValue } from "../machine/variants.ts";
import { wallMs } from "./access/codec.ts";
import type { ControlContext } from "./state.ts";
import { introduced } from "../migrate/introduced.ts";

export const backupRecorded = variant({ type: "backupRecorded", code: 15, fields: { lastAtMs: wallMs } });
export type BackupResult = VariantValue<typeof backupRecorded>;

/** Records when a backup that is now verified and stored was taken. `nowMs` is the submitting node's wall time. */
export const recordBackupCommand = commandsOf<ControlContext>()({
  type: "recordBackup",
  code: 13,
  since: introduced.fullBackups,
  keyed: false,
  reserved: true,
  fields: { takenAtMs: wallMs, nowMs: wallMs },
  result: backupRecorded,
  execute(state, { takenAtMs, nowMs }) {
    // A stored time in the future came from a wrong clock. Discard it, or it would hide missed backups until that time.
    const earlierMs = state.lastBackupAtMs > nowMs ? 0 : state.lastBackupAtMs;
    state.lastBackupAtMs = Math.max(earlierMs, takenAtMs);
    state.transitions.note(changes.backup, state.lastBackupAtMs);
    return { type: "backupRecorded", lastAtMs: state.lastBackupAtMs };
  },
});
export type BackupCommand = VariantValue<typeof recordBackupCommand>;
