import { DecodeError } from "./bytes.ts";

/** The replication factor of the shards, given enough nodes. With `all`, every voter of the cluster has every shard. */
export type ReplicaCount = number | "all";

/** The replica counts that an operator can choose, spelled as on the command line. */
export const replicaChoices = ["3", "5", "all"] as const;

export function replicaCountOf(choice: string): ReplicaCount {
  return choice === "all" ? choice : Number(choice);
}

/** How many replicas each shard has in a cluster of this size. */
export function replicasAmong(nodes: number, count: ReplicaCount): number {
  return count === "all" ? nodes : Math.min(nodes, count);
}

/** Encodes the count as a positive integer. */
export function encodeReplicaCount(count: ReplicaCount): number {
  return count === "all" ? ALL : count + 1;
}

/** @throws {DecodeError} */
export function decodeReplicaCount(code: number): ReplicaCount {
  if (code < ALL) throw new DecodeError("invalid replica count");
  return code === ALL ? "all" : code - 1;
}

const ALL = 1;
