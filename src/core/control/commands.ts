import { type CommandTable, commandTable } from "../machine/commands.ts";
import { type StoredForm, storedForm } from "../machine/fields.ts";
import { union } from "../machine/variants.ts";
import { lockCommands } from "../locks/commands.ts";
import { id } from "../locks/fields.ts";
import { lockResults } from "../locks/results.ts";
import { accessChanged, accessCommand } from "./access/commands.ts";
import { claimKeyCommand, keyClaimed } from "./key-claims.ts";
import { backupRecorded, recordBackupCommand } from "./last-backup.ts";
import type { ControlContext } from "./state.ts";
import type { ControlResult, OwnControlCommand } from "./types.ts";

/**
 * The commands of the control machine. The roster (the cache's members) has none, because it changes through log
 * entries of its own kind.
 */
export const controlCommands: CommandTable<ControlContext, OwnControlCommand, ControlResult> = commandTable(
  [...lockCommands, accessCommand, recordBackupCommand, claimKeyCommand],
  { registerIngress: 0, cancel: 6, node: id },
);

export const { encode: encodeCommand, decode: decodeCommand } = controlCommands;

/** The snapshot form of a result that is kept for retries (rule Q1). */
export const storedResult: StoredForm<ControlResult> = storedForm(
  union([...lockResults, accessChanged, backupRecorded, keyClaimed]),
);
