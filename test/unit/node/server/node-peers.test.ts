/** Tests what node1 persists and logs about its peers. */
import { expect, spyOn, test } from "bun:test";
import type { HostPort } from "../../../../src/api/text/addresses.ts";
import type { DataDirectory } from "../../../../src/node/io/disk/data-directory.ts";
import { frameTypes } from "../../../../src/node/io/peer/frames.ts";
import type { NodeConfiguration } from "../../../../src/node/server/assembly/configuration.ts";
import { type CacheConfiguration, DEFAULT_CACHE } from "../../../../src/node/server/plumbing/base/configuration.ts";
import { AllowedTargets } from "../../../../src/node/server/features/push/allowed-targets.ts";
import { FirstContact } from "../../../../src/node/server/assembly/startup/first-contact.ts";
import { NodePeers, type NodePeersDependencies } from "../../../../src/node/server/assembly/startup/node-peers.ts";
import { SettingAgreement } from "../../../../src/node/server/assembly/startup/setting-agreement.ts";
import { CLUSTER_ID, eventually, nodesOfThisFile, ScriptedPeer, TestNode } from "../../../support/peers/peer-nodes.ts";
import { BASE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";

const { stops, stopLater } = nodesOfThisFile();
const ignore = (): void => {};

/** Starts node1 with a new directory. The other two initial members listen, but accept nothing until they are started. */
function newCluster(featureLevel = 0) {
  const warnings: string[] = [];
  const incarnations = new Map<number, number>();
  const addresses = new Map<number, HostPort | undefined>();
  const membership = { voters: [1, 2, 3], learners: [] };
  const own = { host: "127.0.0.1", port: 0 };
  const directory = {
    isUnused: true,
    identity: { clusterId: CLUSTER_ID, nodeId: "node1", incarnation: 1, replica: 1, membership },
    knownIncarnation: incarnations.get.bind(incarnations),
    rememberIncarnation: incarnations.set.bind(incarnations),
    knownAddress: addresses.get.bind(addresses),
    rememberAddress: addresses.set.bind(addresses),
    rememberAlone: ignore,
  } as unknown as DataDirectory;
  const owner = {
    log: { debug: ignore, info: ignore, warn: (_: object, text: string) => warnings.push(text), error: ignore },
    files: {},
    control: () => ({ machine: { featureLevel } }),
    engine: () => undefined,
    advertised: () => own,
    isStopping: () => false,
  } as unknown as NodePeersDependencies;
  const configuration = {
    peerListen: own,
    peerAddress: own,
  } as unknown as NodeConfiguration;
  const peers = new NodePeers(configuration, directory, owner);
  const { network } = peers;
  const timer = spyOn(globalThis, "setInterval");
  peers.listen();
  peers.start({ onFrame: () => true, onConnected: ignore, onDisconnected: ignore });
  const tick = timer.mock.calls[0]![0] as () => void;
  timer.mockRestore();
  stops.push(() => network.stop());
  const others = [2, 3].map((replica) => {
    const node = new TestNode(replica, [1], { incarnation: `${replica}` }).listen().reach(1, peers.address.port);
    return node.advertise({ host: "localhost", port: node.address.port });
  });
  stopLater(...others);
  const replicas = new Map(others.map(({ replica, identity }) => [replica, { ...identity, incarnation: 0 }]));
  network.follow({ configuration: membership, replicas, onlyVoter: 0, settledBelow: 0 });
  return { network, port: peers.address.port, others, incarnations, addresses, tick, warnings };
}

test.each([false, true])(
  "an initial member's earlier directory counts only if it sent a frame: %p",
  async (sendsFrame) => {
    const { network, port, others, incarnations, tick } = newCluster();
    const old = await ScriptedPeer.dial(port);
    old.hello({ incarnation: "99", peerAddress: others[0]!.identity.peerAddress });
    if (sendsFrame) old.send(frameTypes.payload, Uint8Array.of(1));
    await eventually("it is admitted", () => old.received.length > 0);
    await eventually("its frames arrive", () => network.statistics.framesReceived === Number(sendsFrame));
    // Its connection goes silent but stays open.
    for (let count = 0; count < 3; count++) tick();
    for (const node of others) node.start();
    await eventually("node1 takes part", () => incarnations.size === 2);
    expect(incarnations.get(2)).toBe(sendsFrame ? 99 : 2);
    if (sendsFrame) await eventually("it is refused", () => others[0]!.refusals[0]?.code === "wiped_node");
  },
);

test.each([
  [BASE_LEVEL - 1, undefined],
  [BASE_LEVEL, "127.0.0.1"],
])("at feature level %d, the IP address stored for a name is %p", async (level, host) => {
  const { network, others, addresses, tick } = newCluster(level);
  for (const node of others) node.start();
  await eventually("node2 is connected", () => network.isConnected(2));
  tick();
  expect<string | undefined>(addresses.get(2)?.host).toBe(host);
});

test("a link to an initial member's earlier directory ends when the new one is admitted", async () => {
  const { network, port, others } = newCluster();
  others[0]!.start();
  await eventually("node2 is connected", () => network.isConnected(2));
  const lost: number[] = [];
  using _lost = spyOn(FirstContact.prototype, "onDisconnected").mockImplementation((peer) => void lost.push(peer));
  const fresh = await ScriptedPeer.dial(port);
  // The links to a machine that has vanished stay open, but no longer prove that it runs.
  using _silent = spyOn(network as unknown as { liveIncarnation(): void }, "liveIncarnation").mockImplementation(
    ignore,
  );
  fresh.hello({ incarnation: "99", peerAddress: others[0]!.identity.peerAddress });
  await eventually("the link ends", () => lost.includes(2));
});

test.each([
  ["the only voter", 1, true],
  ["a learner", 2, false],
])("without its peer, %s (replica %d) may claim Redis: %p", (_who, replica, hasContact) => {
  const configuration = { voters: [1], learners: [2] };
  const members = { configuration, onlyVoter: 1, replicas: new Map([1, 2].map((each) => [each, undefined])) };
  const directory = { hasMet: true, identity: { replica, membership: configuration } };
  const owner = { log: console, files: {}, control: () => ({ followMembers: () => members }) };
  const peers = new NodePeers({} as never, directory as never, owner as never);
  expect(peers.redisView().hasContact).toBe(hasContact);
});

function digestsOf(behind: CacheConfiguration["behind"], ...targets: string[]): string {
  const pushTo = targets.length === 0 ? undefined : new AllowedTargets();
  for (const target of targets) pushTo?.add(target);
  return new SettingAgreement({ cache: { ...DEFAULT_CACHE, behind }, pushTo }, { warn: ignore }).own;
}

test.each([
  ["Redis behind its cache", digestsOf({ type: "redis", address: {} as never }), ["--cache-store"]],
  ["an origin", digestsOf({ type: "url", url: "https://a.example/?key=secret" }), ["--cache-origin"]],
  [
    "two differences",
    digestsOf({ type: "file", path: "secret" }, "https://secret.example"),
    ["--cache-origin", "--push-to"],
  ],
  ["the same settings and an unknown one", `${digestsOf(undefined)}&later=1`, []],
  ["no digests", undefined, []],
])("a peer with %s is admitted, and each difference is logged once", async (_, settingDigests, flags) => {
  const { port, others, warnings } = newCluster();
  for (let contact = 0; contact < 2; contact++) {
    const peer = await ScriptedPeer.dial(port);
    peer.hello({ settingDigests, peerAddress: others[0]!.identity.peerAddress });
    await eventually("it is admitted", () => peer.received[0]?.type === frameTypes.welcome);
  }
  expect(warnings.flatMap((text) => /^node2 has another (\S+)/.exec(text)?.[1] ?? [])).toEqual(flags);
  expect([settingDigests, ...warnings].join()).not.toContain("secret");
});

test("the digest of --push-to depends on its entries, but not on their order or spelling", () => {
  const digests = digestsOf(undefined, "https://a.example", "http://b.example", "10.0.0.0/8");
  expect(digestsOf(undefined, "10.0.0.0/8", "http://b.example:80/", "https://A.example")).toBe(digests);
  expect(digestsOf(undefined, "https://a.example", "http://b.example", "10.0.0.0/9")).not.toBe(digests);
});

test("an origin's digest leaves out its credentials", () => {
  expect(digestsOf({ type: "url", url: "https://ani:secret@a.example/{key}?token=secret" })).toBe(
    digestsOf({ type: "url", url: "https://a.example/{key}" }),
  );
});
