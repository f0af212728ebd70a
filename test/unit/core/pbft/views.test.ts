import { describe, expect, test } from "bun:test";
import { type PbftMessage, PbftCluster } from "../../../support/ledger/pbft-cluster.ts";

const silencing = (replica: number) => (message: PbftMessage) => message.from !== replica && message.to !== replica;

describe("a view", () => {
  test("ends when its primary is silent, and the next one orders pending requests", () => {
    const cluster = new PbftCluster(4);
    cluster.passes = silencing(0);
    cluster.submit(2, "one");
    cluster.pass(1_500);
    expect([1, 2, 3].map((i) => cluster.executed(i))).toEqual([["one"], ["one"], ["one"]]);
    expect([1, 2, 3].map((i) => cluster.node(i).replica.view)).toEqual([1, 1, 1]);
  });

  test("continues while there is no fault", () => {
    const cluster = new PbftCluster(4);
    for (let i = 0; i < 30; i++) {
      cluster.submit(i % 4, `${i}`);
      cluster.pass(300);
    }
    expect(cluster.nodes.map(({ replica }) => replica.view)).toEqual([0, 0, 0, 0]);
  });

  test("ends on all replicas once f+1 request a change", () => {
    const cluster = new PbftCluster(4);
    // Two replicas know of a request that the primary does not order.
    cluster.passes = ({ from, to, message }) => {
      return !(message.type === "bundle" && (to === 0 || to === 3)) && !(from === 0 && message.type === "prePrepare");
    };
    cluster.submit(1, "one");
    cluster.pass(1_100);
    expect(cluster.nodes.map(({ replica }) => replica.view)).toEqual([1, 1, 1, 1]);
  });

  test("survives one replica's view change, and that replica keeps executing", () => {
    const cluster = new PbftCluster(4);
    cluster.passes = ({ from, to }) => from !== 3 && to !== 3;
    cluster.submit(3, "lonely");
    cluster.pass(1_500);
    expect(cluster.node(3).replica.isChanging).toBe(true);
    cluster.passes = () => true;
    cluster.submit(1, "one");
    cluster.pass(1_000);
    expect(cluster.node(0).replica.view).toBe(0);
    expect(cluster.executed(3)).toEqual(cluster.executed(0));
    expect([...cluster.executed(3)].sort()).toEqual(["lonely", "one"]);
  });

  test("doubles the timeout after each failure, and resets it on progress", () => {
    const cluster = new PbftCluster(7);
    // The first three primaries make no proposals.
    cluster.passes = ({ from, message }) => from > 2 || (message.type !== "prePrepare" && message.type !== "newView");
    cluster.submit(4, "one");
    const lengths: number[] = [];
    let sinceMs = cluster.nowMs;
    while (cluster.executed(4).length === 0 && cluster.nowMs < 60_000) {
      cluster.pass(10);
      if (cluster.node(4).replica.view <= lengths.length) continue;
      lengths.push(Math.round((cluster.nowMs - sinceMs) / 1_000));
      sinceMs = cluster.nowMs;
    }
    expect(lengths).toEqual([1, 2, 4]);
    sinceMs = cluster.nowMs;
    cluster.passes = ({ from, message }) => from !== 3 || message.type !== "prePrepare";
    cluster.submit(5, "two");
    while (cluster.node(4).replica.view < 4) cluster.pass(10);
    expect(Math.round((cluster.nowMs - sinceMs) / 1_000)).toBe(1);
  });

  test("does not keep advancing on partitioned replicas (fabric#917)", () => {
    const cluster = new PbftCluster(4);
    cluster.passes = () => false;
    cluster.submit(1, "one");
    cluster.pass(60_000);
    expect(cluster.node(1).replica.view).toBe(1);
    cluster.passes = () => true;
    cluster.pass(3_000);
    expect(cluster.executed(3)).toEqual(["one"]);
  });
});

describe("a new view", () => {
  test("preserves a batch that only one replica executed (rule P3)", () => {
    const cluster = new PbftCluster(4);
    // All replicas prepare. Only replica 3 gets the commits, and is then partitioned.
    cluster.passes = ({ to, message }) => message.type !== "commit" || to === 3;
    cluster.submit(0, "one");
    cluster.settle();
    expect(cluster.nodes.map((_, i) => cluster.executed(i))).toEqual([[], [], [], ["one"]]);
    cluster.passes = silencing(3);
    cluster.submit(1, "two");
    const withoutFirst = (message: PbftMessage): boolean => silencing(3)(message) && message.message.type !== "commit";
    cluster.passes = withoutFirst;
    cluster.pass(1_200);
    cluster.passes = silencing(3);
    cluster.pass(5_000);
    expect(cluster.node(1).replica.view).toBeGreaterThan(0);
    expect(cluster.executed(1)).toEqual(["one", "two"]);
    cluster.passes = () => true;
    cluster.pass(3_000);
    expect(cluster.executed(3)).toEqual(["one", "two"]);
  });

  test("that omits a prepared batch is rejected", () => {
    const cluster = new PbftCluster(4);
    cluster.passes = ({ message }) => message.type !== "commit";
    cluster.submit(0, "one");
    cluster.pass(900);
    const forged: PbftMessage[] = [];
    cluster.passes = (each) => {
      const { message } = each;
      if (message.type !== "newView") return message.type !== "commit" && each.from !== 0;
      expect(message.chosen.length).toBe(1);
      forged.push({ ...each, message: { ...message, chosen: [] } });
      return false;
    };
    cluster.pass(600);
    expect(forged.length).toBeGreaterThan(0);
    // The signature is invalid. Even with a valid one, the plan would differ from the backups' own.
    expect(forged.every((each) => !cluster.deliver(each))).toBe(true);
  });
});
