import type { Members } from "../../node/engine/consensus/members.ts";
import type { Configuration, NodeFacts, ReplicaId } from "../../core/raft/types.ts";

/** The identity and configuration that a node first starts with. */
export interface NodeOrigin {
  readonly facts: NodeFacts;
  /** The initial configuration, or the one that a joining node received. */
  readonly configuration: Configuration;
}

/** The facts that a node announces about itself. */
export function factsOf(nodeId: string, incarnation: number): NodeFacts {
  return { nodeId, incarnation, peerAddress: { host: nodeId, port: 1 }, clientAddress: undefined };
}

/** The initial members as an operator lists them. Their incarnations are not known yet. */
export function firstConfiguration(nodes: number): Configuration {
  const voters = Array.from({ length: nodes }, (_, i) => i + 1);
  const known = new Map<ReplicaId, NodeFacts>(voters.map((replica) => [replica, factsOf(`node${replica}`, 0)]));
  return { voters, learners: [], facts: { nextReplica: nodes + 1, nodes: known } };
}

/** The configuration for a joining node: peer addresses only. It learns the voters from the log. */
export function toldToJoiner({ replicas, configuration }: Members): Configuration {
  const nodes = new Map<ReplicaId, NodeFacts>();
  for (const [replica, node] of replicas) if (node !== undefined) nodes.set(replica, { ...node, incarnation: 0 });
  return { voters: [], learners: [], facts: { nextReplica: configuration.facts?.nextReplica ?? 1, nodes } };
}
