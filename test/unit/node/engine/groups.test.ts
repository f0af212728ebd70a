import { describe, expect, test } from "bun:test";
import type { GroupHost } from "../../../../src/node/engine/consensus/group-host.ts";
import { readPeerMessages } from "../../../../src/node/engine/peer-messages.ts";
import { EchoMachine, FakeNode, FakeNodes } from "../../../support/engine/engine-fakes.ts";

type Host = GroupHost<string, string>;

/** A cluster in which node 1 is the established leader of group 0. */
function cluster(size: number): FakeNodes {
  const nodes = new FakeNodes(size);
  nodes.pass(1_000);
  expect(nodes.node(1).host.raft.role).toBe("leader");
  return nodes;
}

/** A cluster whose further groups keep their voters, instead of moving to their places on the ring. */
function fixedCluster(size: number): FakeNodes {
  const nodes = cluster(size);
  for (const { engine } of nodes.nodes) engine.shards.tick = () => {};
  return nodes;
}

/** For each frame with heartbeats from node 1 to node 2, the groups that they belong to. */
function beats(nodes: FakeNodes, ms: number): string[] {
  const found: string[] = [];
  for (let passed = 0; passed < ms; passed += 10) {
    for (const node of nodes.nodes) node.tick();
    for (const { to, messages } of nodes.node(1).network.frames) {
      const groups = messages.flatMap((each) =>
        each.type === "raft" && each.message.type === "heartbeat" ? [each.message.group] : [],
      );
      if (to === 2 && groups.length > 0) found.push(groups.join());
    }
    nodes.settle();
  }
  return found;
}

/** Starts recording the groups of the Raft messages to and from the node. */
function watched(nodes: FakeNodes, id: number): Set<number> {
  const groups = new Set<number>();
  for (const { self, network } of nodes.nodes) {
    const send = network.send.bind(network);
    network.send = (peer, frame) => {
      const messages = self === id || peer === id ? (readPeerMessages(frame.slice()) ?? []) : [];
      for (const each of messages) if (each.type === "raft") groups.add(each.message.group);
      return send(peer, frame);
    };
  }
  return groups;
}

describe("groups that one node leads", () => {
  // Rule R3.
  test.each([10, 20, 30, 40])(
    "share one heartbeat frame per peer, even if they started %i ms apart (R3)",
    (apartMs) => {
      const nodes = cluster(3);
      for (const group of [1, 2]) {
        nodes.pass(apartMs);
        nodes.addGroup(group, [1, 2, 3]);
      }
      nodes.pass(2_000);
      for (const group of [0, 1, 2]) expect(nodes.node(1).engine.group(group)?.raft.role).toBe("leader");
      expect(beats(nodes, 500)).toEqual(Array.from({ length: 10 }, () => "0,1,2"));
    },
  );

  // Rule D10.
  test("share the turn's budget when all have a backlog to apply (D10)", () => {
    const applied = (groups: number): { ms: number; least: number } => {
      const node = new FakeNode(1, [1]);
      const machines = [node.machine];
      for (let group = 1; group < groups; group++) node.addGroup(group, [1], (machines[group] = new EchoMachine()));
      for (let i = 0; i < 200; i++) node.tick();
      for (let i = 0; i < 4_000; i++) {
        for (let group = 0; group < groups; group++) node.submit(`c${i}`, [], node.engine.group(group) as Host);
      }
      for (const machine of machines) machine.onApply = () => void (node.nowMs += 0.004);
      const [startMs, before] = [node.nowMs, machines.map((machine) => machine.applied.length)];
      node.turn();
      return {
        ms: node.nowMs - startMs,
        least: Math.min(...machines.map((machine, i) => machine.applied.length - before[i]!)),
      };
    };
    expect(applied(1).ms).toBeWithin(8, 10);
    const four = applied(4);
    expect(four.ms).toBeWithin(8, 13);
    expect(four.least).toBeGreaterThan(256);
  });

  // Rule D9.
  test("all transfer leadership at once when the node's disk fills up (D9)", () => {
    const nodes = cluster(3);
    for (const group of [1, 2, 3]) nodes.addGroup(group, [1, 2, 3]);
    nodes.pass(2_000);
    const { engine, log } = nodes.node(1);
    log.room.refusal = new Error("ENOSPC");
    log.room.entryBytes = 10_000;
    nodes.pass(200);
    for (const group of [0, 1, 2, 3]) expect(engine.group(group)?.raft.role).toBe("follower");
  });
});

describe("a group that has fewer voters than the control group", () => {
  // Rule R3.
  test("involves no other node in its elections or messages", () => {
    const nodes = fixedCluster(3);
    nodes.addGroup(1, [1, 2]);
    const third = nodes.node(3).engine.group(1);
    const told = watched(nodes, 3);
    nodes.pass(2_000);
    const ends = nodes.node(2).submit("a", [], nodes.node(2).engine.group(1) as Host);
    nodes.pass(100);
    expect(ends).toEqual(["did a"]);
    expect([...told]).toEqual([0]);
    expect(third?.raft).toMatchObject({ term: 0, role: "follower", leader: 0 });
    expect(
      nodes
        .node(3)
        .log.flushed.flat()
        .some((record) => "group" in record && record.group === 1),
    ).toBe(false);
  });

  test("grows to its replication factor without changing the node's peers", () => {
    const nodes = cluster(4);
    nodes.pass(2_000);
    const hosts = nodes.addGroup(1, [1, 2]);
    const { members } = nodes.node(1).network;
    nodes.pass(8_000);
    const ends = nodes.node(1).submit("a", [], hosts[0]);
    nodes.pass(2_000);
    expect(ends).toEqual(["did a"]);
    const { voters } = hosts.find(({ raft }) => raft.established)!.raft.configuration;
    expect(voters).toHaveLength(3);
    for (const host of hosts.filter(({ raft }) => voters.includes(raft.self))) {
      expect(host.raft.configuration).toMatchObject({ voters, learners: [] });
      expect(host.machine.digest()).toContain("a");
    }
    expect(nodes.node(1).network.members).toBe(members);
    expect([...(members?.replicas.keys() ?? [])]).toEqual([1, 2, 3, 4]);
  });

  // Rule D7.
  test("marks its sole voter as holding the only log until a second replica votes (D7)", () => {
    const nodes = cluster(2);
    nodes.pass(2_000);
    const hosts = nodes.addGroup(1, [1]);
    nodes.pass(1_000);
    expect(nodes.nodes.map(({ network }) => network.members?.onlyVoter)).toEqual([1, 0]);
    nodes.pass(3_000);
    expect(hosts[0]?.raft.configuration.voters).toEqual([1, 2]);
    expect(nodes.nodes.map(({ network }) => network.members?.onlyVoter)).toEqual([0, 0]);
  });

  // Rule D9.
  test("refuses writes when its own voters are full, while the control group continues (D9)", () => {
    const nodes = fixedCluster(5);
    const hosts = nodes.addGroup(1, [1, 2, 3]);
    nodes.pass(2_000);
    for (const id of [2, 3]) {
      nodes.node(id).log.room.refusal = new Error("ENOSPC");
      nodes.node(id).log.room.entryBytes = 10_000;
    }
    nodes.pass(1_500);
    const shard = nodes.node(1).submit("a", [], hosts[0]);
    const control = nodes.node(1).submit("b");
    nodes.pass(500);
    expect(shard).toEqual(["disk_full"]);
    expect(control).toEqual(["did b"]);
  });
});

describe("a group that stops on a node (R7)", () => {
  // Rule R7.
  test("stops no other group", () => {
    const nodes = cluster(3);
    for (const { journal } of nodes.nodes) for (let i = 0; i < 3; i++) journal.threw(1, 3, "no room in the ark");
    const hosts = nodes.addGroup(1, [1, 2, 3]);
    nodes.pass(1_000);
    for (const host of hosts) host.ingress.submit("a", 0, {}, undefined);
    const ends = nodes.node(2).submit("b");
    nodes.pass(1_000);
    for (const host of hosts) expect(host.stopped).toMatchObject({ reason: "poisoned", index: 3, deaths: 3 });
    for (const { host } of nodes.nodes) expect(host.stopped).toBe(undefined);
    expect(ends).toEqual(["did b"]);
    expect(nodes.node(1).host.raft.role).toBe("leader");
  });
});
