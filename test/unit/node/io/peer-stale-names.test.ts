import { afterEach, beforeEach, describe, expect, spyOn, test } from "bun:test";
import { connect } from "node:net";
import type { HostPort } from "../../../../src/api/text/addresses.ts";
import { frameTypes } from "../../../../src/node/io/peer/frames.ts";
import { encodeGreeting } from "../../../../src/node/io/peer/handshake.ts";
import type { ResolveName } from "../../../../src/node/io/peer/options.ts";
import {
  connected,
  eventually,
  frameOf,
  greetingOf,
  nodesOfThisFile,
  TestNode,
  type TestNodeOptions,
} from "../../../support/peers/peer-nodes.ts";
import { has } from "../../../support/needs.ts";

const { stops, stopLater } = nodesOfThisFile();

/** A dial to this address never ends, like one to the address of a deleted pod. */
const BLACK_HOLE = "127.0.0.99";
/** Connections come from 127.0.0.1, so a node that listens here appears to be behind a gateway. */
const ELSEWHERE = "127.0.0.2";
const stale: ResolveName = async () => [BLACK_HOLE];
const missing: ResolveName = () => Promise.reject(new Error("ENOTFOUND"));
const dialed: string[] = [];

beforeEach(() => {
  const dial = Bun.connect;
  const fake = (options: Bun.TCPSocketConnectOptions): Promise<Bun.Socket> => {
    dialed.push(`${options.hostname}:${options.port}`);
    return options.hostname === BLACK_HOLE ? new Promise(() => {}) : dial(options);
  };
  const spy = spyOn(Bun, "connect").mockImplementation(fake as typeof Bun.connect);
  stops.push(() => spy.mockRestore());
});
afterEach(() => void dialed.splice(0));

/** Creates node2, which advertises a name. */
function named(options: TestNodeOptions = {}): TestNode {
  const node = new TestNode(2, [1], options).listen();
  stopLater(node);
  return node.advertise({ host: "node2.test", port: node.address.port });
}

/** Starts node1, which knows `peer` by name. An ordinary dial into the black hole outlasts the test. */
function seeking(peer: TestNode, resolve: ResolveName, options: TestNodeOptions = {}): TestNode {
  const timings = { dialTimeoutMs: 60_000, doubtedDialTimeoutMs: 20, ...options.timings };
  const node = new TestNode(1, [], { ...options, resolve, timings });
  node.addresses.set(2, { ...peer.identity.peerAddress });
  stopLater(node.follow([2]).listen().start());
  return node;
}

describe("a peer with a new IP address", () => {
  test.each([
    ["leads to the old one", stale],
    ["does not resolve", missing],
  ])("is dialed back while its name %s", async (_, resolve) => {
    const b = named();
    const a = seeking(b, resolve);
    expect(a.network.linkedIp("node2.test")).toBeUndefined();
    await connected(a, b.reach(1, a.address.port).start());
    expect(a.network.linkedIp("node2.test")).toBe("127.0.0.1");
  });

  test.if(has("loopback range"))("replaces the link to its previous run, which never closed", async () => {
    const old = named({ host: ELSEWHERE }).start();
    let answer = ELSEWHERE;
    const a = seeking(old, async () => [answer]);
    const socket = connect({ ...a.address, localAddress: ELSEWHERE }).on("error", () => {});
    stops.push(() => socket.destroy());
    socket.write(frameOf(frameTypes.hello, encodeGreeting(greetingOf(old.identity))));
    await new Promise((resolve) => socket.once("data", resolve));
    await eventually("the previous run is reached", () => a.network.isConnected(2));
    answer = BLACK_HOLE;
    const b = named({ port: old.address.port }).reach(1, a.address.port).start();
    await eventually("a frame reaches the new run", () => a.network.send(2, Uint8Array.of(1)) && b.frames.length > 0);
  });

  test("is found by the next node of a rollout, which it cannot dial", async () => {
    const options = { places: new Map<number, HostPort>(), timings: { keepaliveIntervalMs: 10 } };
    const b = named();
    const a = seeking(b, stale, options);
    b.reach(1, a.address.port).start();
    await eventually("its address is persisted", () => options.places.has(2));
    a.network.stop();
    const again = seeking(b, stale, options);
    again.network.told(2, b.identity.peerAddress);
    await eventually("the peer is reached", () => again.network.isConnected(2));
  });
});

describe.if(has("loopback range"))("the gateway that a peer connects through", () => {
  test("is not dialed while the name works", async () => {
    const b = named({ host: ELSEWHERE });
    const a = seeking(b, async () => [ELSEWHERE], { timings: { doubtedDialTimeoutMs: 60_000 } });
    await connected(a, b.reach(1, a.address.port).start());
    a.network.reset(2);
    await connected(a, b);
    expect(dialed).not.toContain(`127.0.0.1:${b.address.port}`);
  });

  test("may lead to a stranger, whose refusal does not stop this node", async () => {
    const stranger = named({ known: new Map([["node1", "another incarnation"]]) }).start();
    const b = named({ host: ELSEWHERE, port: stranger.address.port });
    const a = seeking(b, async () => (stranger.network.statistics.refusals < 2 ? [] : [ELSEWHERE]));
    await connected(a, b.reach(1, a.address.port).start());
    expect(a.refusals).toEqual([]);
  });
});

describe("a node warns once", () => {
  test.each([
    ["dial timed out", stale],
    ["host name did not resolve", missing],
  ])("about an unreachable peer, with its name and the cause: %s", async (reason, resolve) => {
    const a = seeking(named(), resolve, { timings: { dialTimeoutMs: 5, backoffMaxMs: 1 } });
    await eventually("many rounds failed", () => a.logged.length > 8);
    expect(a.warnings).toMatchObject([{ message: "cannot reach peer", peer: "node2", host: "node2.test", reason }]);
  });

  test("without waiting for several slow rounds", async () => {
    const a = seeking(named(), stale, { timings: { dialTimeoutMs: 50, keepaliveIntervalMs: 1 } });
    await eventually("it warns", () => a.warnings.length > 0);
    expect(a.logged.indexOf("cannot reach peer")).toBeLessThan(4);
  });

  test("about a peer that answers but does not connect back", async () => {
    const timings = { keepaliveIntervalMs: 5, unansweredKeepalives: 1_000 };
    const a = seeking(named().start(), async () => ["127.0.0.1"], { timings });
    await eventually("it warns", () => a.warnings.length > 0);
    expect(a.warnings).toMatchObject([{ message: "peer does not connect back", peer: "node2" }]);
  });
});
