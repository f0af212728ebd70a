import { afterEach, describe, expect, test } from "bun:test";
import { cli } from "../../support/cli/cli-context.ts";
import { fakeNode, requestLine } from "../../support/cli/fake-node.ts";

const servers: Bun.Server<undefined>[] = [];
const asked: string[] = [];

afterEach(async () => {
  asked.length = 0;
  await Promise.all(servers.splice(0).map((server) => server.stop(true)));
});

function node(answer: () => Response): string {
  const server = fakeNode(async (request) => {
    asked.push(await requestLine(request));
    return answer();
  });
  servers.push(server);
  return `http://127.0.0.1:${server.port}`;
}

describe("cluster transfer", () => {
  test("transfers to the named node, or to any, and prints the new leader", async () => {
    const url = node(() => Response.json({ status: "transferred", leader: "node 2", term: 8 }));
    const named = await cli(["cluster", "transfer", "node 2", "--url", url]);
    expect(named).toEqual({ code: 0, stdout: "node 2 is now the leader, in term 8\n", stderr: "" });
    const any = await cli(["cluster", "transfer", "--json"], { environment: { MUFAKAT_URL: url } });
    expect(JSON.parse(any.stdout)).toEqual({ status: "transferred", leader: "node 2", term: 8 });
    expect(asked).toEqual(['POST /cluster/transfer {"to":"node 2"}', "POST /cluster/transfer {}"]);
  });

  test("reports that the node is already the leader", async () => {
    const url = node(() => Response.json({ status: "unchanged", leader: "node2", term: 8 }));
    expect(await cli(["cluster", "transfer", "node2", "--url", url])).toMatchObject({
      code: 0,
      stdout: "node2 is already the leader\n",
    });
  });

  test("exits 1 with the node's message on a refusal", async () => {
    const detail = "The leader is not connected to the target node.";
    const url = node(() =>
      Response.json({ detail, error: { code: "transfer_refused", message: detail } }, { status: 409 }),
    );
    const refused = await cli(["cluster", "transfer", "node2", "--url", url]);
    expect(refused).toEqual({ code: 1, stdout: "", stderr: `mufakat: ${detail}\n` });
    const asJson = await cli(["cluster", "transfer", "--json", "--url", url]);
    expect({ ...asJson, stderr: JSON.parse(asJson.stderr) as unknown }).toEqual({
      code: 1,
      stdout: "",
      stderr: { error: { code: "transfer_refused", message: detail } },
    });
  });

  test("exits 69 if the server is unreachable or not a mufakat node", async () => {
    const url = node(() => new Response("hello"));
    const other = await cli(["cluster", "transfer", "--url", url]);
    expect([other.code, other.stderr]).toEqual([
      69,
      `mufakat: ${url} answered 200, but is not a compatible mufakat node.\n`,
    ]);
    await Promise.all(servers.splice(0).map((server) => server.stop(true)));
    const unreachable = await cli(["cluster", "transfer", "--url", url]);
    expect([unreachable.code, unreachable.stdout]).toEqual([69, ""]);
    expect(unreachable.stderr).toStartWith(`mufakat: ${url} does not answer: `);
  });

  test("accepts at most one node", async () => {
    expect((await cli(["cluster", "transfer", "node1", "node2"])).code).toBe(64);
  });
});
