import type { Configuration, GroupId, ReplicaId } from "../../../core/raft/types.ts";
import { type Offer, type Placement, placeShards } from "../../../core/ring/placement.ts";
import { replicasAmong } from "../../../core/kernel/replica-count.ts";

/** Where a shard should live, and why. */
export interface ShardTarget {
  readonly leader: string;
  /**
   * The shard's nodes in ring order. A node before `leader` was passed over as leader because it already leads its
   * quota of shards.
   */
  readonly order: readonly string[];
  /** Every node that the ring walk considered, and why it was taken or skipped. */
  readonly offers: readonly Offer[];
}

/**
 * The placement that the hash ring assigns to the shards under the control group's configuration. The ring hashes node
 * names, so a replaced node keeps its shards.
 */
export class DesiredPlacement {
  private configuration: Configuration | undefined;
  private placement: Placement | undefined;
  private replicas = new Map<string, ReplicaId>();

  /** @param initialReplicaCount replicas per shard, unless the configuration has another count */
  constructor(private readonly initialReplicaCount: number) {}

  /** Recomputes the placement if the control group's configuration or the number of shards has changed. */
  update(control: Configuration, shards: number): void {
    if (this.configuration === control && this.placement?.shards.length === shards) return;
    this.configuration = control;
    const staying = control.voters.filter((replica) => control.facts?.leaving?.includes(replica) !== true);
    this.replicas = new Map(staying.map((replica) => [nameOf(control, replica), replica]));
    const nodes = [...this.replicas.keys()];
    const replicas = replicasAmong(nodes.length, control.facts?.replicaCount ?? this.initialReplicaCount);
    this.placement = nodes.length === 0 ? undefined : placeShards({ nodes, shards, replicas });
  }

  /** Returns undefined if the group is not a shard, or no voters of the cluster are known yet. */
  of(group: GroupId): ShardTarget | undefined {
    const target = this.placement?.shards[group - 1];
    return target && { leader: target.leader, order: target.replicas, offers: target.offers };
  }

  /** Empty while the placement is unknown. */
  replicasOf(group: GroupId): ReplicaId[] {
    return (this.of(group)?.order ?? []).map((node) => this.replicas.get(node) ?? 0);
  }

  /** 0 while the placement is unknown. */
  leaderOf(group: GroupId): ReplicaId {
    return this.replicas.get(this.of(group)?.leader ?? "") ?? 0;
  }
}

/** Falls back to the replica id, which is also stable, if the node's name is unknown. */
function nameOf({ facts }: Configuration, replica: ReplicaId): string {
  return facts?.nodes.get(replica)?.nodeId ?? `replica ${replica}`;
}

/** The number of replicas that a shard starts with, if the cluster has that many nodes. */
const SHARD_REPLICAS = 3;

/**
 * The initial configuration of every shard, derived from the cluster's initial one so that all initial members agree.
 * The shards move to their ring placement later. A node that joins later passes no voters, and learns the configuration
 * from the shard's log.
 */
export function firstShardConfiguration({ voters }: Configuration): Configuration {
  return { voters: voters.toSorted((a, b) => a - b).slice(0, SHARD_REPLICAS), learners: [] };
}
