import type { ReplicaId } from "../raft/types.ts";

/** A node repeats its report for as long as it is short, so a report that is not repeated has ended. */
const REPORT_MS = 500;
const STALE_MS = 2_000;

/** Tracks which nodes are short of memory. Every node refuses new work while one is, because each stores a copy. */
export class MemoryReports {
  /** Set by the host. */
  isShort = false;
  private readonly heardAtMs = new Map<ReplicaId, number>();
  private reportAtMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly self: ReplicaId) {}

  get allHaveRoom(): boolean {
    return !this.isShort && this.heardAtMs.size === 0;
  }

  get shortReplicas(): ReplicaId[] {
    return [...(this.isShort ? [this.self] : []), ...this.heardAtMs.keys()];
  }

  heard(peer: ReplicaId, nowMs: number): void {
    this.heardAtMs.set(peer, nowMs);
  }

  /** @returns whether this node should tell its peers now that it is short */
  tick(nowMs: number): boolean {
    for (const [peer, atMs] of this.heardAtMs) if (nowMs - atMs >= STALE_MS) this.heardAtMs.delete(peer);
    if (!this.isShort || nowMs < this.reportAtMs) return false;
    this.reportAtMs = nowMs + REPORT_MS;
    return true;
  }
}
