import type { HostPort } from "../../../../api/text/addresses.ts";
import { createHash } from "node:crypto";
import type { Members } from "../../../engine/consensus/members.ts";
import { SHARD_REPLICAS } from "../../../io/disk/directory-identity.ts";
import type { Configuration, NodeFacts, ReplicaId } from "../../../../core/raft/types.ts";

/** A cluster member, including one whose removal has not committed. */
export interface Member {
  readonly nodeId: string;
  readonly replica: ReplicaId;
  readonly role: "voter" | "learner" | "leaving";
  /** The random id of the member's data directory, or 0 if the log has not recorded one yet. */
  readonly incarnation: number;
  /** True for a learner that has been added, but whose data directory id (`incarnation`) is not known yet. */
  readonly expected: boolean;
  readonly peerAddress: HostPort;
  /** Undefined until the node reports it. */
  readonly clientAddress: HostPort | undefined;
}

/** The initial membership. Replica ids follow the sorted node ids, so that all nodes assign the same ones. */
export function firstConfiguration(members: ReadonlyMap<string, HostPort>): Configuration {
  const nodes = new Map<ReplicaId, NodeFacts>();
  for (const nodeId of [...members.keys()].sort()) {
    const peerAddress = members.get(nodeId) ?? { host: "", port: 0 };
    nodes.set(nodes.size + 1, { nodeId, incarnation: 0, peerAddress, clientAddress: undefined });
  }
  return { voters: [...nodes.keys()], learners: [], facts: { nextReplica: nodes.size + 1, nodes } };
}

/**
 * Hashes the cluster's name and initial layout. Peers with another id are rejected. Later membership changes do not
 * affect the id.
 */
export function clusterId(
  clusterName: string,
  { facts }: Configuration,
  shards: number,
  shardReplicas = SHARD_REPLICAS,
): string {
  const hash = createHash("sha256");
  // Omit default values, so that clusters created without these settings keep their ids.
  const groups = shardReplicas !== SHARD_REPLICAS ? [shards, shardReplicas] : shards > 0 ? [shards] : [];
  const nodes = [...(facts?.nodes.values() ?? [])].map(({ nodeId }) => nodeId);
  hash.update(JSON.stringify([clusterName, nodes, ...groups]));
  return hash.digest("hex").slice(0, 32);
}

/** The members, sorted by node id. */
export function membersOf({ replicas, configuration }: Members): Member[] {
  const members: Member[] = [];
  for (const [replica, node] of replicas) {
    if (node === undefined) continue;
    const { nodeId, incarnation, peerAddress, clientAddress } = node;
    const role = roleOf(configuration, replica);
    const expected = role === "learner" && incarnation === 0;
    members.push({ nodeId, replica, role, incarnation, expected, peerAddress, clientAddress });
  }
  return members.sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1));
}

/** `leaving`: the removal is appended but not committed. */
function roleOf({ voters, learners }: Configuration, replica: ReplicaId): Member["role"] {
  if (voters.includes(replica)) return "voter";
  return learners.includes(replica) ? "learner" : "leaving";
}
