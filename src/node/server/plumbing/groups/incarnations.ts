import type { NodeStatus } from "./control-group.ts";

/**
 * Tells a client that a cluster was recreated, which keeps its id.
 *
 * Learners are left out. A join that has not committed can be rolled back, and the next node then gets the same replica
 * id. A client would take that for a new cluster, and give up its locks.
 */
export function incarnationsOf({ members }: NodeStatus): Record<string, string> {
  return Object.fromEntries(
    members.flatMap(({ replica, incarnation, role }) =>
      incarnation && role === "voter" ? [[replica, incarnation]] : [],
    ),
  );
}
