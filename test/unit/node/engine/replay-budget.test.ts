import { describe, expect, test } from "bun:test";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { nodeLimits } from "../../../../src/node/limits.ts";
import { EchoMachine, type FakeNode, FakeNodes, takeSnapshot } from "../../../support/engine/engine-fakes.ts";

const BUDGET = 10_000;
const CHANGES_PER_ENTRY = 100;
const pace = {
  ...limits,
  ...nodeLimits,
  maxTrailingEntries: 0,
  snapshotEveryEntries: 1_000_000,
  maxSnapshotSlotMs: 20,
  maxReplayWork: BUDGET,
  maxHeldSegments: 4,
};

function started(maxTrailingEntries = 0) {
  const nodes = new FakeNodes(3, [], { ...pace, maxTrailingEntries });
  nodes.pass(2_000);
  for (const { machine } of nodes.nodes) machine.onApply = () => void (machine.changes += CHANGES_PER_ENTRY);
  const leader = nodes.nodes.find(({ host }) => host.raft.role === "leader")!;
  const [follower, other] = nodes.nodes.filter((node) => node !== leader) as [FakeNode, FakeNode];
  return { nodes, leader, follower, other };
}

/** Keeps one write under way at each writer, and lets the builders finish their snapshots at once. */
function write(
  nodes: FakeNodes,
  writers: readonly FakeNode[],
  builders: readonly FakeNode[],
  forMs: number,
  hostOf = (node: FakeNode) => node.host,
): string[][] {
  const ends = writers.map((): string[] => []);
  const sent = writers.map(() => 0);
  for (let ms = 0; ms < forMs; ms += 10) {
    for (const [at, writer] of writers.entries())
      if (ends[at]!.length === sent[at]) writer.submit(`${sent[at]!++}`, ends[at], hostOf(writer));
    nodes.pass(10);
    for (const { maker } of builders) while (maker.orders.length > 0) maker.complete();
  }
  return ends;
}

const replayed = ({ host: { raft } }: FakeNode) =>
  (raft.log.lastIndex - (raft.log.snapshot?.index ?? 0)) * CHANGES_PER_ENTRY;
const taken = ({ news }: FakeNode) => news.flatMap((each) => (each.type === "taken" ? each.snapshot.index : []));

// Rule D11.
describe("the replay budget", () => {
  test("makes all replicas take a snapshot of the same entry after a budget of work, and pauses no writer", () => {
    const { nodes, leader, follower } = started();
    write(nodes, [follower], nodes.nodes, 6_000);
    expect(taken(leader).length).toBeWithin(3, 7);
    for (const node of nodes.nodes) {
      expect(taken(node).slice(0, 3)).toEqual(taken(leader).slice(0, 3));
      expect(replayed(node)).toBeLessThan(2 * BUDGET);
      expect(node.engine.statistics.writePauseMs).toBe(0);
    }
  });

  test("slows the writers of all nodes alike while the snapshots of a majority take long, and fails none", () => {
    const { nodes, leader, follower, other } = started();
    const ends = write(nodes, [leader, other], [leader], 15_000);
    expect(ends.flat().filter((end) => !end.startsWith("did"))).toEqual([]);
    expect(Math.abs(ends[0]!.length - ends[1]!.length)).toBeLessThan(20);
    // Unpaused, they would have written thirty budgets.
    expect(replayed(follower)).toBeLessThan(6 * BUDGET);

    write(nodes, [], nodes.nodes, 3_000);
    expect(write(nodes, [other], nodes.nodes, 1_000)[0]!.length).toBeGreaterThan(40);
  });

  test("lets renewals and releases pass during a pause (rule R9)", () => {
    const { nodes, leader, follower } = started();
    follower.receive(leader.self, { type: "writePause", group: 0, pauseMs: 1_000 });
    follower.turn();
    const ends = follower.submit("ordinary");
    follower.host.ingress.submit("renewal", follower.nowMs, { reserved: true }, () => ends.push("renewed"));
    nodes.pass(500);
    expect(ends).toEqual(["renewed"]);
    nodes.pass(600);
    expect(ends).toEqual(["renewed", "did ordinary"]);
  });

  test("stops waiting for a replica whose builds fail", () => {
    const { nodes, leader, follower, other } = started();
    write(nodes, [leader], [leader, other], 14_000);
    follower.maker.fail({ reason: "noRoom", message: "ENOSPC" });
    write(nodes, [leader], [leader, other], 2_000);
    const { writePauseMs } = follower.engine.statistics;
    write(nodes, [leader], [leader, other], 3_000);
    expect([writePauseMs > 0, follower.engine.statistics.writePauseMs]).toEqual([true, writePauseMs]);
  });

  test("compacts a quiet group that keeps old segments of a follower's log", () => {
    const { nodes, follower } = started();
    write(nodes, [follower], nodes.nodes, 200);
    const { lastIndex } = follower.host.raft.log;
    for (const segments of [3, 4, 5]) {
      expect(follower.host.raft.log.compacted.index).toBe(0);
      Object.assign(follower.log, { heldSegments: () => segments });
      write(nodes, [], nodes.nodes, 3_000);
    }
    expect(follower.host.raft.log.compacted.index).toBeGreaterThan(lastIndex);
    expect(taken(follower)).toHaveLength(2);
  });

  test("compacts a quiet group whose last entries were dropped after the start", () => {
    const { nodes, follower } = started();
    write(nodes, [follower], nodes.nodes, 200);
    const { lastIndex } = follower.host.raft.log;
    // This replica started with 50 uncommitted entries, which the leader has replaced.
    Object.assign(follower.host.snapshots, { startIndex: lastIndex + 50 });
    for (const segments of [4, 5]) {
      Object.assign(follower.log, { heldSegments: () => segments });
      write(nodes, [], nodes.nodes, 3_000);
    }
    expect(follower.host.raft.log.compacted.index).toBeGreaterThan(lastIndex);
  });

  test("leaves out the work of a shard that has no majority", () => {
    const { nodes, leader, follower } = started();
    const shards = nodes.addGroup(1, [1, 2, 3]);
    nodes.pass(3_000);
    for (const shard of shards) shard.receive = () => {};
    for (const { machine } of shards) Object.assign(machine, { changes: 3 * nodeLimits.maxReplayWork });
    nodes.pass(3_000);
    expect(write(nodes, [leader], nodes.nodes, 6_000)[0]!.length).toBeGreaterThan(500);
    expect(taken(follower).length).toBeGreaterThan(3);
  });

  test("pauses no writer for a follower that applies what it has missed", () => {
    const { nodes, leader, follower, other } = started(100_000);
    nodes.isolate(follower.self);
    write(nodes, [leader], [leader, other], 5_000);
    nodes.connect();
    write(nodes, [leader], [leader, other], 1_000);
    expect(replayed(follower)).toBeGreaterThan(4 * BUDGET);
    expect(follower.engine.statistics.writePauseMs).toBe(0);
  });

  test("gets a point from a leader that has installed a backup's snapshot", () => {
    const { nodes, leader, follower, other } = started();
    nodes.isolate(follower.self);
    write(nodes, [leader], nodes.nodes, 3_500);
    write(nodes, [], nodes.nodes, 1_000);
    takeSnapshot(leader.host, () => {});
    write(nodes, [], nodes.nodes, 1_000);
    nodes.connect();
    write(nodes, [], nodes.nodes, 3_000);
    leader.transfer(follower.self);
    write(nodes, [], nodes.nodes, 3_000);
    expect([follower.host.raft.role, follower.engine.statistics.snapshotsInstalled]).toEqual(["leader", 1]);
    const before = taken(other).length;
    Object.assign(other.log, { heldSegments: () => 4 });
    write(nodes, [], nodes.nodes, 3_000);
    expect(taken(other)).toHaveLength(before + 1);
  });
});

function startedShard() {
  const { nodes } = started();
  const hosts = nodes.nodes.map((node) => {
    const machine = new EchoMachine();
    machine.onApply = () => void (machine.changes += CHANGES_PER_ENTRY);
    return node.addGroup(1, [1, 2, 3], machine, pace);
  });
  nodes.pass(5_000);
  const shardOf = ({ self }: FakeNode) => hosts[self - 1]!;
  const leader = nodes.nodes.find((node) => shardOf(node).raft.role === "leader")!;
  const [follower, other] = nodes.nodes.filter((node) => node !== leader) as [FakeNode, FakeNode];
  return { nodes, leader, follower, other, shardOf };
}

const paused = ({ nodes }: FakeNodes) =>
  nodes.filter(({ engine }) => engine.statistics.writePauseMs > 0).map(({ self }) => self);
const isDone = (end: string, at: number) => end === `did ${at}`;

describe("lagging snapshots", () => {
  test("of one follower delay no writer, even on that node, and its log stays bounded until it fetches a snapshot", () => {
    const { nodes, leader, follower, other, shardOf } = startedShard();
    const ends = write(nodes, [leader, follower], [leader, other], 12_000, shardOf);
    for (const each of ends) expect(each.filter(isDone).length).toBeGreaterThan(1_150);
    expect(paused(nodes)).toEqual([]);
    expect(shardOf(follower).raft.log.lastIndex * CHANGES_PER_ENTRY).toBeLessThan(9 * BUDGET);
    expect(follower.news).toEqual([{ type: "suspended" }]);

    expect(write(nodes, [follower], nodes.nodes, 7_000, shardOf)[0]!.filter(isDone).length).toBeGreaterThan(650);
    nodes.pass(500);
    expect([follower.engine.statistics.snapshotsInstalled, shardOf(follower).isRelayed]).toEqual([1, false]);
    expect(shardOf(follower).machine.digest()).toBe(shardOf(leader).machine.digest());
  });

  test.each(["leader", "other"] as const)("keep no follower suspended when the %s node fails", (lost) => {
    const { nodes, follower, shardOf, ...sound } = startedShard();
    write(nodes, [sound.leader], [sound.leader, sound.other], 12_000, shardOf);
    expect(shardOf(follower).isRelayed).toBe(true);
    nodes.isolate(sound[lost].self);
    expect(write(nodes, [follower], [], 1_500, shardOf)[0]!.filter(isDone).length).toBeGreaterThan(10);
  });

  test("keep a follower's requests relayed under a new leader, until it has caught up", () => {
    const { nodes, leader, follower, other, shardOf } = startedShard();
    write(nodes, [leader], [leader, other], 12_000, shardOf);
    expect(shardOf(leader).raft.isInSync(follower.self)).toBe(false);
    for (const node of [leader, other]) shardOf(node).snapshotChunk = () => undefined;
    write(nodes, [leader], nodes.nodes, 3_000, shardOf);
    shardOf(leader).transferLeadership(other.self, leader.nowMs, () => {});
    nodes.pass(4_000);
    expect([shardOf(other).raft.role, shardOf(follower).isRelayed]).toEqual(["leader", true]);
    expect(write(nodes, [follower], nodes.nodes, 1_000, shardOf)[0]!.filter(isDone).length).toBeGreaterThan(90);
  });

  test("of a second replica slow the writers only as far as that one needs", () => {
    const { nodes, leader, other, shardOf } = startedShard();
    write(nodes, [leader], [leader, other], 4_500, shardOf);
    expect(write(nodes, [leader], [leader], 3_000, shardOf)[0]!.length).toBeGreaterThan(200);
  });

  test("of a majority slow the writers, and hurry the next builds", () => {
    const { nodes, leader, follower, other, shardOf } = startedShard();
    write(nodes, [leader], [leader], 15_000, shardOf);
    expect(paused(nodes)).toEqual([follower.self, other.self]);
    expect(shardOf(follower).raft.log.lastIndex * CHANGES_PER_ENTRY).toBeLessThan(6 * BUDGET);
    follower.maker.complete();
    nodes.pass(1_000);
    expect(follower.maker.orders[0]?.order.isUrgent).toBe(true);
  });

  test.each(["leader", "follower"] as const)(
    "of the control group's %s slow the writers only after eight budgets",
    (role) => {
      const { nodes, ...by } = started();
      const builders = nodes.nodes.filter((node) => node !== by[role]);
      write(nodes, [by.other], builders, 7_000);
      expect(paused(nodes)).toEqual([]);
      write(nodes, [by.other], builders, 15_000);
      expect(paused(nodes)).toEqual([by[role].self]);
      expect(replayed(by[role])).toBeLessThan(12 * BUDGET);
    },
  );
});

describe("a growing backlog", () => {
  /** Each entry adds ten messages of 1 kB, which stay in memory. */
  function filling(emptiedAt = Infinity) {
    const cluster = started();
    for (const { machine } of cluster.nodes.nodes) {
      machine.onApply = () => {
        machine.changes += CHANGES_PER_ENTRY;
        machine.records = ((machine.records ?? 0) + 10) % emptiedAt;
        machine.backlog = { messages: machine.records, bytes: 1_000 * machine.records };
      };
    }
    return cluster;
  }

  test("is written a few times in all, and gets a snapshot soon after the fill", () => {
    const { nodes, leader } = filling();
    write(nodes, [leader], nodes.nodes, 30_000);
    const entriesWritten = taken(leader).reduce((sum, index) => sum + index, 0);
    expect(entriesWritten / leader.host.raft.log.lastIndex).toBeWithin(1, 3);
    write(nodes, [], nodes.nodes, 12_000);
    expect(replayed(leader)).toBeLessThan(2 * BUDGET);
  });

  test("pauses no writer, however slow the builds are", () => {
    const { nodes, leader } = filling();
    write(nodes, [leader], [], 15_000);
    expect(paused(nodes)).toEqual([]);
  });

  test("counts only once if it is emptied and filled in turns", () => {
    const { nodes, leader } = filling(1_000);
    write(nodes, [leader], [], 20_000);
    expect(replayed(leader)).toBeLessThan(7 * BUDGET);
  });
});

// Rule D12.
test.each([
  ["pauses a shard's writers until a snapshot covers a log that outgrows it", 1, 100, true],
  ["does not pause them while the log fits", 1, 1_000_000, false],
  ["never pauses the locks", 0, 100, false],
])("a nearly full disk %s", (_, group, maxLogBytes, isPaused) => {
  const { nodes, leader, shardOf } = startedShard();
  const hostOf = (node: FakeNode) => (group === 0 ? node.host : shardOf(node));
  const { reclaiming } = hostOf(leader).snapshots;
  reclaiming.want(1, true);
  reclaiming.maxLogBytes = maxLogBytes;
  const [before = []] = write(nodes, [leader], [], 900, hostOf);
  expect([leader.engine.statistics.writePauseMs > 0, before.length < 40]).toEqual([isPaused, isPaused]);

  write(nodes, [], nodes.nodes, 5_000);
  const ends = leader.submit("next", [], hostOf(leader));
  nodes.pass(50);
  expect(ends).toEqual(["did next"]);
});

// Rule D12.
test("a nearly full disk does not pause a drain for the log that has filled it", () => {
  const { nodes, leader, shardOf } = startedShard();
  write(nodes, [leader], [], 900, shardOf);
  nodes.pass(200);
  const { reclaiming } = shardOf(leader).snapshots;
  reclaiming.want(1, true);
  reclaiming.maxLogBytes = 100;
  nodes.pass(500);
  const ends = leader.submit("next", [], shardOf(leader));
  nodes.pass(50);
  expect([ends, leader.engine.statistics.writePauseMs]).toEqual([["did next"], 0]);
});
