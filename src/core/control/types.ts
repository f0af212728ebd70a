import type { LockCommand } from "../locks/commands.ts";
import type { LockResult } from "../locks/results.ts";
import type { CommonCommand, Envelope } from "../machine/types.ts";
import type { AccessCommand, AccessResult } from "./access/commands.ts";
import type { KeyClaimCommand, KeyClaimResult } from "./key-claims.ts";
import type { BackupCommand, BackupResult } from "./last-backup.ts";

/** The commands that the parts of the control machine execute. */
export type OwnControlCommand = LockCommand | AccessCommand | BackupCommand | KeyClaimCommand;

/** A decoded command of the control group. */
export type ControlCommand = CommonCommand | OwnControlCommand;

export type CommandEnvelope = Envelope<ControlCommand>;

export type ControlResult = LockResult | AccessResult | BackupResult | KeyClaimResult;
