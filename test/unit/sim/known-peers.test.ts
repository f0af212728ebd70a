import { describe, expect, test } from "bun:test";
import type { NodeFacts, ReplicaId } from "../../../src/core/raft/types.ts";
import { KnownPeers } from "../../../src/sim/fakes/known-peers.ts";
import { factsOf } from "../../../src/sim/nodes/node-origin.ts";

/** The peers of a node whose log has node1 to node3, and whose newest entry gives replica 4 to node9. */
function knownPeers(settledBelow: ReplicaId): KnownPeers {
  const peers = new KnownPeers();
  follow(peers, settledBelow, "node9");
  return peers;
}

function follow(peers: KnownPeers, settledBelow: ReplicaId, fourth: string): void {
  const ids = ["node1", "node2", "node3", fourth];
  const replicas = new Map<ReplicaId, NodeFacts>(ids.map((id, i) => [i + 1, factsOf(id, 1)]));
  peers.follow({ configuration: { voters: [1, 2, 3], learners: [4] }, replicas, onlyVoter: 0, settledBelow });
}

describe("a simulated node", () => {
  // Rule M1.
  test("trusts a dialing peer over an uncommitted entry", () => {
    const peers = knownPeers(4);
    expect(peers.greet(4, "node8", true)).toBe("accepted");
    follow(peers, 4, "node9");
    expect([peers.greet(4, "node8", false), peers.knows(4, "node8"), peers.knows(4, "node9")]).toEqual([
      "accepted",
      true,
      false,
    ]);
  });

  test("does not let a dialed peer override its log, or any peer override a committed entry", () => {
    expect(knownPeers(4).greet(4, "node8", false)).toBe("unknown");
    expect(knownPeers(5).greet(4, "node8", true)).toBe("unknown");
    const peers = knownPeers(4);
    expect(peers.greet(4, "node8", true)).toBe("accepted");
    follow(peers, 5, "node9");
    expect([peers.greet(4, "node8", true), peers.greet(4, "node9", false)]).toEqual(["unknown", "accepted"]);
  });

  test("forgets a removed peer and tells it that it was removed", () => {
    const peers = knownPeers(5);
    peers.follow({
      configuration: { voters: [1], learners: [] },
      replicas: new Map([[1, factsOf("node1", 1)]]),
      onlyVoter: 0,
      settledBelow: 5,
    });
    expect([peers.greet(4, "node9", true), peers.knows(4, "node9")]).toEqual(["removed", false]);
    expect([peers.greet(5, "node5", false), peers.greet(5, "node5", true)]).toEqual(["unknown", "accepted"]);
  });
});
