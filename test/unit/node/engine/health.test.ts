import { expect, test } from "bun:test";
import { type FakeNode, FakeNodes } from "../../../support/engine/engine-fakes.ts";

/** Node 1 leads, and all disks take 1 ms. */
function cluster(): FakeNodes {
  const nodes = new FakeNodes(3);
  for (const node of nodes.nodes) syncs(node, 1);
  nodes.pass(3_000);
  expect(leader(nodes)).toBe(1);
  return nodes;
}

function syncs(node: FakeNode, durationMs: number): void {
  for (let i = 0; i < 64; i++) node.syncTimes.observe(durationMs);
}

/** Drops the frames, and tells neither engine. */
function cutLink(nodes: FakeNodes, one: number, other: number): void {
  nodes.node(one).network.disconnected.add(other);
  nodes.node(other).network.disconnected.add(one);
}

const leader = (nodes: FakeNodes) => nodes.nodes.findLast((node) => node.host.raft.role === "leader")?.self;
const standings = (nodes: FakeNodes) => nodes.nodes.map((node) => node.engine.health.report.standing);
const transfers = (nodes: FakeNodes) => nodes.nodes.flatMap((node) => node.handedTo);

// Rule R10.
test("a leader whose disk stays slow hands over to the fast node", () => {
  const nodes = cluster();
  syncs(nodes.node(1), 30);
  syncs(nodes.node(2), 29);
  nodes.pass(2_000);
  expect(transfers(nodes)).toEqual([]);
  nodes.pass(60_000);
  expect(transfers(nodes)).toEqual([3]);
  expect(standings(nodes)).toEqual(["slow_disk", "slow_disk", "healthy"]);
});

test("nothing moves if a disk recovers in time, all are as slow, or the fast one is full", () => {
  const nodes = cluster();
  syncs(nodes.node(1), 30);
  nodes.pass(2_500);
  syncs(nodes.node(1), 1);
  nodes.pass(5_000);
  for (const node of nodes.nodes) syncs(node, 40);
  nodes.pass(10_000);
  syncs(nodes.node(3), 1);
  nodes.node(3).log.room.refusal = new Error("ENOSPC");
  nodes.pass(10_000);
  expect(transfers(nodes)).toEqual([]);
});

test("an unready leader stays if the others are unready too", () => {
  const nodes = cluster();
  for (const node of nodes.nodes) node.engine.health.isReady = () => false;
  nodes.pass(30_000);
  expect(transfers(nodes)).toEqual([]);
});

test("an unready leader hands over to a ready node, even to one with a slow disk", () => {
  const nodes = cluster();
  syncs(nodes.node(3), 40);
  for (const id of [1, 2]) nodes.node(id).engine.health.isReady = () => false;
  nodes.pass(30_000);
  expect(transfers(nodes)).toEqual([3]);
});

test("both ends of a cut link are unhealthy, and the node that all can reach takes over", () => {
  const nodes = cluster();
  cutLink(nodes, 1, 2);
  nodes.pass(30_000);
  expect(standings(nodes)).toEqual(["cut_link", "cut_link", "healthy"]);
  expect(nodes.node(1).engine.health.facts.cutOff).toEqual([2]);
  expect(transfers(nodes)).toEqual([3]);
});

test("a node that is down makes no other unhealthy", () => {
  const nodes = cluster();
  nodes.isolate(3);
  nodes.pass(30_000);
  expect(standings(nodes).slice(0, 2)).toEqual(["healthy", "healthy"]);
  expect(transfers(nodes)).toEqual([]);
});

test("a node is healthy again only ten seconds after its problem has ended", () => {
  const nodes = cluster();
  syncs(nodes.node(2), 40);
  nodes.pass(5_000);
  syncs(nodes.node(2), 1);
  nodes.pass(9_000);
  expect(nodes.node(1).engine.health.standingOf(2)).toBe("recovering");
  nodes.pass(2_000);
  expect(nodes.node(1).engine.health.standingOf(2)).toBe("healthy");
});

test("the few slow syncs of a start are no verdict", () => {
  const nodes = new FakeNodes(3);
  for (const node of nodes.nodes) for (let i = 0; i < 30; i++) node.syncTimes.observe(node.self === 2 ? 12 : 1);
  nodes.pass(10_000);
  expect(standings(nodes)).toEqual(["healthy", "healthy", "healthy"]);
});

test("a node that starts slowly is healthy as soon as it is ready", () => {
  const nodes = new FakeNodes(3);
  nodes.node(2).engine.health.isReady = () => false;
  nodes.pass(8_000);
  nodes.node(2).engine.health.isReady = () => true;
  nodes.pass(1_000);
  expect(nodes.node(1).engine.health.standingOf(2)).toBe("healthy");
});

test("an operator's transfer to an unhealthy node succeeds", () => {
  const nodes = cluster();
  syncs(nodes.node(2), 40);
  nodes.pass(5_000);
  const ends = nodes.node(1).transfer(2);
  nodes.settle();
  expect(ends).toEqual(["transferred"]);
});

test("a leader that must go chooses a healthy node", () => {
  const nodes = cluster();
  syncs(nodes.node(2), 40);
  nodes.pass(5_000);
  nodes.node(1).transfer(0);
  nodes.pass(1_000);
  expect(transfers(nodes)).toEqual([3]);
});

test("an unhealthy node wins an election, and leads while no healthier one is in sync", () => {
  const nodes = cluster();
  syncs(nodes.node(2), 40);
  nodes.node(3).log.room.refusal = new Error("ENOSPC");
  nodes.pass(5_000);
  nodes.isolate(1);
  nodes.pass(1_000);
  expect(leader(nodes)).toBe(2);
  nodes.pass(30_000);
  expect(transfers(nodes)).toEqual([]);
});
