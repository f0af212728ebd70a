import { describe, expect, test } from "bun:test";
import { PbftCluster } from "../../../support/ledger/pbft-cluster.ts";

describe("a replica that restarts", () => {
  // Rule P5.
  test("never contradicts itself, at any crash point (rule D3)", () => {
    const cluster = new PbftCluster(4);
    const said = new Map<string, string>();
    for (let i = 0; i < 120; i++) {
      cluster.passes = ({ from, to }) => (from * 7 + to * 3 + i) % 5 !== 0;
      cluster.submit(i % 4, `${i}`);
      cluster.pass(30);
      cluster.restart(i % 4);
    }
    cluster.passes = () => true;
    cluster.pass(20_000);
    for (const { from, message } of cluster.sent) {
      if (message.type !== "prepare" && message.type !== "commit" && message.type !== "prePrepare") continue;
      if (message.type === "prePrepare" && message.view % 4 !== from) continue;
      const key = `${from} ${message.type} ${message.view}/${message.batch}`;
      expect(said.get(key) ?? message.digest).toBe(message.digest);
      said.set(key, message.digest);
    }
    const first = cluster.executed(0);
    expect(first.length).toBeGreaterThan(10);
    expect(cluster.nodes.map((_, i) => cluster.executed(i))).toEqual([first, first, first, first]);
    expect(cluster.nodes.flatMap(({ replica }) => [...replica.evidence.keys()])).toEqual([]);
  });

  test("resumes the bundles that it had signed", () => {
    const cluster = new PbftCluster(4);
    cluster.passes = () => false;
    cluster.submit(2, "one");
    cluster.settle();
    cluster.restart(2);
    cluster.passes = () => true;
    expect(cluster.submit(2, "two")).toBe(2);
    cluster.pass(600);
    expect(cluster.executed(0)).toEqual(["one", "two"]);
  });

  test("with missing records stops signing permanently but keeps executing (rule P5)", () => {
    const cluster = new PbftCluster(4);
    cluster.submit(1, "one");
    cluster.settle();
    cluster.restart(3, { observes: true, records: [] });
    const before = cluster.sent.length;
    cluster.submit(1, "two");
    cluster.pass(2_000);
    expect(cluster.executed(3)).toEqual(["one", "two"]);
    const signed = cluster.sent.slice(before).filter(({ from, message }) => from === 3 && "signature" in message);
    expect(signed).toEqual([]);
    expect(cluster.submit(3, "three")).toBeUndefined();
  });

  test("detects a rollback when others echo its own votes (rule P5)", () => {
    const cluster = new PbftCluster(4);
    cluster.submit(1, "one");
    cluster.settle();
    const old = [...cluster.node(3).records];
    cluster.submit(1, "two");
    cluster.settle();
    cluster.node(3).isUp = false;
    cluster.restart(3, { records: old });
    expect(cluster.node(3).replica.isSilent).toBe(false);
    cluster.pass(2_000);
    expect(cluster.node(3).replica.isSilent).toBe(true);
    expect(cluster.executed(3)).toEqual(["one", "two"]);
  });
});

describe("a replica that has all its records", () => {
  // Rule P5.
  test("keeps signing when a peer echoes its new view before it has the body of a chosen batch", () => {
    const cluster = new PbftCluster(4);
    cluster.passes = ({ to }) => to !== 1;
    cluster.submit(2, "missed");
    cluster.pass();
    cluster.node(0).isUp = false;
    cluster.passes = ({ to, message }) => to !== 1 || message.type === "viewChange";
    cluster.submit(2, "waiting");
    cluster.pass(1_500);
    const { message } = cluster.sent.find((each) => each.message.type === "newView")!;
    cluster.deliver({ from: 2, to: 1, message });
    expect(cluster.node(1).replica.isSilent).toBe(false);
    cluster.passes = () => true;
    cluster.pass(10_000);
    expect(cluster.executed(1)).toEqual(["missed", "waiting"]);
  });
});
