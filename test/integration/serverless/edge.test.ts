/** Tests the deploy/edge gateway in front of a real cluster, in this process. runtimes.test.ts runs it as a program. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { createGateway } from "../../../deploy/edge/gateway.ts";
import { ApiError, type ErrorBody } from "../../../src/api/errors.ts";
import { connect } from "../../../src/library/client/index.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { type Ask, send, token, expectGatewayWorks } from "../../support/runtimes/gateway-tour.ts";

let cluster: ProcessCluster;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ size: 3 });
  await cluster.featureLevelRaised();
}, 120_000);
afterAll(() => cluster[Symbol.asyncDispose]());

describe("the edge gateway", () => {
  test("forwards requests to the cluster", async () => {
    const gateway = createGateway({ nodes: cluster.ids.map((id) => cluster.url(id)), token, hosts: [] });
    await expectGatewayWorks((path, init) => gateway.request(path, init), "by-request");
  });

  test("reads a token and challenges a client as a node does", async () => {
    const gateway = createGateway({ nodes: [cluster.url("node1")], token: `${token}\n`, hosts: [] });
    const reply = async (authorization: string, path = "/locks") => {
      const { status, headers } = await gateway.request(path, { headers: { authorization } });
      return [status, headers.get("www-authenticate")?.replace('Bearer realm="mufakat"', "")];
    };
    for (const scheme of ["bearer", "BEARER  "]) expect(await reply(`${scheme} ${token}`)).toEqual([200, undefined]);
    for (const other of ["", `Basic ${token}`]) expect(await reply(other)).toEqual([401, ""]);
    for (const wrong of ["Bearer", "Bearer x"]) expect(await reply(wrong)).toEqual([401, ', error="invalid_token"']);
    expect(await reply(`Bearer ${token}`, "/tokens")).toEqual([403, ', error="insufficient_scope"']);
  });

  test("serves the client library, with request ids, subscriptions and cache fills", async () => {
    const gateway = createGateway({ nodes: cluster.ids.map((id) => cluster.url(id)), token, hosts: [] });
    await using server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: (request) => gateway.fetch(request) });
    await using stranger = connect(server.url, { discover: false });
    await expect(stranger.status()).rejects.toMatchObject({ code: "forbidden", status: 401 });

    await using client = connect(server.url, { token, discover: false });
    // This wait outlasts the silence after which the gateway probes the node.
    const waiting = client.call("queues.receiveBatch", { queue: "empty", wait: 2.5 });
    expect(await client.withLock("client", (lock) => lock.fencingToken)).toBeGreaterThan(0);
    expect(await client.cache("client").getOrLoad(() => 7)).toBe(7);
    expect(await client.cache("client").get()).toBe(7);
    const publish = () => client.call("queues.publish", { queue: "client", data: "a", request_id: "7:1:1" });
    expect((await publish()).id).toBe((await publish()).id);
    const queue = client.queue("client");
    await queue.publish("b");
    const seen: unknown[] = [];
    queue.work((data) => seen.push(data));
    await eventually(async () => (await queue.stats()).acked === 2, { what: "two acks" });
    expect(seen).toEqual(["a", "b"]);
    expect((await waiting).status).toBe("empty");
  });

  test("retries the request on the next node when a node does not answer", async () => {
    const [port = 0] = freePorts(1);
    const gateway = createGateway({ nodes: [`http://127.0.0.1:${port}`, cluster.url("node2")], token, hosts: [] });
    await expectGatewayWorks((path, init) => gateway.request(path, init), "by-next");
    const alone = createGateway({ nodes: [`http://127.0.0.1:${port}`], token, hosts: [] });
    const ask: Ask = (path, init) => alone.request(path, init);
    expect((await send(ask, "GET", "/locks"))[0]).toBe(503);
    expect((await send(ask, "POST", "/lock/x"))[0]).toBe(503);
  });

  test("reports an unknown outcome once a node has dropped the connection during a write", async () => {
    const heard: string[] = [];
    const refusing = Bun.serve({
      port: 0,
      hostname: "127.0.0.1",
      fetch: ({ url }) => {
        heard.push(new URL(url).pathname);
        return Response.json(new ApiError("no_leader").body(), { status: 503 });
      },
    });
    // This server drops the connection, so the gateway cannot tell whether the request was executed.
    const broken = Bun.listen({
      port: 0,
      hostname: "127.0.0.1",
      socket: { data: (socket) => socket.terminate() },
    });
    try {
      const nodes = [`http://127.0.0.1:${broken.port}`, `http://127.0.0.1:${refusing.port}`];
      const gateway = createGateway({ nodes, token, hosts: [] });
      for (const path of ["/queue/orders", "/pbft/request", "/cache/x"]) {
        const [status, said] = await send((to, init) => gateway.request(to, init), "POST", path, '{"data":1}');
        expect([path, status, (JSON.parse(said) as ErrorBody).error.code]).toEqual([path, 504, "outcome_unknown"]);
      }
      const subscribe = JSON.stringify({ subscription: 1, epoch: 1, credit: 1 });
      expect((await send((to, init) => gateway.request(to, init), "POST", "/queue/q/subscribe", subscribe))[0]).toBe(
        504,
      );
      // The gateway retries a request only if a key makes it idempotent.
      expect(heard).toEqual(["/queue/orders"]);
    } finally {
      broken.stop(true);
      await refusing.stop(true);
    }
  });
});
