import { describe, expect, test } from "bun:test";
import {
  connected,
  eventually,
  nodesOfThisFile,
  pairOfNodes,
  TestNode,
  type TestNodeOptions,
} from "../../../support/peers/peer-nodes.ts";

const { stopLater, startedPair } = nodesOfThisFile();

/** Follows a log that records the owner of replica 2. With `settledBelow` 2 that record may still be rolled back. */
function followAsWritten(
  { network, addresses }: TestNode,
  incarnation: number,
  settledBelow = 3,
  nodeId = "node2",
): void {
  const peerAddress = nodeId === "node2" ? addresses.get(2)! : { host: "127.0.0.1", port: 1 };
  const replicas = new Map([[2, { nodeId, incarnation, peerAddress, clientAddress: undefined }]]);
  network.follow({ configuration: { voters: [1, 2], learners: [] }, replicas, onlyVoter: 0, settledBelow });
}

/** Two nodes, one of which can be dialed without a configured address. */
function pairByItself(first: TestNodeOptions, second: TestNodeOptions): [TestNode, TestNode] {
  const [a, b] = pairOfNodes(first, second);
  stopLater(a, b);
  Object.assign(b.identity, { peerAddress: b.address });
  return [a, b];
}

describe("a node checked against a peer's log", () => {
  // Rule M1.
  test("is disconnected and told when its replica has been removed", async () => {
    const [a, b] = startedPair();
    await eventually("they are connected", () => a.network.isConnected(2) && b.network.isConnected(1));
    a.follow([], 3);
    await eventually("it is refused", () => b.refusals.length > 0);
    expect(b.refusals[0]).toMatchObject({ nodeId: "node1", code: "removed_node" });
    expect(b.refusals[0]?.sentence).toContain("this node was removed from the cluster");
    expect(a.network.isConnected(2) || b.network.isConnected(1)).toBe(false);
    // A removed peer emits no events.
    expect(a.happened).not.toContain("disconnected 2");
  });

  // Rule M1.
  test("is refused as wiped on first contact if the log has another incarnation", async () => {
    const [a, b] = pairOfNodes({}, { incarnation: "8" });
    stopLater(a, b);
    followAsWritten(a, 7);
    a.start();
    b.start();
    await eventually("it is refused", () => b.refusals.some(({ code }) => code === "wiped_node"));
    expect(a.happened).toEqual([]);
    expect([a.known.size, a.network.isConnected(2), b.network.isConnected(1)]).toEqual([0, false, false]);
  });

  test("is admitted on first contact if its incarnation matches the log", async () => {
    const [a, b] = pairOfNodes({}, { incarnation: "7" });
    stopLater(a, b);
    followAsWritten(a, 7);
    a.start();
    b.start();
    await eventually("both are connected", () => a.network.isConnected(2) && b.network.isConnected(1));
  });

  // Rule M1.
  test("is disconnected when the log later records another incarnation", async () => {
    const [a, b] = startedPair({}, { incarnation: "8" });
    await eventually("they are connected", () => a.network.isConnected(2) && b.network.isConnected(1));
    followAsWritten(a, 7);
    await eventually("it is refused", () => b.refusals.some(({ code }) => code === "wiped_node"));
    expect(a.network.isConnected(2) || b.network.isConnected(1)).toBe(false);
  });

  test("is not treated as removed by a peer replaying configurations from before it joined", async () => {
    const [a, b] = startedPair();
    a.follow([2], 3);
    await eventually("they are connected", () => a.network.isConnected(2) && b.network.isConnected(1));
    // The log's earliest configurations replace the membership learned when joining.
    a.follow([], 2);
    a.network.send(2, Uint8Array.of(1));
    await eventually("a frame arrives", () => b.frames.length > 0);
    expect([a.network.isConnected(2), b.network.isConnected(1), b.refusals]).toEqual([true, true, []]);
    a.follow([], 3);
    await eventually("it is refused once its removal is known", () =>
      b.refusals.some(({ code }) => code === "removed_node"),
    );
  });

  test("connects in both directions with a peer that joined while it was down", async () => {
    const [a, b] = pairOfNodes();
    stopLater(a, b);
    Object.assign(b.identity, { peerAddress: b.address });
    a.follow([], 2).start();
    b.start();
    await eventually("both are connected", () => a.network.isConnected(2) && b.network.isConnected(1));
    expect(b.refusals).toEqual([]);
  });

  // Rule M1.
  test.each([
    ["another node", "node9", 9],
    ["another incarnation", "node2", 7],
  ])("is admitted while an uncommitted entry assigns its replica id to %s", async (_what, nodeId, incarnation) => {
    const [a, b] = pairByItself({}, { incarnation: "8" });
    // An old leader added node9 as replica 2 in an entry that reached only node1. Another leader added node2 as replica
    // 2, and node2 leads now. Only node2 can overwrite that entry, so node1 must admit it.
    followAsWritten(a, incarnation, 2, nodeId);
    a.start();
    b.start();
    await connected(a, b);
    followAsWritten(a, incarnation, 2, nodeId);
    a.network.send(2, Uint8Array.of(1));
    b.network.send(1, Uint8Array.of(1));
    await eventually("frames arrive both ways", () => a.frames.length > 0 && b.frames.length > 0);
    // The new leader's entry replaces the old one and commits.
    for (const settledBelow of [2, 3]) followAsWritten(a, 8, settledBelow);
    a.network.send(2, Uint8Array.of(2));
    await eventually("another frame arrives", () => b.frames.length > 1);
    expect([a.happened.includes("disconnected 2"), b.refusals]).toEqual([false, []]);
  });

  // Rule M1.
  test("is refused if a committed entry assigns its replica id to another node", async () => {
    const [a, b] = pairByItself({}, { incarnation: "8" });
    followAsWritten(a, 9, 3, "node9");
    a.start();
    b.start();
    await eventually("it is refused", () => b.refusals.some(({ code }) => code === "unknown_node"));
    expect(a.happened).toEqual([]);
  });

  // Rule M1.
  test("is refused by a peer that has met another incarnation, regardless of uncommitted entries", async () => {
    const [a, b] = pairByItself({ known: new Map([["node2", "6"]]) }, { incarnation: "8" });
    followAsWritten(a, 9, 2, "node9");
    a.start();
    b.start();
    await eventually("it is refused", () => b.refusals.some(({ code }) => code === "wiped_node"));
    expect([a.happened, b.network.isConnected(1)]).toEqual([[], false]);
  });

  test("is disconnected when the entry assigning its replica id to another node commits", async () => {
    const [a, b] = pairByItself({}, { incarnation: "8" });
    followAsWritten(a, 9, 2, "node9");
    a.start();
    b.start();
    await connected(a, b);
    followAsWritten(a, 9, 3, "node9");
    await eventually("it is refused", () => b.refusals.some(({ code }) => code === "unknown_node"));
    expect(a.network.isConnected(2) || b.network.isConnected(1)).toBe(false);
  });

  test("does not dial its own former replica after being replaced", async () => {
    const [a] = startedPair();
    const node = new TestNode(5, []).listen();
    stopLater(node);
    a.follow([2, 5]);
    const self = { nodeId: "node5", incarnation: 0, peerAddress: node.address, clientAddress: undefined };
    const other = { nodeId: "node1", incarnation: 0, peerAddress: a.address, clientAddress: undefined };
    const replicas = new Map([
      [3, self],
      [1, other],
    ]);
    // The former replica's removal has committed, so the node would refuse itself and stop.
    node.network.follow({ configuration: { voters: [1, 3], learners: [5] }, replicas, onlyVoter: 0, settledBelow: 6 });
    node.start();
    await eventually("it is connected to the other", () => node.network.isConnected(1));
    expect(node.refusals).toEqual([]);
    expect(node.network.statistics.refusals).toBe(0);
  });
});

test("a node records when it becomes and stops being the only voter", () => {
  const [a, b] = pairOfNodes();
  stopLater(a, b);
  a.follow([]);
  expect(a.alone).toBe(true);
  a.follow([2]);
  expect(a.alone).toBe(false);
});

test("a node that becomes the only voter on a full disk keeps running and records it later", async () => {
  const node = new TestNode(1, [2], { timings: { keepaliveIntervalMs: 5 } });
  stopLater(node);
  node.listen().start();
  node.isFull = true;
  node.follow([], 3);
  await eventually("it logs a warning", () => node.logged.includes("cannot persist peer state: disk is full"));
  expect(node.alone).toBe(false);
  node.isFull = false;
  await eventually("it remembers", () => node.alone);
  expect(node.logged.filter((line) => line.includes("disk is full"))).toHaveLength(1);
});
