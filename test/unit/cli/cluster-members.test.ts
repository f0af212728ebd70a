import { afterEach, describe, expect, test } from "bun:test";
import { cli } from "../../support/cli/cli-context.ts";
import { fakeNode, requestLine } from "../../support/cli/fake-node.ts";

const servers: Bun.Server<undefined>[] = [];
const asked: string[] = [];

afterEach(async () => {
  asked.length = 0;
  await Promise.all(servers.splice(0).map((server) => server.stop(true)));
});

function node(body: object, status = 200): string {
  const server = fakeNode(async (request) => {
    if (request.url.endsWith("/pbft/status")) return new Response("no ledger", { status: 404 });
    asked.push(await requestLine(request));
    return Response.json(body, { status });
  });
  servers.push(server);
  return `http://127.0.0.1:${server.port}`;
}

const ADDED = { status: "added", node_id: "node4", replica: 4, next_replica: 5, members: [] };

describe("cluster add, remove and replace", () => {
  test("contact one node and print the next step", async () => {
    const url = node(ADDED);
    const added = await cli(["cluster", "add", "node4", "10.0.0.4:9001", "--url", url]);
    expect(added).toMatchObject({ code: 0, stdout: expect.stringContaining(`start it with --join ${url}`) });
    await cli(["cluster", "replace", "node4", "--url", url]);
    await cli(["cluster", "replace", "node4", "--at", "10.0.0.9:9001", "--url", url]);
    const asJson = await cli(["cluster", "add", "node4", "10.0.0.4:9001", "--json", "--url", url]);
    expect(JSON.parse(asJson.stdout)).toEqual(ADDED);
    expect(asked.slice(0, 3)).toEqual([
      'POST /cluster/nodes {"node_id":"node4","peer_address":"10.0.0.4:9001"}',
      'POST /cluster/nodes {"node_id":"node4","replace":true}',
      'POST /cluster/nodes {"node_id":"node4","replace":true,"peer_address":"10.0.0.9:9001"}',
    ]);
  });

  test("remove a node", async () => {
    const url = node({ status: "removed", node_id: "node4", replica: 4 });
    const removed = await cli(["cluster", "remove", "node4", "--url", url]);
    expect([removed.code, removed.stdout, asked]).toEqual([0, "node4 was removed\n", ["DELETE /cluster/nodes/node4"]]);
  });

  test("repeat a removal with --wait until the node has handed over its queues", async () => {
    let attempts = 0;
    const server = fakeNode(async (request) => {
      if (!(await requestLine(request)).startsWith("DELETE")) return new Response("no ledger", { status: 404 });
      if (++attempts > 1) return Response.json({ status: "removed", node_id: "node4", replica: 4 });
      return Response.json({ error: { code: "change_under_way", message: "Still copying." } }, { status: 409 });
    });
    servers.push(server);
    const removed = await cli(["cluster", "remove", "node4", "--wait", "--url", `http://127.0.0.1:${server.port}`]);
    expect(removed).toEqual({
      code: 0,
      stdout: "node4 was removed\n",
      // The fake node's status is too incomplete for the check of the validators.
      stderr: expect.stringMatching(/^mufakat: still trying: Still copying\.\nwarning: Could not check whether .*\n$/),
    });
  });

  test.each([
    [1, 0, 2],
    [Infinity, 1, 5],
  ])("after %p refusals by a node that has stalled, exit with %d after %d attempts", async (refusals, code, wanted) => {
    let attempts = 0;
    const server = fakeNode(async (request) => {
      if (!(await requestLine(request)).startsWith("DELETE")) return new Response("no ledger", { status: 404 });
      if (++attempts > refusals) return Response.json({ status: "removed", node_id: "node4", replica: 4 });
      const error = { code: "no_leader", message: "Paused.", details: { reason: "late" } };
      return Response.json({ error }, { status: 503 });
    });
    servers.push(server);
    const removed = await cli(["cluster", "remove", "node4", "--url", `http://127.0.0.1:${server.port}`]);
    expect([removed.code, attempts]).toEqual([code, wanted]);
  });

  test.each([
    ["change_under_way", 409],
    ["no_leader", 503],
    ["outcome_unknown", 504],
  ])("do not repeat a change after %s", async (code, status) => {
    const url = node({ error: { code, message: "Not now." } }, status);
    const failed = await cli(["cluster", "remove", "node4", "--json", "--url", url]);
    expect([failed.code, JSON.parse(failed.stderr), asked.length]).toEqual([
      1,
      { error: { code, message: "Not now." } },
      1,
    ]);
  });

  test("recover a shard only with --accept-loss", async () => {
    const url = node({ status: "recovered", shard: 4, node_id: "node1" });
    const { code, stdout } = await cli(["cluster", "recover", "4", "--accept-loss", "--url", url]);
    expect([code, stdout]).toEqual([0, "shard 4 was recovered from node1 and is being copied to other nodes\n"]);
    expect(asked).toEqual(['POST /cluster/shards/4/recover {"accept_loss":true}']);
    asked.length = 0;
    expect((await cli(["cluster", "recover", "4", "--url", url])).code).not.toBe(0);
    expect(asked).toEqual([]);
    expect(await cli(["cluster", "recover", "four", "--url", url])).toMatchObject({
      code: 64,
      stderr: expect.stringContaining('"four" is not a shard number'),
    });
  });

  test("exit 1 with the node's message on a refusal, and 69 if the node is unreachable", async () => {
    const message = "The last node cannot be removed.";
    const url = node({ detail: message, error: { code: "last_voter", message } }, 409);
    expect(await cli(["cluster", "remove", "node1", "--url", url])).toEqual({
      code: 1,
      stdout: "",
      stderr: `mufakat: ${message}\n`,
    });
    expect(await cli(["cluster", "remove", "node1", "--url", "http://127.0.0.1:1"])).toMatchObject({ code: 69 });
  });
});
