import { join } from "node:path";
import { readFileIfThere, writeFileDurably } from "../../../io/disk/durable-file.ts";
import type { ReplicaId } from "../../../../core/raft/types.ts";

const FILE = "ledger-peers";

/**
 * The peers that may have ledger entries which this node lacks. Their replica ids are saved in the data directory.
 * Otherwise a node that restarts while all validators are down would conclude that the cluster has no ledger, and would
 * leave the ledger out of its backups.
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
      // The list in memory is still correct, and the next call retries the write.
    }
  }
}
