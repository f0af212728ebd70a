import type { ReplicaId } from "../../core/raft/types.ts";

/** A node repeats its report while it is short of memory. After `STALE_MS` without one, the shortage counts as over. */
const REPORT_MS = 500;
const STALE_MS = 2_000;

/**
 * Tracks which nodes are short of memory. Every node refuses new work while any node is short, because each node stores
 * a copy of the data.
 */
export class MemoryReports {
  /** Whether this node is short of memory. The host sets it. */
  isShort = false;
  /** Describes what holds this node's memory. The host sets it while the node is short. */
  holders = "";
  /**
   * Called with the size of each frame from a peer. The host needs it to notice memory growth on a follower, whose data
   * arrives in frames and not in client requests.
   */
  received: (bytes: number) => void = () => {};
  private readonly heardHolders = new Map<ReplicaId, string>();
  private readonly heardAtMs = new Map<ReplicaId, number>();
  private reportAtMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly self: ReplicaId) {}

  get allHaveRoom(): boolean {
    return !this.isShort && this.heardAtMs.size === 0;
  }

  get shortReplicas(): ReplicaId[] {
    return [...(this.isShort ? [this.self] : []), ...this.heardAtMs.keys()];
  }

  /** A description of what uses the memory of a node that is short. */
  holdersOf(replica: ReplicaId): string {
    return replica === this.self ? this.holders : (this.heardHolders.get(replica) ?? "");
  }

  heard(peer: ReplicaId, nowMs: number, holders: string): void {
    this.heardAtMs.set(peer, nowMs);
    this.heardHolders.set(peer, holders);
  }

  /** @returns whether this node should tell its peers now that it is short */
  tick(nowMs: number): boolean {
    for (const [peer, atMs] of this.heardAtMs) {
      if (nowMs - atMs < STALE_MS) continue;
      this.heardAtMs.delete(peer);
      this.heardHolders.delete(peer);
    }
    if (!this.isShort || nowMs < this.reportAtMs) return false;
    this.reportAtMs = nowMs + REPORT_MS;
    return true;
  }
}
