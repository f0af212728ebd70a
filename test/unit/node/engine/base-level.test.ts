/** How a node treats a group, or a peer, below the base level (rule R7). */
import { describe, expect, test } from "bun:test";
import { controlCommands } from "../../../../src/core/control/commands.ts";
import { ControlMachine } from "../../../../src/core/control/control-machine.ts";
import {
  BASE_LEVEL,
  encodeFeatureLevel,
  FEATURE_LEVEL,
  FIRST_FEATURE_LEVEL,
} from "../../../../src/core/kernel/feature-level.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import type { Entry } from "../../../../src/core/raft/types.ts";
import { controlProtocol } from "../../../../src/node/engine/consensus/control-protocol.ts";
import { createGroup } from "../../../../src/node/engine/consensus/create-group.ts";
import { nodeLimits } from "../../../../src/node/limits.ts";
import { EchoMachine, FakeNode, FakeNodes, takeSnapshot } from "../../../support/engine/engine-fakes.ts";
import { LEVEL_0_2, LEVEL_0_6 } from "../../../support/levels.ts";

const GROUP = 1;
const EMPTY = new Uint8Array(0);

type Logged = Pick<Entry, "kind" | "payload">;

/** Leaves the entries in the node's log of `GROUP`, as an earlier release did before it was stopped. */
function leaveLog({ log }: FakeNode, logged: readonly Logged[]): void {
  const entries = logged.map((entry, i) => ({ ...entry, index: i + 1, term: 1, leaseTimeMs: 0 }));
  log.flush([{ type: "entries", group: GROUP, entries }], () => {});
  log.recovered.set(GROUP, {
    group: GROUP,
    hardState: { term: 1, vote: 0 },
    lastIndex: entries.length,
    termRuns: [{ firstIndex: 1, term: 1 }],
    leaseTimeMs: 0,
  });
}

describe("a group with an old log, while one member is missing", () => {
  /** Every second entry would be a snapshot point. */
  const pace = { ...limits, ...nodeLimits, snapshotEveryEntries: 2, maxSnapshotSlotMs: 20 };
  const oldLog: Logged[] = [
    { kind: "feature", payload: encodeFeatureLevel(LEVEL_0_6) },
    ...Array.from({ length: 4 }, () => ({ kind: "time" as const, payload: EMPTY })),
  ];

  /** Runs until node 1 has been elected and has replayed the log. */
  function replayed() {
    const nodes = new FakeNodes(3, Array(3).fill(FEATURE_LEVEL));
    nodes.isolate(3);
    const [host] = nodes.nodes.map((node) => {
      leaveLog(node, oldLog);
      const machine = Object.assign(new EchoMachine(), { featureLevel: FIRST_FEATURE_LEVEL });
      return node.addGroup(GROUP, [1, 2, 3], machine, pace);
    });
    nodes.pass(1_000);
    expect(host!.raft.role).toBe("leader");
    expect(host!.machine.featureLevel).toBe(LEVEL_0_6);
    return { nodes, leader: nodes.node(1), host: host! };
  }

  test("rises to the base level, and further only when the member is back", () => {
    const { nodes, host } = replayed();
    nodes.pass(5_000);
    expect(host.machine.featureLevel).toBe(BASE_LEVEL);
    nodes.connect();
    nodes.pass(2_000);
    expect(host.machine.featureLevel).toBe(FEATURE_LEVEL);
  });

  test("keeps its level without a majority of new nodes, because the missing member may hold it", () => {
    const nodes = new FakeNodes(3, [FEATURE_LEVEL, BASE_LEVEL, LEVEL_0_6]);
    nodes.isolate(3);
    for (const { machine } of nodes.nodes) machine.featureLevel = LEVEL_0_6;
    nodes.pass(6_000);
    expect(nodes.node(1).host.raft.role).toBe("leader");
    expect(nodes.node(1).machine.featureLevel).toBe(LEVEL_0_6);
  });

  test("logs the level before any command", () => {
    const { nodes, leader, host } = replayed();
    const ends = leader.submit("early", [], host);
    nodes.pass(3_000);
    expect(ends).toEqual(["did early"]);
    const kinds = leader.log.read(GROUP, oldLog.length + 1, host.raft.log.lastIndex).map(({ kind }) => kind);
    expect(kinds.slice(0, 3)).toEqual(["noop", "feature", "command"]);
  });

  test("takes its first snapshot after the level has risen", () => {
    const { nodes, leader, host } = replayed();
    expect(leader.maker.orders).toEqual([]);
    leader.submit("early", [], host);
    nodes.pass(4_000);
    expect(leader.maker.orders[0]?.order.point.index).toBeGreaterThan(oldLog.length + 1);
  });

  test("refuses a requested snapshot until then", () => {
    const { nodes, leader, host } = replayed();
    const failures: unknown[] = [];
    takeSnapshot(host, (failure) => failures.push(failure?.reason));
    nodes.pass(200);
    expect(failures).toEqual(["died"]);
    expect(leader.maker.orders).toEqual([]);
  });

  test("does not pause for a backup until then", () => {
    const { nodes, host } = replayed();
    expect(host.pauseWrites()).toBe(false);
    nodes.pass(2_000);
    expect(host.pauseWrites()).toBe(true);
  });
});

describe("an entry that its group's level cannot decode", () => {
  const garbage = Uint8Array.of(255, 255, 255);
  /** Release 0.4.0 introduced this command. */
  const laterCommand = controlCommands.encode({
    ingress: 1,
    sequence: 1,
    floor: 1,
    idempotencyKey: undefined,
    command: { type: "claimLedgerKey", key: "ab".repeat(32), incarnation: 1 },
  });

  /** Starts a single node whose log has a command with this payload, as entry 2. */
  function startedOn(level: number, payload: Uint8Array) {
    const nodes = new FakeNodes(1, [FEATURE_LEVEL]);
    const node = nodes.node(1);
    leaveLog(node, [
      { kind: "feature", payload: encodeFeatureLevel(level) },
      { kind: "command", payload },
    ]);
    const machine = new ControlMachine();
    const timing = { electionTimeoutMs: 300, heartbeatIntervalMs: 50 };
    const group = { group: GROUP, configuration: { voters: [1], learners: [] }, machine, journal: node.journal };
    const options = { ...timing, ...group, protocol: controlProtocol("node1") };
    node.engine.addGroup(createGroup(options, node.engine, node.log, { next: () => 0, identity: () => 9 }));
    nodes.pass(5_000);
    return { node, machine };
  }

  test("stops an old group, whose level is then not raised", () => {
    const { node } = startedOn(LEVEL_0_2, garbage);
    expect(node.stops).toEqual([{ reason: "unreadable", index: 2 }]);
    expect(node.log.read(GROUP, 3, Infinity).map(({ kind }) => kind)).toEqual(["noop"]);
  });

  test.each([
    ["it is a command of a later level", LEVEL_0_2, laterCommand],
    ["the group has reached the base level", BASE_LEVEL, garbage],
  ])("is skipped if %s", (_, level, payload) => {
    const { node, machine } = startedOn(level, payload);
    expect(node.stops).toEqual([]);
    expect(machine.undecodable).toBe(1);
    expect(machine.featureLevel).toBe(FEATURE_LEVEL);
  });
});

describe("a peer that announces less than the base level", () => {
  /** Node 1, whose control group is at `level`, after node 2 has announced its hold. */
  function besideHeldPeer(level: number): FakeNode {
    const node = new FakeNode(1, [1, 2, 3]);
    node.machine.featureLevel = level;
    node.receive(2, { type: "features", level: LEVEL_0_6 });
    return node;
  }

  function isAnswered(node: FakeNode, peer: number): boolean {
    node.receive(peer, { type: "readRequest", group: 0, id: 1 });
    node.turn();
    return node.network.take().some(({ to, message }) => to === peer && message.type === "readReply");
  }

  test("keeps this node out of the cluster until it is stopped", () => {
    const node = besideHeldPeer(LEVEL_0_6);
    expect([isAnswered(node, 2), isAnswered(node, 3)]).toEqual([false, false]);
    node.engine.onDisconnected(2);
    expect(isAnswered(node, 3)).toBe(true);
  });

  test("is answered if the base level is in this node's log, but not yet applied", () => {
    const node = new FakeNode(1, [1, 2, 3]);
    node.machine.featureLevel = FIRST_FEATURE_LEVEL;
    const payload = encodeFeatureLevel(BASE_LEVEL);
    node.host.raft.log.append({ index: 1, term: 1, leaseTimeMs: 0, kind: "feature", payload });
    node.receive(2, { type: "features", level: LEVEL_0_6 });
    expect(isAnswered(node, 2)).toBe(true);
    expect(node.heldBy).toEqual([]);
  });

  test("is reported once", () => {
    const node = besideHeldPeer(LEVEL_0_6);
    node.receive(2, { type: "features", level: LEVEL_0_6 });
    expect(node.heldBy).toEqual([{ peer: 2, level: LEVEL_0_6 }]);
  });

  test("is accepted again when it announces the base level", () => {
    const node = besideHeldPeer(LEVEL_0_6);
    node.receive(2, { type: "features", level: BASE_LEVEL });
    expect(isAnswered(node, 2)).toBe(true);
  });

  test("keeps this node from raising the level with the vote of a peer without a hold", () => {
    const nodes = new FakeNodes(3, [FEATURE_LEVEL, LEVEL_0_6, BASE_LEVEL]);
    for (const { machine } of nodes.nodes) machine.featureLevel = LEVEL_0_6;
    nodes.node(1).receive(2, { type: "features", level: LEVEL_0_6 });
    // Node 3 runs today's code too, so it must not hear of the hold.
    nodes.node(3).network.disconnected.add(2);
    nodes.node(2).network.disconnected.add(3);
    nodes.pass(5_000);
    expect(nodes.node(1).host.raft.log.lastIndex).toBe(0);
  });

  test("is answered if the cluster has already risen, so that it can catch up", () => {
    const node = besideHeldPeer(BASE_LEVEL);
    expect(isAnswered(node, 2)).toBe(true);
    expect(node.heldBy).toEqual([]);
  });
});
