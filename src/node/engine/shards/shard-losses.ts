import { generationOf } from "../../../core/raft/group-generation.ts";
import { roleIn } from "../../../core/raft/configuration.ts";
import { majority } from "../../../core/raft/quorum.ts";
import type { Configuration, ReplicaId } from "../../../core/raft/types.ts";
import type { AnyGroup } from "../consensus/group-host.ts";
import type { Acceptance } from "../consensus/membership-change.ts";
import type { ShardHealth } from "./shard-health.ts";
import type { Remnant } from "./shard-messages.ts";
import type { ShardReports } from "./shard-reports.ts";

/** The reports about a leaderless shard. */
interface Evidence {
  /** The copies reported by current cluster members. */
  readonly remnants: ReadonlyMap<ReplicaId, Remnant>;
  /** Configurations that may be in force on a member that has not reported. */
  readonly configurations: readonly Configuration[];
}

/**
 * Decides whether a shard is permanently lost, and which copy revives it. A voter is lost once an operator has removed
 * or replaced its node, because its replica id is never admitted again. A voter that is merely down is not lost. A
 * shard is lost when its remaining voters can never elect a leader, and the removal of a node that has no part in it
 * then need not wait for it.
 */
export class ShardLosses {
  constructor(
    private readonly deps: { isConnected(peer: ReplicaId): boolean },
    private readonly reports: ShardReports,
    private readonly health: ShardHealth,
  ) {}

  /** @param cluster the control group's configuration */
  isLost(cluster: Configuration, { group }: AnyGroup, nowMs: number): boolean {
    if (!this.health.isLeaderless(group, nowMs)) return false;
    const evidence = this.evidence(cluster, group, nowMs);
    return evidence.configurations.length > 0 && !this.mayBeLed(cluster, evidence);
  }

  /** Whether any report suggests that the replica belongs to the leaderless shard or holds a copy. */
  hasPart(cluster: Configuration, replica: ReplicaId, { group }: AnyGroup, nowMs: number): boolean {
    return mayHave(replica, this.evidence(cluster, group, nowMs));
  }

  /**
   * Picks the replica with the most up-to-date log, which contains every entry that the others know to be committed
   * (Raft §5.4.1). Every member that may hold a copy must report first. Otherwise the control leader could restart a
   * leaderless shard empty before it has heard from the surviving replica.
   *
   * @param desired the desired replicas, best first. If no copy survives, the first restarts the shard empty.
   */
  accept(cluster: Configuration, shard: AnyGroup, desired: readonly ReplicaId[], nowMs: number): Acceptance {
    const { group, raft } = shard;
    const evidence = this.evidence(cluster, group, nowMs);
    if (!this.health.isLeaderless(group, nowMs) || this.mayBeLed(cluster, evidence)) return { type: "notLost" };
    const silent = [...cluster.voters, ...cluster.learners].find(
      // Wait for a report from every connected node. A node that recently left the shard may have a longer log than one
      // that stayed.
      (replica) => !evidence.remnants.has(replica) && (this.deps.isConnected(replica) || mayHave(replica, evidence)),
    );
    if (silent !== undefined) return { type: "unreached", replica: silent };
    const left = [...evidence.remnants].filter(([, { lastIndex }]) => lastIndex > 0);
    const replica = left.toSorted(([, one], [, other]) => compare(other, one))[0]?.[0] ?? desired[0];
    if (replica === undefined) return { type: "notLost" };
    const terms = [raft.term, this.reports.leaderOf(group)?.term ?? 0, ...left.map(([, { term }]) => term)];
    const before = cluster.facts?.revived?.find((revival) => revival.group === group)?.generation ?? 0;
    const generation = 1 + Math.max(before, ...terms.map(generationOf));
    return { type: "revival", revival: { group, generation, replica } };
  }

  private evidence(cluster: Configuration, group: number, nowMs: number): Evidence {
    const heard = [...this.health.remnantsOf(group, nowMs)];
    const remnants = new Map(heard.filter(([replica]) => isMember(cluster, replica)));
    // Ignore the configuration of a replica that has lost or discarded its log, as its `floor` shows. It knows only the
    // initial configuration.
    const whole = [...remnants.values()].filter(({ floor }) => floor === undefined);
    const told = this.reports.toldOf(group)?.configuration;
    const configurations = [...(told === undefined ? [] : [told]), ...whole.map((each) => each.configuration)];
    return { remnants, configurations: configurations.filter(({ voters }) => voters.length > 0) };
  }

  /** Whether an election could succeed. A silent member is assumed to hold the whole log and to grant any vote. */
  private mayBeLed(cluster: Configuration, { remnants, configurations }: Evidence): boolean {
    // After a restart, `cluster` can be older than the shard's log. A voter whose id `cluster` has not assigned yet is
    // a newer member, and must not be mistaken for one that has left.
    const nextReplica = cluster.facts?.nextReplica ?? Infinity;
    if (configurations.some(({ voters }) => voters.some((voter) => voter >= nextReplica))) return true;
    const isSilent = (replica: ReplicaId): boolean => isMember(cluster, replica) && !remnants.has(replica);
    const hasMajority = ({ voters }: Configuration, votes: (voter: ReplicaId) => boolean): boolean =>
      voters.filter(votes).length >= majority(voters.length);
    const isThere = (voter: ReplicaId): boolean => isMember(cluster, voter);
    if (configurations.some((each) => each.voters.some(isSilent) && hasMajority(each, isThere))) return true;
    return [...remnants].some(([candidate, remnant]) => {
      if (remnant.floor !== undefined || roleIn(remnant.configuration, candidate) !== "voter") return false;
      return hasMajority(remnant.configuration, (voter) => {
        const other = remnants.get(voter);
        return isThere(voter) && (other === undefined || favours(other, remnant));
      });
    });
  }
}

function isMember(cluster: Configuration, replica: ReplicaId): boolean {
  return roleIn(cluster, replica) !== "none";
}

function mayHave(replica: ReplicaId, { remnants, configurations }: Evidence): boolean {
  if (configurations.length === 0 || (remnants.get(replica)?.lastIndex ?? 0) > 0) return true;
  return configurations.some((configuration) => roleIn(configuration, replica) !== "none");
}

/** Whether the voter would vote for the candidate: see `Ballot`. */
function favours({ lastIndex, lastTerm, floor }: Remnant, candidate: Remnant): boolean {
  const [index, term] = floor === undefined ? [lastIndex, lastTerm] : [floor.index, floor.term];
  return candidate.lastTerm > term || (candidate.lastTerm === term && candidate.lastIndex >= index);
}

/**
 * Positive if `one` is the better copy. A replica with a `floor` ranks last, because it has lost entries that it once
 * held.
 */
function compare(one: Remnant, other: Remnant): number {
  if ((one.floor === undefined) !== (other.floor === undefined)) return one.floor === undefined ? 1 : -1;
  return one.lastTerm === other.lastTerm ? one.lastIndex - other.lastIndex : one.lastTerm - other.lastTerm;
}
