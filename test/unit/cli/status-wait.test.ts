/** Commands that judge the members through node1, which does not hold the shard and is the only node that they reach. */
import { expect, spyOn, test } from "bun:test";
import * as pauses from "../../../src/cli/support/pause.ts";
import { RELAY_HEADER } from "../../../src/node/server/plumbing/outgoing/http-request.ts";
import { cli } from "../../support/cli/cli-context.ts";

const NODES = ["node1", "node2", "node3"];

function groupOf(group: number, voters: string[], own: string, index: number): object {
  const role = own === "node2" ? "leader" : "follower";
  const indexes = { commit_index: index, applied_index: index, snapshot_index: 0, compacted_index: 0 };
  const placement = { voters, in_sync: voters, ring_order: voters, replicas_wanted: voters.length };
  return { group, role: voters.includes(own) ? role : "none", leader: "node2", term: 7, ...indexes, ...placement };
}

function statusOf(own: string, shardIndex: number, address: string): object {
  const member = { role: "voter", address, peer_address: address, connected: true, disk: "ok", match_index: null };
  return {
    cluster_name: "mufakat",
    cluster_id: "c1",
    node_id: own,
    incarnation: "i1",
    version: "0.3.0",
    members: NODES.map((id, at) => ({ ...member, node_id: id, replica: at + 1, is_leader: id === "node2" })),
    groups: [groupOf(0, NODES, own, 42), groupOf(1, NODES.slice(1), own, shardIndex)],
    lease_time_ms: 0,
    as_of_index: 42,
  };
}

test.each([
  ["refuses a replica that is behind", [0, 900, 5], "shard 1 is not in sync on node3"],
  ["refuses a silent member", [0, 900], "node3 answers neither directly nor through node1"],
  ["ignores the index of a node without the shard", [999, 900, 900], ""],
])("--wait-for %s", async (_, shardIndexes, reason) => {
  let nowMs = performance.now();
  using _clock = spyOn(performance, "now").mockImplementation(() => nowMs);
  using _pause = spyOn(pauses, "pause").mockImplementation(async () => void (nowMs += 4_000));
  const fetch = ({ headers, url }: Request): Response => {
    const id = headers.get(RELAY_HEADER) ?? "node1";
    const index = shardIndexes[NODES.indexOf(id)];
    if (index === undefined) return new Response(null, { status: 503 });
    return Response.json(statusOf(id, index, new URL(url).host));
  };
  using server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch });
  expect(await cli(["status", "--wait-for", "3", "--timeout", "0", "--url", server.url.host])).toMatchObject({
    code: reason === "" ? 0 : 1,
    stderr: expect.stringContaining(reason),
  });
});

test("cluster replace --if-down does not take a member for up that is connected but silent", async () => {
  const methods = new Set<string>();
  const fetch = ({ headers, method, url }: Request): Response => {
    methods.add(method);
    if (headers.has(RELAY_HEADER)) return new Response(null, { status: 503 });
    return Response.json(statusOf("node1", 0, new URL(url).host));
  };
  using server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch });
  expect(await cli(["cluster", "replace", "node3", "--if-down", "--url", server.url.host])).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("node3 is still connected, but does not answer"),
  });
  expect([...methods]).toEqual(["GET"]);
});
