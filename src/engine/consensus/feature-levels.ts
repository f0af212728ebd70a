import type { Configuration, ReplicaId } from "../../raft/types.ts";

/** The highest feature level that each connected peer has announced (rule R7). */
export class FeatureLevels {
  private readonly peers = new Map<ReplicaId, number>();

  /** @param own the highest level that this release supports */
  constructor(readonly own: number) {}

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

  /** Whether a connected peer runs a release without `level`. */
  hasPeerBelow(level: number): boolean {
    return [...this.peers.values()].some((known) => known < level);
  }

  /** A replica that has not announced support for `level`, or 0 if all have. */
  lagging({ voters, learners }: Configuration, self: ReplicaId, level: number): ReplicaId {
    return [...voters, ...learners].find((replica) => replica !== self && !this.knows(replica, level)) ?? 0;
  }

  /**
   * The highest level that every replica supports, or undefined while one has not announced its level. ↯ The level is
   * raised for the two nodes that are up. The third returns with an old release and applies the same entries
   * differently.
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
