import { describe, expect, test } from "bun:test";
import { LEVEL_0_5 } from "../../../../src/core/kernel/feature-level.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { nodeLimits } from "../../../../src/node/limits.ts";
import { type FakeNode, FakeNodes } from "../../../support/engine/engine-fakes.ts";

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

function started(level = LEVEL_0_5, maxTrailingEntries = 0) {
  const nodes = new FakeNodes(3, [LEVEL_0_5, LEVEL_0_5, LEVEL_0_5], { ...pace, maxTrailingEntries });
  const held = { hold: level, controlLevel: () => level, isFirstLevelDue: () => false, wallMs: () => 0 };
  if (level < LEVEL_0_5) for (const { engine } of nodes.nodes) engine.features.policy = held;
  nodes.pass(2_000);
  for (const { machine } of nodes.nodes) machine.onApply = () => void (machine.changes += CHANGES_PER_ENTRY);
  const leader = nodes.nodes.find(({ host }) => host.raft.role === "leader")!;
  const [follower, other] = nodes.nodes.filter((node) => node !== leader) as [FakeNode, FakeNode];
  expect(leader.machine.featureLevel).toBe(level);
  return { nodes, leader, follower, other };
}

/** Keeps one write under way at each writer, and lets the builders finish their snapshots at once. */
function write(
  nodes: FakeNodes,
  writers: readonly FakeNode[],
  builders: readonly FakeNode[],
  forMs: number,
): string[][] {
  const ends = writers.map((): string[] => []);
  const sent = writers.map(() => 0);
  for (let ms = 0; ms < forMs; ms += 10) {
    for (const [at, writer] of writers.entries())
      if (ends[at]!.length === sent[at]) writer.submit(`${sent[at]!++}`, ends[at]);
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

  test("slows the writers of all nodes alike while one replica's snapshot takes long, and fails none", () => {
    const { nodes, leader, follower, other } = started();
    const ends = write(nodes, [leader, other], [leader, other], 15_000);
    expect(ends.flat().filter((end) => !end.startsWith("did"))).toEqual([]);
    expect(Math.abs(ends[0]!.length - ends[1]!.length)).toBeLessThan(20);
    expect(follower.engine.statistics.writePauseMs).toBeGreaterThan(5_000);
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
    write(nodes, [leader], [leader, other], 8_000);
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
    const { nodes, leader, follower, other } = started(LEVEL_0_5, 100_000);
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
    leader.host.takeSnapshot(() => {});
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

  test("pauses no writer for the work that was done before the level rose, and takes a snapshot of it", () => {
    const { nodes, leader } = started(LEVEL_0_5 - 1);
    write(nodes, [leader], [], 8_000);
    expect(replayed(leader)).toBeGreaterThan(4 * BUDGET);
    for (const { engine } of nodes.nodes) {
      engine.features.policy = undefined;
      for (const { self } of nodes.nodes) engine.features.heard(self, LEVEL_0_5);
    }
    write(nodes, [leader], [], 500);
    expect(leader.machine.featureLevel).toBe(LEVEL_0_5);
    expect(nodes.nodes.map(({ engine }) => engine.statistics.writePauseMs)).toEqual([0, 0, 0]);
    write(nodes, [leader], nodes.nodes, 2_000);
    expect(replayed(leader)).toBeLessThan(2 * BUDGET);
  });

  test.each([13, 14])("sends and logs nothing new at level %i", (level) => {
    const { nodes, leader } = started(level);
    write(nodes, [leader], [], 6_000);
    expect(nodes.nodes.map(({ maker, engine }) => maker.orders.length + engine.statistics.writePauseMs)).toEqual([
      0, 0, 0,
    ]);
  });
});
