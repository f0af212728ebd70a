/** Rule C9, while the members change. */
import { expect, test } from "bun:test";
import type { CacheHostDependencies } from "../../../../src/node/engine/cache/cache-host.ts";
import { PastHomes } from "../../../../src/node/engine/cache/past-homes.ts";
import { RateHost, type RateResult } from "../../../../src/node/engine/cache/rate-host.ts";
import { CacheHosts } from "../../../support/cache/cache-hosts.ts";

const KEYS = Array.from({ length: 30 }, (_, at) => `user${at}`);
/** Long enough to exclude a node, or to admit it again. */
const CHANGE_MS = 3_000;

/** Three nodes with a limit of one call a day for each key. */
function threeNodes(options: Partial<CacheHostDependencies> = {}) {
  const cluster = new CacheHosts(3, options);
  const clock = { monotonicMs: () => cluster.nowMs, wallMs: () => cluster.nowMs };
  const hosts = cluster.hosts.map((cache, at) => {
    const services = { self: at + 1, send() {}, wakeComponents() {}, isConnected: () => false, peers: () => [] };
    return new RateHost(cache, services, clock, { identity: () => 2 });
  });
  const homeOf = (key: string): number => cluster.hosts[0]!.homeOf(key)!;
  const request = (key: string, cost: number | undefined, node = homeOf(key)) =>
    hosts[node - 1]!.request({ name: "logins", key, limit: 1, windowMs: 86_400_000, cost }) as RateResult;
  return {
    cluster,
    homeOf,
    request,
    takeAll: () => KEYS.map((key) => request(key, 1)),
    resetAll: () => KEYS.map((key) => request(key, undefined)),
    refused: () => KEYS.filter((key) => (request(key, 0) as { isAllowed?: boolean }).isAllowed !== true),
    pause: (node: number) => {
      cluster.paused.add(node);
      cluster.pass(CHANGE_MS);
      expect(cluster.members).not.toContain(node);
    },
    resume: (node: number) => {
      cluster.paused.delete(node);
      cluster.pass(CHANGE_MS);
      expect(cluster.members).toContain(node);
    },
  };
}

test("a reset stays when a paused node returns", () => {
  const { takeAll, resetAll, refused, pause, resume } = threeNodes();
  takeAll();
  expect(refused()).toEqual(KEYS);
  pause(3);
  resetAll();
  resume(3);
  expect(refused()).toEqual([]);
});

test("a reset stays when a node stands in for the same home a second time", () => {
  const { takeAll, resetAll, refused, pause, resume } = threeNodes();
  pause(3);
  takeAll();
  resume(3);
  resetAll();
  pause(3);
  expect(refused()).toEqual([]);
});

test("a key that has not moved keeps its count while another node comes and goes", () => {
  const { homeOf, takeAll, refused, pause, resume } = threeNodes();
  const staying = KEYS.filter((key) => homeOf(key) !== 3);
  takeAll();
  for (let round = 0; round < 10; round++) {
    pause(3);
    resume(3);
  }
  expect(refused()).toEqual(staying);
});

test("a node that loses its lease but stays the home keeps its counts", () => {
  const { cluster, takeAll, refused } = threeNodes();
  takeAll();
  cluster.nowMs += 2_000;
  expect(cluster.hosts.some(({ hasLease }) => hasLease)).toBe(false);
  cluster.pass(CHANGE_MS);
  expect(refused()).toEqual(KEYS);
});

test("a node that renews its lease after a short stall is not excluded afterwards", () => {
  for (let offsetMs = 0; offsetMs < 240; offsetMs += 40) {
    for (const stallMs of [700, 800, 900]) {
      const { cluster, takeAll, refused } = threeNodes();
      takeAll();
      cluster.pass(offsetMs);
      cluster.paused.add(3);
      cluster.pass(stallMs);
      cluster.paused.delete(3);
      cluster.pass(CHANGE_MS);
      expect(refused(), `a stall of ${stallMs} ms after ${offsetMs} ms`).toEqual(KEYS);
    }
  }
});

test("a node reports its exclusion also without cached values, because it loses its counts", () => {
  const reported: number[] = [];
  const { pause, resume } = threeNodes({ onExcluded: (values) => void reported.push(values) });
  pause(3);
  resume(3);
  expect(reported).toEqual([0]);
});

test("a new home confirms no reset while the old one can still refuse the key", () => {
  const { cluster, homeOf, request, takeAll, pause } = threeNodes();
  const ofThird = KEYS.filter((key) => homeOf(key) === 3);
  pause(3);
  const key = ofThird.find((each) => homeOf(each) === 2)!;
  takeAll();
  // Node 2 does not learn that node 3 is back.
  const lagging = cluster.hosts[1]!;
  const follow = lagging.rosterChanged.bind(lagging);
  const missed: Parameters<typeof follow>[0][] = [];
  lagging.rosterChanged = (roster) => void missed.push(roster);
  cluster.paused.delete(3);
  cluster.pass(1_000);
  expect([homeOf(key), cluster.hosts[2]!.hasLease]).toEqual([3, true]);
  expect([request(key, undefined, 3), request(key, 0, 2)]).toMatchObject(["unreachable", { isAllowed: false }]);
  missed.forEach(follow);
  cluster.pass(100);
  expect([request(key, undefined, 3), request(key, 0, 2)]).toMatchObject([{ isAllowed: true }, "unreachable"]);
});

test("nodes that take long to move their lines stay members, and decide for the moved keys meanwhile", () => {
  const { cluster, homeOf, takeAll, refused, pause, resume } = threeNodes();
  const staying = KEYS.filter((key) => homeOf(key) !== 3);
  takeAll();
  // The scans of the lines make no progress, but the turns go on.
  for (const { node } of cluster.hosts) node.settle = () => true;
  pause(3);
  expect(refused()).toEqual(staying);
  cluster.pass(2 * CHANGE_MS);
  expect(cluster.hosts[0]!.departures).toBe(1);
  resume(3);
  expect(refused()).toEqual(staying);
});

test("a new home decides before the next periodic greeting", () => {
  const { cluster, refused } = threeNodes();
  for (const { node } of cluster.hosts) node.settle = () => true;
  cluster.paused.add(3);
  for (let ms = 0; ms < CHANGE_MS && cluster.members.includes(3); ms += 10) cluster.pass(10);
  expect([cluster.members, refused()]).toEqual([[1, 2], []]);
});

test("a member that still moves its lines after a minute is excluded, so that the moved keys do not wait indefinitely", () => {
  const { cluster, pause } = threeNodes();
  const [first, second] = [cluster.hosts[0]!, cluster.hosts[1]!];
  const settle = second.node.settle.bind(second.node);
  // Each step uses up the turn's time without progress, as if writes appended lines faster than the scan reads them.
  second.node.settle = (maxKeys) => (first.departures === 1 ? ((cluster.nowMs += 5), false) : settle(maxKeys));
  const startMs = cluster.nowMs;
  const stateAfter = (ms: number) => {
    while (cluster.nowMs < startMs + ms) cluster.pass(10);
    return { departures: first.departures, isSettled: first.node.isSettled };
  };
  pause(3);
  expect(stateAfter(55_000)).toEqual({ departures: 1, isSettled: false });
  expect(stateAfter(75_000)).toEqual({ departures: 2, isSettled: true });
  expect(cluster.members).toEqual([1, 2]);
});

test("a member that does not learn of a move is excluded, so that the moved keys get their decisions", () => {
  const { cluster, refused, pause } = threeNodes();
  cluster.hosts[1]!.rosterChanged = () => {};
  pause(3);
  cluster.pass(CHANGE_MS);
  expect([cluster.members, refused()]).toEqual([[1], []]);
});

test("a node vouches for no epoch whose homes it has forgotten", () => {
  const past = new PastHomes(1, () => 1);
  for (let epoch = 1; epoch <= 100; epoch++) past.enter(epoch, [1, 1 + epoch]);
  expect([past.isHomeSince("k", 1), past.isHomeSince("k", 50)]).toEqual([false, true]);
});
