import { describe, expect, test } from "bun:test";
import { FeatureLevels } from "../../../../src/node/engine/consensus/feature-levels.ts";
import { BASE_LEVEL, encodeFeatureLevel } from "../../../../src/core/kernel/feature-level.ts";
import { ControlMachine } from "../../../../src/core/control/control-machine.ts";
import { FakeNodes, nodeFactsOf } from "../../../support/engine/engine-fakes.ts";

const NEXT = BASE_LEVEL + 1;

const levelsOf = (nodes: FakeNodes): number[] => nodes.nodes.map(({ machine }) => machine.featureLevel);

/** Fake nodes start out connected, so the test must trigger their greetings. */
function greet(nodes: FakeNodes, ids: readonly number[]): void {
  for (const from of ids)
    for (const to of ids) if (from !== to) nodes.node(from).engine.onConnected(to, nodeFactsOf(to));
  nodes.pass(1_500);
}

describe("the feature level of a group", () => {
  // Rule R7.
  test("rises once, by a log entry, to the level that all replicas support", () => {
    const nodes = new FakeNodes(3, [NEXT + 1, NEXT, NEXT + 1]);
    greet(nodes, [1, 2, 3]);
    expect(levelsOf(nodes)).toEqual([NEXT, NEXT, NEXT]);
    const { log } = nodes.node(1).host.raft;
    const raised = log.slice(1, log.lastIndex, 1e6).filter(({ kind }) => kind === "feature");
    expect(raised).toHaveLength(1);
  });

  // Rule R7.
  test("does not rise while a replica has not announced its level", () => {
    const nodes = new FakeNodes(3, [NEXT, NEXT, NEXT]);
    for (const id of [1, 2]) nodes.node(id).network.disconnected.add(3);
    nodes.node(3).network.disconnected.add(1).add(2);
    greet(nodes, [1, 2]);
    nodes.pass(3_000);
    expect(levelsOf(nodes).slice(0, 2)).toEqual([BASE_LEVEL, BASE_LEVEL]);
    for (const { network } of nodes.nodes) network.disconnected.clear();
    greet(nodes, [1, 2, 3]);
    expect(levelsOf(nodes)).toEqual([NEXT, NEXT, NEXT]);
  });

  test("ignores what a node announced before it disconnected", () => {
    const levels = new FeatureLevels(2);
    const group = { voters: [1, 2], learners: [] };
    levels.heard(2, 2);
    expect(levels.common(group, 1)).toBe(2);
    levels.forget(2);
    expect(levels.common(group, 1)).toBeUndefined();
  });

  test("also waits for learners, which apply the same entries", () => {
    const levels = new FeatureLevels(2);
    const group = { voters: [1], learners: [2] };
    expect(levels.common(group, 1)).toBeUndefined();
    levels.heard(2, 1);
    expect(levels.common(group, 1)).toBe(1);
  });

  // Rule R7.
  test("stops a replica that does not support it before the next entry, while the others continue", () => {
    const nodes = new FakeNodes(3);
    greet(nodes, [1, 2, 3]);
    const { node } = { node: nodes.node(1) };
    expect(node.host.raft.role).toBe("leader");
    node.host.raft.propose("feature", encodeFeatureLevel(NEXT), true);
    nodes.settle();
    node.submit("after");
    nodes.pass(200);
    for (const { stops, machine } of nodes.nodes) {
      expect(stops).toMatchObject([{ reason: "outdated", level: NEXT, supported: BASE_LEVEL }]);
      expect(machine.applied).not.toContain("after");
    }
  });
});

describe("the lock machine's feature level", () => {
  const entry = (index: number, payload: Uint8Array) => ({ index, kind: "feature" as const, leaseTimeMs: 0, payload });

  test("is part of its state and never decreases", () => {
    const raised = new ControlMachine();
    const other = new ControlMachine();
    raised.apply(entry(1, encodeFeatureLevel(2)), () => {});
    other.apply({ ...entry(1, new Uint8Array(0)), kind: "noop" }, () => {});
    expect(raised.featureLevel).toBe(2);
    expect(raised.digest()).not.toBe(other.digest());
    expect(raised.stateHash()).not.toBe(other.stateHash());
    raised.apply(entry(2, encodeFeatureLevel(1)), () => {});
    expect(raised.featureLevel).toBe(2);
  });

  test("is not changed by a malformed entry", () => {
    const machine = new ControlMachine();
    machine.apply(entry(1, new Uint8Array([0])), () => {});
    machine.apply(entry(2, new Uint8Array(0)), () => {});
    expect(machine.featureLevel).toBe(1);
    expect(machine.undecodable).toBe(2);
  });
});
