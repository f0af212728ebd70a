import { expect, test } from "bun:test";
import { FakeNodes, nodeFactsOf } from "../../../support/engine/engine-fakes.ts";

/** node1 and node3 are connected only to node2. */
function chain(): FakeNodes {
  const nodes = new FakeNodes(3);
  nodes.node(1).network.disconnected.add(3);
  nodes.node(3).network.disconnected.add(1);
  for (const [from, to] of [
    [1, 2],
    [2, 1],
    [2, 3],
    [3, 2],
  ] as const) {
    nodes.node(from).engine.onConnected(to, nodeFactsOf(to));
  }
  nodes.pass(2_500);
  return nodes;
}

test("nodes gossip the addresses of their connected peers", () => {
  const nodes = chain();
  expect([...nodes.node(1).network.places]).toEqual([[3, { host: "node3", port: 1 }]]);
  expect([...nodes.node(3).network.places]).toEqual([[1, { host: "node1", port: 1 }]]);
  expect(nodes.node(2).network.places.size).toBe(0);
});
