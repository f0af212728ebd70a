import type { RaftLog } from "../../../core/raft/log.ts";
import type { Raft } from "../../../core/raft/raft.ts";
import type { Configuration, NodeFacts, ReplicaId } from "../../../core/raft/types.ts";

/** A group's configuration, and the peers that it requires. */
export interface Members {
  /** The configuration in force, which is the newest in the log. */
  readonly configuration: Configuration;
  /** The replicas of every configuration since the committed one, so that they are still connected after a rollback. */
  readonly replicas: ReadonlyMap<ReplicaId, NodeFacts | undefined>;
  /**
   * The sole voter, which may hold the only copy of committed entries. 0 if there are several voters. Undefined if
   * unknown; the previous value then still applies.
   */
  readonly onlyVoter: ReplicaId | undefined;
  /**
   * A replica whose id is below this and that is not in `replicas` has been removed, and that removal has committed.
   */
  readonly settledBelow: ReplicaId;
}

interface Followed extends Pick<Raft, "repairing"> {
  readonly log: Pick<RaftLog, "configurations" | "commitIndex">;
}

/** Tracks a log's configurations as they are appended, committed and rolled back (rule R5). */
export class MembersInForce {
  private members: Members | undefined;
  /** The committed configuration when `members` was computed. */
  private committed: Configuration | undefined;

  constructor(private readonly replica: Followed) {}

  /** Returns the same object until something changes. */
  get current(): Members {
    const { configurations, commitIndex } = this.replica.log;
    const { configuration } = configurations.current;
    const committed = configurations.at(commitIndex);
    if (this.members?.configuration === configuration && this.committed === committed) return this.members;
    const replicas = new Map<ReplicaId, NodeFacts | undefined>();
    for (const { configuration: each } of configurations.since(commitIndex)) addReplicas(replicas, each);
    this.committed = committed;
    const settledBelow = committed.facts?.nextReplica ?? 0;
    this.members = { configuration, replicas, onlyVoter: this.onlyVoter(), settledBelow };
    return this.members;
  }

  /**
   * A voter counts as the sole voter from the moment that such a configuration is appended until a configuration with a
   * second voter commits.
   */
  private onlyVoter(): ReplicaId | undefined {
    const { log, repairing } = this.replica;
    const { index, configuration } = log.configurations.current;
    // The answer is unknown during a repair. An initial member that lost its log sees only its initial configuration,
    // although other nodes may have joined since.
    if (repairing) return undefined;
    if (configuration.voters.length === 1) return configuration.voters[0];
    // The answer is unknown until the configuration commits, because the entry that adds the second voter may be rolled
    // back. Just after a restart, the commit index is not known either.
    return index <= log.commitIndex ? 0 : undefined;
  }
}

/**
 * Includes the nodes in `facts`: a joining replica knows its peers only from there until it receives a configuration.
 */
function addReplicas(
  replicas: Map<ReplicaId, NodeFacts | undefined>,
  { voters, learners, facts }: Configuration,
): void {
  for (const replica of [...voters, ...learners, ...(facts?.nodes.keys() ?? [])]) {
    replicas.set(replica, facts?.nodes.get(replica) ?? replicas.get(replica));
  }
}

export function replicaOf({ facts }: Configuration, nodeId: string): ReplicaId | undefined {
  for (const [replica, node] of facts?.nodes ?? []) if (node.nodeId === nodeId) return replica;
  return undefined;
}
