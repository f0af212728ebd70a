import { generationOf } from "../../../core/raft/group-generation.ts";
import type { Raft } from "../../../core/raft/raft.ts";
import type { Configuration, GroupId, ReplicaId } from "../../../core/raft/types.ts";

/** Shard leaders broadcast their committed configuration to all nodes, including those without a replica. */
export interface ShardReport {
  readonly group: GroupId;
  /** The term in which the sender leads. */
  readonly term: number;
  /** The committed entry of the shard's log that introduced `configuration`. */
  readonly index: number;
  readonly configuration: Configuration;
}

/** A shard's committed configuration and its index. */
export type ShardMembers = Pick<ShardReport, "index" | "configuration">;

/** The local replica of a shard, which this node may have left. */
interface Shard {
  readonly group: GroupId;
  readonly raft: Raft;
}

/** A shard's leader, as known from its reports. */
export interface ShardLeader {
  readonly term: number;
  readonly leader: ReplicaId;
}

/**
 * The newest report on each shard. A committed configuration stays committed, so a report's sender and delay do not
 * matter: the higher index wins, unless the shard was revived in a new generation.
 */
export class ShardReports {
  private readonly members = new Map<GroupId, ShardMembers & { readonly generation: number }>();
  private readonly leaders = new Map<GroupId, ShardLeader>();

  heard(peer: ReplicaId, { group, term, index, configuration }: ShardReport): void {
    const known = this.members.get(group);
    const generation = generationOf(term);
    const isNewer = generation > (known?.generation ?? 0) || index >= (known?.index ?? 0);
    if (isNewer && generation >= (known?.generation ?? 0))
      this.members.set(group, { index, configuration, generation });
    if (term >= (this.leaders.get(group)?.term ?? 0)) this.leaders.set(group, { term, leader: peer });
  }

  leaderOf(group: GroupId): ShardLeader | undefined {
    return this.leaders.get(group);
  }

  /** The newest committed configuration reported by a peer. */
  toldOf(group: GroupId): ShardMembers | undefined {
    return this.members.get(group);
  }

  /** The newest committed configuration, from reports or from the local replica. */
  membersOf({ group, raft }: Shard): ShardMembers {
    return this.newer(group, raft, raft.log.configurations.standingAt(raft.log.commitIndex));
  }

  /** The newest known configuration, committed or not. */
  newestOf({ group, raft }: Shard): Configuration {
    return this.newer(group, raft, raft.log.configurations.current).configuration;
  }

  /**
   * Returns the newer of the reported and the local configuration. Compares generations first, because a shard that was
   * revived after a loss may have a shorter log than before.
   */
  private newer(group: GroupId, { term }: Raft, own: ShardMembers): ShardMembers {
    const told = this.members.get(group);
    const generation = generationOf(term);
    if (told === undefined || told.generation < generation) return own;
    return told.generation > generation || told.index > own.index ? told : own;
  }
}
