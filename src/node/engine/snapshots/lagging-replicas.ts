import { majority } from "../../../core/raft/quorum.ts";
import type { Raft } from "../../../core/raft/raft.ts";
import type { GroupId, ReplicaId } from "../../../core/raft/types.ts";
import type { GroupDependencies } from "../consensus/group-dependencies.ts";
import type { Router } from "../consensus/router.ts";

/** The report that a replica sends to its leader repeatedly while its snapshots lag. */
export interface LagReport {
  /** How long client writes must pause for the sender's snapshots to catch up, or 0. */
  readonly pauseMs: number;
  readonly wantsSuspension: boolean;
}

/**
 * How long a replica's lag report, or the leader's notice of a suspension, stays valid. Both are repeated several times
 * a second.
 */
const VALID_MS = 2_000;

/**
 * Handles the replicas of one group whose snapshots lag (rule D11). The leader pauses client writes only if it needs
 * the lagging replica for a majority. Any other replica can ask to be *suspended*: it then gets no entries, and the
 * leader answers the requests of that node's clients.
 */
export class LaggingReplicas {
  private readonly reports = new Map<ReplicaId, LagReport & { readonly atMs: number }>();
  /** The followers that get no entries until their snapshot is built, or that are still catching up after that. */
  private readonly behind = new Set<ReplicaId>();
  private requestedAtMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly group: GroupId,
    private readonly raft: Raft,
    private readonly router: Pick<Router<unknown, unknown>, "pause" | "relayedUntilMs" | "follow">,
    private readonly deps: GroupDependencies,
  ) {}

  // On every replica.

  report(report: LagReport): void {
    const { group, raft, deps } = this;
    if (report.pauseMs > 0) this.requestedAtMs = deps.nowMs();
    if (raft.leader === deps.self) this.heard(deps.self, report);
    else if (raft.leader !== 0) {
      // Subscribe to the leader's outcomes well before a suspension begins. A suspended replica applies no entries, so
      // it would otherwise miss the outcomes of requests that are already waiting.
      this.router.follow(raft.leader);
      deps.send(raft.leader, { type: "snapshotLag", group, ...report });
    }
  }

  /** Pauses the group's writes on all nodes, even if the other replicas could form a majority without this one. */
  demandPause(pauseMs: number): void {
    this.requestedAtMs = this.deps.nowMs();
    this.pauseAll(pauseMs);
  }

  /**
   * Pauses this node's writes. The pause counts in the statistics only on a node that has recently requested one.
   *
   * @returns false if the previous pause has not ended, or has only just ended
   */
  pause(pauseMs: number): boolean {
    const nowMs = this.deps.nowMs();
    if (!this.router.pause(pauseMs, nowMs)) return false;
    if (nowMs - this.requestedAtMs < VALID_MS) this.deps.statistics.writePauseMs += pauseMs;
    return true;
  }

  /**
   * Handles a `suspension` message, which says that a follower gets no entries until its snapshot is built. The leader
   * and that follower both repeat it, so that a new leader learns of the suspension.
   */
  heardOfSuspension(peer: ReplicaId): void {
    const { raft, router, deps } = this;
    if (raft.role === "leader") this.behind.add(peer);
    else if (peer === raft.leader) {
      if (deps.nowMs() >= router.relayedUntilMs) deps.snapshotEvent(this.group, { type: "suspended" });
      router.relayedUntilMs = deps.nowMs() + VALID_MS;
    }
  }

  tick(nowMs: number): void {
    const { group, raft, router, deps } = this;
    this.tickFollowers(nowMs);
    if (nowMs >= router.relayedUntilMs || raft.role === "leader") return;
    if (raft.leader === 0) router.relayedUntilMs = nowMs + VALID_MS;
    else deps.send(raft.leader, { type: "suspension", group });
  }

  private pauseAll(pauseMs: number): void {
    const { deps, group } = this;
    if (!this.pause(pauseMs)) return;
    for (const peer of deps.peers()) deps.send(peer, { type: "writePause", group, pauseMs });
  }

  // On the leader.

  heard(replica: ReplicaId, report: LagReport): void {
    if (this.raft.role !== "leader") return;
    this.reports.set(replica, { ...report, atMs: this.deps.nowMs() });
    if (report.pauseMs === 0) return;
    const pauseMs = Math.min(report.pauseMs, this.pauseOfBestMajority());
    if (pauseMs > 0) this.pauseAll(pauseMs);
  }

  /**
   * Whether the leader withholds entries from this follower. A suspension ends as soon as the follower is needed for a
   * majority, or is the target of a leadership transfer.
   */
  readonly isSuspended = (replica: ReplicaId): boolean =>
    this.reports.get(replica)?.wantsSuspension === true &&
    this.raft.transferee !== replica &&
    this.pauseOfBestMajority() < Infinity;

  private tickFollowers(nowMs: number): void {
    const { group, raft, deps, reports, behind } = this;
    for (const [replica, { atMs }] of reports) {
      if (nowMs - atMs >= VALID_MS || raft.role !== "leader") reports.delete(replica);
      else if (this.isSuspended(replica)) behind.add(replica);
    }
    for (const replica of behind) {
      const isBack = !this.isSuspended(replica) && raft.isCaughtUp(replica);
      if (isBack || raft.follower(replica) === undefined) behind.delete(replica);
      else deps.send(replica, { type: "suspension", group });
    }
  }

  /**
   * The shortest pause of writes, in ms, that lets the snapshots of a majority of the voters catch up. Infinity if
   * there is no majority of voters that keep up with the log and have not asked to be suspended.
   */
  private pauseOfBestMajority(): number {
    const { raft, deps } = this;
    const pauses = raft.configuration.voters.map((voter) => {
      const { pauseMs = 0, wantsSuspension = false } = this.reports.get(voter) ?? {};
      const keepsUp = voter === deps.self || (deps.isConnected(voter) && raft.isCaughtUp(voter));
      return keepsUp && !wantsSuspension ? pauseMs : Infinity;
    });
    return pauses.toSorted((one, other) => one - other)[majority(pauses.length) - 1] ?? Infinity;
  }
}
