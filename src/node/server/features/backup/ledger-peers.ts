import { join } from "node:path";
import { readFileIfThere, writeFileDurably } from "../../../io/disk/durable-file.ts";
import type { ReplicaId } from "../../../../core/raft/types.ts";

const FILE = "ledger-peers";

/**
 * The peers that may have ledger entries which this node lacks. A file in the data directory lists their replica ids. Otherwise a node that restarts
 * while all validators are down would take the cluster for one without a ledger, and leave that out of its backups.
 */
export class LedgerPeers {
  readonly all: Set<ReplicaId>;
  private readonly path: string | undefined;
  private saved: string;

  constructor(directory: string | undefined) {
    this.path = directory && join(directory, FILE);
    this.saved = (this.path && readFileIfThere(this.path)) ?? "";
    this.all = new Set(this.saved.match(/\d+/g)?.map(Number));
  }

  /** Writes the file if the list has changed. On a full disk, a later call tries again. */
  save(): void {
    const text = [...this.all].map((replica) => `${replica}\n`).join("");
    if (this.path === undefined || text === this.saved) return;
    try {
      writeFileDurably(this.path, text);
      this.saved = text;
    } catch {
      // The list in memory still holds.
    }
  }
}
