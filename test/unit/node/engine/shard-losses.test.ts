import { describe, expect, test } from "bun:test";
import type { MembershipChange, MembershipResult } from "../../../../src/node/engine/consensus/membership-change.ts";
import { ShardLosses } from "../../../../src/node/engine/shards/shard-losses.ts";
import { generationOf } from "../../../../src/core/raft/group-generation.ts";
import { FakeNodes, nodeFactsOf } from "../../../support/engine/engine-fakes.ts";

const SHARD = 1;
const allNodes = [1, 2, 3, 4, 5];

/** Five nodes, with one shard on three of them. */
function cluster(): FakeNodes {
  const nodes = new FakeNodes(5);
  for (const from of allNodes) {
    for (const to of allNodes) if (from !== to) nodes.node(from).engine.onConnected(to, nodeFactsOf(to));
  }
  nodes.addGroup(SHARD, [1, 2, 3]);
  nodes.pass(12_000);
  return nodes;
}

const raftOf = (nodes: FakeNodes, id: number, group = SHARD) => nodes.node(id).engine.group(group)!.raft;
const leaderOf = (nodes: FakeNodes, group: number, among = allNodes): number =>
  among.find((id) => raftOf(nodes, id, group).established) ?? 0;

/** Requests a change at the control leader and waits for the result. */
function change(nodes: FakeNodes, wanted: MembershipChange, among: readonly number[]): MembershipResult | undefined {
  const ends: MembershipResult[] = [];
  const node = nodes.node(leaderOf(nodes, 0, [...among]));
  node.host.changeMembers(wanted, node.nowMs, (end) => ends.push(end));
  for (let steps = 0; ends.length === 0 && steps < 900; steps++) nodes.pass(10);
  return ends[0];
}

/** Two of the shard's three nodes are permanently lost. */
function withLoss() {
  const nodes = cluster();
  const { voters } = raftOf(nodes, leaderOf(nodes, SHARD)).configuration;
  const survivor = voters[0] ?? 0;
  const lost = voters.filter((id) => id !== survivor);
  const others = allNodes.filter((id) => !lost.includes(id));
  for (const id of lost) nodes.isolate(id);
  nodes.pass(4_000);
  return { nodes, survivor, lost, others };
}

describe("a shard that has permanently lost its majority", () => {
  // Rule R6.
  test("delays neither the replacement of its nodes nor any other change", () => {
    const { nodes, survivor, lost, others } = withLoss();
    for (const replica of lost) {
      expect(change(nodes, { type: "remove", replica, isLost: true }, others)).toEqual({ type: "done", replica });
    }
    const another = others.find((id) => id !== survivor && id !== leaderOf(nodes, 0)) ?? 0;
    expect(change(nodes, { type: "remove", replica: another }, others)?.type).toBe("done");
  });

  // Rule R6.
  test("counts as lost only after the missing nodes have been removed from the cluster", () => {
    const { nodes, survivor, lost, others } = withLoss();
    const { shards } = nodes.node(survivor).engine;
    const wanted = { type: "acceptLoss", group: SHARD, generation: 1 } as const;
    expect([shards.remnantsOf(SHARD), change(nodes, wanted, others)?.type]).toEqual([undefined, "notLost"]);
    for (const replica of lost) change(nodes, { type: "remove", replica, isLost: true }, others);
    nodes.pass(1_000);
    expect([...(shards.remnantsOf(SHARD)?.keys() ?? [])]).toEqual([survivor]);
  });

  test("is not presumed by a node that has yet to learn that the missing nodes joined", () => {
    const { nodes, survivor } = withLoss();
    const { engine, nowMs } = nodes.node(survivor);
    const losses = new ShardLosses(engine, engine.shards.reports, engine.shards.health);
    // After a restart, a node's view of the cluster is that of its last snapshot.
    const isLostIf = (nextReplica: number): boolean =>
      losses.isLost(
        { voters: [survivor], learners: [], facts: { nextReplica, nodes: new Map() } },
        engine.group(SHARD)!,
        nowMs,
      );
    expect([isLostIf(survivor + 1), isLostIf(allNodes.length + 1)]).toEqual([false, true]);
  });

  test("blocks the removal of the node with the surviving copy", () => {
    const { nodes, survivor, lost, others } = withLoss();
    for (const replica of lost) change(nodes, { type: "remove", replica, isLost: true }, others);
    expect(change(nodes, { type: "remove", replica: survivor }, others)?.type).toBe("busy");
  });

  // Rule R6.
  test("is revived from that copy when an operator accepts the loss, and regains three replicas", () => {
    const { nodes, survivor, lost, others } = withLoss();
    const before = raftOf(nodes, survivor).log.lastIndex;
    for (const replica of lost) change(nodes, { type: "remove", replica, isLost: true }, others);
    const wanted = { type: "acceptLoss", group: SHARD, generation: 1 } as const;
    expect(change(nodes, wanted, others)).toEqual({ type: "done", replica: survivor });
    // Repeating the request has no further effect.
    expect(change(nodes, wanted, others)).toEqual({ type: "done", replica: survivor });
    nodes.pass(6_000);
    const raft = raftOf(nodes, leaderOf(nodes, SHARD, others));
    expect([generationOf(raft.term), raft.configuration.voters]).toEqual([1, others]);
    expect(raft.log.commitIndex).toBeGreaterThan(before);
    const ends = nodes.node(survivor).submit("after", [], nodes.node(survivor).engine.group(SHARD));
    nodes.pass(500);
    expect(ends).toEqual(["did after"]);
  });

  // Rule R6.
  test("ignores a replica that returns with a log from before the revival", () => {
    const { nodes, lost, others } = withLoss();
    for (const replica of lost) change(nodes, { type: "remove", replica, isLost: true }, others);
    change(nodes, { type: "acceptLoss", group: SHARD, generation: 1 }, others);
    nodes.pass(6_000);
    const leader = leaderOf(nodes, SHARD, others);
    // The real network would refuse these nodes.
    nodes.connect();
    nodes.pass(3_000);
    expect(leaderOf(nodes, SHARD, others)).toBe(leader);
    expect(raftOf(nodes, leader).configuration.voters).toEqual(others);
  });

  test("does not restart empty before the surviving replica has reported", () => {
    const { nodes, survivor, lost, others } = withLoss();
    for (const replica of lost) change(nodes, { type: "remove", replica, isLost: true }, others);
    // Another node leads the cluster, and the survivor has not yet noticed that the shard is leaderless.
    if (leaderOf(nodes, 0, others) === survivor)
      nodes.node(survivor).transfer(others.find((id) => id !== survivor) ?? 0);
    nodes.pass(500);
    nodes.node(survivor).engine.shards.health.led(SHARD, nodes.node(survivor).nowMs);
    for (const id of others) nodes.node(id).engine.shards.health["remnants"].clear();
    const leader = nodes.node(leaderOf(nodes, 0, others)).engine;
    expect(leader.shards.acceptLoss(SHARD)).toEqual({ type: "unreached", replica: survivor });
    const wanted = { type: "acceptLoss", group: SHARD, generation: 1 } as const;
    expect(change(nodes, wanted, others)).toEqual({ type: "done", replica: survivor });
  });

  // Rule R6.
  test("waits for a member that may hold a better copy", () => {
    const { nodes, survivor, lost, others } = withLoss();
    for (const replica of lost) change(nodes, { type: "remove", replica, isLost: true }, others);
    const asked = others.filter((id) => id !== survivor);
    nodes.isolate(survivor);
    nodes.pass(4_000);
    const wanted = { type: "acceptLoss", group: SHARD, generation: 1 } as const;
    expect(change(nodes, wanted, asked)).toEqual({ type: "unreached", replica: survivor });
  });
});
