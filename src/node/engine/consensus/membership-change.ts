import { limits } from "../../../core/kernel/limits.ts";
import { withLeaving, withNode, withoutNode } from "../../../core/raft/configuration.ts";
import { majority } from "../../../core/raft/quorum.ts";
import type { Configuration, GroupId, NodeFacts, ReplicaId, Revival } from "../../../core/raft/types.ts";
import { replicaOf } from "./members.ts";
import type { ReplicaCount } from "../../../core/kernel/replica-count.ts";

/** A requested change. Replacing a node takes two changes: remove its replica, then add the node (rule M1). */
export type MembershipChange =
  /** Adds a learner. With incarnation 0, the place is reserved for the first node that connects with that id. */
  | { readonly type: "add"; readonly node: NodeFacts }
  /** `isLost`: an operator has declared the replica's data lost. */
  | { readonly type: "remove"; readonly replica: ReplicaId; readonly isLost?: boolean }
  /** Revives a shard that permanently lost its majority, as the given `generation`. */
  | { readonly type: "acceptLoss"; readonly group: GroupId; readonly generation: number }
  /** Sets the shards' replica count. With `isDefault`, it does so only if no count was ever set. */
  | { readonly type: "replicas"; readonly count: ReplicaCount; readonly isDefault: boolean };

/** Codes on the wire: append only, never renumber. */
export const membershipEnds = [
  /** The change has committed. */
  "done",
  /** The node asked is not the leader. This and every other refusal except `timedOut` is definite. */
  "notLeader",
  /** Another change or a leadership transfer is in progress. */
  "busy",
  /** A node with that id is already a member. */
  "exists",
  "tooMany",
  "lastVoter",
  /** This code is only read. A leader of 0.7.0 sends it while its group is below the base level. */
  "busy",
  /** Too few of the remaining voters are connected and undamaged to form a majority. */
  "quorum",
  /** The change may have happened, or may still happen. */
  "timedOut",
  /** The shard has a leader, or its remaining replicas can elect one. */
  "notLost",
  /** A member that may hold the best copy of a lost shard has not reported. */
  "unreached",
] as const;

export interface MembershipResult {
  readonly type: (typeof membershipEnds)[number];
  /** The replica that was added or removed, or that blocks the change. 0 if none. */
  readonly replica: ReplicaId;
}

/** A change as it is sent to the leader. */
export interface MembershipQuery {
  readonly id: number;
  /** The leader's term. The request is valid only in that term, and is sent again in a later one. */
  readonly term: number;
  /**
   * If a leader of an earlier term was also asked for this change, the lowest replica id that it could have assigned to
   * the new node. Otherwise 0.
   */
  readonly triedFrom: ReplicaId;
  readonly change: MembershipChange;
}

export interface MembershipAnswer {
  readonly id: number;
  readonly term: number;
  readonly end: MembershipResult;
}

/** The result of accepting that a shard has lost its majority. */
export type Acceptance =
  | { readonly type: "revival"; readonly revival: Revival }
  /** The shard has a leader, or can still elect one. */
  | { readonly type: "notLost" }
  /** This member has not reported its copy of the shard, which may be the best one. */
  | { readonly type: "unreached"; readonly replica: ReplicaId };

/** The leader's next action for a change. */
export type MembershipStep =
  | { readonly type: "propose"; readonly configuration: Configuration }
  | { readonly type: "end"; readonly end: MembershipResult };

/**
 * Derives the next step from the configuration alone, so that any leader can continue a change without repeating a
 * step.
 *
 * @param isSound whether a replica is the leader itself, or is connected and not under repair
 */
export function nextStep(
  change: Extract<MembershipChange, { readonly type: "add" | "remove" }>,
  configuration: Configuration,
  isSound: (replica: ReplicaId) => boolean,
): MembershipStep {
  return change.type === "add" ? add(change.node, configuration) : remove(change.replica, configuration, isSound);
}

function add(node: NodeFacts, configuration: Configuration): MembershipStep {
  const { voters, learners, facts } = configuration;
  const replica = replicaOf(configuration, node.nodeId);
  const known = replica === undefined ? undefined : facts?.nodes.get(replica);
  if (replica === undefined || known === undefined) {
    const next = nextReplica(configuration);
    if (voters.length + learners.length >= limits.maxNodes) return ended("tooMany", 0);
    const grown = { voters, learners: [...learners, next], facts: withNode(configuration, next, node) };
    return { type: "propose", configuration: grown };
  }
  if (node.incarnation !== 0 && known.incarnation === node.incarnation) return ended("done", replica);
  // A joining node may take over only a learner whose incarnation is unknown. If the replica is a voter, another
  // process may already have voted under its id.
  const isOpen = known.incarnation === 0 && learners.includes(replica);
  if (!isOpen || (node.incarnation === 0 && !isSameAddress(known, node))) return ended("exists", replica);
  if (node.incarnation === 0) return ended("done", replica);
  return { type: "propose", configuration: { voters, learners, facts: withNode(configuration, replica, node) } };
}

function remove(
  replica: ReplicaId,
  configuration: Configuration,
  isSound: (replica: ReplicaId) => boolean,
): MembershipStep {
  const others = (replicas: readonly ReplicaId[]): ReplicaId[] => replicas.filter((other) => other !== replica);
  const voters = others(configuration.voters);
  const learners = others(configuration.learners);
  const isMember = voters.length + learners.length < configuration.voters.length + configuration.learners.length;
  if (!isMember) return ended("done", replica);
  if (voters.length === 0) return ended("lastVoter", replica);
  const isVoter = voters.length < configuration.voters.length;
  if (isVoter && voters.filter(isSound).length < majority(voters.length)) return ended("quorum", replica);
  const facts = withoutNode(configuration, replica);
  return { type: "propose", configuration: { voters, learners, ...(facts !== undefined && { facts }) } };
}

/** The id for the next replica to join. It never decreases along a log, so ids are not reused. */
export function nextReplica({ voters, learners, facts }: Configuration): ReplicaId {
  return facts?.nextReplica ?? Math.max(0, ...voters, ...learners) + 1;
}

export function promoted(configuration: Configuration, learner: ReplicaId): Configuration {
  const { voters, learners } = configuration;
  return {
    ...configuration,
    voters: [...voters, learner].sort((a, b) => a - b),
    learners: learners.filter((other) => other !== learner),
  };
}

/** Marks the replica as the one that is leaving. Returns undefined if there is nothing to change. */
export function withLeaver(configuration: Configuration, replica: ReplicaId): Configuration | undefined {
  const { facts } = configuration;
  if (facts === undefined || facts.leaving?.includes(replica) === true) return undefined;
  return { ...configuration, facts: withLeaving(facts, [replica]) };
}

/**
 * Updates the configuration with the incarnations and addresses that its nodes announce. Returns undefined if it is up
 * to date.
 */
export function withAnnounced(
  configuration: Configuration,
  announced: (replica: ReplicaId) => NodeFacts | undefined,
): Configuration | undefined {
  let next = configuration;
  for (const [replica, known] of configuration.facts?.nodes ?? []) {
    const node = announced(replica);
    if (node === undefined || node.nodeId !== known.nodeId || isSameNode(known, node)) continue;
    if (known.incarnation !== 0 && known.incarnation !== node.incarnation) continue;
    next = { ...next, facts: withNode(next, replica, node) };
  }
  return next === configuration ? undefined : next;
}

function isSameNode(one: NodeFacts, other: NodeFacts): boolean {
  const isClient = isSame(one.clientAddress, other.clientAddress) || other.clientAddress === undefined;
  return one.incarnation === other.incarnation && isSameAddress(one, other) && isClient;
}

function isSameAddress(one: NodeFacts, other: NodeFacts): boolean {
  return isSame(one.peerAddress, other.peerAddress);
}

function isSame(one: NodeFacts["clientAddress"], other: NodeFacts["clientAddress"]): boolean {
  return one?.host === other?.host && one?.port === other?.port;
}

function ended(type: MembershipResult["type"], replica: ReplicaId): MembershipStep {
  return { type: "end", end: { type, replica } };
}
