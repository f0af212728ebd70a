import { describe, expect, test } from "bun:test";
import type { HostPort } from "../../../../src/api/text/addresses.ts";
import { connected, eventually, nodesOfThisFile, TestNode } from "../../../support/peers/peer-nodes.ts";

const { stopLater } = nodesOfThisFile();

function listening(replica: number, peer: number, options = {}): TestNode {
  const node = new TestNode(replica, [peer], options).listen();
  stopLater(node);
  return node;
}

/** An address without a listener. */
const NOWHERE = { host: "127.0.0.9", port: 9 };

describe("a peer that has moved", () => {
  test("is dialed at its advertised address, not its source address", async () => {
    const a = listening(1, 2).start();
    const b = listening(2, 1).advertise().reach(1, a.address.port).start();
    await connected(a, b);
  });

  test("is dialed at its old address if the advertised one fails", async () => {
    const b = listening(2, 1);
    const a = listening(1, 2).reach(2, b.address.port).start();
    b.advertise(NOWHERE).reach(1, a.address.port).start();
    await connected(a, b);
    b.network.stop();
    const again = new TestNode(2, [1], { port: b.address.port, known: b.known }).listen();
    stopLater(again);
    again.advertise(NOWHERE).reach(1, a.address.port).start();
    await connected(a, again);
  });

  test("is dialed at an address relayed by another peer", async () => {
    const b = listening(2, 1).start();
    const a = listening(1, 2).start();
    a.network.told(2, b.address);
    await eventually("the peer is reached", () => a.network.isConnected(2));
  });

  test("has its address persisted until the log records it", async () => {
    const places = new Map<number, HostPort>();
    const timings = { keepaliveIntervalMs: 10 };
    const a = listening(1, 2, { places, timings }).start();
    const b = listening(2, 1).advertise().reach(1, a.address.port).start();
    await connected(a, b);
    await eventually("it is kept", () => places.get(2)?.port === b.address.port);
    a.network.stop();
    const again = listening(1, 2, { places, timings, known: a.known }).start();
    await eventually("the peer is reached", () => again.network.isConnected(2));
    again.reach(2, b.address.port);
    await eventually("it is forgotten", () => places.size === 0);
  });
});

describe("a peer's host name", () => {
  /** Creates node1, which knows node2 by host name. */
  function naming(port: number, resolve: (host: string) => Promise<readonly string[]>): TestNode {
    const node = new TestNode(1, [2], { resolve });
    node.addresses.set(2, { host: "node2.test", port });
    stopLater(node.follow([2]).listen().start());
    return node;
  }

  test("is resolved again for each dial", async () => {
    const b = listening(2, 1).start();
    let asked = 0;
    const a = naming(b.address.port, async () => (++asked < 3 ? ["127.0.0.9"] : ["127.0.0.1"]));
    await eventually("the peer is reached", () => a.network.isConnected(2));
    expect(asked).toBe(3);
  });

  test("may have several addresses: each is tried in turn", async () => {
    const b = listening(2, 1).start();
    let asked = 0;
    const a = naming(b.address.port, async () => (asked++, ["127.0.0.9", "::1", "127.0.0.1"]));
    await eventually("the peer is reached", () => a.network.isConnected(2));
    expect(asked).toBe(1);
  });

  test("keeps its last addresses while resolution fails", async () => {
    const b = listening(2, 1).start();
    let isDown = false;
    const a = naming(b.address.port, async () => {
      if (isDown) throw new Error("SERVFAIL");
      return ["127.0.0.1"];
    });
    await eventually("the peer is reached", () => a.network.isConnected(2));
    isDown = true;
    b.network.stop();
    await eventually("the loss is noticed", () => !a.network.isConnected(2));
    stopLater(new TestNode(2, [1], { port: b.address.port, known: b.known }).listen().start());
    await eventually("the peer is reached again", () => a.network.isConnected(2));
  });

  test("causes no wrong-target report when several nodes share it", async () => {
    const other = listening(3, 1).start();
    const b = listening(2, 1).start();
    const a = new TestNode(1, [2]);
    a.addresses.set(2, other.address);
    stopLater(a.follow([2]).listen());
    a.network.told(2, b.address);
    a.start();
    await eventually("the peer is reached", () => a.network.isConnected(2));
    expect(a.refusals).toEqual([]);
  });
});
