import type { LockCommand, LockResult } from "../locks/types.ts";

export type { CommandEnvelope } from "../locks/types.ts";
export type ControlCommand = LockCommand;
export type ControlResult = LockResult;
