import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import type { CheckpointDatabases, CheckpointRows } from "../../../core/wal/checkpoint-rows.ts";
import { isCheckpoints, SqliteReads } from "./checkpoints.ts";
import { openUnchanged } from "./files.ts";

/** Read-only access to the checkpoint databases of a stopped node. */
export class SqliteCheckpointReads implements CheckpointDatabases {
  constructor(private readonly directory: string) {}

  list(): string[] {
    return existsSync(this.directory) ? readdirSync(this.directory).filter(isCheckpoints) : [];
  }

  open(name: string): CheckpointRows {
    const path = join(this.directory, name);
    return new SqliteReads(path, () => openUnchanged(path));
  }

  /** Not needed: a reader acknowledges nothing. */
  makeDurable(): void {}

  remove(): void {}

  /** A command that reads a stopped node has no later time at which to verify. */
  isSuspect(): boolean {
    return true;
  }

  isWasteful(): boolean {
    return false;
  }
}
