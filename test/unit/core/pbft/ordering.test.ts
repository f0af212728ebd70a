import { describe, expect, test } from "bun:test";
import { PbftCluster, testBounds } from "../../../support/ledger/pbft-cluster.ts";

const executedByAll = (cluster: PbftCluster): string[][] => cluster.nodes.map((_, i) => cluster.executed(i));

describe("a request", () => {
  test.each([1, 3, 4, 5, 6, 7, 10])("is executed by all %i replicas, whichever node received it", (count) => {
    const cluster = new PbftCluster(count);
    for (let node = 0; node < count; node++) {
      cluster.submit(node, `from ${node}`);
      cluster.settle();
    }
    const expected = cluster.nodes.map((_, i) => `from ${i}`);
    expect(executedByAll(cluster)).toEqual(cluster.nodes.map(() => expected));
  });

  test("is certified as soon as f+1 replicas report the same outcome (rule P7)", () => {
    const cluster = new PbftCluster(4);
    cluster.submit(2, "one");
    cluster.settle();
    const [certificate] = cluster.node(2).certified;
    expect(certificate?.batch).toBe(1);
    expect(new Set(certificate?.executed.map(({ replica }) => replica)).size).toBeGreaterThanOrEqual(2);
  });

  test("is executed with q replicas, but not with fewer", () => {
    const cluster = new PbftCluster(4);
    cluster.passes = ({ from, to }) => from < 2 && to < 2;
    cluster.submit(1, "one");
    cluster.settle();
    expect(cluster.executed(1)).toEqual([]);
    cluster.passes = ({ from, to }) => from < 3 && to < 3;
    cluster.pass(500);
    expect(cluster.executed(1)).toEqual(["one"]);
  });

  test("that the primary missed is forwarded by the backups", () => {
    const cluster = new PbftCluster(4);
    cluster.passes = ({ from, to, message }) => !(message.type === "bundle" && from === 3 && to === 0);
    cluster.submit(3, "one");
    cluster.pass(900);
    expect(executedByAll(cluster)).toEqual([["one"], ["one"], ["one"], ["one"]]);
    expect(cluster.node(0).replica.view).toBe(0);
  });
});

describe("batches", () => {
  test("contain all bundles of one turn", () => {
    const cluster = new PbftCluster(4);
    for (let node = 0; node < 4; node++) cluster.submit(node, `a${node}`, `b${node}`);
    cluster.settle();
    const [first, second] = cluster.node(0).executions;
    expect((first?.entries ?? 0) + (second?.entries ?? 0)).toBe(8);
  });

  test("are pipelined up to the limit and executed in order", () => {
    const cluster = new PbftCluster(4, { maxBatchBytes: 1, maxPendingBundles: 16 });
    cluster.passes = ({ message }) => message.type !== "commit";
    for (let i = 0; i < 10; i++) cluster.submit(0, `${i}`);
    cluster.settle();
    const proposed = cluster.sent.filter(({ to, message }) => to === 1 && message.type === "prePrepare");
    expect(proposed.length).toBe(4);
    expect(cluster.executed(0)).toEqual([]);
    cluster.passes = () => true;
    cluster.pass(900);
    expect(executedByAll(cluster)).toEqual(cluster.nodes.map(() => Array.from({ length: 10 }, (_, i) => `${i}`)));
  });

  test("take bundles round-robin, so a busy node starves no other", () => {
    const cluster = new PbftCluster(4, { maxBatchBytes: 1, maxBatchesInFlight: 1, maxPendingBundles: 8 });
    for (let i = 0; i < 8; i++) cluster.submit(3, `flood ${i}`);
    cluster.submit(1, "modest");
    cluster.settle();
    expect(cluster.executed(0).indexOf("modest")).toBeLessThan(3);
  });

  test("are still ordered after all clocks are set back an hour, while ledger time pauses", () => {
    const cluster = new PbftCluster(4);
    cluster.wallAheadMs = 3_600_000;
    cluster.pass(100);
    cluster.submit(0, "ahead");
    cluster.settle();
    cluster.wallAheadMs = 0;
    cluster.pass(100);
    cluster.submit(1, "after");
    cluster.pass(100);
    expect(cluster.executed(2)).toEqual(["ahead", "after"]);
    expect(cluster.node(2).replica.view).toBe(0);
  });

  test("carry the primary's time, which must be near the backups' clocks (rule P8)", () => {
    const cluster = new PbftCluster(4);
    const early = cluster.node(0).replica;
    early.tick(cluster.nowMs, cluster.nowMs + 20_000);
    cluster.submit(0, "one");
    cluster.settle();
    expect(executedByAll(cluster)).toEqual([[], [], [], []]);
  });
});

describe("a replica's state", () => {
  test("stays bounded: stable batches are settled in order with their certificates", () => {
    const cluster = new PbftCluster(4);
    for (let i = 0; i < 50; i++) {
      cluster.submit(i % 4, `${i}`);
      cluster.settle();
    }
    for (const { replica, settled } of cluster.nodes) {
      expect(replica.kept.slots).toBeLessThanOrEqual(4);
      expect(settled.map(({ batch }) => batch)).toEqual(Array.from({ length: 48 }, (_, i) => i + 1));
      expect(settled.every(({ certificate }) => certificate.commits.length === 3)).toBe(true);
    }
  });

  test("is rewritten at checkpoints, so that the log can be truncated", () => {
    const cluster = new PbftCluster(4);
    const sizes: number[] = [];
    for (let i = 0; i < 80; i++) {
      cluster.submit(1, `${i}`);
      cluster.settle();
      const { records } = cluster.node(1);
      sizes.push(records.length - records.findLastIndex(({ type }) => type === "renewal"));
    }
    expect(Math.max(...sizes.slice(40))).toBeLessThanOrEqual(Math.max(...sizes.slice(0, 40)));
  });

  test("has a per-node limit on pending bundles", () => {
    const cluster = new PbftCluster(4);
    cluster.passes = () => false;
    const numbers = Array.from({ length: 6 }, (_, i) => cluster.submit(0, `${i}`));
    expect(numbers).toEqual([1, 2, 3, 4, undefined, undefined]);
  });
});

test("a full window moves on although outcomes were lost at each of its checkpoints", () => {
  const cluster = new PbftCluster(4);
  // Each replica hears one other: enough for a result, but too few for a checkpoint.
  cluster.passes = ({ from, to, message }) => message.type !== "executed" || to === (from + 1) % 4;
  for (let i = 0; i <= testBounds.maxBatchesAhead; i++) {
    cluster.submit(1, `${i}`);
    cluster.settle();
  }
  expect(cluster.executed(1)).toHaveLength(testBounds.maxBatchesAhead);
  cluster.passes = () => true;
  cluster.pass(500);
  expect(executedByAll(cluster).map(({ length }) => length - testBounds.maxBatchesAhead)).toEqual([1, 1, 1, 1]);
});

describe("a lagging replica", () => {
  test("fetches a batch's body from its voters", () => {
    const cluster = new PbftCluster(4);
    const isLost = ({ to, message }: { to: number; message: { type: string } }): boolean => {
      return to === 3 && message.type === "bundle";
    };
    cluster.passes = (each) => !isLost(each);
    cluster.submit(1, "one");
    cluster.settle();
    expect(cluster.executed(3)).toEqual([]);
    cluster.pass(200);
    expect(cluster.executed(3)).toEqual(["one"]);
  });

  test("catches up on committed batches after any downtime", () => {
    const cluster = new PbftCluster(4);
    cluster.passes = ({ from, to }) => from !== 3 && to !== 3;
    for (let i = 0; i < 60; i++) {
      cluster.submit(i % 3, `${i}`);
      cluster.settle();
    }
    cluster.passes = () => true;
    cluster.pass(5_000);
    expect(cluster.executed(3)).toEqual(cluster.executed(0));
    expect(cluster.executed(3).length).toBe(60);
    expect(cluster.node(3).replica.view).toBe(0);
  });
});
