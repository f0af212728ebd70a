import { describe, expect, test } from "bun:test";
import { controlProtocol } from "../../../../src/node/engine/consensus/control-protocol.ts";
import { ControlMachine } from "../../../../src/core/control/control-machine.ts";
import type { Configuration } from "../../../../src/core/raft/types.ts";
import { HostedGroups, shardDefinitions } from "../../../../src/node/server/plumbing/groups/hosted-groups.ts";
import { clusterId, firstConfiguration } from "../../../../src/node/server/plumbing/groups/membership.ts";
import { type FakeNode, FakeNodes } from "../../../support/engine/engine-fakes.ts";
import { servedMachine } from "../../../support/cluster/node-data.ts";

/** A lock machine substitutes for a shard's machine. */
const DEFINITION = { machine: new ControlMachine(), protocol: controlProtocol("node1") };

/** The groups of one node in a two-node cluster. Group 1 is a second lock group. */
function hosted(node: FakeNode): HostedGroups {
  const configuration = { voters: [1, 2], learners: [] };
  const definition = (group: number) => ({
    group,
    configuration,
    machine: servedMachine(),
    protocol: controlProtocol(`node${node.self}`),
  });
  const groups = new HostedGroups(definition(0), {
    engine: node.engine,
    journal: node.journal,
    suspectsFile: "suspects.json",
    electionTimeoutMs: 300,
    heartbeatIntervalMs: 50,
    random: { next: () => node.self / 10, identity: () => 100 * node.self },
  });
  groups.add(definition(1));
  return groups;
}

function cluster() {
  const nodes = new FakeNodes(2);
  const groups = nodes.nodes.map(hosted);
  nodes.pass(1_000);
  return { nodes, first: groups[0]!, second: groups[1]! };
}

test("stopping one group does not affect the status of the others", () => {
  const { first } = cluster();
  const stop = { reason: "poisoned", index: 9, deaths: 3, error: "ouch" } as const;
  // A stop belongs to the host, so a group that this node leaves and rejoins is not stopped.
  Object.defineProperty(first.all[1], "stopped", { value: stop });
  const told = first.stopped(1, stop);
  expect(told).toMatchObject({ group: 1, reason: "poisoned", index: 9 });
  expect(told.message).toContain("remove suspects.json");
  expect(first.sources().map(({ host, stopped }) => [host.group, stopped])).toEqual([
    [0, undefined],
    [1, told],
  ]);
});

test("outstanding requests are counted across all groups", () => {
  const { nodes, first } = cluster();
  expect(first.outstandingCount).toBe(0);
  for (const { ingress } of first.all) ingress.submit({ type: "keepalive", sessions: [] }, 0, {}, undefined);
  expect(first.outstandingCount).toBe(2);
  nodes.node(1).engine.wake();
  nodes.settle();
  expect(first.outstandingCount).toBe(0);
});

test("a stopping node transfers all its leaderships in parallel", async () => {
  const { nodes, first, second } = cluster();
  expect(first.all.map(({ raft }) => raft.role)).toEqual(["leader", "leader"]);
  const handedOver = first.handOver(() => true);
  nodes.settle();
  expect(second.all.map(({ raft }) => raft.role)).toEqual(["leader", "leader"]);
  await handedOver;
});

describe("the shards of a cluster", () => {
  const members = (count: number) =>
    firstConfiguration(new Map(["d", "b", "a", "c", "e"].slice(0, count).map((id) => [id, { host: "h", port: 1 }])));

  test.each([
    [1, [1]],
    [2, [1, 2]],
    [5, [1, 2, 3]],
  ])("with %i initial members start on the replicas %p", (count, voters) => {
    const define = (group: number, configuration: Configuration) => ({ ...DEFINITION, group, configuration });
    const shards = shardDefinitions(2, members(count), define);
    expect(shards.map(({ group, configuration }) => [group, configuration])).toEqual([
      [1, { voters, learners: [] }],
      [2, { voters, learners: [] }],
    ]);
  });

  test("have no replicas on a joining node until their logs provide them", () => {
    const define = (group: number, configuration: Configuration) => ({ ...DEFINITION, group, configuration });
    expect(shardDefinitions(1, { voters: [], learners: [] }, define)[0]?.configuration.voters).toEqual([]);
  });

  test("are part of the cluster id, so nodes with different shard settings reject each other", () => {
    const ids = [0, 1, 8].map((shards) => clusterId("orders", members(3), shards));
    expect(new Set(ids).size).toBe(3);
    // The id of a cluster without shards must not change.
    expect(ids[0]).toBe("bdc417f8d77480ab5f83273ba014fff1");
    const replicas = [undefined, 3, 5].map((each) => clusterId("orders", members(3), 8, each));
    expect([replicas[0] === ids[2], replicas[1] === ids[2], replicas[2] === ids[2]]).toEqual([true, true, false]);
  });
});
