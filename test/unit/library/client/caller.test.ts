/** The retry rules and the choice of nodes, over scripted nodes and a simulated clock. */
import { describe, expect, test } from "bun:test";
import { sleep } from "../../../../src/library/client/clock.ts";
import { connect } from "../../../../src/library/client/index.ts";
import { homeRing } from "../../../../src/node/engine/cache/cache-host.ts";
import { scripted } from "../../../support/client/scripted-nodes.ts";

const write = { key: "k", data: 1 };
const message = { queue: "q", data: 1 };
const KEYS = Array.from({ length: 30 }, (_, at) => `key:${at}`);
/** The scripted node that a cluster of these replicas makes the home of each key. */
const homesAmong = (replicas: number[]) => KEYS.map((key) => " abc"[homeRing()(key, replicas)]).join("");

describe("a call", () => {
  test("moves to a discovered node after a definite failure", async () => {
    const { cluster, end } = scripted({ a: "not_ready", b: "down", c: "ok" });
    expect(await end(cluster.call("cache.write", write))).toEqual({ node: "c" });
  });

  test("leaves no second link to a leader that opened and failed while another address was tried", async () => {
    const { cluster, clock, end, links } = scripted(
      { a: "not_ready", b: "unroutable", c: "not_ready" },
      { followLeaders: true },
    );
    const calls: Promise<unknown>[] = [cluster.call("cache.write", write, { timeoutMs: 1_000 })];
    for (const delayMs of [100, 150]) {
      calls.push(sleep(clock, delayMs).then(() => cluster.lock("l", { timeoutMs: 1_000 })));
    }
    await end(Promise.allSettled(calls));
    await end(cluster.close());
    expect(links.open).toBe(0);
  });

  test("is not repeated after an unknown outcome", async () => {
    const { cluster, end, route } = scripted({ a: "silent", b: "ok", c: "ok" });
    const error = await end(cluster.call("cache.write", write));
    expect(error).toMatchObject({ code: "outcome_unknown", outcome: "unknown" });
    expect(route()).toBe("a");
  });

  test("repeats a publish under one request id, and raises the floor afterwards (rule Q1)", async () => {
    const { cluster, end, sent } = scripted({ a: "silent", b: "ok", c: "ok" });
    await end(Promise.all([cluster.call("queues.publish", message), cluster.call("queues.publish", message)]));
    await end(cluster.call("queues.publish", message));
    const ids = sent.map(({ input }) => String(input["request_id"]).split(":"));
    expect(ids.map(([, sequence]) => Number(sequence)).toSorted((x, y) => x - y)).toEqual([1, 1, 2, 2, 3]);
    expect([ids[1]?.[2], ids[4]?.[2]]).toEqual(["1", "3"]);
  });

  test("is not repeated after a sleep that outlasts the cluster's memory of it", async () => {
    const { cluster, end, clock, route } = scripted({ a: "silent", b: "ok", c: "ok" });
    clock.outside(100, () => clock.pause(3_600_000, true));
    expect(await end(cluster.call("queues.publish", message))).toMatchObject({ code: "outcome_unknown" });
    expect(route()).toBe("a");
  });

  test.each(["not_ready", "limit"] as const)("stays unknown when a later node answers %s (rule Q2)", async (code) => {
    const { cluster, end } = scripted({ a: "silent", b: code, c: code });
    expect(await end(cluster.call("queues.publish", message))).toMatchObject({ outcome: "unknown" });
  });

  test.each(["down", "no_leader"] as const)(
    "fails definitely and in time if one node has no leader and the others are %s",
    async (others) => {
      const { cluster, end, clock } = scripted({ a: "no_leader", b: others, c: others });
      expect(await end(cluster.call("queues.publish", message))).toMatchObject({
        code: "no_leader",
        outcome: "definite",
      });
      expect(clock.nowMs).toBeLessThanOrEqual(15_000);
    },
  );

  test.each(["disk_full", "cannot_sign"] as const)("asks each node once about a lasting failure: %s", async (code) => {
    const { cluster, end, route } = scripted({ a: code, b: code, c: code });
    expect(await end(cluster.call("queues.publish", message))).toMatchObject({ code });
    expect(route()).toBe("abc");
  });

  test.each([1, 999, 1_000, 1_001, 2_500])("gives up an attempt after exactly %d ms", async (timeoutMs) => {
    const { cluster, end, clock, outputs } = scripted({ a: "ok", b: "ok", c: "ok" });
    await end(cluster.status());
    await end(sleep(clock, 300));
    outputs["cache.write"] = "waits";
    const startMs = clock.nowMs;
    expect(await end(cluster.call("cache.write", write, { timeoutMs }))).toMatchObject({ code: "outcome_unknown" });
    expect(clock.nowMs - startMs).toBeCloseTo(timeoutMs);
  });

  test("asks only for the rest of its wait", async () => {
    const { cluster, end, sent } = scripted({ a: "no_leader", b: "ok", c: "ok" });
    await end(cluster.call("locks.acquire", { lock_name: "l", timeout: 20 }));
    expect(sent.map(({ input }) => Math.round(input["timeout"] as number))).toEqual([20, 15]);
  });

  test("is not sent if its time ran out while the link opened", async () => {
    const { cluster, end, clock, route } = scripted({ a: "silent", b: "ok", c: "ok" });
    const call = cluster.call("cache.write", write, { timeoutMs: 2_000 });
    clock.nowMs += 3_138;
    expect(await end(call)).toMatchObject({
      code: "no_connection",
      outcome: "definite",
      message: expect.stringContaining("no reply within 2000 ms"),
    });
    expect(route()).toBe("");
  });

  test("names the addresses if no node answers, and close leaves no timer", async () => {
    const { cluster, end, clock } = scripted({ a: "down", b: "unroutable", c: "ok" }, {}, "a:1,b:1");
    const error = await end(cluster.call("cache.write", write));
    expect(error).toMatchObject({
      code: "no_connection",
      outcome: "definite",
      message: expect.stringMatching(/a:1.*b:1/),
    });
    await end(cluster.close());
    expect(clock.events.size).toBe(0);
  });
});

describe("the choice of a node", () => {
  test("follows each group's leader, and never waits for an unreachable one", async () => {
    const { cluster, end, clock, route } = scripted({ a: "ok", b: "ok", c: "unroutable" }, { followLeaders: true });
    for (let round = 0; round < 3; round++) {
      await end(cluster.call("locks.list", {}));
      await end(cluster.call("queues.publish", message));
    }
    expect(route()).toBe("aaabab");
    expect(clock.nowMs).toBeLessThan(10);
  });

  test("returns to its restarted address while the advertised ones still hang", async () => {
    const { cluster, end, clock, behaviours, breaks } = scripted({ a: "ok", b: "unroutable", c: "unroutable" });
    await end(cluster.call("locks.list", {}));
    behaviours.a = "down";
    breaks.get("a")!("killed");
    clock.outside(1_000, () => void (behaviours.a = "ok"));
    expect(await end(cluster.call("locks.list", {}, { timeoutMs: 2_000 }))).toEqual({ node: "a" });
  });

  /** Writes thirty keys at once. @returns the node that took each */
  const spread = async ({ cluster, end }: ReturnType<typeof scripted>): Promise<string> => {
    const calls = KEYS.map((key) => cluster.call("cache.write", { key, data: 1 }));
    return ((await end(Promise.all(calls))) as { node: string }[]).map(({ node }) => node).join("");
  };

  test("sends even the first requests for cache keys to their homes", async () => {
    const nodes = scripted({ a: "ok", b: "ok", c: "ok" }, { followLeaders: true });
    expect(await spread(nodes)).toBe(homesAmong([1, 2, 3]));
  });

  test.each(["down", "not_ready", "unroutable"] as const)("moves only the keys of a home that is %s", async (c) => {
    const nodes = scripted({ a: "ok", b: "ok", c }, { followLeaders: true });
    await spread(nodes);
    expect(nodes.clock.nowMs).toBeLessThan(300);
    const beforeMs = nodes.clock.nowMs;
    expect(await spread(nodes)).toBe(homesAmong([1, 2]));
    expect(nodes.clock.nowMs - beforeMs).toBeLessThan(5);
  });

  test.each([
    ["a later epoch", { cache: { epoch: 10, homes: [1, 2, 3] } }, [1, 2, 3]],
    ["an earlier epoch", { cache: { epoch: 8, homes: [1, 2, 3] } }, [1, 2]],
    ["a release that announces no homes", {}, [1, 2, 3]],
    ["a recreated cluster", { cache: { epoch: 1, homes: [1, 3] }, incarnations: { 1: "old", 2: "new" } }, [1, 3]],
  ])("uses the announced homes, and then hears of %s", async (_, view, homes) => {
    const nodes = scripted({ a: "ok", b: "ok", c: "ok" }, { followLeaders: true });
    await spread(nodes);
    nodes.announce.get("a")!({ cache: { epoch: 9, homes: [1, 2] } });
    expect(await spread(nodes)).toBe(homesAmong([1, 2]));
    nodes.announce.get("b")!(view);
    expect(await spread(nodes)).toBe(homesAmong(homes));
  });

  test("takes only cache reads and fills away from a node that has left the cache", async () => {
    const nodes = scripted({ a: "ok", b: "ok", c: "ok" }, { followLeaders: true });
    const { cluster, clock, end, sent } = nodes;
    const key = KEYS[(await spread(nodes)).indexOf("c")]!;
    nodes.behaviours.c = "silent";
    sent.length = 0;
    const calls = [
      cluster.call("cache.read", { key }),
      cluster.call("cache.beginFill", { key }, { repeatable: true }),
      cluster.call("cache.write", { ...write, key }),
      cluster.call("locks.inspect", { lock_name: "l" }),
    ].map((call) => call.catch(() => {}));
    await end(sleep(clock, 100));
    nodes.announce.get("a")!({ cache: { epoch: 9, homes: [1, 2] } });
    await end(sleep(clock, 100));
    expect(nodes.route()).toMatch(/^cccc[ab]{2}$/);
    expect(sent.slice(4).map(({ input }) => input)).toEqual([{ key }, { key }]);
    await end(Promise.all(calls));
  });

  test.each([{ followLeaders: false }, { followLeaders: true, discover: false }])(
    "keeps cache requests at the given address with %j",
    async (options) => {
      const nodes = scripted({ a: "ok", b: "ok", c: "ok" }, options);
      expect(await spread(nodes)).toBe("a".repeat(KEYS.length));
      expect(nodes.links.opened).toBe(1);
    },
  );

  test("returns to a leader that has recovered", async () => {
    const { cluster, end, clock, behaviours } = scripted({ a: "ok", b: "not_ready", c: "ok" }, { followLeaders: true });
    for (let round = 0; round < 4; round++) await end(cluster.call("queues.publish", message));
    behaviours.b = "ok";
    await end(sleep(clock, 5_000));
    expect(await end(cluster.call("queues.publish", message))).toEqual({ node: "b" });
  });

  test("never fails over to another cluster", async () => {
    const { cluster, end, route } = scripted({ a: "not_ready", b: "foreign", c: "down" }, {}, "a:1,b:1");
    expect(await end(cluster.call("locks.list", {}))).toMatchObject({ code: "not_ready" });
    expect(route()).toMatch(/^a+$/);
  });

  test.each([
    ["has other incarnations", "ok", "recreated"],
    ["has other replicas", "ok", "renumbered"],
    ["is the first to show a leader", "wiped", "ok"],
  ] as const)("never follows a discovered address to a cluster with the same id that %s", async (_name, own, twin) => {
    const { cluster, end, behaviours, breaks, route } = scripted({ a: own, b: twin, c: twin });
    await end(cluster.status());
    behaviours.a = "down";
    breaks.get("a")?.("killed");
    expect(await end(cluster.call("queues.publish", message))).toMatchObject({ code: "wrong_cluster" });
    behaviours.a = own;
    await end(cluster.call("queues.publish", message));
    expect(route()).toBe("aa");
  });

  test("follows a cluster that was recreated at the given address", async () => {
    const { cluster, end, behaviours, breaks } = scripted(
      { a: "ok", b: "down", c: "down" },
      { onClusterReplaced() {} },
    );
    await end(cluster.status());
    behaviours.a = "foreign";
    breaks.get("a")?.("killed");
    expect(await end(cluster.status())).toEqual({ node: "a" });
  });
});

describe("connect", () => {
  test.each(["a:1", " http://a:1/ , ", "HTTP://A:1\r\n", "ws://a:1/connect"])(
    "accepts the address %j",
    async (urls) => {
      const { cluster, end } = scripted({ a: "down", b: "ok", c: "ok" }, { timeoutMs: 1 }, urls);
      expect(await end(cluster.status())).toMatchObject({ url: "http://a:1" });
    },
  );

  test.each(["", "localhost", "redis://a:1", "http://a:99999"])("refuses the address %j", (urls) => {
    expect(() => connect(urls)).toThrow("is not a node's address");
  });

  test("does not repeat a password in its refusal", () => {
    expect(() => connect("http://me:secret@a:1")).toThrow(/^(?!.*secret).*credentials/);
  });
});
