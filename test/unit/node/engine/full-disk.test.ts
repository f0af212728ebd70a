import { describe, expect, test } from "bun:test";
import { FakeNodes, type FakeNode } from "../../../support/engine/engine-fakes.ts";

const KEPT = 10_000;

/** Node 1 leads. Every node is registered and has every disk report. */
function cluster(size = 3): FakeNodes {
  const nodes = new FakeNodes(size);
  for (let i = 0; i < 100 && nodes.node(1).host.raft.role !== "leader"; i++) nodes.pass(10);
  nodes.pass(2_000);
  for (const node of nodes.nodes) expect(node.host.ingress.isRegistered).toBe(true);
  expect(leader(nodes).self).toBe(1);
  return nodes;
}

function leader(nodes: FakeNodes): FakeNode {
  const leading = nodes.nodes.filter((node) => node.host.raft.role === "leader");
  expect(leading).toHaveLength(1);
  return leading[0]!;
}

function fill(node: FakeNode, entryBytes = KEPT): void {
  node.log.room.refusal = new Error("ENOSPC");
  node.log.room.entryBytes = entryBytes;
}

function makeRoom(node: FakeNode): void {
  node.log.room.refusal = undefined;
  node.log.room.entryBytes = Number.POSITIVE_INFINITY;
}

function submitReserved(node: FakeNode, command: string): string[] {
  const ends: string[] = [];
  node.host.ingress.submit(command, node.nowMs, { reserved: true }, (end) => {
    ends.push("result" in end ? end.result : end.failure);
  });
  return ends;
}

describe("a leader whose disk is full (D9)", () => {
  // Rule D9.
  test("transfers leadership to a node with room, which executes the pending requests", () => {
    const nodes = cluster();
    fill(nodes.node(1));
    fill(nodes.node(2));
    nodes.pass(1_100);
    makeRoom(nodes.node(2));
    nodes.pass(20);
    const ends = nodes.node(1).submit("a");
    nodes.pass(2_500);
    expect(ends).toEqual(["did a"]);
    expect(leader(nodes).self).not.toBe(1);
    expect(nodes.node(1).handedTo).toHaveLength(1);
  });

  // Rule D9.
  test("keeps leading if no node has room, refuses writes definitely and at once, and serves reads", () => {
    const nodes = cluster();
    for (const id of [2, 3]) fill(nodes.node(id));
    nodes.pass(100);
    fill(nodes.node(1));
    nodes.pass(100);
    const here = nodes.node(1).submit("a");
    const elsewhere = nodes.node(2).submit("b");
    const reads = nodes.node(2).read();
    nodes.pass(50);
    expect([here, elsewhere]).toEqual([["disk_full"], ["disk_full"]]);
    expect(reads).toHaveLength(1);
    nodes.pass(10_000);
    expect(leader(nodes).self).toBe(1);
    expect(nodes.node(1).handedTo).toEqual([]);
    expect(nodes.node(1).machine.applied).not.toContain("a");
  });

  // Rule R9.
  test("still accepts reserved operations, including forwarded ones (R9)", () => {
    const nodes = cluster();
    for (const node of nodes.nodes) fill(node);
    nodes.pass(100);
    const ends = [submitReserved(nodes.node(1), "a"), submitReserved(nodes.node(3), "b")];
    nodes.pass(50);
    expect(ends).toEqual([["did a"], ["did b"]]);
  });

  // Rule R9.
  test("refuses reserved operations once exhausted, stops lease time, and still serves reads", () => {
    const nodes = cluster();
    for (const node of nodes.nodes) fill(node, 0);
    nodes.pass(100);
    const { leaseTime } = nodes.node(1).host.raft;
    const stoppedMs = leaseTime.nowMs;
    const ends = submitReserved(nodes.node(1), "a");
    nodes.pass(6_000);
    expect(ends).toEqual(["disk_full"]);
    expect(leaseTime.nowMs).toBe(stoppedMs);
    const reads = nodes.node(1).read();
    nodes.pass(100);
    expect(reads).toHaveLength(1);

    for (const node of nodes.nodes) makeRoom(node);
    nodes.pass(100);
    const again = nodes.node(2).submit("b");
    nodes.pass(200);
    expect(again).toEqual(["did b"]);
    expect(leaseTime.nowMs).toBeGreaterThan(stoppedMs);
  });

  test("does not spin on a due deadline when the time entry does not fit", () => {
    const nodes = cluster(1);
    const node = nodes.node(1);
    fill(node, 0);
    node.tick();
    node.machine.deadlineMs = 0;
    node.tick();
    expect(node.turnWanted).toBe(false);
  });

  test("refuses writes in a one-node cluster, retries the disk with backoff, and resumes when there is room", () => {
    const nodes = cluster(1);
    const node = nodes.node(1);
    let asked = 0;
    node.log.room.retry = () => asked++;
    fill(node);
    nodes.pass(60_000);
    expect(asked).toBeWithin(14, 20);
    const refused = node.submit("a");
    nodes.pass(50);
    makeRoom(node);
    nodes.pass(50);
    const done = node.submit("b");
    nodes.pass(50);
    expect([refused, done]).toEqual([["disk_full"], ["did b"]]);
    expect(node.diskStates).toEqual(["full", "ok"]);
  });
});

describe("followers whose disks are full (D9)", () => {
  test("stop lease time if the remaining followers are silent, since no keepalive can commit (R9)", () => {
    const nodes = cluster();
    fill(nodes.node(2), 0);
    nodes.pass(100);
    for (const id of [1, 2]) {
      nodes.node(id).network.disconnected.add(3);
      nodes.node(id).engine.onDisconnected(3);
    }
    nodes.node(3).network.disconnected.add(1).add(2);
    nodes.pass(6_000);
    const { leaseTime } = nodes.node(1).host.raft;
    const stoppedMs = leaseTime.nowMs;
    nodes.pass(2_000);
    expect(leaseTime.nowMs - stoppedMs).toBe(0);
  });

  test("block nothing while they are a minority", () => {
    const nodes = cluster();
    fill(nodes.node(3), 0);
    nodes.pass(100);
    const ends = nodes.node(2).submit("a");
    nodes.pass(100);
    expect(ends).toEqual(["did a"]);
    expect(nodes.node(3).machine.applied).not.toContain("a");
    makeRoom(nodes.node(3));
    nodes.pass(1_500);
    expect(nodes.node(3).machine.applied).toContain("a");
  });

  test("make a leader with room refuse writes when they are a majority", () => {
    const nodes = cluster();
    for (const id of [2, 3]) fill(nodes.node(id));
    nodes.pass(100);
    const ends = nodes.node(1).submit("a");
    nodes.pass(50);
    expect(ends).toEqual(["disk_full"]);
    expect(leader(nodes).self).toBe(1);
  });
});

// Rule D12.
describe("a disk that has only its reserve left", () => {
  test("is needed once the others with room are no majority, and its refusal reaches them", () => {
    const nodes = cluster();
    const isNeeded = (): boolean => nodes.node(1).host.disks.needsThisDisk(true, nodes.node(1).nowMs);
    expect(isNeeded()).toBe(false);
    for (const [state, needs, refusing] of [
      ["reached", true, []],
      ["refusing", true, [2]],
      ["kept", false, []],
    ] as const) {
      nodes.node(2).engine.disk.reserve = { state, missingBytes: 0 };
      nodes.pass(100);
      expect(isNeeded()).toBe(needs);
      expect(nodes.node(3).engine.disk.refusingReplicas).toEqual(refusing);
    }
  });

  test("is needed in place of a silent node, but not before that one has had time to connect", () => {
    const { engine, host } = cluster().node(1);
    engine.disk.forget(2);
    expect(host.disks.needsThisDisk(false, 0)).toBe(false);
    expect(host.disks.needsThisDisk(true, 60_000)).toBe(false);
    expect(host.disks.needsThisDisk(true, 62_000)).toBe(true);
  });
});
