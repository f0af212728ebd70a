import { describe, expect, test } from "bun:test";
import { DesiredPlacement } from "../../../../src/node/engine/shards/desired-placement.ts";
import type { Configuration, ReplicaId } from "../../../../src/core/raft/types.ts";
import { nodeFactsOf } from "../../../support/engine/engine-fakes.ts";

const SHARDS = 8;
const groups = Array.from({ length: SHARDS }, (_, i) => i + 1);

/** A configuration whose voters have the given node names. */
function clusterOf(voters: Readonly<Record<ReplicaId, string>>): Configuration {
  const nodes = new Map(Object.entries(voters).map(([id, nodeId]) => [Number(id), { ...nodeFactsOf(1), nodeId }]));
  return { voters: [...nodes.keys()], learners: [], facts: { nextReplica: 9, nodes } };
}

function desired(configuration: Configuration): DesiredPlacement {
  const placement = new DesiredPlacement(3);
  placement.update(configuration, SHARDS);
  return placement;
}

describe("the desired placement", () => {
  const three = clusterOf({ 1: "a", 2: "b", 3: "c" });

  test("gives each shard a leader and an order of nodes", () => {
    const placement = desired(three);
    for (const group of groups) {
      expect(placement.of(group)?.order.toSorted()).toEqual(["a", "b", "c"]);
      expect(["a", "b", "c"][placement.leaderOf(group) - 1]).toBe(placement.of(group)!.leader);
    }
    expect(placement.of(0)).toBeUndefined();
  });

  // Rule R6.
  test("depends on node names, so a replaced node leads the same shards", () => {
    const [before, after] = [desired(three), desired(clusterOf({ 1: "a", 3: "c", 4: "b" }))];
    for (const group of groups) {
      expect(after.of(group)).toEqual(before.of(group)!);
      if (before.leaderOf(group) === 2) expect(after.leaderOf(group)).toBe(4);
    }
  });

  test("follows membership changes", () => {
    const placement = desired(three);
    placement.update(clusterOf({ 1: "a", 3: "c" }), SHARDS);
    for (const group of groups) expect(placement.of(group)?.order).toHaveLength(2);
  });

  test("is unknown while no voters are known", () => {
    const placement = desired({ voters: [], learners: [] });
    expect([placement.of(1), placement.leaderOf(1)]).toEqual([undefined, 0]);
  });
});
