import { decodeConfiguration, roleIn } from "../../core/raft/configuration.ts";
import { majority } from "../../core/raft/quorum.ts";
import type { Raft } from "../../core/raft/raft.ts";
import type { Configuration, Entry, ReplicaId } from "../../core/raft/types.ts";
import { check } from "./violation.ts";
import { TERMS } from "./map-keys.ts";

/** Checks quorums and membership changes against the configuration entries (rule R5). */
export class MembershipChecks {
  /** Configurations by the index and term of their entry. */
  private readonly written = new Map<number, Configuration>();
  private inForce: Configuration;
  /** By node: the index of its active configuration after its last turn. */
  private readonly newest: number[] = [];
  /** By node: the term that it led after its last turn, or 0. */
  private readonly led: number[] = [];
  /** Number of committed joins, removals and promotions. */
  changes = 0;

  constructor(first: Configuration) {
    this.inForce = first;
    this.written.set(0, first);
  }

  /** The newest configuration committed on any node. */
  get committed(): Configuration {
    return this.inForce;
  }

  appended({ kind, index, term, payload }: Entry): void {
    const key = index * TERMS + term;
    if (kind === "configuration" && !this.written.has(key)) this.written.set(key, decodeConfiguration(payload));
  }

  /** Whether the newest committed configuration includes the replica. */
  isMember(replica: ReplicaId): boolean {
    return roleIn(this.inForce, replica) !== "none";
  }

  /** Called when the first node commits the entry. */
  committedAt(index: number, term: number): void {
    const configuration = this.written.get(index * TERMS + term);
    if (configuration === undefined) return;
    if (isOtherMembership(this.inForce, configuration)) this.changes++;
    this.inForce = configuration;
  }

  /**
   * Whether a majority of voters holds an entry. For a leader, the majority must be of a configuration that was active
   * during its turn. For a follower, it may be of any configuration.
   */
  isHeld(node: ReplicaId, { role, term, log }: Raft, holds: (replica: ReplicaId) => boolean): boolean {
    const isMajority = ({ voters }: Configuration): boolean => voters.filter(holds).length >= majority(voters.length);
    // A commit may let the leader append the next configuration in the same turn.
    const inTurn = log.configurations.since(this.newest[node] ?? 0);
    if (inTurn.some(({ configuration }) => isMajority(configuration))) return true;
    // Only a follower may rely on any configuration. A node that led this term at the previous check does not count as
    // one, because it may have just committed its own removal and stepped down.
    return role !== "leader" && this.led[node] !== term && [...this.written.values()].some(isMajority);
  }

  /** Called after the node's turn has been checked. */
  turned(node: ReplicaId, { role, term, log }: Raft): void {
    this.newest[node] = log.configurations.current.index;
    this.led[node] = role === "leader" ? term : 0;
  }

  elected(node: ReplicaId, { term, log }: Raft, voted: (replica: ReplicaId) => boolean): void {
    const { voters } = log.configurations.current.configuration;
    const votes = voters.filter(voted);
    check(votes.length >= majority(voters.length), "R2 a leader has the votes of a majority", () => {
      return `node${node} leads term ${term} with votes from ${votes.join(", ")}; voters are ${voters.join(", ")}`;
    });
  }

  observe(node: ReplicaId, { role, term, log }: Raft): void {
    const { current } = log.configurations;
    if (role !== "leader" || current.index <= log.commitIndex || log.term(current.index) !== term) return;
    const open = log.configurations.since(log.commitIndex);
    check(open.length <= 2, "R5 one change at a time", () => {
      return `node${node} has open changes at ${open.map(({ index }) => index).join(", ")}, and its commit index is ${log.commitIndex}`;
    });
    check(log.term(log.commitIndex) === term, "R5 no change before an entry of the term has committed", () => {
      return `node${node} changes membership at ${current.index} in term ${term}, and its commit index is ${log.commitIndex}`;
    });
    const [before, after] = open;
    if (before === undefined || after === undefined) return;
    check(isSmallStep(before.configuration, after.configuration), "R5 a change affects one replica", () => {
      return `node${node}: ${JSON.stringify(before)} to ${JSON.stringify(after)}`;
    });
  }

  /** Called when a node stops because it does not support the active feature level. */
  behind(node: ReplicaId): void {
    check(
      roleIn(this.inForce, node) !== "voter",
      "R7 every voter supports the feature level",
      () => `node${node} is an outdated voter`,
    );
  }

  /** Called when a node is told that it was removed. */
  leaves(node: ReplicaId): void {
    check(
      roleIn(this.inForce, node) === "none",
      "M1 only removed nodes are told to stop",
      () => `node${node} is a member`,
    );
  }

  /**
   * Called on a shard's checks when the cluster has removed the node. The shard may still list the node as a learner.
   */
  isLeft(node: ReplicaId): void {
    const role = roleIn(this.inForce, node);
    check(role !== "voter", "R6 a node leaves its shards before the cluster", () => `node${node} is a ${role}`);
  }
}

function isOtherMembership(one: Configuration, other: Configuration): boolean {
  return String([one.voters, one.learners]) !== String([other.voters, other.learners]);
}

function isSmallStep(before: Configuration, after: Configuration): boolean {
  const replicas = new Set([...before.voters, ...after.voters]);
  return [...replicas].filter((replica) => roleIn(before, replica) !== roleIn(after, replica)).length <= 1;
}
