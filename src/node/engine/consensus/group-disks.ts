import { majority } from "../../../core/raft/quorum.ts";
import type { Raft } from "../../../core/raft/raft.ts";
import type { Configuration, ReplicaId } from "../../../core/raft/types.ts";
import type { DiskState } from "../disk-report.ts";
import { type DiskWatch, ENTRY_BYTES } from "../disk-watch.ts";

/**
 * Whether this leader should append a proposal. `elsewhere` means that its own disk is full, but a majority has room
 * and one of those nodes will take over.
 */
export type Admission = "yes" | "elsewhere" | "diskFull";

/** A voter that sends no disk report for this long counts as down. A running one connects and reports sooner. */
const UNHEARD_MS = 2_000;

/**
 * Decides from the disks of a group's voters which proposals the leader accepts, and whether lease time runs (rule D9).
 * Each group decides separately. Otherwise a shard whose own replicas lack room would accept entries that never commit,
 * as long as most other nodes had room.
 */
export class GroupDisks {
  /** The voters other than this node. */
  private voters: readonly ReplicaId[] = [];
  private selfVotes = true;
  private unheardSinceMs = Infinity;

  constructor(
    private readonly self: ReplicaId,
    private readonly node: DiskWatch,
  ) {}

  follow({ voters }: Configuration): void {
    this.voters = voters.filter((replica) => replica !== this.self);
    this.selfVotes = voters.includes(this.self);
  }

  /**
   * Whether even keepalives cannot be written, because this node's disk is exhausted or no majority has space left.
   * Lease time must then stop, or leases would expire although their holders try to renew them.
   */
  get isStalled(): boolean {
    const { node } = this;
    if (node.allHaveRoom) return false;
    // Count an unreachable voter as exhausted. With one of three exhausted and one down, heartbeat rounds succeed but
    // nothing commits, so leases would expire.
    return node.state === "exhausted" || !this.isMajority((state) => state !== "exhausted", "exhausted");
  }

  /**
   * @param reserved true for keepalives, releases, cancels and the entries that advance lease time, which may use a
   * full disk's reserve (rule R9)
   */
  admission(reserved: boolean): Admission {
    const { node } = this;
    if (node.allHaveRoom) return "yes";
    const takes = (state: DiskState): boolean => state === "ok" || (reserved && state === "full");
    if (!this.isMajority(takes)) return "diskFull";
    return takes(node.state) ? "yes" : "elsewhere";
  }

  /**
   * Whether the group needs this node's disk for new data, because the other voters that have room do not form a
   * majority (rule D12). Call it regularly, since it times how long reports have been missing.
   *
   * A voter without a report counts as down only once the group has had a leader for a while. Otherwise a node that has
   * just connected to its first peer would make the whole cluster refuse new data.
   */
  needsThisDisk(hasLeader: boolean, nowMs: number): boolean {
    let unheard = 0;
    let withRoom = 0;
    for (const voter of this.voters) {
      const report = this.node.peerReport(voter);
      if (report === undefined) unheard++;
      else if (report.state === "ok" && report.reserve === undefined) withRoom++;
    }
    this.unheardSinceMs = hasLeader && unheard > 0 ? Math.min(this.unheardSinceMs, nowMs) : Infinity;
    if (nowMs - this.unheardSinceMs < UNHEARD_MS) withRoom += unheard;
    return this.selfVotes && withRoom < majority(this.voters.length + 1);
  }

  /** Whether the disks have room for a `time` entry, which advances the state machine's clock. */
  get takesTime(): boolean {
    return this.node.fits(ENTRY_BYTES) && this.admission(true) === "yes";
  }

  /**
   * Called periodically on the leader. Halts lease time while {@link isStalled}, and pauses replication to followers
   * whose disk is exhausted, or that are suspended because their snapshots lag.
   */
  check(raft: Raft, isSuspended: (replica: ReplicaId) => boolean): void {
    raft.leaseTime.halted = this.isStalled;
    this.node.forEachPeer((peer, state) => raft.hold(peer, state === "exhausted" || isSuspended(peer)));
  }

  /** Whether `takes` holds for a majority of voters. @param unheard the state assumed for a voter without a report */
  private isMajority(takes: (state: DiskState) => boolean, unheard: DiskState = "ok"): boolean {
    let count = this.selfVotes && takes(this.node.state) ? 1 : 0;
    for (const voter of this.voters) if (takes(this.node.peerReport(voter)?.state ?? unheard)) count++;
    return count >= majority(this.voters.length + (this.selfVotes ? 1 : 0));
  }
}
