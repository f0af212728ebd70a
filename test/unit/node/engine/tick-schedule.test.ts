import { describe, expect, spyOn, test } from "bun:test";
import { type FakeNode, FakeNodes } from "../../../support/engine/engine-fakes.ts";

const GROUPS = 9;

/** Three nodes that each lead three groups, and run a turn only on request or when their schedule says so. */
class PacedNodes {
  readonly fakes = new FakeNodes(3);
  /** When each turn of each node began. */
  readonly turns = new Map<FakeNode, number[]>();
  running = this.fakes.nodes;
  private readonly tickAtMs = new Map<FakeNode, number>();

  constructor() {
    const { fakes } = this;
    for (let group = 1; group < GROUPS; group++) fakes.addGroup(group, [1, 2, 3]);
    // Otherwise the shards would move their leaders to their places on the ring.
    for (const { engine } of fakes.nodes) engine.shards["moves"].tick = () => {};
    fakes.pass(1_000);
    for (let group = 1; group < GROUPS; group++) {
      fakes
        .node(1)
        .engine.group(group)
        ?.transferLeadership(1 + (group % 3), fakes.node(1).nowMs, () => {});
    }
    fakes.pass(100);
    // The nodes begin out of step.
    for (const node of fakes.nodes) node.tick(45 + 13 * node.self);
    this.pass(4_000);
    this.turns.clear();
  }

  pass(ms: number, until: () => boolean = () => false): number {
    for (let passed = 1; passed <= ms; passed++) {
      for (const node of this.running) node.nowMs++;
      while (this.round());
      if (until()) return passed;
    }
    return Number.POSITIVE_INFINITY;
  }

  private round(): boolean {
    const due = this.running.filter((node) => node.turnWanted || node.nowMs >= (this.tickAtMs.get(node) ?? 0));
    for (const node of due) {
      node.turnWanted = false;
      this.turns.set(node, [...(this.turns.get(node) ?? []), node.nowMs]);
      this.tickAtMs.set(node, node.engine.pacedTurn());
    }
    for (const node of due)
      for (const { to, message } of node.network.take()) this.fakes.node(to).receive(node.self, message);
    return due.length > 0;
  }
}

describe("an idle node", () => {
  // Rule R3.
  test("wakes once per heartbeat, for at most three turns", () => {
    const nodes = new PacedNodes();
    nodes.pass(100 * 48);
    for (const node of nodes.running) {
      const turns = nodes.turns.get(node)!;
      expect(node.engine.allGroups().filter(({ raft }) => raft.role === "leader")).toHaveLength(3);
      expect(new Set(turns).size).toBe(100);
      expect(turns.length).toBeLessThanOrEqual(300);
    }
  });

  test("neither pumps nor applies a group between its housekeeping", () => {
    const nodes = new PacedNodes();
    const { host } = nodes.fakes.node(2);
    const calls = [spyOn(host, "tidy"), spyOn(host, "pump"), spyOn(host, "apply")];
    nodes.pass(10 * 528);
    expect(calls.map(({ mock }) => mock.calls.length)).toEqual([10, 10, 10]);
  });

  // Rule T1.
  test("expires a deadline with the first heartbeat after it", () => {
    const nodes = new PacedNodes();
    const { host, machine } = nodes.fakes.node(1);
    nodes.pass(48, () => nodes.turns.size > 0);
    machine.deadlineMs = host.raft.leaseTime.nowMs + 3_000;
    const passedMs = nodes.pass(5_000, () => machine.deadlineMs === undefined);
    expect(passedMs).toBeGreaterThanOrEqual(3_000);
    expect(passedMs).toBeLessThanOrEqual(3_048);
  });

  // Rule R1.
  test("replaces a silent leader when the first follower's timeout ends, wherever its ticks fall", () => {
    const nodes = new PacedNodes();
    nodes.pass(48, () => nodes.turns.size > 0);
    nodes.running = nodes.running.slice(1);
    // Node 2 waits for the election timeout of 300 ms, and for 0.24 heartbeat intervals.
    expect(nodes.pass(1_000, () => nodes.fakes.node(2).host.raft.established)).toBe(312);
  });

  test("ticks every 16 ms until its log is settled after a request", () => {
    const nodes = new PacedNodes();
    const node = nodes.fakes.node(1);
    nodes.pass(48, () => nodes.turns.size > 0);
    const settle = spyOn(node.log, "settle");
    const ends = node.submit("a");
    expect(nodes.pass(100, () => settle.mock.calls.length > 0)).toBe(32);
    expect(ends).toEqual(["did a"]);
  });
});
