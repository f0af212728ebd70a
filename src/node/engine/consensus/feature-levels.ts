import { BASE_LEVEL } from "../../../core/kernel/feature-level.ts";
import { CONTROL_GROUP, type Configuration, type GroupId, type ReplicaId } from "../../../core/raft/types.ts";

/**
 * Ties the feature levels of a node's groups together, so that `--hold-level` on one node keeps them all from rising.
 */
export interface LevelPolicy {
  /** The value of `--hold-level` on this node: the feature level above which the cluster must not rise. */
  readonly hold: number | undefined;
  /** The level that this node's replica of the control group has applied. */
  controlLevel(): number;
  /** The wall time from which a new cluster's fencing tokens and message numbers start. If it is 0, they start at 1. */
  wallMs(): number;
}

/**
 * The feature levels that this node and its connected peers announce (rule R7).
 *
 * A node with `--hold-level` announces that level, as if it ran the older release. The control group has a replica on
 * every node, so its level cannot rise past the hold, even while that node is down. A shard's level never rises past
 * the control group's.
 */
export class FeatureLevels {
  private readonly peers = new Map<ReplicaId, number>();
  /** The host sets it once it has the control group. Without one, each group rises separately. */
  policy: LevelPolicy | undefined;

  /** @param own the highest level that this release supports */
  constructor(readonly own: number) {}

  /**
   * The level that this node announces to its peers. `--hold-level` never lowers it below the cluster's present level.
   * Otherwise a node on which that flag was set after the cluster had risen could never become a voter of a shard.
   */
  get announced(): number {
    const { own, policy } = this;
    return policy?.hold === undefined ? own : Math.min(own, Math.max(policy.hold, policy.controlLevel()));
  }

  /** The highest level to which this node may raise the group. */
  ceiling(group: GroupId): number {
    const { announced, policy } = this;
    return group === CONTROL_GROUP || policy === undefined ? announced : Math.min(announced, policy.controlLevel());
  }

  heard(peer: ReplicaId, level: number): void {
    this.peers.set(peer, level);
  }

  /** Call on disconnect: the peer may come back running another release. */
  forget(peer: ReplicaId): void {
    this.peers.delete(peer);
  }

  knows(peer: ReplicaId, level: number): boolean {
    return (this.peers.get(peer) ?? 0) >= level;
  }

  /** Whether this node or a connected peer announces less than `level`, because of its release or of `--hold-level`. */
  hasNodeBelow(level: number): boolean {
    return [this.announced, ...this.peers.values()].some((known) => known < level);
  }

  /**
   * Whether the control group may rise to the base level although a member is missing. That member may hold the level,
   * or run an earlier release, so a majority must have left the last release for good.
   */
  outvotesMissing({ voters }: Configuration, self: ReplicaId): boolean {
    const isNew = (replica: ReplicaId): boolean =>
      replica === self ? this.announced > BASE_LEVEL : this.knows(replica, BASE_LEVEL + 1);
    return !this.hasNodeBelow(BASE_LEVEL) && 2 * voters.filter(isNew).length > voters.length;
  }

  /**
   * The highest level that every replica supports, or undefined while one has not announced its level. Otherwise a node
   * that is down could return with an old release, and apply entries of the raised level differently.
   */
  common({ voters, learners }: Configuration, self: ReplicaId): number | undefined {
    let common = this.own;
    for (const replica of [...voters, ...learners]) {
      if (replica === self) continue;
      const level = this.peers.get(replica);
      if (level === undefined) return undefined;
      common = Math.min(common, level);
    }
    return common;
  }
}
