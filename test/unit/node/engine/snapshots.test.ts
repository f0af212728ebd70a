import { describe, expect, test } from "bun:test";
import { nodeLimits } from "../../../../src/node/limits.ts";
import { FakeNode, FakeNodes, nodeFactsOf, takeSnapshot } from "../../../support/engine/engine-fakes.ts";

/** Tiny limits, with a state comparison and a snapshot every ten entries. */
const tiny = {
  maxSnapshotChunkBytes: 64,
  maxSnapshotWindowBytes: 128,
  maxTrailingEntries: 0,
  maxHeldEntries: 1_000,
  snapshotEveryEntries: 10,
  snapshotEveryBytes: 1_000_000,
};

/** A cluster of three that node 1 leads. */
function started(limits: typeof tiny & { maxTrailingBytes?: number; maxSnapshotSlotMs?: number } = tiny): {
  nodes: FakeNodes;
  leader: FakeNode;
} {
  const nodes = new FakeNodes(3, [], limits);
  nodes.pass(1_000);
  const leader = nodes.nodes.find(({ host }) => host.raft.role === "leader");
  if (leader === undefined) throw new Error("there is no leader");
  return { nodes, leader };
}

function run(nodes: FakeNodes, node: FakeNode, commands: number): void {
  for (let i = 0; i < commands; i++) {
    node.submit(`command ${i}`);
    node.turn();
    nodes.settle();
  }
}

/** Runs commands until a snapshot is requested, and builds it. */
function takeOne(nodes: FakeNodes, node: FakeNode): number {
  for (let i = 0; node.maker.orders.length === 0; i++) {
    if (i > 100) throw new Error("no snapshot was requested");
    run(nodes, node, 1);
    nodes.pass(10);
  }
  node.maker.complete();
  node.tick();
  return node.host.raft.log.snapshot?.index ?? 0;
}

function compactions({ log }: FakeNode): number[] {
  return log.flushed.flat().flatMap((record) => (record.type === "logStart" ? [record.point.index] : []));
}

describe("a node that takes snapshots", () => {
  test("starts one after enough entries, at an index where replicas compare state hashes", () => {
    const { nodes, leader } = started();
    expect(leader.maker.orders).toEqual([]);
    const index = takeOne(nodes, leader);
    expect(index % 10).toBe(0);
    expect(leader.news).toMatchObject([{ type: "taken", snapshot: { index, configuration: { voters: [1, 2, 3] } } }]);
    expect(leader.engine.statistics.snapshotsTaken).toBe(1);
    expect(leader.store.newest(0)?.index).toBe(index);
    expect(takeOne(nodes, leader)).toBeGreaterThan(index);
  });

  test("compacts only entries that two durable snapshots cover (rule D8)", () => {
    const { nodes, leader } = started();
    const first = takeOne(nodes, leader);
    expect(compactions(leader)).toEqual([]);
    takeOne(nodes, leader);
    nodes.settle();
    expect(compactions(leader)).toEqual([first]);
    expect(leader.host.raft.log.compacted.index).toBe(first);
  });

  test("keeps fewer trailing entries for lagging followers when entries are large", () => {
    const kept = [1_000_000, 300].map((maxTrailingBytes) => {
      const { nodes, leader } = started({ ...tiny, maxTrailingEntries: 15, maxTrailingBytes });
      for (let i = 0; i < 5; i++) takeOne(nodes, leader);
      const { compacted, snapshot } = leader.host.raft.log;
      return (snapshot?.index ?? 0) - compacted.index;
    });
    expect(kept).toEqual([15, 10]);
  });

  test("builds one at a time, and unpins the log on success and on failure", () => {
    const { nodes, leader } = started();
    run(nodes, leader, 40);
    nodes.pass(100);
    expect(leader.maker.orders).toHaveLength(1);
    expect(leader.log.pins).toBe(1);
    leader.maker.fail({ reason: "died", message: "gone" });
    expect(leader.log.pins).toBe(0);
  });

  test("retries a failed build with backoff", () => {
    const { nodes, leader } = started();
    run(nodes, leader, 40);
    const waits: number[] = [];
    for (let round = 0; round < 3; round++) {
      const fromMs = leader.nowMs;
      for (let i = 0; leader.maker.orders.length === 0 && i < 1_000; i++) nodes.pass(10);
      waits.push(leader.nowMs - fromMs);
      leader.maker.fail({ reason: "noRoom", message: "ENOSPC" });
    }
    expect(waits[1]).toBeGreaterThanOrEqual(1_000);
    expect(waits[2]).toBeGreaterThanOrEqual(2_000);
    expect(leader.failures).toEqual([]);
    expect(leader.engine.statistics.snapshotsFailed).toBe(3);
    nodes.pass(5_000);
    leader.maker.complete();
    expect(leader.news.at(-1)?.type).toBe("taken");
  });

  test("rejects a build whose state differs from its own (rule R8)", () => {
    const { nodes, leader } = started();
    run(nodes, leader, 40);
    nodes.pass(100);
    const [wanted] = leader.maker.orders;
    const order = { ...wanted!.order, stateHash: wanted!.order.stateHash + 1 };
    leader.maker.orders.splice(0, 1, { ...wanted!, order });
    leader.maker.complete();
    expect(leader.news).toMatchObject([{ type: "failed", failure: { reason: "diverged" } }]);
    expect(leader.files.list()).toEqual([]);
    expect(leader.host.raft.log.snapshot).toBeUndefined();
  });

  test("starts from the previous snapshot if the newest is unreadable", () => {
    const { nodes, leader } = started();
    const first = takeOne(nodes, leader);
    const second = takeOne(nodes, leader);
    run(nodes, leader, 20);
    nodes.pass(100);
    expect(leader.maker.orders[0]?.order.base?.index).toBe(second);
    leader.maker.fail({ reason: "damaged", message: "its bytes are not its own" });
    nodes.pass(2_000);
    expect(leader.maker.orders[0]?.order).toMatchObject({ base: { index: first }, excerpt: { from: first + 1 } });
  });

  test("stops for repair if both snapshots are unreadable, rather than let the log grow (D7)", () => {
    const { nodes, leader } = started();
    takeOne(nodes, leader);
    takeOne(nodes, leader);
    run(nodes, leader, 20);
    for (let i = 0; i < 2; i++) {
      expect(leader.failures).toEqual([]);
      nodes.pass(2_000);
      leader.maker.fail({ reason: "damaged", message: "page 7 is damaged" });
    }
    expect(leader.failures.map(({ message }) => message)).toEqual([
      "Group 0 has no usable snapshot (page 7 is damaged): start the node again, and it repairs itself from the other nodes.",
    ]);
  });

  test("stops if the disk fails during a build (rule D9)", () => {
    const { nodes, leader } = started();
    run(nodes, leader, 40);
    nodes.pass(100);
    leader.maker.fail({ reason: "disk", message: "EIO" });
    expect(leader.failures.map(({ message }) => message)).toEqual(["EIO"]);
  });

  // Rule R5.
  test("takes none after joining until its log contains a configuration", () => {
    const { nodes, leader } = started();
    const stranger = new FakeNode(4, [], undefined, undefined, tiny);
    run(nodes, leader, 40);
    stranger.engine.onConnected(leader.self, nodeFactsOf(leader.self));
    const { raft } = leader.host;
    const { term } = raft;
    const list = raft.log.slice(1, raft.log.lastIndex, 1e6);
    const append = { type: "append", group: 0, from: leader.self, to: 4, term, prevIndex: 0, prevTerm: 0 } as const;
    const message = { ...append, commitIndex: raft.log.commitIndex, leaseTimeMs: 0, entries: list };
    stranger.receive(leader.self, { type: "raft", message });
    for (let i = 0; i < 20; i++) stranger.tick();
    expect(stranger.host.raft.log.appliedIndex).toBeGreaterThan(2 * tiny.snapshotEveryEntries);
    expect(stranger.maker.orders).toEqual([]);
  });

  test("takes one sooner, at any index, when entries are large", () => {
    const { nodes, leader } = started({ ...tiny, snapshotEveryEntries: 1_000, snapshotEveryBytes: 150 });
    run(nodes, leader, 5);
    nodes.pass(10);
    expect(leader.maker.orders[0]?.order.point.index).toBeLessThan(10);
  });
});

describe("the replicas of a group", () => {
  /** Runs commands until the leader has applied `index`. */
  function runTo(nodes: FakeNodes, leader: FakeNode, index: number): void {
    while (leader.host.raft.log.appliedIndex < index) run(nodes, leader, 1);
  }

  function withRecords(records: number): { nodes: FakeNodes; leader: FakeNode } {
    const cluster = started();
    cluster.nodes.pass(1_000);
    for (const { machine } of cluster.nodes.nodes) machine.records = records;
    return cluster;
  }

  /** Builds each node's snapshot, and expects them to be identical. @returns whether each came from a capture */
  function buildAll(nodes: FakeNodes): boolean[] {
    nodes.pass(2_000);
    for (const { maker } of nodes.nodes) maker.complete();
    const wanted = nodes.node(1).store.newest(0);
    expect(wanted).toBeDefined();
    for (const { store } of nodes.nodes) expect(store.newest(0)).toEqual(wanted);
    return nodes.nodes.map(({ news }) => news.some((each) => each.type === "taken" && each.isCaptured));
  }

  test("write a small state as it was at the point, without the log", () => {
    const { nodes, leader } = withRecords(1);
    runTo(nodes, leader, 15);
    nodes.pass(110);
    expect(nodes.nodes.map(({ maker, log }) => [maker.orders[0]?.order.point.index, log.pins])).toEqual([
      [10, 0],
      [10, 0],
      [10, 0],
    ]);
    expect(buildAll(nodes)).toEqual([true, true, true]);
  });

  test("do not write damaged memory that the state hash misses (rule R8)", () => {
    const { nodes, leader } = withRecords(1);
    nodes.node(2).machine.known.add(666);
    runTo(nodes, leader, 15);
    expect(buildAll(nodes)).toEqual([true, false, true]);
  });

  test("replay if there is only one, since no peer confirms a capture", () => {
    const nodes = new FakeNodes(1, [], tiny);
    nodes.node(1).machine.records = 1;
    nodes.pass(1_000);
    runTo(nodes, nodes.node(1), 15);
    expect(buildAll(nodes)).toEqual([false]);
  });

  test("replay after the build of a capture has failed", () => {
    const { nodes, leader } = withRecords(1);
    runTo(nodes, leader, 15);
    nodes.pass(110);
    nodes.node(1).maker.fail({ reason: "damaged", message: "it does not decode" });
    expect(buildAll(nodes)).toEqual([false, true, true]);
  });

  test("write a state with a few large records, such as the replies to workers that took large jobs", () => {
    const { nodes, leader } = withRecords(1);
    for (const { machine } of nodes.nodes) {
      const small = machine.snapshot.bind(machine);
      const padding = new Uint8Array(65_536).fill(32);
      Object.assign(machine, { snapshot: () => [...small(), ...Array.from({ length: 20 }, () => padding)] });
    }
    runTo(nodes, leader, 15);
    expect(buildAll(nodes)).toEqual([true, true, true]);
  });

  test.each([
    ["write it", {}, [true, true, true]],
    ["replay if no peer confirms it", { damage: 1 }, [true, false, true]],
    ["replay then although points keep coming", { damage: 1, pieces: 4, commands: 90, ticks: 90 }, [true, false, true]],
    ["replay in the end if points keep overtaking it", { commands: 200 }, [false, false, false]],
  ])("wait for a capture that takes many turns, as in a catch-up, and %s", (_, given, expected) => {
    const { damage, pieces, commands, ticks } = { damage: 0, pieces: 200, commands: 1, ticks: 200, ...given };
    const { nodes, leader } = started({ ...tiny, maxSnapshotSlotMs: 150 });
    nodes.pass(1_000);
    for (const { machine, self } of nodes.nodes) {
      const piece = new Uint8Array(256 * 1024).fill(self === 2 ? damage : 0);
      const frozen = Array.from({ length: pieces }, () => piece);
      Object.assign(machine, { records: 1, freeze: () => ({ live: [], frozen: frozen.values(), release() {} }) });
    }
    runTo(nodes, leader, 9);
    for (let tick = 0; tick < ticks; tick++) {
      if (tick < commands) leader.submit(`late command ${tick}`);
      for (const node of nodes.nodes) node.tick();
      nodes.round();
    }
    const orders = nodes.nodes.map(({ maker }) => maker.orders[0]?.order);
    expect(orders.map((order) => order && order.captured !== undefined)).toEqual(expected);
  });

  test.each([
    ["too many records", { records: nodeLimits.maxCaptureRecords + 1 }],
    ["too many bytes", { snapshot: () => [new Uint8Array(nodeLimits.maxCaptureBytes + 1)] }],
    ["too many bytes of messages", { bodyBytes: nodeLimits.maxCaptureBytes + 1 }],
    ["an encoder that throws", { snapshot: () => [new Uint8Array(-1)] }],
  ])("replay a state with %s (rule D10)", (_, traits) => {
    const { nodes, leader } = withRecords(1);
    for (const { machine } of nodes.nodes) Object.assign(machine, traits);
    runTo(nodes, leader, 15);
    expect(buildAll(nodes)).toEqual([false, false, false]);
  });

  test("replay one after the other", () => {
    const { nodes, leader } = started();
    runTo(nodes, leader, 15);
    const seen = new Set<string>();
    for (let i = 0; i < 10; i++) {
      nodes.pass(110);
      seen.add(nodes.nodes.map(({ maker }) => maker.orders.length).join(""));
    }
    expect([...seen]).toEqual(["100", "110", "111"]);
  });

  test("take the same entry after a backup and a slow build on one of them", () => {
    const { nodes, leader } = started({ ...tiny, snapshotEveryEntries: 30 });
    runTo(nodes, leader, 13);
    takeSnapshot(leader.host, () => {});
    nodes.pass(110);
    runTo(nodes, leader, 55);
    nodes.pass(500);
    leader.maker.complete();
    buildAll(nodes);
    expect(leader.store.newest(0)?.index).toBe(30);
  });
});

describe("a requested snapshot", () => {
  /** @returns the results passed to the caller, at most one */
  function ask(node: FakeNode): { failure?: string; index?: number }[] {
    const ends: { failure?: string; index?: number }[] = [];
    takeSnapshot(node.host, (failure, snapshot) => {
      ends.push(snapshot === undefined ? { failure: failure?.reason ?? "none" } : { index: snapshot.index });
    });
    return ends;
  }

  test("is built promptly and covers everything applied, however few entries are new", () => {
    const { nodes, leader } = started();
    run(nodes, leader, 3);
    const ends = ask(leader);
    const index = leader.host.raft.log.appliedIndex;
    nodes.pass(110);
    expect([ends, leader.maker.orders[0]?.order.point.index]).toEqual([[], index]);
    leader.maker.complete();
    nodes.pass(110);
    expect(ends).toEqual([{ index }]);
    // The next caller gets the same snapshot if nothing was applied meanwhile.
    const again = ask(leader);
    nodes.pass(110);
    expect([again, leader.maker.orders]).toEqual([[{ index }], []]);
  });

  // Rule M2.
  test("is not satisfied by a build that started before the request", () => {
    const { nodes, leader } = started();
    run(nodes, leader, 12);
    nodes.pass(110);
    const begun = leader.maker.orders[0]?.order.point.index ?? 0;
    run(nodes, leader, 5);
    const ends = ask(leader);
    const index = leader.host.raft.log.appliedIndex;
    leader.maker.complete();
    nodes.pass(110);
    expect(begun).toBeLessThan(index);
    expect([ends, leader.maker.orders[0]?.order.point.index]).toEqual([[], index]);
    leader.maker.complete();
    nodes.pass(110);
    expect(ends).toEqual([{ index }]);
  });

  test("reports a failure once with its reason, and can be requested again", () => {
    const { nodes, leader } = started();
    run(nodes, leader, 3);
    const ends = ask(leader);
    nodes.pass(110);
    leader.maker.fail({ reason: "noRoom", message: "ENOSPC" });
    nodes.pass(3_000);
    expect([ends, leader.maker.orders]).toEqual([[{ failure: "noRoom" }], []]);
    const again = ask(leader);
    nodes.pass(110);
    leader.maker.complete();
    nodes.pass(110);
    expect(again).toEqual([{ index: leader.host.raft.log.appliedIndex }]);
  });
});

describe("a follower that is too far behind", () => {
  /** The leader has compacted entries that the third node lacks. */
  function behind(): { nodes: FakeNodes; leader: FakeNode; late: FakeNode } {
    const { nodes, leader } = started();
    const late = nodes.nodes.find(({ host }) => host.raft.role !== "leader")!;
    nodes.isolate(late.self);
    for (let i = 0; i < 3; i++) takeOne(nodes, leader);
    run(nodes, leader, 3);
    expect(leader.host.raft.log.compacted.index).toBeGreaterThan(late.host.raft.log.lastIndex);
    return { nodes, leader, late };
  }

  test("receives the leader's snapshot in chunks, then the log, and reaches the same state", () => {
    const { nodes, leader, late } = behind();
    nodes.connect();
    nodes.pass(1_000);
    expect(late.news).toMatchObject([{ type: "installed" }]);
    expect(late.machine.digest()).toBe(leader.machine.digest());
    expect(late.host.raft.log.appliedIndex).toBe(leader.host.raft.log.appliedIndex);
    const content = [...leader.machine.snapshot()][0]?.length ?? 0;
    expect(content).toBeGreaterThan(2 * tiny.maxSnapshotWindowBytes);
    expect(leader.engine.statistics.snapshotBytesSent).toBeGreaterThan(2 * tiny.maxSnapshotWindowBytes);
    run(nodes, leader, 3);
    expect(late.machine.digest()).toBe(leader.machine.digest());
  });

  test("proposes its unsettled operations again", () => {
    const { nodes, late } = behind();
    const ends = late.submit("mine");
    nodes.connect();
    nodes.pass(1_000);
    expect(ends).toEqual(["did mine"]);
  });

  test("keeps its state during the transfer, and resumes after a disconnect", () => {
    const { nodes, leader, late } = behind();
    const before = late.machine.digest();
    nodes.connect();
    const sent = (): number => leader.engine.statistics.snapshotBytesSent;
    while (sent() <= tiny.maxSnapshotWindowBytes) {
      for (const node of nodes.nodes) node.tick();
      nodes.round();
    }
    nodes.isolate(late.self);
    nodes.settle();
    expect(late.machine.digest()).toBe(before);
    const sentBefore = sent();
    nodes.connect();
    nodes.pass(1_000);
    expect(late.machine.digest()).toBe(leader.machine.digest());
    // Durable chunks are not sent again.
    const { totalBytes } = leader.host.raft.log.snapshot!;
    expect(sent() - sentBefore).toBeLessThan(totalBytes);
  });

  // Rule D8.
  test("rejects a corrupted snapshot, and installs an intact copy later", () => {
    const { nodes, leader, late } = behind();
    const before = late.machine.digest();
    const name = leader.files.list().toSorted().at(-1) ?? "";
    const flip = (): void => {
      const at = leader.files.size(name) - 5;
      const [byte = 0] = leader.files.read(name, at, 1);
      leader.files.write(name, at, Uint8Array.of(byte ^ 1));
    };
    flip();
    nodes.connect();
    nodes.pass(400);
    expect(late.news.map(({ type }) => type)).toContain("refused");
    expect(late.machine.digest()).toBe(before);
    expect(late.failures).toEqual([]);
    flip();
    nodes.pass(5_000);
    expect(late.machine.digest()).toBe(leader.machine.digest());
  });

  test("reports a full disk and waits for room", () => {
    const { nodes, leader, late } = behind();
    late.files.roomBytes = 0;
    nodes.connect();
    nodes.pass(500);
    expect(late.news.map(({ type }) => type)).toContain("refused");
    expect(late.failures).toEqual([]);
    late.files.roomBytes = Number.POSITIVE_INFINITY;
    nodes.pass(5_000);
    expect(late.machine.digest()).toBe(leader.machine.digest());
  });
});

// Rule D12.
describe("a node whose disk is nearly full", () => {
  /** Fails builds until the backoff is 4 s. */
  function failing(): ReturnType<typeof started> {
    const { nodes, leader } = started({ ...tiny, snapshotEveryEntries: 1_000_000, maxSnapshotSlotMs: 20 });
    leader.machine.records = 1_000;
    run(nodes, leader, 1);
    leader.host.snapshots.reclaiming.want(1, true);
    for (let round = 0; round < 3; round++) {
      for (let i = 0; leader.maker.orders.length === 0 && i < 200; i++) nodes.pass(100);
      leader.maker.fail({ reason: "noRoom", message: "ENOSPC" });
    }
    nodes.pass(500);
    return { nodes, leader };
  }

  test.each([
    ["at once if most of it is gone", 10, 0],
    ["after the backoff otherwise", 900, 3_000],
  ])("retries a build that found no room with the present state, %s", (_, records, waitMs) => {
    const { nodes, leader } = failing();
    leader.machine.records = records;
    run(nodes, leader, 1);
    const purgeIndex = leader.host.raft.log.appliedIndex;
    nodes.pass(waitMs);
    expect(leader.maker.orders).toHaveLength(0);
    nodes.pass(1_500);
    expect(leader.maker.orders[0]?.order.point.index).toBeGreaterThan(purgeIndex);
  });
});

// Rule D12.
test("a snapshot file raises the reserve, but is no backlog for which other nodes refuse", () => {
  const { nodes, leader } = started();
  takeOne(nodes, leader);
  Object.assign(leader.machine, { pageFile: { usedBytes: 5_000 } });
  expect(leader.host.snapshots.checkpointSize).toMatchObject({ newPageBytes: 5_000, backlogBytes: 0 });
});
