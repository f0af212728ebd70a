import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { shardOf } from "../../../src/core/ring/shard-of.ts";
import { cli } from "../../support/cli/cli-context.ts";

const common = { term: 3, commit_index: 4, applied_index: 4, snapshot_index: 0, compacted_index: 0 };
const shard = (group: number, preferred: string) => ({
  group,
  role: "follower",
  leader: "node2",
  ...common,
  voters: ["node1", "node2"],
  learners: ["node3"],
  preferred_leader: preferred,
  ring_order: ["node1", "node2", "node3"],
});

let server: Bun.Server<undefined>;
let url = "";
let shards: object[] = [];
let members: object[] = [];

beforeAll(() => {
  const control = { group: 0, role: "leader", leader: "node1", ...common };
  const about = { cluster_name: "m", cluster_id: "c", node_id: "node1", incarnation: "i", version: "0" };
  server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: () => Response.json({ ...about, members, groups: [control, ...shards], lease_time_ms: 0, as_of_index: 1 }),
  });
  url = `http://127.0.0.1:${server.port}`;
});
afterAll(() => server.stop(true));

describe("ring show", () => {
  test("shows each shard's leader and preferred leader, with the reason", async () => {
    shards = [shard(1, "node1"), shard(2, "node2")];
    const { stdout, code } = await cli(["ring", "show", "--url", url]);
    expect(code).toBe(0);
    expect(stdout).toContain("node1 is first in the ring");
    expect(stdout).toContain("node2 is first in the ring after node1 (leader quota reached)");
    expect(stdout).toContain("node1 node2 node3 (learner)");
  });

  test("shows skipped nodes and the target of a moving shard", async () => {
    const offers = [
      ["node4", "full"],
      ["node1", "taken"],
      ["node5", "kept"],
      ["node3", "taken"],
      ["node2", "taken"],
    ];
    const ring_offers = offers.map(([node, verdict]) => ({ node, verdict }));
    shards = [{ ...shard(1, "node1"), ring_offers }];
    const { stdout } = await cli(["ring", "show", "--url", url]);
    const why = "not node4: replica quota reached; not node5: needed by a later shard; moves to node1 node2 node3";
    expect(stdout).toContain(why);
  });

  test("shows a queue's shard", async () => {
    shards = [shard(1, "node1"), shard(2, "node2")];
    const { stdout } = await cli(["ring", "show", "orders", "--url", url]);
    expect(stdout).toStartWith(`orders is in shard ${1 + shardOf("orders", 2)} of 2, by the hash of its name\n`);
    const asJson = JSON.parse((await cli(["ring", "show", "orders", "--json", "--url", url])).stdout) as object;
    expect(asJson).toMatchObject({ queue: "orders", shards: [{ shard: 1 + shardOf("orders", 2), leader: "node2" }] });
  });

  test("fails for a queue stored in Redis", async () => {
    const redis = { replica: 1, role: "voter", peer_address: "a:1", address: null, connected: true, is_leader: true };
    members = [{ node_id: "node1", ...redis, queue_store: "redis.example:6379", disk: "ok", match_index: 1 }];
    const { code, stdout, stderr } = await cli(["ring", "show", "orders", "--url", url]);
    members = [];
    expect([code, stdout]).toEqual([1, ""]);
    expect(stderr).toContain("orders has no shard: this cluster keeps its queues in redis.example:6379.");
  });

  test("fails if the cluster has no shards", async () => {
    shards = [];
    const { stderr, code } = await cli(["ring", "show", "--url", url]);
    expect(code).toBe(1);
    expect(stderr).toContain("the cluster has no shards");
  });

  test("rejects an invalid queue name without a request", async () => {
    const { stderr, code } = await cli(["ring", "show", "", "--url", "http://127.0.0.1:1"]);
    expect([code, stderr]).toEqual([64, expect.stringContaining("the name of a queue ")]);
  });
});
