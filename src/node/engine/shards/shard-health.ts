import type { Raft } from "../../../core/raft/raft.ts";
import type { GroupId, ReplicaId } from "../../../core/raft/types.ts";
import type { AnyGroup } from "../consensus/group-host.ts";
import type { PeerMessage } from "../peer-messages.ts";
import type { Remnant, SyncReport } from "./shard-messages.ts";

export interface ShardHealthDependencies {
  readonly self: ReplicaId;
  isConnected(peer: ReplicaId): boolean;
  send(peer: ReplicaId, message: PeerMessage): void;
}

/** Reports are repeated at this interval. A change in the in-sync voters is sent at once. */
const REPORT_EVERY_MS = 500;
/** A group counts as leaderless after this long without a report, which is far longer than an election takes. */
const LEADERLESS_AFTER_MS = 3_000;

interface Heard<Report> {
  readonly report: Report;
  readonly atMs: number;
}

/**
 * Tracks the health of every group. Leaders broadcast which voters are in sync. While a group is leaderless, every node
 * broadcasts its *remnant*: how much of the group's log it holds. A node reports even an empty log, because a node that
 * does not report must be assumed to hold the whole log.
 */
export class ShardHealth {
  private readonly synced = new Map<GroupId, Heard<SyncReport>>();
  private readonly remnants = new Map<GroupId, Map<ReplicaId, Heard<Remnant>>>();
  /** When each group's leader last sent a report of any kind. */
  private readonly ledAtMs = new Map<GroupId, number>();
  private readonly toldAtMs = new Map<GroupId, number>();
  /** The leaderless timeout starts here for groups that have had no leader since startup. */
  private beganMs: number | undefined;

  constructor(private readonly deps: ShardHealthDependencies) {}

  tick(groups: Iterable<AnyGroup>, peers: readonly ReplicaId[], nowMs: number): void {
    for (const { group, raft } of groups) {
      if (raft.established) this.reportSync(group, raft, peers, nowMs);
      else if (this.isLeaderless(group, nowMs)) this.reportRemnant(group, raft, peers, nowMs);
    }
  }

  heard(report: SyncReport, nowMs: number): void {
    this.led(report.group, nowMs);
    const known = this.synced.get(report.group)?.report;
    if (known === undefined || report.term >= known.term) this.synced.set(report.group, { report, atMs: nowMs });
  }

  heardRemnant(peer: ReplicaId, report: Remnant, nowMs: number): void {
    const known = this.remnants.get(report.group) ?? new Map<ReplicaId, Heard<Remnant>>();
    known.set(peer, { report, atMs: nowMs });
    this.remnants.set(report.group, known);
  }

  led(group: GroupId, nowMs: number): void {
    this.ledAtMs.set(group, nowMs);
    this.remnants.delete(group);
  }

  /** Makes all reports due, because a newly connected peer has missed them. */
  connected(): void {
    this.toldAtMs.clear();
  }

  isLeaderless(group: GroupId, nowMs: number, afterMs: number = LEADERLESS_AFTER_MS): boolean {
    this.beganMs ??= nowMs;
    return nowMs - (this.ledAtMs.get(group) ?? this.beganMs) >= afterMs;
  }

  /** The voters that hold all committed entries. Undefined without a recent report. */
  inSyncOf(group: GroupId, nowMs: number): readonly ReplicaId[] | undefined {
    const heard = this.synced.get(group);
    return heard !== undefined && nowMs - heard.atMs < LEADERLESS_AFTER_MS ? heard.report.inSync : undefined;
  }

  /** The recently reported copies of a leaderless group, by replica. */
  remnantsOf(group: GroupId, nowMs: number): ReadonlyMap<ReplicaId, Remnant> {
    const heard = [...(this.remnants.get(group) ?? [])].filter(([, { atMs }]) => nowMs - atMs < LEADERLESS_AFTER_MS);
    return new Map(heard.map(([replica, { report }]) => [replica, report]));
  }

  private reportSync(group: GroupId, raft: Raft, peers: readonly ReplicaId[], nowMs: number): void {
    const report = { group, term: raft.term, inSync: this.inSync(raft) };
    const isNews = String(this.synced.get(group)?.report.inSync) !== String(report.inSync);
    this.heard(report, nowMs);
    this.tell(peers, { type: "inSync", ...report }, isNews, nowMs);
  }

  private reportRemnant(group: GroupId, raft: Raft, peers: readonly ReplicaId[], nowMs: number): void {
    const { term, floor, configuration } = raft;
    const { lastIndex, lastTerm } = raft.log;
    const report = { group, term, lastIndex, lastTerm, floor, configuration };
    this.heardRemnant(this.deps.self, report, nowMs);
    this.tell(peers, { type: "remnant", ...report }, false, nowMs);
  }

  private tell(
    peers: readonly ReplicaId[],
    message: Extract<PeerMessage, { type: "inSync" | "remnant" }>,
    isNews: boolean,
    nowMs: number,
  ): void {
    const { self } = this.deps;
    const { group } = message;
    if (!isNews && nowMs - (this.toldAtMs.get(group) ?? Number.NEGATIVE_INFINITY) < REPORT_EVERY_MS) return;
    this.toldAtMs.set(group, nowMs);
    for (const peer of peers) if (peer !== self) this.deps.send(peer, message);
  }

  private inSync(raft: Raft): ReplicaId[] {
    const { deps } = this;
    const isWhole = (voter: ReplicaId): boolean => deps.isConnected(voter) && raft.isInSync(voter);
    return raft.configuration.voters.filter((voter) => voter === deps.self || isWhole(voter));
  }
}
