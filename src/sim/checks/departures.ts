import { roleIn } from "../../core/raft/configuration.ts";
import type { Configuration, ReplicaId } from "../../core/raft/types.ts";
import { check } from "./violation.ts";

/**
 * Checks that no shard lists a node that has left the cluster (rule R6). Exception: a leaderless shard cannot remove a
 * node whose disk is lost. It may keep that node until it has a leader, but must not add it again.
 */
export class Departures {
  private readonly gone = new Set<ReplicaId>();

  constructor(
    private cluster: Configuration,
    private shard: Configuration,
    private readonly isLost: (replica: ReplicaId) => boolean,
  ) {}

  /** Call with the newest committed configurations. Changes are detected by object identity. */
  observe(cluster: Configuration, shard: Configuration): void {
    if (cluster === this.cluster && shard === this.shard) return;
    for (const replica of this.cluster.facts?.leaving ?? []) {
      if (roleIn(cluster, replica) === "none") this.gone.add(replica);
    }
    const before = this.shard;
    this.cluster = cluster;
    this.shard = shard;
    const left = [...shard.voters, ...shard.learners].filter((replica) => {
      return this.gone.has(replica) && !(this.isLost(replica) && roleIn(before, replica) !== "none");
    });
    check(left.length === 0, "R6 a node leaves its shards before the cluster", () => {
      return `node${left.join(" and node")} left the cluster, but a shard's configuration is ${JSON.stringify(shard)}`;
    });
  }
}
