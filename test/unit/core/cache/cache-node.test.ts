import { describe, expect, test } from "bun:test";
import { CacheNode } from "../../../../src/core/cache/cache-node.ts";
import { changedRoster, emptyRoster } from "../../../../src/core/control/roster.ts";
import { CacheCluster } from "../../../support/cache/cache-cluster.ts";

function versionOf(outcome: ReturnType<CacheCluster["write"]>): string {
  if (outcome?.type !== "written") throw new Error(`not written: ${outcome?.type}`);
  return outcome.version;
}

describe("a value", () => {
  // Rule C1.
  test("is current on every node after a write", () => {
    const cluster = new CacheCluster(3);
    cluster.write(1, "2k", "a");
    expect(cluster.states("2k")).toBe("M I I");
    expect([1, 2, 3].map((node) => cluster.read(node, "2k"))).toEqual(["a", "a", "a"]);
    expect(cluster.states("2k")).toBe("S S S");
    cluster.write(3, "2k", "b");
    expect(cluster.states("2k")).toBe("I I M");
    expect([1, 2, 3].map((node) => cluster.read(node, "2k"))).toEqual(["b", "b", "b"]);
  });

  test("is read and written by its owner without messages", () => {
    const cluster = new CacheCluster(3);
    cluster.write(1, "2k", "a");
    cluster.messages.length = 0;
    for (const text of ["b", "c"]) cluster.write(1, "2k", text);
    expect(cluster.read(1, "2k")).toBe("c");
    expect(cluster.messages).toEqual([]);
  });

  test("is invalidated on all sharers in parallel", () => {
    const cluster = new CacheCluster(3);
    cluster.write(1, "1k", "a");
    for (const node of [2, 3]) cluster.read(node, "1k");
    cluster.messages.length = 0;
    cluster.write(1, "1k", "b");
    expect(cluster.messages).toEqual(["release", "release", "released", "released"]);
  });

  test("is fetched once for concurrent readers on one node", () => {
    const cluster = new CacheCluster(2);
    cluster.write(2, "2k", "a");
    cluster.messages.length = 0;
    const node = cluster.at(1);
    for (const id of [101, 102, 103]) node.read(id, "2k");
    const asked = node.takeEffects();
    expect(asked).toHaveLength(1);
    const [effect] = asked;
    if (effect?.type === "send") cluster.at(2).receive(1, effect.epoch, effect.message);
    for (const answer of cluster.at(2).takeEffects()) {
      if (answer.type === "send") node.receive(2, answer.epoch, answer.message);
    }
    expect(node.takeEffects().map((each) => each.type === "answer" && each.id)).toEqual([101, 102, 103]);
  });

  test("expires on every node after its TTL", () => {
    const cluster = new CacheCluster(3);
    cluster.write(1, "2k", "a", { ttlMs: 100 });
    expect(cluster.read(3, "2k")).toBe("a");
    cluster.nowMs = 99;
    expect([1, 2, 3].map((node) => cluster.read(node, "2k"))).toEqual(["a", "a", "a"]);
    cluster.nowMs = 100;
    expect([1, 2, 3].map((node) => cluster.read(node, "2k"))).toEqual(["absent", "absent", "absent"]);
    expect(cluster.states("2k")).toBe("I I I");
  });

  test("is deleted on all nodes, and only the first deletion reports that it existed", () => {
    const cluster = new CacheCluster(3);
    cluster.write(1, "2k", "a");
    cluster.read(2, "2k");
    expect(cluster.remove(3, "2k")).toMatchObject({ type: "removed", existed: true });
    expect(cluster.remove(3, "2k")).toMatchObject({ type: "removed", existed: false });
    expect([1, 2, 3].map((node) => cluster.read(node, "2k"))).toEqual(["absent", "absent", "absent"]);
  });

  test.each(["none", "store"] as const)("is visible to a read concurrent with its write (backend: %s)", (backing) => {
    const cluster = new CacheCluster(3, undefined, backing);
    cluster.write(1, "2k", "a");
    cluster.read(2, "2k");
    expect(cluster.readBehindWrite(3, "2k", "b")).toBe("b");
    expect(cluster.readBehindWrite(2, "2k", "c")).toBe("c");
  });

  test("cached by its home stays in the directory despite an older queued drop", () => {
    const cluster = new CacheCluster(4);
    cluster.write(4, "1k", "a");
    const change = { condition: undefined, value: { body: new Uint8Array(1), contentType: "" }, ttlMs: undefined };
    // The home gets ownership after its client cancelled. Its drop is queued after the other nodes' requests.
    cluster.at(1).change("1k", { id: 101, ...change });
    cluster.at(1).cancel(101, "1k");
    cluster.at(2).change("1k", { id: 102, ...change });
    cluster.read(3, "1k");
    expect(cluster.states("1k")).toBe("S S S I");
    cluster.write(2, "1k", "b");
    expect(cluster.read(1, "1k")).toBe("b");
  });

  test("is reported lost, never stale, after its owner leaves (rule C5)", () => {
    const cluster = new CacheCluster(3);
    cluster.write(2, "2k", "a");
    cluster.read(3, "2k");
    cluster.write(3, "2k", "b");
    cluster.change({ type: "leave", node: 3, identity: 3 });
    expect([cluster.read(1, "2k"), cluster.read(2, "2k")]).toEqual(["lost", "lost"]);
    cluster.write(1, "2k", "c");
    expect(cluster.read(2, "2k")).toBe("c");
  });

  test("survives a change of home (rule C4)", () => {
    const cluster = new CacheCluster(3);
    cluster.write(2, "3k", "shared");
    cluster.read(1, "3k");
    cluster.write(2, "3o", "owned");
    cluster.change({ type: "leave", node: 3, identity: 3 });
    expect([cluster.read(1, "3k"), cluster.read(1, "3o")]).toEqual(["shared", "owned"]);
    cluster.change({ type: "join", node: 3, identity: 33 });
    cluster.write(3, "3k", "changed");
    expect([1, 2, 3].map((node) => cluster.read(node, "3k"))).toEqual(["changed", "changed", "changed"]);
    expect(cluster.read(3, "3o")).toBe("owned");
  });
});

// Rule C1.
test("a node that rejoins in its old slot gets invalidations for its new reads", () => {
  const place = () => 2;
  const home = new CacheNode({ self: 2, bounds: { maxEntries: 10, maxBytes: 1e6 }, place, backing: "none" });
  const told = (): string[] =>
    home.takeEffects().flatMap((effect) => (effect.type === "send" ? [`${effect.message.type} → ${effect.to}`] : []));
  let roster = emptyRoster;
  const enter = (...changes: Parameters<typeof changedRoster>[1]): void => {
    home.enter((roster = changedRoster(roster, changes)));
    home.settle(Infinity);
  };
  home.begin(0, true);
  enter(...[1, 2, 3].map((node) => ({ type: "join" as const, node, identity: node })));
  for (const node of [1, 3]) home.receive(node, roster.epoch, { type: "entered" });
  home.receive(3, roster.epoch, { type: "own", key: "k", condition: undefined });
  home.receive(1, roster.epoch, { type: "read", key: "k" });
  expect(told().slice(-2)).toEqual(["grant → 3", "share → 3"]);
  // Node 1 leaves, rejoins and reads again while the value is in flight.
  enter({ type: "leave", node: 1, identity: 1 });
  enter({ type: "join", node: 1, identity: 11 });
  home.receive(1, roster.epoch, { type: "read", key: "k" });
  for (const node of [1, 3]) home.receive(node, roster.epoch, { type: "entered" });
  const copy = { value: { body: new Uint8Array(1), contentType: "" }, version: "111111", expiresInMs: undefined };
  home.receive(3, roster.epoch, { type: "copy", key: "k", copy });
  expect(told().at(-1)).toBe("fill → 1");
  home.receive(3, roster.epoch, { type: "own", key: "k", condition: undefined });
  expect(told()).toContain("release → 1");
});

describe("a version", () => {
  test("increases, even across a loss and a deletion (rule C6)", () => {
    const cluster = new CacheCluster(3);
    const versions = [versionOf(cluster.write(1, "2k", "a")), versionOf(cluster.write(1, "2k", "b"))];
    versions.push(versionOf(cluster.write(3, "2k", "c")));
    cluster.remove(1, "2k");
    versions.push(versionOf(cluster.write(2, "2k", "d")));
    cluster.write(3, "2k", "e");
    cluster.change({ type: "leave", node: 3, identity: 3 });
    versions.push(versionOf(cluster.write(2, "2k", "f")));
    expect(versions).toEqual(versions.toSorted());
    expect(new Set(versions).size).toBe(versions.length);
  });

  // Rule C6.
  test("condition accepts only the current version, and reports it on a mismatch", () => {
    const cluster = new CacheCluster(3);
    const first = versionOf(cluster.write(1, "2k", "a"));
    for (const node of [1, 2, 3]) cluster.read(node, "2k");
    const second = versionOf(cluster.write(3, "2k", "b", { condition: { version: first } }));
    for (const node of [1, 2, 3]) {
      expect(cluster.write(node, "2k", "c", { condition: { version: first } })).toEqual({
        type: "mismatch",
        version: second,
      });
    }
    expect(cluster.read(1, "2k")).toBe("b");
    expect(cluster.remove(1, "2k", { version: second })).toMatchObject({ type: "removed", existed: true });
    expect(cluster.write(2, "2k", "c", { condition: { version: second } })).toEqual({
      type: "mismatch",
      version: undefined,
    });
  });

  test("condition of `none` accepts an absent or lost value", () => {
    const cluster = new CacheCluster(3);
    const first = versionOf(cluster.write(1, "2k", "a", { condition: "none" }));
    expect(cluster.write(3, "2k", "b", { condition: "none" })).toEqual({ type: "mismatch", version: first });
    cluster.change({ type: "leave", node: 1, identity: 1 });
    expect(cluster.read(3, "2k")).toBe("lost");
    versionOf(cluster.write(3, "2k", "b", { condition: "none" }));
  });
});

test("a node with many keys enters an epoch in a bounded number of steps", () => {
  const cluster = new CacheCluster(3, { maxEntries: 100_000, maxBytes: 100_000_000, maxUnpacked: 64 });
  for (let i = 0; i < 8_000; i++) cluster.write(1 + (i % 2), `${1 + (i % 3)}k${i}`, "x");
  const entered: number[] = [];
  cluster.change({ type: "leave", node: 3, identity: 3 }, (node) => {
    let steps = 1;
    while (!node.settle(256) && steps < 400) steps++;
    entered.push(steps);
  });
  expect(Math.max(...entered)).toBeLessThan(60);
  expect(cluster.read(2, "1k0")).toBe("x");
});

test("after a cancelled write, the next condition is checked against the stored value", () => {
  const cluster = new CacheCluster(2, undefined, "store");
  const version = versionOf(cluster.write(1, "1k", "a"));
  const change = { value: { body: new Uint8Array(1), contentType: "" }, ttlMs: undefined };
  const node = cluster.at(2);
  node.change("1k", { id: 101, condition: undefined, ...change });
  const asked = node.takeEffects();
  // The client cancels during invalidation, and two more writes are queued.
  node.cancel(101, "1k");
  node.change("1k", { id: 102, condition: "none", ...change });
  node.change("1k", { id: 103, condition: { version }, ...change });
  expect(cluster.outcomesOf(2, asked, [102, 103])).toMatchObject([{ type: "mismatch", version }, { type: "written" }]);
});

test("a full home does not block a leaving node", () => {
  const cluster = new CacheCluster(2, { maxEntries: 8, maxBytes: 1_000_000, maxUnpacked: 0 });
  for (let i = 0; i < 8; i++) cluster.write(1, `1own${i}`, "x");
  cluster.write(2, "1k", "a");
  cluster.giveUp(2, "1k");
  cluster.change({ type: "retire", node: 2, identity: 2 });
  while (cluster.at(2).depart(10));
  cluster.settle();
  expect(cluster.at(2).lines.entries).toBe(0);
});

describe("a full node", () => {
  const small = { maxEntries: 4, maxBytes: 1_000_000 };

  test.each(["peek", "recall"] as const)("keeps a hot key that is read by %s", (how) => {
    const cluster = new CacheCluster(1, { maxEntries: 50, maxBytes: 1_000_000, maxUnpacked: 8 });
    cluster.write(1, "1hot", "x");
    for (let i = 0; i < 500; i++) {
      const node = cluster.at(1);
      if (how === "peek" || node.recall("1hot") === undefined) {
        expect(node.peek("1hot")).toBeDefined();
        if (how === "recall") node.lines.remember("1hot", {}, 100);
      }
      cluster.write(1, `1cold${i}`, "y");
    }
  });

  // Rule C4.
  test("writes modified values back before evicting them, coldest first", () => {
    const cluster = new CacheCluster(2, small);
    for (const key of ["2a", "2b", "2c"]) cluster.write(1, key, key);
    cluster.read(1, "2a");
    cluster.write(1, "2d", "2d");
    expect(["2a", "2b", "2c", "2d"].map((key) => cluster.states(key))).toEqual(["M I", "I S", "M I", "M I"]);
    expect(cluster.read(1, "2b")).toBe("2b");
    expect(cluster.at(1).counts.writeBacks).toBeGreaterThan(0);
  });

  test("never exceeds its bounds", () => {
    const bounds = { maxEntries: 5, maxBytes: 4_000 };
    const cluster = new CacheCluster(3, bounds);
    for (let i = 0; i < 400; i++) {
      const key = `${1 + (i % 3)}k${(i * 7) % 23}`;
      if (i % 3 === 0) cluster.write(1 + (i % 2), key, "x".repeat((i * 37) % 1_500));
      else cluster.read(1 + (i % 3), key);
      for (const { lines } of cluster.nodes) {
        expect(lines.entries).toBeLessThanOrEqual(bounds.maxEntries);
        expect(lines.bytes).toBeLessThanOrEqual(bounds.maxBytes);
      }
    }
  });

  test("keeps a value that it is asked to evict if the home has no room", () => {
    const cluster = new CacheCluster(2, { ...small, maxUnpacked: 0 });
    for (const key of ["2a", "2b", "2c"]) cluster.write(2, key, key);
    cluster.write(1, "2k", "a");
    expect(cluster.giveUp(1, "2k")).toBe(true);
    expect([cluster.read(1, "2k"), cluster.read(2, "2k")]).toEqual(["a", "a"]);
    // The node makes room without waiting for the home's reply.
    for (const key of ["1a", "1b", "1c", "1d", "1e"]) cluster.write(1, key, key);
    expect(cluster.read(1, "1e")).toBe("1e");
  });

  test("evicts a value on request once the home has it", () => {
    const cluster = new CacheCluster(2);
    cluster.write(1, "2k", "a");
    expect(cluster.giveUp(1, "2k")).toBe(true);
    expect(cluster.giveUp(1, "2k")).toBe(false);
    expect(cluster.states("2k")).toBe("I S");
  });
});

describe("a store", () => {
  // Rule C7.
  test("gets each write before the reply, and serves misses", () => {
    const cluster = new CacheCluster(3, undefined, "store");
    const version = versionOf(cluster.write(1, "2k", "a"));
    expect(cluster.store.get("2k")?.version).toBe(version);
    cluster.change({ type: "leave", node: 1, identity: 1 });
    expect(cluster.read(3, "2k")).toBe("a");
    expect(cluster.states("2k")).toBe("I I E");
    expect(cluster.write(2, "2k", "b", { condition: { version } })).toMatchObject({ type: "written" });
    expect(cluster.read(3, "2k")).toBe("b");
  });

  test("serves a key whose holders all left during a write that one of them had refused", () => {
    const cluster = new CacheCluster(3, undefined, "store");
    cluster.write(2, "1k", "a");
    cluster.read(3, "1k");
    cluster.giveUp(1, "1k");
    expect(cluster.states("1k")).toBe("I S S");
    cluster.at(1).change("1k", { id: 100, condition: "none", value: undefined, ttlMs: undefined });
    const [toSecond] = cluster.at(1).takeEffects();
    expect(cluster.outcomesOf(1, [toSecond!], [100])).toEqual([undefined]);
    cluster.change([2, 3].map((node) => ({ type: "leave", node, identity: node })));
    expect(cluster.read(1, "1k")).toBe("a");
  });

  test("decides the condition of a write to an uncached key", () => {
    const cluster = new CacheCluster(2, undefined, "store");
    const version = versionOf(cluster.write(1, "2k", "a"));
    cluster.giveUp(1, "2k");
    expect(cluster.states("2k")).toBe("I I");
    expect(cluster.write(1, "2k", "b", { condition: "none" })).toEqual({ type: "mismatch", version });
    expect(cluster.remove(1, "2k")).toMatchObject({ existed: true });
    expect(cluster.read(2, "2k")).toBe("absent");
    expect(cluster.remove(2, "2k")).toMatchObject({ existed: false });
  });
});
