import { describe, expect, test } from "bun:test";
import { frameTypes } from "../../../../src/node/io/peer/frames.ts";
import { encodeRefusal } from "../../../../src/node/io/peer/handshake.ts";
import { newPeerStatistics, type PeerTls, type RefusalReason } from "../../../../src/node/io/peer/options.ts";
import { RefusalLog } from "../../../../src/node/io/peer/refusals.ts";
import { PeerSources } from "../../../../src/node/io/peer/sources.ts";
import { dialOptions, startsTls } from "../../../../src/node/io/peer/tls.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { nodeLimits } from "../../../../src/node/limits.ts";
import {
  type CertifiedKey,
  certifyNode,
  createAuthority,
  extendAuthority,
} from "../../../../src/node/server/plumbing/tls/signing.ts";
import { certify, credentialsOf, days } from "../../../support/cluster/node-certificates.ts";
import {
  connected,
  eventually,
  frameOf,
  nodesOfThisFile,
  ScriptedPeer,
  TestNode,
  type TestNodeOptions,
} from "../../../support/peers/peer-nodes.ts";

const { stops, stopLater, startedPair } = nodesOfThisFile();
const ca = await createAuthority("test", days(-9, 100));
const otherCa = await createAuthority("test", days(-9, 100));
const [one, two] = [await certify(ca, "node1"), await certify(ca, "node2")];

function using(own: CertifiedKey, step: PeerTls["step"] | "off" = "require", trusted = ca): TestNodeOptions {
  const credentials = credentialsOf(own, trusted);
  return { tls: step === "off" ? undefined : { step, credentials: () => credentials } };
}

/** Starts node1. It dials node2 at a server that sends `sent` to every TLS client, or else stays silent. */
function nodeWithServer(options: TestNodeOptions = {}, tls?: Bun.TLSOptions, sent: Uint8Array = new Uint8Array(0)) {
  const received: number[] = [];
  const server = Bun.listen({
    hostname: "127.0.0.1",
    port: 0,
    ...(tls && { tls }),
    socket: {
      handshake: (socket) => void socket.write(sent),
      data: (_socket, chunk) => void received.push(chunk.length),
    },
  });
  const node = new TestNode(1, [2], { ...using(one), ...options }).listen().reach(2, server.port).start();
  stopLater(node);
  stops.push(() => server.stop(true));
  return { node, received, port: node.address.port };
}

function refused(node: TestNode, reason: RefusalReason, times = 1): Promise<void> {
  return eventually(reason, () => (node.network.statistics.refusalsByReason[reason] ?? 0) >= times);
}

describe("two nodes", () => {
  test.each([
    ["off", "accept"],
    ["accept", "dial"],
    ["dial", "require"],
    ["require", "require"],
  ] as const)("exchange frames at the steps %s and %s", async (first, second) => {
    const [a, b] = startedPair(using(one, first), using(two, second));
    await connected(a, b);
    a.network.send(2, Uint8Array.of(1));
    b.network.send(1, Uint8Array.of(2));
    await eventually("both frames arrive", () => a.frames.length + b.frames.length === 2);
    expect([a, b].map(({ network }) => network.statistics.refusals)).toEqual([0, 0]);
  });

  test.each([
    ["off", "dial", "tls_off"],
    ["require", "accept", "plain"],
  ] as const)("at %s and %s skipped a step, which is logged once as %s", async (first, second, reason) => {
    const [a, b] = startedPair(using(one, first), using(two, second));
    await refused(a, reason, 3);
    expect(a.logged.filter((line) => line === "refused a peer")).toHaveLength(1);
    expect(b.network.isConnected(1)).toBe(false);
  });

  test("tell each other a refusal through TLS", async () => {
    const [a] = startedPair(using(one), { ...using(two), clusterId: "another" });
    await eventually("the refusal arrives", () => a.refusals[0]?.code === "wrong_cluster");
    await refused(a, "wrong_cluster");
  });

  test("keep frames whole and in order through partial writes", async () => {
    const [a, b] = startedPair(using(one), using(two));
    await connected(a, b);
    const prng = new Prng(1);
    const sent: unknown[] = [];
    for (let round = 0; round < 3; round++) {
      while (a.network.bufferedBytes(2) < 1_000_000) {
        const frame = Buffer.alloc(prng.pick([1, 100, 16_375, 16_384, 300_001]), `frame ${sent.length}`);
        expect(a.network.send(2, frame)).toBe(true);
        expect(sent.push(Bun.hash(frame))).toBeLessThan(2_000);
      }
      await eventually("all arrive", () => b.frames.length === sent.length, 20_000);
    }
    expect(sent).toEqual(b.frames.map(({ bytes }) => Bun.hash(bytes)));
  });

  test("connect while only one has the renewed CA certificate", async () => {
    const renewed = await extendAuthority(ca, days(-1, 200));
    const [a, b] = startedPair(using(one), using(await certify(renewed, "node2"), "require", renewed));
    await connected(a, b);
    expect(a.network.statistics.refusals).toBe(0);
  });

  test("disconnect when one drops the other's CA, and reconnect with a new certificate", async () => {
    const [newOne, newTwo] = [await certify(otherCa, "node1"), await certify(otherCa, "node2")];
    const held = [credentialsOf(newOne, otherCa, ca), credentialsOf(two, ca, otherCa)];
    const options = (index: number): TestNodeOptions => ({
      tls: { step: "require", credentials: () => held[index]! },
      timings: { keepaliveIntervalMs: 20 },
    });
    const [a, b] = startedPair(options(0), options(1));
    await connected(a, b);
    held[0] = credentialsOf(newOne, otherCa);
    await refused(a, "foreign_ca");
    await eventually("both directions close", () => !a.network.isConnected(2) && !b.network.isConnected(1));
    held[1] = credentialsOf(newTwo, otherCa);
    await connected(a, b);
  });
});

const tlsOf = (own: CertifiedKey) => dialOptions(credentialsOf(own, ca));
const unfit: [what: string, reason: RefusalReason, tls: object][] = [
  ["an expired certificate", "expired", tlsOf(await certify(ca, "node2", days(-2, -1)))],
  ["a future certificate", "not_yet_valid", tlsOf(await certify(ca, "node2", days(1, 2)))],
  ["another cluster's certificate", "foreign_ca", tlsOf(await certify(otherCa, "node2"))],
  ["a certificate that only names the CA", "foreign_ca", tlsOf(await certify({ ...ca, key: otherCa.key }, "node2"))],
  ["a certificate signed by a node", "foreign_ca", tlsOf(await certify(one, "node2"))],
  ["a self-signed certificate", "self_signed", tlsOf(await certify(two, "node2"))],
  [
    "node2 only as a host name",
    "wrong_certificate",
    tlsOf(await certifyNode(ca, "node3", ["localhost", "node2"], days(-1, 1))),
  ],
  ["a certificate without a node id", "bad_certificate", tlsOf(await certify(ca, "no node"))],
  ["TLS 1.2", "tls_failed", { ...tlsOf(two), minVersion: "TLSv1.2", maxVersion: "TLSv1.2" }],
];

describe("a node that requires TLS", () => {
  test.each<(typeof unfit)[number]>([...unfit, ["no certificate", "no_certificate", { rejectUnauthorized: false }]])(
    "sends no frame to a dialer with %s",
    async (_what, reason, tls) => {
      const { node, port } = nodeWithServer();
      const peer = await ScriptedPeer.dialTls(port, tls);
      await eventually("it is closed", () => peer.closed && node.network.statistics.refusals > 0);
      expect(node.network.statistics.refusalsByReason).toEqual({ [reason]: 1 });
      expect([peer.received, node.happened]).toEqual([[], []]);
    },
  );

  const removal = frameOf(frameTypes.refusal, encodeRefusal({ code: "removed_node", sentence: "stop" }));

  test.each(unfit)("neither greets nor obeys a server with %s", async (_what, reason, tls) => {
    const { node, received } = nodeWithServer({}, tls, removal);
    await refused(node, reason, 2);
    expect([received, node.refusals, node.network.statistics.bytesReceived]).toEqual([[], [], 0]);
  });

  test("obeys the same refusal from the dialed node", async () => {
    const { node } = nodeWithServer({}, tlsOf(two), removal);
    await eventually("the refusal arrives", () => node.refusals[0]?.code === "removed_node");
  });

  test("names the cause when a node of another cluster dials it and hangs up", async () => {
    const { node, port } = nodeWithServer();
    stopLater(
      new TestNode(2, [1], using(await certify(otherCa, "node2"), "require", otherCa)).listen().reach(1, port).start(),
    );
    await refused(node, "foreign_ca");
  });

  test("admits a peer while idle connections fill every slot", async () => {
    const { node, port } = nodeWithServer({
      bounds: { maxPendingHandshakes: 4 },
      timings: { handshakeTimeoutMs: 60_000 },
    });
    for (let i = 0; i < 20; i++) await ScriptedPeer.dial(port);
    await refused(node, "overloaded", 16);
    const peer = await ScriptedPeer.dialTls(port, tlsOf(two));
    await eventually("it is welcomed", () => peer.received[0]?.type === frameTypes.welcome);
  });

  test("closes connections that stall or send noise", async () => {
    const { node, port } = nodeWithServer({ timings: { handshakeTimeoutMs: 200 } });
    const prng = new Prng(2);
    const peers: ScriptedPeer[] = [];
    for (let i = 0; i < 40; i++) {
      const peer = await ScriptedPeer.dial(port);
      const noise = Array.from({ length: prng.pick([2, 50, 40_000]) }, () => prng.pick([0, 1, 3, 22, 255]));
      peer.raw(Uint8Array.from([22, 3, 1, ...noise]).subarray(0, i < 5 ? i : undefined));
      peers.push(peer);
    }
    await eventually("all are closed", () => peers.every(({ closed }) => closed));
    expect(node.network.statistics).toMatchObject({ refusals: 40, bytesReceived: 0 });
  });
});

test("no plain hello looks like TLS", () => {
  const lengths = Array.from({ length: nodeLimits.maxHandshakeBytes + 1 }, (_, length) => length);
  expect(lengths.filter((length) => startsTls(frameOf(frameTypes.hello, new Uint8Array(length))))).toEqual([]);
  expect([[22], [22, 3], [22, 3, 1]].map((bytes) => startsTls(Uint8Array.from(bytes)))).toEqual([
    undefined,
    undefined,
    true,
  ]);
});

test("strangers use up neither the handshake budget nor the slot of a peer's address", () => {
  const sources = new PeerSources();
  sources.remember("peer");
  const granted = (name: (i: number) => string) =>
    Array.from({ length: 500 }, (_, i) => sources.mayStartTls(name(i))).filter(Boolean).length;
  expect(granted(() => "stranger")).toBe(nodeLimits.maxTlsHandshakesPerStranger);
  sources.tick();
  expect([granted(String), granted(() => "peer")]).toEqual([nodeLimits.maxStrangerTlsHandshakes, 500]);
  const closed = (...names: string[]) =>
    sources.surplus(names.map((source) => ({ source, hasSentBytes: true })))?.source;
  expect([closed("peer", "peer", "a", "b"), closed("moved", "a", "a")]).toEqual(["a", "a"]);
});

test("refusals are logged with a growing pause, and in few lines for many sources", () => {
  const lines: object[] = [];
  let nowMs = 0;
  const log = new RefusalLog({ warn: (fields) => lines.push(fields) }, newPeerStatistics(), () => nowMs);
  for (; nowMs <= 70_000; nowMs += 1_000) log.note("a", { reason: "plain", text: "why" });
  expect(lines).toMatchObject([1, 10, 20, 40].map((times) => ({ times, because: "why" })));
  for (let i = 0; i < 1_000; i++) log.note(String(i), { reason: "plain", text: "why" });
  expect(lines).toHaveLength(4 + nodeLimits.maxLoggedRefusals);
});
