import { describe, expect, test } from "bun:test";
import { type MembershipResult, withLeaver } from "../../../../src/node/engine/consensus/membership-change.ts";
import { FakeNodes, nodeFactsOf } from "../../../support/engine/engine-fakes.ts";

/** A cluster in which every shard starts on the first three nodes. */
function cluster(size: number, shards: number, forMs = 2_000): FakeNodes {
  const nodes = new FakeNodes(size);
  const ids = nodes.nodes.map(({ self }) => self);
  for (const from of ids) {
    for (const to of ids) if (from !== to) nodes.node(from).engine.onConnected(to, nodeFactsOf(to));
  }
  for (let group = 1; group <= shards; group++) nodes.addGroup(group, ids.slice(0, 3));
  nodes.pass(forMs);
  return nodes;
}

function leaderOf(nodes: FakeNodes, group: number): number {
  return nodes.nodes.find(({ engine }) => engine.group(group)?.raft.established === true)?.self ?? 0;
}

function configurationOf(nodes: FakeNodes, group: number) {
  return nodes.node(leaderOf(nodes, group)).engine.group(group)!.raft.configuration;
}

function remove(nodes: FakeNodes, replica: number): MembershipResult[] {
  const ends: MembershipResult[] = [];
  const node = nodes.node(leaderOf(nodes, 0));
  node.host.changeMembers({ type: "remove", replica }, node.nowMs, (end) => ends.push(end));
  return ends;
}

/** The removal of a running node, whose shard waits for a node that is down. */
function stuckRemoval() {
  const nodes = cluster(4, 1, 12_000);
  const leaders = [leaderOf(nodes, 0), leaderOf(nodes, 1)];
  const down = [1, 2, 3, 4].find((id) => !leaders.includes(id)) ?? 0;
  const running = configurationOf(nodes, 1).voters.find((id) => id !== down && id !== leaders[0]) ?? 0;
  nodes.isolate(down);
  remove(nodes, running);
  nodes.pass(3_000);
  expect(configurationOf(nodes, 0).facts?.leaving).toEqual([running]);
  return { nodes, running, down };
}

describe("a node that is being removed", () => {
  // Rule R6.
  test("is marked as leaving, then leaves every shard, and then the cluster (R6)", () => {
    const nodes = cluster(3, 2);
    const ends = remove(nodes, 3);
    let announced = 0;
    for (let steps = 0; ends.length === 0 && steps < 600; steps++) {
      nodes.pass(10);
      const { voters, facts } = configurationOf(nodes, 0);
      if (facts?.leaving?.includes(3) === true) announced += 1;
      if (voters.includes(3)) continue;
      for (const group of [1, 2]) expect(configurationOf(nodes, group).voters).toEqual([1, 2]);
    }
    expect([ends, announced > 0]).toEqual([[{ type: "done", replica: 3 }], true]);
    expect(configurationOf(nodes, 0).facts?.leaving).toBeUndefined();
  });

  // Rule R6.
  test("is replaced in each shard first, so that no shard ever has too few replicas (R6)", () => {
    const nodes = cluster(4, 4, 12_000);
    const leaving = [1, 2, 3, 4].find((id) => id !== leaderOf(nodes, 0)) ?? 0;
    const ends = remove(nodes, leaving);
    let fewest = 3;
    for (let steps = 0; ends.length === 0 && steps < 600; steps++) {
      nodes.pass(10);
      for (const group of [1, 2, 3, 4]) {
        if (leaderOf(nodes, group) !== 0) fewest = Math.min(fewest, configurationOf(nodes, group).voters.length);
      }
    }
    expect([ends, fewest]).toEqual([[{ type: "done", replica: leaving }], 3]);
  });

  // Rule R6.
  test("stays in a shard until the remaining replicas are in sync", () => {
    const nodes = cluster(3, 1);
    const shard = nodes.node(leaderOf(nodes, 1)).engine.group(1)!;
    const [leaving = 0, other = 0] = [1, 2, 3].filter((id) => id !== shard.raft.self);
    const isInSync = shard.raft.isInSync.bind(shard.raft);
    shard.raft.isInSync = (replica) => replica !== other && isInSync(replica);
    const ends = remove(nodes, leaving);
    nodes.pass(3_000);
    expect([ends, configurationOf(nodes, 1).voters]).toEqual([[], [1, 2, 3]]);
    shard.raft.isInSync = isInSync;
    nodes.pass(1_000);
    expect([ends, configurationOf(nodes, 1).voters]).toEqual([
      [{ type: "done", replica: leaving }],
      [1, 2, 3].filter((id) => id !== leaving),
    ]);
  });

  // Rule R6.
  test("leaves before it is replaced if it has been down for a while", () => {
    const nodes = cluster(4, 1, 12_000);
    const { voters } = configurationOf(nodes, 1);
    const leaving = voters.find((id) => id !== leaderOf(nodes, 0) && id !== leaderOf(nodes, 1)) ?? 0;
    nodes.isolate(leaving);
    nodes.pass(2_500);
    const ends = remove(nodes, leaving);
    while (configurationOf(nodes, 1).voters.length === 3) nodes.pass(10);
    expect(configurationOf(nodes, 1).voters).toEqual(voters.filter((id) => id !== leaving));
    nodes.pass(1_000);
    expect(ends).toEqual([{ type: "done", replica: leaving }]);
  });

  // Rule R6.
  test("stays in the cluster until every shard has acknowledged that it is leaving", () => {
    const nodes = cluster(3, 1);
    const leader = leaderOf(nodes, 0);
    // The shard's leader removes a replica before it is marked as leaving.
    const shard = nodes.node(leaderOf(nodes, 1)).engine.group(1)!;
    const out = [1, 2, 3].find((id) => id !== leader && id !== shard.raft.self) ?? 0;
    const { voters } = shard.raft.configuration;
    shard.raft.proposeConfiguration({ voters: voters.filter((id) => id !== out), learners: [], asOf: 1 });
    nodes.pass(50);
    expect(nodes.node(leader).engine.shards.mayLeave(0, out)).toBe(false);
    const ends = remove(nodes, out);
    nodes.pass(3_000);
    expect(ends).toEqual([{ type: "done", replica: out }]);
  });

  // Rule R6.
  test("leaves under a new leader that knows of the announcement only from a later snapshot", () => {
    const nodes = cluster(3, 1);
    const control = () => nodes.node(leaderOf(nodes, 0)).host;
    const changeLeader = (to: number) => {
      control().transferLeadership(to, nodes.node(to).nowMs, () => {});
      nodes.pass(500);
      expect(leaderOf(nodes, 0)).toBe(to);
    };
    const [restored = 0, leaving = 0] = [1, 2, 3].filter((id) => id !== leaderOf(nodes, 1));
    // Each leader first records its own addresses, which must not fall between the steps below.
    for (const id of [restored, leaving, leaderOf(nodes, 1)]) changeLeader(id);
    control().raft.proposeConfiguration(withLeaver(control().raft.configuration, leaving)!);
    nodes.pass(1_000);
    expect(configurationOf(nodes, 1).voters).not.toContain(leaving);
    // The new leader's first entry takes the log beyond the shard's `asOf`.
    changeLeader(leaving);
    const { configurations, commitIndex } = nodes.node(restored).host.raft.log;
    configurations.restart(commitIndex, configurations.at(commitIndex));
    changeLeader(restored);
    expect(nodes.node(restored).engine.shards.mayLeave(0, leaving)).toBe(false);
    const ends = remove(nodes, leaving);
    nodes.pass(7_000);
    expect(ends).toEqual([{ type: "done", replica: leaving }]);
  });

  // Rule R6.
  test("leaves alone, so one of the last two nodes stays when both are removed", () => {
    const nodes = cluster(2, 1);
    const ends = [1, 2].map((replica) => {
      const told: MembershipResult[] = [];
      const { host, nowMs } = nodes.node(replica);
      host.changeMembers({ type: "remove", replica }, nowMs, (end) => told.push(end));
      return told;
    });
    nodes.pass(8_000);
    expect(new Set(ends.map(([end]) => end?.type))).toEqual(new Set(["done", "lastVoter"]));
  });

  // Rule R6.
  test("lets the removal of a node that is down go first, because its shards wait for that node", () => {
    const { nodes, running, down } = stuckRemoval();
    // Both operators repeat their requests, as `cluster remove --wait` does.
    for (let round = 0; round < 10; round++) {
      for (const replica of [running, down]) remove(nodes, replica);
      nodes.pass(3_000);
    }
    const staying = [1, 2, 3, 4].filter((id) => id !== running && id !== down);
    expect([0, 1].map((group) => configurationOf(nodes, group).voters)).toEqual([staying, staying]);
  });

  // Rule R6.
  test("keeps its shards until the replacement of a node that is down has joined", () => {
    const { nodes, running, down } = stuckRemoval();
    const leader = nodes.node(leaderOf(nodes, 0));
    const ends: MembershipResult[] = [];
    leader.host.changeMembers({ type: "remove", replica: down, isLost: true }, leader.nowMs, (end) => ends.push(end));
    while (ends.length === 0) nodes.pass(10);
    // The replacement becomes replica 5, and is not running yet.
    for (const { network } of nodes.nodes) network.disconnected.add(5);
    const node = { ...nodeFactsOf(down), incarnation: 0 };
    leader.host.changeMembers({ type: "add", node }, leader.nowMs, (end) => ends.push(end));
    for (let round = 0; round < 10; round++) {
      remove(nodes, running);
      nodes.pass(1_000);
      expect(configurationOf(nodes, 1).voters).toContain(running);
    }
    expect(ends.map(({ type }) => type)).toEqual(["done", "done"]);
  });

  // Rule R6.
  test("rejoins the shards if its removal times out", () => {
    const nodes = cluster(3, 1);
    const [first = 0, second = 0] = [1, 2, 3].filter((id) => id !== leaderOf(nodes, 0));
    // Drop the shard's reports.
    for (const { engine } of nodes.nodes) engine.shards.reports.heard = () => {};
    for (const { engine } of nodes.nodes)
      engine.shards.reports.membersOf = () => ({ index: 0, configuration: { voters: [first], learners: [] } });
    const ends = remove(nodes, first);
    nodes.pass(7_000);
    expect(ends.map(({ type }) => type)).toEqual(["busy"]);
    expect(configurationOf(nodes, 1).voters).not.toContain(first);
    nodes.pass(20_000);
    expect(configurationOf(nodes, 0).facts?.leaving).toBeUndefined();
    expect(configurationOf(nodes, 1).voters).toEqual([1, 2, 3]);
    expect(second).not.toBe(0);
  });
});

describe("in-sync replicas", () => {
  const inSync = (nodes: FakeNodes, asked: number, group: number) =>
    nodes
      .node(asked)
      .engine.shards.replicationOf(group)
      .inSync?.toSorted((a, b) => a - b);

  test("are known to every node, and changes are reported at once", () => {
    const nodes = cluster(4, 1, 12_000);
    const { voters } = configurationOf(nodes, 1);
    const outside = [1, 2, 3, 4].find((id) => !voters.includes(id)) ?? 0;
    expect([inSync(nodes, outside, 1), inSync(nodes, outside, 0)]).toEqual([[...voters], [1, 2, 3, 4]]);
    const down = voters.find((id) => id !== leaderOf(nodes, 0) && id !== leaderOf(nodes, 1)) ?? 0;
    nodes.isolate(down);
    nodes.pass(200);
    expect(inSync(nodes, outside, 1)).toEqual(voters.filter((id) => id !== down));
    expect(nodes.node(outside).engine.shards.replicationOf(1).wanted).toBe(3);
  });

  test("are unknown while there is no leader", () => {
    const nodes = cluster(3, 1);
    for (const id of [1, 2, 3]) nodes.isolate(id);
    nodes.pass(4_000);
    expect([1, 2, 3].map((id) => inSync(nodes, id, 1))).toEqual([undefined, undefined, undefined]);
  });
});

describe("a shard's leader", () => {
  // Rule R6.
  test("does not act on a cluster view older than its configuration's (R6)", () => {
    const nodes = cluster(3, 1);
    const { raft } = nodes.node(leaderOf(nodes, 1)).engine.group(1)!;
    const voters = [1, 2, 3].filter((id) => id !== (raft.self === 1 ? 2 : 1));
    expect(raft.proposeConfiguration({ voters, learners: [], asOf: 1_000_000 })).toBe("accepted");
    nodes.pass(4_000);
    // Every node's view is older than that `asOf`.
    expect(configurationOf(nodes, 1).voters).toEqual(voters);
    expect(raft.proposeConfiguration({ voters: [1, 2, 3], learners: [], asOf: 5 })).toBe("invalid");
  });

  // Rule R6.
  test("moves one replica at a time: adds a learner, promotes it, then removes the surplus voter (R6)", () => {
    const nodes = cluster(4, 4, 700);
    const seen = new Map<number, Set<string>>([1, 2, 3, 4].map((group) => [group, new Set()]));
    for (let steps = 0; steps < 1_000; steps++) {
      nodes.pass(10);
      for (const [group, configurations] of seen) {
        if (leaderOf(nodes, group) === 0) continue;
        const { voters, learners } = configurationOf(nodes, group);
        configurations.add(`${voters.join()}|${learners.join()}`);
      }
    }
    const moved = [...seen.values()].filter(({ size }) => size > 1);
    // Four shards of three replicas on four nodes: three each, so three of them have moved.
    expect(moved).toHaveLength(3);
    for (const configurations of moved) {
      const [first, second, third, last] = [...configurations];
      expect([first, second, third]).toEqual(["1,2,3|", "1,2,3|4", "1,2,3,4|"]);
      expect(last).toMatch(/^\d,\d,4\|$/);
    }
    for (const id of [1, 2, 3, 4]) {
      expect([1, 2, 3, 4].filter((group) => configurationOf(nodes, group).voters.includes(id))).toHaveLength(3);
    }
  });
});

describe("a shard's replicas", () => {
  // Rules R6, R7.
  test("do not move while the control group is below the base level", () => {
    const nodes = cluster(4, 4, 0);
    for (const { machine } of nodes.nodes) Object.defineProperty(machine, "featureLevel", { get: () => 1, set() {} });
    nodes.pass(12_000);
    const ends = remove(nodes, 3);
    nodes.pass(9_000);
    expect(ends.map(({ type }) => type)).toEqual(["busy"]);
    for (const group of [1, 2, 3, 4]) expect(configurationOf(nodes, group).voters).toEqual([1, 2, 3]);
  });

  test("include a joining node while the cluster is below the replication factor", () => {
    const nodes = cluster(2, 2);
    const joiner = nodes.join();
    for (const group of [1, 2]) joiner.addGroup(group, []);
    const { host, nowMs } = nodes.node(leaderOf(nodes, 0));
    host.changeMembers({ type: "add", node: nodeFactsOf(3) }, nowMs, () => {});
    nodes.pass(4_000);
    for (const group of [0, 1, 2]) expect(configurationOf(nodes, group).voters).toEqual([1, 2, 3]);
  });

  // Rule R6.
  test("never include a removed node, so every shard survives a shrink from two nodes to one", () => {
    const nodes = cluster(2, 3);
    const leaving = 3 - leaderOf(nodes, 0);
    const ends = remove(nodes, leaving);
    nodes.pass(3_000);
    expect(ends).toEqual([{ type: "done", replica: leaving }]);
    nodes.isolate(leaving);
    const left = nodes.node(3 - leaving);
    for (const group of [1, 2, 3]) {
      const host = left.engine.group(group)!;
      const told = left.submit("after", [], host);
      nodes.pass(1_000);
      expect([group, told.length]).toEqual([group, 1]);
    }
  });

  test("block a node's removal with a definite refusal while the shard cannot commit", () => {
    const nodes = cluster(3, 1);
    // Drop all of the shard's messages.
    for (const { engine } of nodes.nodes) {
      const shard = engine.group(1)!;
      shard.receive = () => {};
    }
    nodes.pass(2_000);
    const ends = remove(nodes, 3);
    nodes.pass(9_000);
    expect(ends.map(({ type }) => type)).toEqual(["busy"]);
    expect(configurationOf(nodes, 0).voters).toEqual([1, 2, 3]);
  });

  test("are added back if they were removed from the shard but not from the cluster", () => {
    const nodes = cluster(3, 1);
    const host = nodes.node(leaderOf(nodes, 1)).engine.group(1)!;
    const out = [1, 2, 3].find((id) => id !== leaderOf(nodes, 1) && id !== leaderOf(nodes, 0)) ?? 3;
    host.changeMembers({ type: "remove", replica: out }, nodes.node(1).nowMs, () => {});
    nodes.pass(500);
    expect(configurationOf(nodes, 1).voters).toHaveLength(2);
    nodes.pass(30_000);
    expect(configurationOf(nodes, 1).voters).toEqual([1, 2, 3]);
  });
});

describe("shard leaders", () => {
  // Rule R6.
  test("are balanced over the nodes, and move back to a returning node after a delay", () => {
    const nodes = cluster(3, 6);
    nodes.pass(15_000);
    const leaders = [1, 2, 3, 4, 5, 6].map((group) => leaderOf(nodes, group));
    expect(leaders.toSorted((a, b) => a - b)).toEqual([1, 1, 2, 2, 3, 3]);
    nodes.isolate(2);
    nodes.pass(3_000);
    const alone = (group: number) =>
      nodes.nodes.filter(({ self }) => self !== 2).some(({ engine }) => engine.group(group)?.raft.established);
    for (let group = 1; group <= 6; group++) expect(alone(group)).toBe(true);
    nodes.connect();
    nodes.pass(3_000);
    // Leadership does not move at once, because the node may fail again.
    expect([1, 2, 3, 4, 5, 6].filter((group) => leaderOf(nodes, group) === 2)).toEqual([]);
    nodes.pass(15_000);
    expect([1, 2, 3, 4, 5, 6].filter((group) => leaderOf(nodes, group) === 2)).toHaveLength(2);
  });
});
