import type { NodeStatus } from "./control-group.ts";

/** Tells a client that a cluster was recreated, which keeps its id. */
export function incarnationsOf({ members }: NodeStatus): Record<string, string> {
  return Object.fromEntries(
    members.flatMap(({ replica, incarnation }) => (incarnation ? [[replica, incarnation]] : [])),
  );
}
