/** Tests the pure decisions about a Redis that can lose data (rule U2), and about whose data it holds (rule U7). */
import { describe, expect, test } from "bun:test";
import type { FoundMark } from "../../../../src/node/io/redis/mark.ts";
import {
  type ClusterView,
  isOfAnotherCluster,
  opposingPeers,
  ownersWithSelf,
} from "../../../../src/node/io/redis/ownership.ts";
import { lossesOf, type RedisFacts } from "../../../../src/node/io/redis/server-checks.ts";

const SAFE = { role: "master", appendonly: "yes", appendfsync: "always", "no-appendfsync-on-rewrite": "no" };
const REPLICATED = { connected_slaves: "1", slave0: "ip=a,port=1,state=online,offset=1,lag=9" };
const CLUSTER = { topology: { type: "cluster", seeds: [] } } as const;
type Accepted = Parameters<typeof lossesOf>[2];

describe("a Redis", () => {
  test.each<[string, RedisFacts, Accepted]>([
    ["appendonly yes", { appendonly: "no" }, {}],
    ["appendonly yes", { appendonly: "no" }, { wait: 1 }],
    ["appendfsync always", { appendfsync: "no" }, {}],
    ["no-appendfsync-on-rewrite no", { "no-appendfsync-on-rewrite": "yes" }, {}],
    ["--redis-wait", REPLICATED, {}],
    ["--redis-wait", {}, CLUSTER],
  ])("that can lose writes needs %s", (remedy, facts, accepted) => {
    expect(lossesOf({ ...SAFE, ...facts }, "Redis", accepted)).toEqual([expect.stringContaining(remedy)]);
  });

  test.each<[string, RedisFacts, Accepted]>([
    ["everysec", { ...SAFE, appendfsync: "everysec" }, {}],
    ["hidden settings", { role: "master", aof_enabled: "0" }, {}],
    ["replicas and --redis-wait 0", { ...SAFE, ...REPLICATED }, { wait: 0 }],
    ["a client that fetches a snapshot", { ...SAFE, connected_slaves: "1", slave0: "state=send_bulk" }, {}],
    ["--redis-allow-loss", { ...SAFE, ...REPLICATED, appendonly: "no" }, { allowsLoss: true }],
  ])("is accepted with %s", (_what, facts, accepted) => {
    expect(lossesOf(facts, "Redis", accepted)).toEqual([]);
  });
});

const MARK: FoundMark = { id: "mark", isListed: false, isBlank: false, owners: undefined, instance: "here" };
const VIEW: ClusterView = {
  incarnation: "1",
  peerIncarnations: ["2"],
  isJoiner: false,
  hasContact: true,
  announcements: new Map(),
};

describe("the data in Redis", () => {
  test.each<[string, Partial<FoundMark>, Partial<ClusterView>]>([
    ["other nodes own it", { owners: ["7"] }, {}],
    ["other nodes own it, although this node has shared it", { owners: ["7"], isListed: true }, {}],
    ["a cluster of an earlier release has marked it", {}, {}],
    ["a joining node's cluster does not own it", { owners: ["7"] }, { isJoiner: true }],
  ])("is another cluster's if %s", (_what, mark, view) => {
    expect(isOfAnotherCluster({ ...MARK, ...mark }, { ...VIEW, ...view })).toBe(true);
  });

  test.each<[string, Partial<FoundMark>, Partial<ClusterView>]>([
    ["it has no mark", { id: undefined }, {}],
    ["it was released", { owners: [] }, {}],
    ["this node owns it", { owners: ["1"] }, {}],
    ["a peer owns it", { owners: ["7", "2"] }, {}],
    ["this node used it before its upgrade", { isListed: true }, {}],
    ["this node used it under another URL", {}, { formerMarkId: "mark" }],
    ["a joining node cannot tell yet", { owners: ["7"] }, { isJoiner: true, peerIncarnations: [] }],
  ])("is not another cluster's if %s", (_what, mark, view) => {
    expect(isOfAnotherCluster({ ...MARK, ...mark }, { ...VIEW, ...view })).toBe(false);
  });

  test("is claimed for all the nodes that this one knows", () => {
    expect(ownersWithSelf({ ...MARK, owners: ["3"] }, VIEW)).toEqual(["3", "2", "1"]);
  });

  test("has a bounded list of owners", () => {
    const owners = Array.from({ length: 500 }, (_, at) => `old${at}`);
    expect(ownersWithSelf({ ...MARK, owners }, VIEW)?.length).toBeLessThan(owners.length);
  });
});

test.each([
  [{}, []],
  [{ b: "there" }, ["b"]],
  [{ b: "here", c: "there" }, []],
  [{ b: "there", c: "elsewhere" }, ["b", "c"]],
  [{ b: "here", c: "there", d: "there" }, ["c", "d"]],
])("beside the instances %j, a node gives way to %j", (instances, opposing) => {
  const announced = Object.entries(instances).map(([id, instance]) => [id, { instance, isAdmitted: true }] as const);
  const found = opposingPeers({ instance: "here", isAdmitted: true }, { ...VIEW, announcements: new Map(announced) });
  expect([...found.keys()]).toEqual(opposing);
});

test("a primary whose replicas are down is not advised to wait for 0 of them", () => {
  expect(lossesOf(SAFE, "Redis", CLUSTER)[0]).not.toContain("now 0");
});
