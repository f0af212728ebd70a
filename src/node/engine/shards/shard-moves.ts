import { type ConfigurationAt, roleIn } from "../../../core/raft/configuration.ts";
import type { Raft } from "../../../core/raft/raft.ts";
import type { Configuration, GroupId, ReplicaId } from "../../../core/raft/types.ts";
import type { FeatureLevels } from "../consensus/feature-levels.ts";
import type { AnyGroup } from "../consensus/group-host.ts";
import { nextStep, promoted } from "../consensus/membership-change.ts";
import type { HealthWatch } from "../health/health-watch.ts";
import type { DesiredPlacement } from "./desired-placement.ts";

/** The cluster as one node knows it. Views are ordered by `index`, even across nodes. */
export interface ClusterView {
  /** The last entry of the control group's log that this node has applied. */
  readonly index: number;
  /** The control group's configuration at `index`, and the entry that introduced it. */
  readonly members: ConfigurationAt;
  /** The control group's feature level at `index` (rule R7). */
  readonly level: number;
}

export function viewFrom({ raft: { log }, machine }: AnyGroup): ClusterView {
  const { appliedIndex, configurations } = log;
  return { index: appliedIndex, members: configurations.standingAt(appliedIndex), level: machine.featureLevel };
}

export interface ShardMoveDependencies {
  readonly self: ReplicaId;
  readonly features: FeatureLevels;
  readonly health: Pick<HealthWatch, "standingOf">;
  isConnected(peer: ReplicaId): boolean;
}

/** The delay before a missing replica is added, so that a change that is quickly undone moves no data. */
const ADD_AFTER_MS = 1_000;
/** The preferred leader must be healthy and caught up for this long before leadership moves to it. */
const LEAD_AFTER_MS = 5_000;

/** A leaving voter that has been unreachable for this long is removed without waiting for its replacement. */
const GONE_AFTER_MS = 2_000;

/** State for one term as a shard's leader. */
interface LeaderState {
  readonly term: number;
  /** Since when each voter has been unreachable. */
  readonly unreachedSinceMs: Map<ReplicaId, number>;
  /** Since when each desired replica has been connected but missing from the shard. */
  readonly missingSinceMs: Map<ReplicaId, number>;
  preferredSinceMs: number | undefined;
  /** This leader is due to be removed, and has already tried to transfer leadership. */
  gaveWay: boolean;
}

/**
 * Moves shards to their ring placement (rule R6). The control group's log determines the desired replicas, and a
 * shard's own log its actual ones. Each shard's leader closes the gap one replica at a time: add a learner, let it
 * catch up, promote it, remove the surplus voter. Each step is derived from the configuration in force, so a new leader
 * can continue.
 *
 * Each configuration records in `asOf` the cluster view that it was based on, and no leader acts on an older view. So
 * once a shard has committed a configuration without a node that was known to be leaving, no leader adds it back.
 * Otherwise a leader with a stale view could make a departing node the second of two voters, and the shard would never
 * commit again.
 */
export class ShardMoves {
  private readonly leaderStates = new Map<GroupId, LeaderState>();

  constructor(
    private readonly deps: ShardMoveDependencies,
    private readonly placement: DesiredPlacement,
  ) {}

  tick(view: ClusterView, shards: Iterable<AnyGroup>, nowMs: number): void {
    for (const shard of shards) {
      if (shard.raft.role === "leader") this.lead(view, shard, nowMs);
      else this.leaderStates.delete(shard.group);
    }
  }

  private lead(view: ClusterView, shard: AnyGroup, nowMs: number): void {
    const { raft, group } = shard;
    const state = this.leaderStateOf(shard);
    this.noteUnreached(state, raft.configuration.voters, nowMs);
    const desired = this.placement.replicasOf(group);
    if (desired.length === 0 || !isIdle(raft) || !isNewEnough(view, raft.configuration)) return;
    const next = this.next(view, shard, state, desired, nowMs);
    if (next === "giveWay") {
      state.gaveWay = true;
      shard.transferLeadership(this.successor(shard, desired), nowMs, () => {});
    } else if (next !== undefined) raft.proposeConfiguration({ ...next, asOf: view.index });
    else this.prefer(shard, state, nowMs);
  }

  /** The next configuration, "giveWay" if leadership must move first, or undefined if there is nothing to do now. */
  private next(
    view: ClusterView,
    { raft, machine }: AnyGroup,
    state: LeaderState,
    desired: readonly ReplicaId[],
    nowMs: number,
  ): Configuration | "giveWay" | undefined {
    const { configuration } = raft;
    const { voters, learners } = configuration;
    const leaving = [...voters, ...learners].filter((replica) => !staysIn(view, replica));
    // Leaving learners and unreachable voters protect no data. Keeping them until they are replaced could only enlarge
    // the quorum.
    const idle = leaving.filter((replica) => learners.includes(replica) || this.isGone(replica, state, nowMs));
    for (const replica of idle) {
      const without = this.without(replica, raft, state);
      if (without !== undefined) return without;
    }
    if (leaving.length === 0 && isAwaited(view, configuration)) return configuration;
    const undesired = learners.find((replica) => !desired.includes(replica));
    if (undesired !== undefined) return this.without(undesired, raft, state);
    // A learner with an old release cannot apply the entries, and would displace a voter that can (rule R7).
    const knows = (replica: ReplicaId): boolean => this.deps.features.knows(replica, machine.featureLevel);
    const ready = learners.find((replica) => this.isSound(raft, replica) && raft.isCaughtUp(replica) && knows(replica));
    if (ready !== undefined) return promoted(configuration, ready);
    const missing = this.missing(configuration, state, desired, nowMs);
    if (missing !== undefined) return { voters, learners: [...learners, missing] };
    return this.withoutSurplus(raft, state, desired, leaving);
  }

  /**
   * Removes the surplus replica last, so that the shard never has too few, whether it is rebalancing or a node is
   * leaving. Copying the queues to a new replica can take minutes. If {A, B, C} dropped C first and B then lost its
   * disk, A alone would not be a majority.
   */
  private withoutSurplus(
    raft: Raft,
    state: LeaderState,
    desired: readonly ReplicaId[],
    leaving: readonly ReplicaId[],
  ): Configuration | "giveWay" | undefined {
    const { voters } = raft.configuration;
    const isComplete = desired.every((replica) => voters.includes(replica));
    const surplus = voters.filter((replica) => !desired.includes(replica));
    const next = surplus.find((replica) => leaving.includes(replica)) ?? surplus[0];
    if (!isComplete || next === undefined) return undefined;
    const others = voters.filter((replica) => replica !== next);
    return others.every((replica) => this.isWhole(raft, replica)) ? this.without(next, raft, state) : undefined;
  }

  /** Returns undefined if the remaining voters could not form a majority. */
  private without(replica: ReplicaId, raft: Raft, state: LeaderState): Configuration | "giveWay" | undefined {
    const step = nextStep({ type: "remove", replica }, raft.configuration, (other) => this.isSound(raft, other));
    if (step.type === "end") return undefined;
    return replica === this.deps.self && !state.gaveWay ? "giveWay" : step.configuration;
  }

  /**
   * The next replica to add, once it has been connected for `ADD_AFTER_MS`. Undefined while a learner is catching up.
   */
  private missing(
    { voters, learners }: Configuration,
    { missingSinceMs }: LeaderState,
    desired: readonly ReplicaId[],
    nowMs: number,
  ): ReplicaId | undefined {
    const isThere = (replica: ReplicaId): boolean => this.deps.isConnected(replica);
    const absent = desired.filter((replica) => !voters.includes(replica) && !learners.includes(replica));
    for (const replica of missingSinceMs.keys()) if (!absent.includes(replica)) missingSinceMs.delete(replica);
    for (const replica of absent) {
      if (!isThere(replica)) missingSinceMs.delete(replica);
      else if (!missingSinceMs.has(replica)) missingSinceMs.set(replica, nowMs);
    }
    if (learners.some(isThere)) return undefined;
    return absent.find((replica) => nowMs - (missingSinceMs.get(replica) ?? nowMs) >= ADD_AFTER_MS);
  }

  /** Whether the replica is reachable and not under repair (rule D7). */
  private isSound(raft: Raft, replica: ReplicaId): boolean {
    const { deps } = this;
    if (replica === deps.self) return true;
    return deps.isConnected(replica) && raft.follower(replica)?.repairing !== true;
  }

  /** Whether the replica is reachable, is not under repair, and holds all committed entries. */
  private isWhole(raft: Raft, replica: ReplicaId): boolean {
    return replica === this.deps.self || (this.isSound(raft, replica) && raft.isInSync(replica));
  }

  private isGone(replica: ReplicaId, { unreachedSinceMs }: LeaderState, nowMs: number): boolean {
    return nowMs - (unreachedSinceMs.get(replica) ?? nowMs) >= GONE_AFTER_MS;
  }

  private noteUnreached({ unreachedSinceMs }: LeaderState, voters: readonly ReplicaId[], nowMs: number): void {
    for (const replica of unreachedSinceMs.keys()) if (!voters.includes(replica)) unreachedSinceMs.delete(replica);
    for (const replica of voters) {
      const isReached = replica === this.deps.self || this.deps.isConnected(replica);
      if (isReached) unreachedSinceMs.delete(replica);
      else if (!unreachedSinceMs.has(replica)) unreachedSinceMs.set(replica, nowMs);
    }
  }

  private leaderStateOf({ group, raft: { term } }: AnyGroup): LeaderState {
    const known = this.leaderStates.get(group);
    if (known?.term === term) return known;
    const maps = { unreachedSinceMs: new Map(), missingSinceMs: new Map() };
    const state: LeaderState = { term, ...maps, preferredSinceMs: undefined, gaveWay: false };
    this.leaderStates.set(group, state);
    return state;
  }

  /** The successor of a leaving leader, or 0 for the voter that can take over soonest. */
  private successor({ group, raft }: AnyGroup, desired: readonly ReplicaId[]): ReplicaId {
    const canLead = (replica: ReplicaId): boolean => replica !== this.deps.self && this.mayLead(raft, replica);
    const preferred = this.placement.leaderOf(group);
    return canLead(preferred) ? preferred : (desired.find(canLead) ?? 0);
  }

  /**
   * Balances leadership by transferring it to the ring's preferred node, once that node has been stable for a while.
   */
  private prefer(shard: AnyGroup, state: LeaderState, nowMs: number): void {
    const preferred = this.placement.leaderOf(shard.group);
    if (preferred === this.deps.self || !this.mayLead(shard.raft, preferred)) {
      state.preferredSinceMs = undefined;
      return;
    }
    state.preferredSinceMs ??= nowMs;
    if (nowMs - state.preferredSinceMs < LEAD_AFTER_MS) return;
    state.preferredSinceMs = nowMs;
    shard.transferLeadership(preferred, nowMs, () => {});
  }

  /** Whether the replica is a healthy, caught-up voter, to which leadership may move for load balancing (rule R10). */
  private mayLead(raft: Raft, replica: ReplicaId): boolean {
    const { deps } = this;
    if (roleIn(raft.configuration, replica) !== "voter" || !deps.isConnected(replica)) return false;
    return raft.isCaughtUp(replica) && deps.health.standingOf(replica) === "healthy";
  }
}

/** Whether the leader is established, with no transfer or configuration change in progress. */
function isIdle(raft: Raft): boolean {
  const { configurations, commitIndex } = raft.log;
  return raft.established && raft.transferee === 0 && configurations.current.index <= commitIndex;
}

/**
 * Whether this node has applied the control group's log at least as far as the leader that made the configuration had
 * (`asOf`).
 */
function isNewEnough({ index }: ClusterView, { asOf = 0 }: Configuration): boolean {
  return index >= asOf;
}

function staysIn({ members: { configuration } }: ClusterView, replica: ReplicaId): boolean {
  return roleIn(configuration, replica) !== "none" && configuration.facts?.leaving?.includes(replica) !== true;
}

/**
 * Whether a node is leaving the cluster, and the shard's configuration predates that: its `asOf`, an index in the
 * control group's log, is too old.
 */
function isAwaited({ members }: ClusterView, { asOf = 0 }: Configuration): boolean {
  return members.configuration.facts?.leaving !== undefined && asOf < members.index;
}
