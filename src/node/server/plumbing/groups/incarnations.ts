import type { NodeStatus } from "./control-group.ts";

/**
 * The incarnations (random ids of the data directories) of the voters, by replica id. A client compares them to notice
 * that a cluster was recreated, because the cluster id stays the same.
 *
 * Learners are left out. A join that has not committed can be rolled back, and the next node then gets the same replica
 * id with another incarnation. A client would mistake that for a new cluster, and give up its locks.
 */
export function incarnationsOf({ members }: NodeStatus): Record<string, string> {
  return Object.fromEntries(
    members.flatMap(({ replica, incarnation, role }) =>
      incarnation && role === "voter" ? [[replica, incarnation]] : [],
    ),
  );
}
