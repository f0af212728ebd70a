import { assert } from "../kernel/assert.ts";

/** The number of Byzantine replicas tolerated (f): fewer than a third. */
export function byzantineFaults(nodes: number): number {
  assert(Number.isSafeInteger(nodes) && nodes >= 1, "nodes must be a positive integer");
  return Math.floor((nodes - 1) / 3);
}

/**
 * Votes needed so that any two quorums share at least one honest node (rule P1).
 *
 * Castro & Liskov (OSDI 1999) use 2f+1, which is right for n = 3f+1 only: with n = 5, f = 1 two sets of three may share
 * just the faulty node. The formula used here holds for every n.
 *
 * @param nodes number of replicas, at least 1
 * @returns quorum size, in replicas; never more than `nodes - f`, so f silent replicas cannot prevent a quorum
 */
export function byzantineQuorum(nodes: number): number {
  return Math.ceil((nodes + byzantineFaults(nodes) + 1) / 2);
}
