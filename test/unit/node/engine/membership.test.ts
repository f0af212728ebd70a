import { describe, expect, test } from "bun:test";
import {
  type MembershipChange,
  type MembershipResult,
  nextStep,
} from "../../../../src/node/engine/consensus/membership-change.ts";
import type { PeerMessage } from "../../../../src/node/engine/peer-messages.ts";
import type { Configuration, NodeFacts } from "../../../../src/core/raft/types.ts";
import { FakeNodes, nodeFactsOf } from "../../../support/engine/engine-fakes.ts";
import { BASE_LEVEL, FEATURE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";

const allConnected = (_replica: number): boolean => true;
const unknown = (replica: number): NodeFacts => ({ ...nodeFactsOf(replica), incarnation: 0 });

function of(voters: number[], learners: number[] = [], nodes: readonly NodeFacts[] = []): Configuration {
  const all = [...voters, ...learners];
  const facts = new Map(all.map((replica, i) => [replica, nodes[i] ?? nodeFactsOf(replica)]));
  return { voters, learners, facts: { nextReplica: Math.max(...all) + 1, nodes: facts } };
}

const add = (node: NodeFacts) => ({ type: "add", node }) as const;
const remove = (replica: number) => ({ type: "remove", replica }) as const;

function endOf(
  change: Parameters<typeof nextStep>[0],
  configuration: Configuration,
  isConnected = allConnected,
): unknown {
  const step = nextStep(change, configuration, isConnected);
  return step.type === "end" ? step.end.type : step.configuration;
}

describe("the next step of a membership change", () => {
  // Rule M1.
  test("adds a learner under an unused id", () => {
    const grown = endOf(add(nodeFactsOf(9)), {
      ...of([1, 2]),
      facts: { nextReplica: 7, nodes: of([1, 2]).facts!.nodes },
    });
    expect(grown).toMatchObject({ voters: [1, 2], learners: [7], facts: { nextReplica: 8 } });
  });

  // Rule R6.
  test("is done if the node is already a member, and refused if another process has its id", () => {
    const configuration = of([1, 2], [3]);
    expect(endOf(add(nodeFactsOf(3)), configuration)).toBe("done");
    expect(endOf(add(nodeFactsOf(2)), configuration)).toBe("done");
    expect(endOf(add({ ...nodeFactsOf(3), incarnation: 99 }), configuration)).toBe("exists");
    expect(endOf(add(unknown(3)), configuration)).toBe("exists");
  });

  // Rule M1.
  test("gives a reserved place to the first process that claims it, but never a voter's place", () => {
    const configuration = of([1, 2], [3], [nodeFactsOf(1), unknown(2), unknown(3)]);
    expect(endOf(add(unknown(3)), configuration)).toBe("done");
    expect(endOf(add({ ...unknown(3), peerAddress: { host: "elsewhere", port: 1 } }), configuration)).toBe("exists");
    const claimed = endOf(add(nodeFactsOf(3)), configuration) as Configuration;
    expect([claimed.learners, claimed.facts?.nodes.get(3)?.incarnation]).toEqual([[3], 3]);
    expect(endOf(add(nodeFactsOf(2)), configuration)).toBe("exists");
  });

  test("removes a replica unless it is the last voter or the rest could not form a majority", () => {
    expect(endOf(remove(3), of([1, 2, 3], [4]))).toMatchObject({
      voters: [1, 2],
      learners: [4],
      facts: { nextReplica: 5 },
    });
    expect(endOf(remove(4), of([1, 2, 3], [4]))).toMatchObject({ voters: [1, 2, 3], learners: [] });
    expect(endOf(remove(9), of([1, 2, 3]))).toBe("done");
    expect(endOf(remove(1), of([1], [2]))).toBe("lastVoter");
    expect(endOf(remove(3), of([1, 2, 3]), (replica) => replica !== 2)).toBe("quorum");
    expect(endOf(remove(2), of([1, 2, 3]), (replica) => replica !== 2)).toMatchObject({ voters: [1, 3] });
  });

  // Rule R5.
  test("does not count replicas under repair towards the remaining majority (rule D7)", () => {
    const nodes = greeted(3);
    const leader = nodes.node(leaderOf(nodes));
    const [gone = 0, damaged = 0] = [1, 2, 3].filter((replica) => replica !== leader.self);
    const progress = leader.host.raft.follower(damaged) as { repairing: boolean };
    progress.repairing = true;
    const ends = change(nodes, leader.self, remove(gone));
    expect(ends).toEqual([{ type: "quorum", replica: gone }]);
    progress.repairing = false;
    expect(change(nodes, leader.self, remove(damaged))).toEqual([]);
    nodes.pass(1_000);
    expect(leader.host.raft.configuration.voters).not.toContain(damaged);
  });

  test("waits for a needed voter that has reconnected, because it may be under repair (rule D7)", () => {
    const nodes = greeted(3);
    const leader = nodes.node(leaderOf(nodes));
    const [gone = 0, restarted = 0] = [1, 2, 3].filter((replica) => replica !== leader.self);
    intercept(nodes, restarted, "raft");
    leader.host.raft.disconnected(restarted);
    const ends = change(nodes, leader.self, remove(gone));
    nodes.pass(100);
    expect(leader.host.raft.configuration.voters).toContain(gone);
    Reflect.deleteProperty(nodes.node(restarted), "receive");
    nodes.pass(2_000);
    expect(ends).toMatchObject([{ type: "done" }]);
  });

  test("is refused when the cluster has its maximum size", () => {
    expect(endOf(add(nodeFactsOf(8)), of([1, 2, 3, 4, 5, 6, 7]))).toBe("tooMany");
  });
});

/** A cluster whose nodes have exchanged their feature levels. */
function greeted(size: number, levels?: readonly number[]): FakeNodes {
  const nodes = new FakeNodes(size, levels);
  for (const from of nodes.nodes) {
    for (const to of nodes.nodes) if (from !== to) from.engine.onConnected(to.self, nodeFactsOf(to.self));
  }
  nodes.pass(2_000);
  return nodes;
}

function change(nodes: FakeNodes, through: number, wanted: MembershipChange): MembershipResult[] {
  const ends: MembershipResult[] = [];
  const node = nodes.node(through);
  node.host.changeMembers(wanted, node.nowMs, (end) => ends.push(end));
  return ends;
}

/** Marks a replica whose node is not running yet as disconnected. */
function expectLater(nodes: FakeNodes, replica: number): void {
  for (const { network } of nodes.nodes) network.disconnected.add(replica);
}

function sorted(...replicas: number[]): number[] {
  return replicas.toSorted((a, b) => a - b);
}

function leaderOf(nodes: FakeNodes): number {
  return nodes.nodes.find(({ host }) => host.raft.established)?.self ?? 0;
}

describe("a group's membership", () => {
  test("records the facts that nodes announce", () => {
    const { configuration } = greeted(3).node(1).host.raft;
    expect(configuration.voters).toEqual([1, 2, 3]);
  });

  test("can be changed through any node, and updates every node's peers", () => {
    const nodes = greeted(3);
    const leader = leaderOf(nodes);
    const follower = nodes.nodes.find(({ self }) => self !== leader)!.self;
    const before = nodes.node(follower).engine.statistics.configurationChanges;
    const ends = change(nodes, follower, remove(6 - leader - follower));
    nodes.pass(1_000);
    expect(nodes.node(follower).engine.statistics.configurationChanges).toBe(before + 1);
    expect(ends).toEqual([{ type: "done", replica: 6 - leader - follower }]);
    const left = [leader, follower].toSorted((a, b) => a - b);
    for (const id of left) {
      expect(nodes.node(id).host.raft.configuration.voters).toEqual(left);
      expect([...(nodes.node(id).network.members?.replicas.keys() ?? [])].toSorted((a, b) => a - b)).toEqual(left);
    }
  });

  // Rule R6.
  test("does not shrink until a node with a replaced disk votes again", () => {
    const nodes = greeted(3);
    const leader = leaderOf(nodes);
    const [replaced = 0, leaving = 0] = [1, 2, 3].filter((replica) => replica !== leader);
    change(nodes, leader, remove(replaced));
    nodes.pass(1_000);
    expectLater(nodes, 4);
    change(nodes, leader, add(nodeFactsOf(4)));
    nodes.pass(200);
    const ends = change(nodes, leader, remove(leaving));
    nodes.pass(3_000);
    // Replica 4 is not running yet.
    expect([ends, nodes.node(leader).host.raft.configuration.voters]).toEqual([[], sorted(leader, leaving)]);
    nodes.join();
    nodes.connect();
    nodes.pass(2_000);
    expect([ends, nodes.node(leader).host.raft.configuration.voters]).toEqual([
      [{ type: "done", replica: leaving }],
      sorted(leader, 4),
    ]);
  });

  test("drops a node that is down even while another is joining", () => {
    const nodes = greeted(4);
    const leader = leaderOf(nodes);
    const down = [1, 2, 3, 4].find((replica) => replica !== leader) ?? 0;
    nodes.isolate(down);
    expectLater(nodes, 5);
    change(nodes, leader, add(nodeFactsOf(5)));
    nodes.pass(200);
    const ends = change(nodes, leader, remove(down));
    nodes.pass(200);
    expect(ends).toEqual([{ type: "done", replica: down }]);
  });

  // Rule R6.
  test("moves leadership before removing the leader", () => {
    const nodes = greeted(3);
    const leader = leaderOf(nodes);
    const ends = change(nodes, leader, remove(leader));
    nodes.pass(3_000);
    expect(ends).toEqual([{ type: "done", replica: leader }]);
    expect(nodes.node(leader).handedTo).toHaveLength(1);
    expect(leaderOf(nodes)).not.toBe(leader);
  });

  // Rule R7.
  test("promotes a learner only once it supports the group's feature level (R7)", () => {
    const nodes = greeted(3, Array(3).fill(FEATURE_LEVEL));
    const leader = leaderOf(nodes);
    expect(nodes.node(leader).machine.featureLevel).toBe(FEATURE_LEVEL);
    const old = nodes.join(BASE_LEVEL);
    change(nodes, leader, add(nodeFactsOf(old.self)));
    nodes.pass(3_000);
    const { raft } = nodes.node(leader).host;
    expect([raft.configuration.voters, raft.configuration.learners]).toEqual([[1, 2, 3], [old.self]]);
    expect(raft.isCaughtUp(old.self)).toBe(true);
    nodes.node(leader).receive(old.self, { type: "features", level: FEATURE_LEVEL });
    nodes.pass(500);
    expect(nodes.node(leader).host.raft.configuration.voters).toContain(old.self);
  });

  // Rule Q2.
  test("reports an unknown outcome for a change that is waiting for disks", () => {
    const nodes = greeted(3);
    const leader = leaderOf(nodes);
    const [gone, slow] = [1, 2, 3].filter((id) => id !== leader) as [number, number];
    nodes.node(slow).log.slow = true;
    const ends = change(nodes, leader, remove(gone));
    nodes.pass(9_000);
    expect(nodes.node(leader).host.raft.configuration.voters).not.toContain(gone);
    expect(ends.map(({ type }) => type)).toEqual(["timedOut"]);
  });

  test("does not change long after the request timed out", () => {
    const nodes = greeted(1);
    const { log, host } = nodes.node(1);
    nodes.pass(500);
    log.room.entryBytes = 0;
    const ends = change(nodes, 1, add(nodeFactsOf(2)));
    nodes.pass(9_000);
    expect(ends.map(({ type }) => type)).toEqual(["busy"]);
    log.room.entryBytes = Number.POSITIVE_INFINITY;
    nodes.pass(3_000);
    expect(host.raft.configuration.learners).toEqual([]);
  });
});

/** Captures the messages of one type instead of delivering them to the node. */
function intercept(nodes: FakeNodes, id: number, type: PeerMessage["type"]): PeerMessage[] {
  const node = nodes.node(id);
  const receive = node.receive.bind(node);
  const caught: PeerMessage[] = [];
  node.receive = (from, ...messages) => {
    caught.push(...messages.filter((message) => message.type === type));
    return receive(from, ...messages.filter((message) => message.type !== type));
  };
  return caught;
}

describe("a membership request", () => {
  function asked(nodes: FakeNodes, leader: number, id: number, change: MembershipChange, later = 0): PeerMessage {
    const { term } = nodes.node(leader).host.raft;
    return { type: "membershipRequest", group: 0, id, term: term + later, triedFrom: 0, change };
  }

  test("from an earlier term is not carried out", () => {
    const nodes = greeted(3);
    const leader = leaderOf(nodes);
    const asker = (leader % 3) + 1;
    const replies = intercept(nodes, asker, "membershipReply");
    nodes.node(leader).receive(asker, asked(nodes, leader, 5, add(nodeFactsOf(9)), -1));
    nodes.pass(500);
    expect(nodes.node(leader).host.raft.configuration.learners).toEqual([]);
    expect(replies).toMatchObject([{ id: 5, end: { type: "notLeader" } }]);
  });

  test("that is duplicated after it ended gets the same reply and changes nothing", () => {
    const nodes = greeted(3);
    const leader = leaderOf(nodes);
    const asker = (leader % 3) + 1;
    const replies = intercept(nodes, asker, "membershipReply");
    nodes.join();
    const query = asked(nodes, leader, 5, add(nodeFactsOf(4)));
    nodes.node(leader).receive(asker, query);
    nodes.pass(500);
    expect(nodes.node(leader).host.raft.configuration.voters).toContain(4);
    change(nodes, leader, remove(4));
    nodes.pass(500);
    nodes.node(leader).receive(asker, query);
    nodes.pass(500);
    expect(nodes.node(leader).host.raft.configuration).toMatchObject({ voters: [1, 2, 3], learners: [] });
    const done = { id: 5, end: { type: "done", replica: 4 } };
    expect(replies).toMatchObject([done, done]);
  });

  // Rule Q2.
  test("ignores a late refusal from the previous leader", () => {
    const nodes = greeted(3);
    const leader = leaderOf(nodes);
    const asker = nodes.node((leader % 3) + 1);
    const queries = intercept(nodes, leader, "membershipRequest");
    const ends = change(nodes, asker.self, remove(leader));
    nodes.pass(50);
    const [query] = queries;
    if (query?.type !== "membershipRequest") throw new Error("no request was sent");
    const { id, term } = query;
    const end = { type: "quorum", replica: 0 } as const;
    asker.receive(leader, { type: "membershipReply", group: 0, id, term: term - 1, end });
    nodes.pass(50);
    expect(ends).toEqual([]);
    asker.receive(leader, { type: "membershipReply", group: 0, id, term, end });
    nodes.pass(50);
    expect(ends).toEqual([end]);
  });

  // Rule Q2.
  test("that an earlier leader may have proposed times out with an unknown outcome (Q2)", () => {
    const nodes = greeted(3);
    const leader = leaderOf(nodes);
    const [gone, slow] = [1, 2, 3].filter((id) => id !== leader) as [number, number];
    const replies = intercept(nodes, slow, "membershipReply");
    nodes.node(slow).log.slow = true;
    change(nodes, leader, remove(gone));
    const query = asked(nodes, leader, 5, add(nodeFactsOf(9)));
    nodes.node(leader).receive(slow, query);
    nodes.node(leader).receive(slow, { ...query, id: 6, triedFrom: 4 } as PeerMessage);
    nodes.pass(7_000);
    expect(replies).toMatchObject([
      { id: 5, end: { type: "busy" } },
      { id: 6, end: { type: "timedOut" } },
    ]);
  });

  // Rule Q2.
  test("neither adds nor refuses a node that an earlier leader may have added (Q2)", () => {
    const nodes = greeted(3);
    const leader = leaderOf(nodes);
    const asker = (leader % 3) + 1;
    const replies = intercept(nodes, asker, "membershipReply");
    const ask = (id: number, node: NodeFacts, triedFrom: number): void => {
      nodes.node(leader).receive(asker, { ...asked(nodes, leader, id, add(node)), triedFrom } as PeerMessage);
      nodes.pass(500);
    };
    nodes.join();
    change(nodes, leader, add(nodeFactsOf(4)));
    nodes.pass(500);
    // The node is a voter by now, so its place cannot be claimed.
    ask(5, unknown(4), 4);
    ask(6, unknown(4), 0);
    change(nodes, leader, remove(4));
    nodes.pass(500);
    ask(7, nodeFactsOf(4), 4);
    expect(nodes.node(leader).host.raft.configuration).toMatchObject({ voters: [1, 2, 3], learners: [] });
    // No node has joined since the earlier leader was asked.
    nodes.join();
    ask(8, nodeFactsOf(5), 5);
    expect(replies).toMatchObject([
      { id: 5, end: { type: "timedOut" } },
      { id: 6, end: { type: "exists" } },
      { id: 7, end: { type: "timedOut" } },
      { id: 8, end: { type: "done", replica: 5 } },
    ]);
  });

  test("tells the next leader which replica id the previous one may have assigned", () => {
    const nodes = greeted(3);
    const leader = leaderOf(nodes);
    const [asker, next] = [1, 2, 3].filter((id) => id !== leader) as [number, number];
    const queries = [leader, next].map((id) => intercept(nodes, id, "membershipRequest"));
    const ends = change(nodes, asker, add(nodeFactsOf(9)));
    nodes.pass(100);
    nodes.node(leader).transfer(next);
    nodes.node(leader).engine.wake();
    nodes.pass(100);
    expect([leaderOf(nodes), ends]).toEqual([next, []]);
    expect(queries.map(([first]) => first)).toMatchObject([{ triedFrom: 0 }, { triedFrom: 4 }]);
  });

  // Rule Q2.
  test("that finds no room is not refused, because a duplicate might be accepted", () => {
    const nodes = greeted(3);
    const leader = leaderOf(nodes);
    const [asker, slow] = [1, 2, 3].filter((id) => id !== leader) as [number, number];
    const replies = intercept(nodes, asker, "membershipReply");
    for (const { self, log } of nodes.nodes) log.slow = self !== leader;
    change(nodes, leader, remove(slow));
    for (let id = 1; id <= 70; id++) nodes.node(leader).receive(asker, asked(nodes, leader, id, remove(9)));
    nodes.pass(100);
    expect(replies).toEqual([]);
  });
});
