import { describe, expect, test } from "bun:test";
import type { MembershipResult } from "../../../src/node/engine/consensus/membership-change.ts";
import { appOver } from "../../support/http/app.ts";
import { groupStatus, ScriptedControlGroup } from "../../support/engine/scripted-control-group.ts";

async function send(group: ScriptedControlGroup, method: string, path: string) {
  const response = await appOver(group).app.request(path, { method });
  return { status: response.status, body: await response.json() };
}

function ending(type: MembershipResult["type"], replica = 2): ScriptedControlGroup {
  const group = new ScriptedControlGroup();
  group.changeEnd = () => ({ type, replica });
  return group;
}

const NEW = "/cluster/nodes?node_id=node4&peer_address=127.0.0.1:9004";

describe("POST /cluster/nodes", () => {
  test("adds a node and returns its replica id and the members", async () => {
    const group = new ScriptedControlGroup();
    const { status, body } = await send(group, "POST", `${NEW}&incarnation=77&cluster_id=c1&address=[::1]:8004`);
    expect([status, body]).toEqual([
      200,
      expect.objectContaining({ status: "added", node_id: "node4", replica: 4, next_replica: 4 }),
    ]);
    expect(body.members).toContainEqual({ node_id: "node2", replica: 2, peer_address: "127.0.0.1:9002" });
    expect(group.changes).toEqual([
      {
        type: "add",
        node: {
          nodeId: "node4",
          incarnation: 77,
          peerAddress: { host: "127.0.0.1", port: 9004 },
          clientAddress: { host: "::1", port: 8004 },
        },
      },
    ]);
  });

  test("replaces a node by removing it first, and lets it keep its addresses", async () => {
    const group = new ScriptedControlGroup();
    const { body } = await send(group, "POST", "/cluster/nodes?node_id=node3&replace=true");
    expect(body).toMatchObject({ status: "replaced", node_id: "node3", replica: 4 });
    expect(group.changes).toMatchObject([
      { type: "remove", replica: 3 },
      { type: "add", node: { nodeId: "node3", incarnation: 0, peerAddress: { host: "127.0.0.1", port: 9003 } } },
    ]);
  });

  test("completes a replace if the new node joins first", async () => {
    const group = new ScriptedControlGroup();
    group.changeEnd = ({ type }) => (type === "add" ? { type: "exists", replica: 4 } : { type: "done", replica: 3 });
    const { status, body } = await send(group, "POST", "/cluster/nodes?node_id=node3&replace=true");
    expect([status, body.status, body.replica]).toEqual([200, "replaced", 4]);
  });

  test("treats a repeated replace as one", async () => {
    const group = new ScriptedControlGroup();
    const [first, second, third] = group.nodeStatus.members;
    group.nodeStatus = {
      ...group.nodeStatus,
      members: [first!, second!, { ...third!, role: "learner", expected: true }],
    };
    group.changeEnd = () => ({ type: "done", replica: 3 });
    const { body } = await send(group, "POST", "/cluster/nodes?node_id=node3&replace=true");
    expect(body).toMatchObject({ status: "replaced", node_id: "node3", replica: 3 });
    expect(group.changes.map(({ type }) => type)).toEqual(["add"]);
    await send(group, "POST", "/cluster/nodes?node_id=node3&replace=true&peer_address=127.0.0.1:9100");
    expect(group.changes.map(({ type }) => type)).toEqual(["add", "remove", "add"]);
  });

  test("replaces an already removed node if its address is given", async () => {
    const group = new ScriptedControlGroup();
    const { status, body } = await send(group, "POST", "/cluster/nodes?node_id=node4&replace=true");
    expect([status, body.error.code]).toEqual([404, "unknown_node"]);
    expect(body.error.message).toEndWith("if it was already removed, give its peer address.");
    expect((await send(group, "POST", `${NEW}&replace=true`)).body).toMatchObject({ status: "replaced", replica: 4 });
    expect(group.changes.map(({ type }) => type)).toEqual(["add"]);
  });

  test.each([
    ["/cluster/nodes?node_id=node4", "peer_address"],
    ["/cluster/nodes?node_id=node4&peer_address=[::]:9001", "peer_address"],
    ["/cluster/nodes?node_id=node4&peer_address=127.0.0.1:0", "peer_address"],
    ["/cluster/nodes?node_id=node4&peer_address=127.0.0.1:9002", "is the address of node2"],
    ["/cluster/nodes?node_id=-&peer_address=127.0.0.1:9004", "node_id"],
  ])("refuses %s", async (path, what) => {
    const group = new ScriptedControlGroup();
    const { status, body } = await send(group, "POST", path);
    expect([status, body.error.code, group.changes]).toEqual([400, "bad_request", []]);
    expect(body.error.message).toContain(what);
  });

  test("rejects a request for another cluster", async () => {
    const group = new ScriptedControlGroup();
    const { status, body } = await send(group, "POST", `${NEW}&cluster_id=c2`);
    expect([status, body.error.code, group.changes]).toEqual([409, "wrong_cluster", []]);
  });

  test.each<[MembershipResult["type"], number, string]>([
    ["exists", 409, "node_exists"],
    ["tooMany", 429, "limit"],
    ["busy", 503, "change_under_way"],
    ["notLeader", 503, "no_leader"],
    ["timedOut", 504, "outcome_unknown"],
  ])("maps the outcome %s to %i %s", async (end, status, code) => {
    const reply = await send(ending(end), "POST", NEW);
    expect([reply.status, reply.body.error.code]).toEqual([status, code]);
  });
});

describe("DELETE /cluster/nodes/:id", () => {
  test("removes the node", async () => {
    const group = new ScriptedControlGroup();
    const { status, body } = await send(group, "DELETE", "/cluster/nodes/node3");
    expect([status, body]).toEqual([200, { status: "removed", node_id: "node3", replica: 3 }]);
    expect(group.changes).toEqual([{ type: "remove", replica: 3 }]);
  });

  test.each<[MembershipResult["type"], number, string]>([
    ["lastVoter", 409, "last_voter"],
    ["quorum", 503, "quorum_at_risk"],
  ])("maps the outcome %s to %i %s", async (end, status, code) => {
    const reply = await send(ending(end), "DELETE", "/cluster/nodes/node2");
    expect([reply.status, reply.body.error.code]).toEqual([status, code]);
  });

  test("rejects an unknown node and lists the members", async () => {
    const { status, body } = await send(new ScriptedControlGroup(), "DELETE", "/cluster/nodes/node9");
    expect([status, body.error.code, body.error.details]).toEqual([
      404,
      "unknown_node",
      { nodes: ["node1", "node2", "node3"] },
    ]);
  });
});

describe("a removal that has to wait", () => {
  const waiting = async (change: (group: ScriptedControlGroup) => void): Promise<string> => {
    const group = ending("busy", 0);
    change(group);
    const { status, body } = await send(group, "DELETE", "/cluster/nodes/node2");
    expect([status, body.error.code]).toEqual([503, "change_under_way"]);
    return body.error.message;
  };

  test("names the shards that are being copied or have no leader", async () => {
    const led = groupStatus(1);
    expect(await waiting((group) => (group.shards = [led, groupStatus(2)]))).toBe(
      "node2 cannot leave yet: other nodes are still copying queue shard 1, 2. Try again until it is done.",
    );
    const leaderless = { ...groupStatus(2), leader: undefined, inSync: undefined };
    expect(await waiting((group) => (group.shards = [led, leaderless]))).toContain(
      "queue shard 2 has no leader. Start the nodes that are down",
    );
  });

  test("names the node that is down, if a shard is moving to it", async () => {
    const target = { order: ["node1", "node3"], leader: "node1", offers: [] };
    const moving = { ...groupStatus(2), voters: ["node1", "node2"], target };
    const message = await waiting((group) => {
      const members = group.nodeStatus.members.map((member) => ({ ...member, connected: member.nodeId !== "node3" }));
      group.nodeStatus = { ...group.nodeStatus, members };
      group.shards = [groupStatus(1), moving];
    });
    expect(message).toBe(
      "node2 cannot leave yet: queue shard 2 must move to node3, which is down. Start it, or remove it first; then try again.",
    );
  });

  test("names the lost shard of which the node has a remaining replica", async () => {
    const remnants = [{ node: "node2", lastIndex: 9, lastTerm: 3, isDamaged: false }];
    const shard = { ...groupStatus(4), leader: undefined, inSync: undefined, remnants };
    expect(await waiting((group) => (group.shards = [shard]))).toContain("`mufakat cluster recover 4`");
  });

  test("names the learner that it waits for", async () => {
    const message = await waiting((group) => {
      const members = group.nodeStatus.members.map((member) =>
        member.nodeId === "node3" ? { ...member, role: "learner" as const } : member,
      );
      group.nodeStatus = { ...group.nodeStatus, members };
    });
    expect(message).toBe(
      "node2 cannot leave yet: node3 does not vote yet. Start it, or remove it first; then try again.",
    );
  });
});

describe("POST /cluster/shards/:shard/recover", () => {
  const lost = (type: MembershipResult["type"]): ScriptedControlGroup => {
    const group = ending(type, 3);
    group.shards = [groupStatus(1), { ...groupStatus(2), generation: 4 }];
    return group;
  };

  test("accepts the loss of the given shard once", async () => {
    const group = lost("done");
    const { status, body } = await send(group, "POST", "/cluster/shards/2/recover?accept_loss=true");
    expect([status, body]).toEqual([200, { status: "recovered", shard: 2, node_id: "node3" }]);
    expect(group.changes).toEqual([{ type: "acceptLoss", group: 2, generation: 5 }]);
  });

  test("requires accept_loss and an existing shard", async () => {
    const group = lost("done");
    for (const path of ["2/recover", "2/recover?accept_loss=false", "3/recover?accept_loss=true", "0/recover"]) {
      expect((await send(group, "POST", `/cluster/shards/${path}`)).status).toBe(400);
    }
    expect(group.changes).toEqual([]);
  });

  test.each<[MembershipResult["type"], string]>([
    ["notLost", "Shard 2 is not lost: node2 leads it."],
    ["unreached", "node3 is unreachable and may have more of shard 2 than the other nodes"],
  ])("explains the outcome %s", async (end, sentence) => {
    const { status, body } = await send(lost(end), "POST", "/cluster/shards/2/recover?accept_loss=true");
    expect([status, body.error.code]).toEqual([409, "loss_not_accepted"]);
    expect(body.error.message).toContain(sentence);
  });
});
