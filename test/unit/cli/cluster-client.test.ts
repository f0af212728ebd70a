import { afterEach, describe, expect, test } from "bun:test";
import { ApiError, type ErrorCode } from "../../../src/api/errors.ts";
import { callCluster, clusterClient } from "../../../src/cli/support/cluster/cluster-client.ts";
import type { Caller } from "../../../src/library/client/caller.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { fakeNode, type FakeView, requestLine } from "../../support/cli/fake-node.ts";
import { freePorts } from "../../support/free-ports.ts";

const servers: Bun.Server<undefined>[] = [];

afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => server.stop(true)));
});

interface FakeNode {
  readonly url: string;
  /** The requests received, in order, except those for /cluster. */
  readonly asked: string[];
  readonly stop: () => Promise<void>;
}

interface FakeOptions extends FakeView {
  readonly port?: number;
  readonly answer?: (request: Request) => Response;
}

function fake(nodeId: string, { port, answer, ...view }: FakeOptions = {}): FakeNode {
  const asked: string[] = [];
  const record = async (request: Request) => {
    asked.push(`${await requestLine(request)} ${request.headers.get("idempotency-key") ?? ""}`.trim());
    return answer?.(request) ?? Response.json({ session: nodeId });
  };
  const server = fakeNode(record, { nodeId, ...view }, port);
  servers.push(server);
  return { url: server.url.origin, asked, stop: () => server.stop(true) };
}

function refusal(code: ErrorCode): Response {
  const error = new ApiError(code);
  return Response.json(error.body(), { status: error.status });
}

const call = (client: Caller, retryMs = 0) =>
  callCluster(client, "sessions.close", { session: "x" }, { retryMs, idempotencyKey: "k" });

describe("the client of the commands", () => {
  test("says where to look when a leader is missing, which may be that of one shard", async () => {
    const client = clusterClient({ urls: [fake("node1", { answer: () => refusal("no_leader") }).url] });
    await expect(call(client)).rejects.toThrow('"mufakat status" shows');
  });

  test("stays with the node that answers", async () => {
    const [one, two] = [fake("node1"), fake("node2")];
    const client = clusterClient({ urls: [one.url, two.url] });
    for (let i = 0; i < 3; i++) expect((await call(client)).session).toBe("node1");
    expect(two.asked).toEqual([]);
  });

  test("fails over with the same idempotency key when a node is down or has no leader", async () => {
    const one = fake("node1");
    const two = fake("node2", { answer: () => refusal("no_leader") });
    const three = fake("node3");
    const client = clusterClient({ urls: [one.url, two.url, three.url] });
    await call(client);
    await one.stop();
    expect((await call(client)).session).toBe("node3");
    expect([two.asked, three.asked]).toEqual([["DELETE /session/x k"], ["DELETE /session/x k"]]);
    await call(client);
    expect(two.asked).toHaveLength(1);
  });

  test("finds other members at their default addresses", async () => {
    const [first = 0, second = 0] = freePorts(2);
    const members = { node1: first, node2: second };
    const one = fake("node1", { port: first, members });
    fake("node2", { port: second, members });
    const client = clusterClient({ urls: [one.url] });
    await call(client);
    await one.stop();
    expect((await call(client)).session).toBe("node2");
  });

  test("sends no request to another cluster's node at a member's default address", async () => {
    const [first = 0, second = 0] = freePorts(2);
    const one = fake("node1", { port: first, members: { node1: first, node2: second } });
    const stranger = fake("node2", { port: second, clusterId: "c2" });
    const client = clusterClient({ urls: [one.url] });
    await call(client);
    await one.stop();
    await expect(call(client)).rejects.toMatchObject({ code: "unreachable", exitCode: 69 });
    expect(stranger.asked).toEqual([]);
  });

  test("treats a refusal as final, and retries other failures until the deadline", async () => {
    let failures = 3;
    const one = fake("node1", {
      answer: () => (failures-- > 0 ? refusal("outcome_unknown") : refusal("lock_held")),
    });
    await expect(call(clusterClient({ urls: [one.url] }), 5_000)).rejects.toMatchObject({
      code: "lock_held",
      exitCode: 1,
    });
    expect(new Set(one.asked)).toEqual(new Set(["DELETE /session/x k"]));
    failures = 100;
    await expect(call(clusterClient({ urls: [one.url] }))).rejects.toThrow("answered 504");
  });

  test("reports a node's error in preference to a connection failure", async () => {
    const body = { detail: "x", error: { code: "no_leader", message: "No leader." } };
    const one = fake("node1", { answer: () => Response.json(body, { status: 503 }) });
    const gone = fake("node2");
    await gone.stop();
    for (const urls of [
      [one.url, gone.url],
      [gone.url, one.url],
    ]) {
      const failure = call(clusterClient({ urls }));
      await expect(failure).rejects.toThrow(`${one.url} answered 503: No leader.`);
      await expect(failure).rejects.toMatchObject({ code: "no_leader", exitCode: 69 });
    }
  });

  test("names its version, and sends no request id", async () => {
    const one = fake("node1", { answer: ({ headers }) => Response.json({ id: headers.get("user-agent") }) });
    const { stdout } = await cli(["queue", "publish", "q", "1", "--dedupe-id", "d", "--url", one.url]);
    expect(stdout).toStartWith("mufakat/");
    expect(one.asked).toEqual(["GET /queue/q/stats", "POST /queue/q?dedupe_id=d&echo=false 1"]);
  });

  test.each([["queue schedule ls q --json"], ["ledger tail --from 1"], ["ledger tail --from 1 --json"]])(
    "keeps large numbers exact in %s",
    async (command) => {
      const large = "12345678901234567890";
      const reply = `{"schedules":[{"data":${large}}],"entries":[{"time_ms":0,"operation":{"id":${large}}}]}`;
      const one = fake("node1", { answer: () => new Response(reply) });
      expect((await cli([...command.split(" "), "--url", one.url])).stdout).toContain(large);
    },
  );
});
