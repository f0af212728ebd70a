import { describe, expect, test } from "bun:test";
import { MembersInForce } from "../../../../src/node/engine/consensus/members.ts";
import { Configurations } from "../../../../src/core/raft/configuration.ts";
import type { ReplicaId } from "../../../../src/core/raft/types.ts";

/** Uses a log whose entry 10 · i configures `voters[i]`. `voters[0]` is the initial configuration. */
function onlyVoter(voters: readonly ReplicaId[][], commitIndex: number, repairing = false): ReplicaId | undefined {
  const [first, ...later] = voters.map((each, i) => ({ index: 10 * i, configuration: { voters: each, learners: [] } }));
  if (first === undefined) throw new Error("a log has a configuration");
  const configurations = new Configurations(first, later);
  return new MembersInForce({ log: { configurations, commitIndex }, repairing }).current.onlyVoter;
}

describe("a sole voter", () => {
  // Rule D7.
  test("is reported as soon as its configuration is appended, because it commits alone from then on", () => {
    expect(onlyVoter([[1, 2, 3], [1, 2], [1]], 10)).toBe(1);
    expect(onlyVoter([[1, 2, 3], [1, 2], [1]], 20)).toBe(1);
    expect(onlyVoter([[1]], 0)).toBe(1);
  });

  // Rule D7.
  test("is cleared only when a second voter has committed, since that entry could be rolled back", () => {
    expect(onlyVoter([[1], [1, 2]], 9)).toBe(undefined);
    expect(onlyVoter([[1], [1, 2]], 10)).toBe(0);
    // The commit index is not known yet after a restart.
    expect(onlyVoter([[1, 2, 3], [1, 2], [1], [1, 4]], 0)).toBe(undefined);
  });

  // Rule D7.
  test("is not reported again at each restart of a node that created the cluster alone", () => {
    expect(onlyVoter([[1], [1, 2], [1, 2, 3]], 0)).toBe(undefined);
    expect(onlyVoter([[1], [1, 2], [1, 2, 3]], 20)).toBe(0);
  });

  // Rule D7.
  test("is not reported during repair, because a lost entry may have added voters", () => {
    expect(onlyVoter([[1]], 0, true)).toBe(undefined);
    expect(onlyVoter([[2], [1]], 10, true)).toBe(undefined);
  });
});
