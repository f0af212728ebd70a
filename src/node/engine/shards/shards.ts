/**
 * Decides which nodes hold each *shard*, one of the Raft groups that store the queues, and moves the shards there.
 * docs/internals/shards.md has the design. Unlike the control group, a shard has replicas on only some nodes.
 *
 * - `desired-placement.ts` computes each shard's replicas and preferred leader from a hash ring of the cluster's
 *   voters. Every node gets the same result.
 * - `shard-moves.ts` runs on a shard's leader, and changes its configuration towards that placement, one replica at a
 *   time. It acts on a *cluster view*, which is the control group's configuration at an applied index.
 * - `shard-reports.ts` keeps the leader and the committed configuration that each shard's leader broadcasts. A node
 *   that is *outside* the shard, which means that it is not a voter, routes its requests by these reports.
 * - `shard-health.ts` tracks which voters are in sync. While a shard has no leader, every node reports its *remnant*:
 *   how much of that shard's log it still has.
 * - `shard-losses.ts` decides from the remnants whether a shard is *lost*, because too many of its voters have left the
 *   cluster for it to elect a leader. If an operator accepts the loss, the best remnant *revives* the shard as the only
 *   voter of a new *generation*, which is the high part of the Raft term.
 *
 * A node leaves the cluster in three steps: the control group marks it as *leaving*, every shard commits a
 * configuration without it, and then the control group removes it.
 */
import { isServed } from "../../../core/kernel/feature-level.ts";
import { generationOf } from "../../../core/raft/group-generation.ts";
import { roleIn } from "../../../core/raft/configuration.ts";
import type { RaftLog } from "../../../core/raft/log.ts";
import { CONTROL_GROUP, type GroupId, type ReplicaId } from "../../../core/raft/types.ts";
import type { AnyGroup } from "../consensus/group-host.ts";
import type { ShardPolicy } from "../consensus/group-dependencies.ts";
import type { Acceptance } from "../consensus/membership-change.ts";
import type { PeerMessage } from "../peer-messages.ts";
import { DesiredPlacement, type ShardTarget } from "./desired-placement.ts";
import { ShardHealth } from "./shard-health.ts";
import { ShardLosses } from "./shard-losses.ts";
import type { Remnant } from "./shard-messages.ts";
import { type ClusterView, ShardMoves, type ShardMoveDependencies, viewFrom } from "./shard-moves.ts";
import { type ShardLeader, type ShardMembers, type ShardReport, ShardReports } from "./shard-reports.ts";
import { type ReplicaCount, replicasAmong } from "../../../core/kernel/replica-count.ts";

export interface ShardDependencies extends ShardMoveDependencies {
  nowMs(): number;
  send(peer: ReplicaId, message: PeerMessage): void;
  /** Discards this node's log and state of the shard. */
  renew(shard: GroupId): void;
}

/** A shard's leader repeats its report at this interval, and sends changes at once. */
const REPORT_EVERY_MS = 500;
const FORGET_AFTER_MS = 10_000;

export interface ShardOptions {
  /** The replica count that the cluster was created with. Must be the same on all nodes. */
  readonly replicas: number;
  /** How long a node keeps its copy of a shard that it has left, so that a quick return is cheap. Defaults to 10 s. */
  readonly forgetAfterMs?: number;
}

export interface Replication {
  readonly wanted: number;
  readonly inSync: readonly ReplicaId[] | undefined;
}

/**
 * Coordinates the queue shards with the control group on one node (rule R6). The engine's housekeeping calls `tick`.
 */
export class Shards implements ShardPolicy {
  readonly reports = new ShardReports();
  readonly health: ShardHealth;
  private readonly placement: DesiredPlacement;
  private readonly moves: ShardMoves;
  private readonly losses: ShardLosses;
  private readonly leftAtMs = new Map<GroupId, number>();
  private readonly reported = new Map<GroupId, { readonly members: ShardMembers; readonly atMs: number }>();

  constructor(
    /** All groups on this node, including the control group. */
    private readonly groups: ReadonlyMap<GroupId, AnyGroup>,
    private readonly deps: ShardDependencies,
    private readonly options: ShardOptions,
  ) {
    this.health = new ShardHealth(deps);
    this.placement = new DesiredPlacement(options.replicas);
    this.moves = new ShardMoves(deps, this.placement);
    this.losses = new ShardLosses(deps, this.reports, this.health);
  }

  tick(nowMs: number): void {
    const { control } = this;
    if (control === undefined) return;
    this.health.tick(this.groups.values(), [...control.followMembers().replicas.keys()], nowMs);
    if (this.groups.size === 1) return;
    const view = viewFrom(control);
    // The shards keep their replicas until the cluster serves.
    if (!isServed(view.level)) return;
    this.placement.update(view.members.configuration, this.groups.size - 1);
    this.revive(view);
    this.moves.tick(view, this.all(), nowMs);
    this.report(control, nowMs);
    this.forget(nowMs);
  }

  heard(peer: ReplicaId, report: ShardReport, nowMs: number): void {
    this.reports.heard(peer, report);
    this.health.led(report.group, nowMs);
  }

  /** Makes all reports due, because a newly connected peer has missed them. */
  connected(): void {
    this.health.connected();
    this.reported.clear();
  }

  /**
   * The number of replicas per shard, from the control group's newest configuration or else from the initial setting.
   */
  get replicaCount(): ReplicaCount {
    return this.control?.raft.configuration.facts?.replicaCount ?? this.options.replicas;
  }

  /** The shard's ring placement. Undefined if the group is not a shard or the placement is not known yet. */
  targetOf(group: GroupId): ShardTarget | undefined {
    return this.placement.of(group);
  }

  /**
   * How many voters the group should have at the current cluster size, and which voters its leader reports as in sync.
   * `inSync` is undefined without a recent report.
   */
  replicationOf(group: GroupId): Replication {
    const { control, health, deps } = this;
    const { voters = [], learners = [], facts } = control?.raft.configuration ?? {};
    const staying = [...voters, ...learners].filter((replica) => facts?.leaving?.includes(replica) !== true).length;
    const wanted = group === CONTROL_GROUP ? staying : replicasAmong(staying, this.replicaCount);
    return { wanted, inSync: health.inSyncOf(group, deps.nowMs()) };
  }

  /**
   * The reported leader of a shard in which this node is not a voter. The local replica is no guide then: a learner may
   * be hours behind, and a removed replica receives nothing. Undefined if this node leads or votes, or has no report
   * yet.
   */
  leaderOutside(shard: Pick<AnyGroup, "group" | "raft">): ShardLeader | undefined {
    const { group, raft } = shard;
    const leader = this.reports.leaderOf(group);
    if (leader === undefined || raft.role === "leader") return undefined;
    return this.isVoterIn(shard) ? undefined : leader;
  }

  /**
   * This node's roles in the shard's committed and newest configurations. The committed one matters because, until a
   * leader's own removal commits, that node may be the only one that can be elected (Raft thesis §4.2.2). The newest
   * matters because a restarted node does not yet know that its addition has committed.
   */
  private rolesIn(shard: Pick<AnyGroup, "group" | "raft">): ReturnType<typeof roleIn>[] {
    const { reports, deps } = this;
    return [reports.membersOf(shard).configuration, reports.newestOf(shard)].map((each) => roleIn(each, deps.self));
  }

  /**
   * Whether this node is a voter in the shard's committed or newest configuration. Runs in every turn, so it avoids the
   * arrays of {@link rolesIn}.
   */
  private isVoterIn(shard: Pick<AnyGroup, "group" | "raft">): boolean {
    const { reports, deps } = this;
    if (roleIn(reports.membersOf(shard).configuration, deps.self) === "voter") return true;
    return roleIn(reports.newestOf(shard), deps.self) === "voter";
  }

  /** The reported leader and configuration of a shard in which this node is not a voter. Otherwise undefined. */
  seenFromOutside(
    shard: Pick<AnyGroup, "group" | "raft">,
  ): (ShardLeader & Pick<ShardMembers, "configuration">) | undefined {
    const known = this.leaderOutside(shard);
    if (known === undefined) return undefined;
    const leader = this.health.isLeaderless(shard.group, this.deps.nowMs()) ? 0 : known.leader;
    const newest = this.reports.newestOf(shard);
    // A node that joined later starts with an empty configuration. That has the same index as the configuration of a
    // shard that has never moved, so `newestOf` prefers it. Use the reported one instead.
    const told = newest.voters.length === 0 ? this.reports.toldOf(shard.group)?.configuration : undefined;
    return { term: known.term, leader, configuration: told ?? newest };
  }

  /** Whether the group marks a replica as leaving before removing it, so that the shards remove it first (rule R6). */
  announcesLeaving(group: GroupId): boolean {
    return group === CONTROL_GROUP && this.groups.size > 1;
  }

  /**
   * A replica may leave the cluster once it has left every shard. @param isLost an operator has declared the replica's
   * data lost
   */
  mayLeave(group: GroupId, replica: ReplicaId, isLost = false): boolean {
    const { control } = this;
    if (group !== CONTROL_GROUP || control === undefined || this.groups.size === 1) return true;
    const sinceIndex = leavingSince(control.raft.log, replica);
    if (sinceIndex === undefined) return false;
    return [...this.all()].every((shard) => {
      return this.hasLeft(shard, replica, sinceIndex) || !this.isAwaited(shard, replica, isLost);
    });
  }

  /**
   * Whether the replica's removal must wait for this shard. A leaderless shard does not delay the removal of a replica
   * that is permanently gone: its next leader will see that the replica has left the cluster. A lost shard delays only
   * its own replicas.
   *
   * Otherwise a shard {A, B} in which B lost its disk would be stuck: B could not be replaced until the shard removed
   * it, and the shard has no leader until B is replaced.
   */
  private isAwaited(shard: AnyGroup, replica: ReplicaId, isGone: boolean): boolean {
    const { control, losses, deps, health } = this;
    const nowMs = deps.nowMs();
    if (control === undefined || !health.isLeaderless(shard.group, nowMs)) return true;
    if (isGone && !deps.isConnected(replica)) return false;
    const cluster = viewFrom(control).members.configuration;
    return !losses.isLost(cluster, shard, nowMs) || losses.hasPart(cluster, replica, shard, nowMs);
  }

  /** Decides how to revive a shard that has permanently lost its majority. Undefined if there is no such shard. */
  acceptLoss(group: GroupId): Acceptance | undefined {
    const { control, placement, deps } = this;
    const shard = this.groups.get(group);
    if (control === undefined || shard === undefined || group === CONTROL_GROUP) return undefined;
    const { configuration } = viewFrom(control).members;
    const desired = [placement.leaderOf(group), ...placement.replicasOf(group)].filter((replica) => replica !== 0);
    return this.losses.accept(configuration, shard, desired, deps.nowMs());
  }

  /** The surviving copies of a shard that has permanently lost its majority. Undefined if no such loss is known. */
  remnantsOf(group: GroupId): ReadonlyMap<ReplicaId, Remnant> | undefined {
    const { control, deps, health } = this;
    const shard = this.groups.get(group);
    if (control === undefined || shard === undefined || group === CONTROL_GROUP) return undefined;
    const nowMs = deps.nowMs();
    // Every request calls this, so do the cheap check first.
    if (!health.isLeaderless(group, nowMs)) return undefined;
    const isLost = this.losses.isLost(viewFrom(control).members.configuration, shard, nowMs);
    if (!isLost) return undefined;
    return new Map([...health.remnantsOf(group, nowMs)].filter(([, { lastIndex }]) => lastIndex > 0));
  }

  /**
   * Revives each shard that has permanently lost its majority, if the control group has chosen this node's copy for it.
   */
  private revive({ index, members: { configuration } }: ClusterView): void {
    const { self } = this.deps;
    for (const { group, generation, replica } of configuration.facts?.revived ?? []) {
      const raft = this.groups.get(group)?.raft;
      if (replica !== self || raft === undefined || generationOf(raft.term) >= generation) continue;
      raft.revive(generation, { voters: [self], learners: [], asOf: index });
    }
  }

  /**
   * Whether `Membership` promotes the group's learners. In a shard, {@link ShardMoves} promotes them instead, because
   * that decision depends on the cluster view.
   */
  promotesLearners(group: GroupId): boolean {
    return group === CONTROL_GROUP;
  }

  private get control(): AnyGroup | undefined {
    return this.groups.get(CONTROL_GROUP);
  }

  private *all(): Generator<AnyGroup> {
    for (const group of this.groups.values()) if (group.group !== CONTROL_GROUP) yield group;
  }

  /**
   * Whether the shard has committed a configuration without the replica, made by a leader that knew it was leaving. No
   * later configuration adds it back, so a true result holds even if this node's information is stale.
   */
  private hasLeft(shard: AnyGroup, replica: ReplicaId, sinceIndex: number): boolean {
    const { configuration } = this.reports.membersOf(shard);
    return roleIn(configuration, replica) === "none" && (configuration.asOf ?? 0) >= sinceIndex;
  }

  private forget(nowMs: number): void {
    const { self } = this.deps;
    for (const shard of this.all()) {
      const { group } = shard;
      const isPlaced = this.placement.replicasOf(group).includes(self);
      if (isPlaced || this.rolesIn(shard).some((role) => role !== "none") || !shard.canForget) {
        this.leftAtMs.delete(group);
        continue;
      }
      const leftMs = this.leftAtMs.get(group) ?? nowMs;
      this.leftAtMs.set(group, leftMs);
      if (nowMs - leftMs >= (this.options.forgetAfterMs ?? FORGET_AFTER_MS)) this.deps.renew(group);
    }
  }

  private report(control: AnyGroup, nowMs: number): void {
    for (const shard of this.all()) {
      const { group, raft } = shard;
      if (!raft.established) {
        this.reported.delete(group);
        continue;
      }
      const members = raft.log.configurations.standingAt(raft.log.commitIndex);
      const last = this.reported.get(group);
      if (last?.members === members && nowMs - last.atMs < REPORT_EVERY_MS) continue;
      this.reported.set(group, { members, atMs: nowMs });
      // Copy only these fields. After a restart, `members` may be a snapshot, whose older `term` must not get into the
      // report.
      const { index, configuration } = members;
      const report = { type: "shardReport", group, term: raft.term, index, configuration } as const;
      for (const peer of control.followMembers().replicas.keys()) this.deps.send(peer, report);
    }
  }
}

/** The committed index since which the replica has been continuously marked as leaving, or undefined. */
function leavingSince({ configurations, commitIndex }: RaftLog, replica: ReplicaId): number | undefined {
  let sinceIndex: number | undefined;
  for (const { index, configuration } of configurations.since(0)) {
    if (index > commitIndex) break;
    const isLeaving = configuration.facts?.leaving?.includes(replica) === true;
    sinceIndex = isLeaving ? (sinceIndex ?? index) : undefined;
  }
  return sinceIndex;
}
