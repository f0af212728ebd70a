/** Tests the deploy/edge gateway in front of a real cluster: in this process, under Bun and under Deno. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { createGateway } from "../../deploy/edge/gateway.ts";
import { ApiError, type ErrorBody } from "../../src/api/errors.ts";
import { connect } from "../../src/client/index.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-ports.ts";
import { cleanEnvironment, ProcessCluster } from "../support/cluster/process-cluster.ts";
import { projectRoot } from "../support/source-files.ts";

const token = "a secret of this test";
const main = join(projectRoot, "deploy/edge/main.ts");
let cluster: ProcessCluster;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ size: 3 });
  await cluster.featureLevelRaised();
}, 120_000);
afterAll(() => cluster[Symbol.asyncDispose]());

type Ask = (path: string, init?: RequestInit) => Response | Promise<Response>;

/** @returns the response's status and body */
async function send(ask: Ask, method: string, path: string, body?: string): Promise<[number, string]> {
  const headers = { authorization: `Bearer ${token}` };
  const response = await ask(path, { method, headers, ...(body === undefined ? {} : { body }) });
  return [response.status, await response.text()];
}

async function works(ask: Ask, name: string): Promise<void> {
  expect((await ask("/locks")).status).toBe(401);
  const [granted, grant] = await send(ask, "POST", `/lock/${name}?owner=a&ttl=60`);
  expect([granted, JSON.parse(grant)]).toEqual([200, expect.objectContaining({ status: "acquired", owner: "a" })]);
  const [refused, refusal] = await send(ask, "POST", `/v1/lock/${name}?owner=b&timeout=0`);
  expect([refused, (JSON.parse(refusal) as ErrorBody).error.code]).toEqual([423, "lock_held"]);

  // An integer that a JavaScript number cannot represent must survive the round trip.
  const data = '{"id":12345678901234567890}';
  expect((await send(ask, "POST", `/queue/${name}`, data))[0]).toBe(200);
  const [received, message] = await send(ask, "GET", `/queue/${name}?wait=10`);
  expect([received, message]).toEqual([200, expect.stringContaining(data)]);

  expect((await send(ask, "PUT", `/cache/${name}`, "as it is"))[0]).toBe(200);
  expect(await send(ask, "GET", `/cache/${name}`)).toEqual([200, "as it is"]);
  // The gateway must forward these headers so that the node can refuse partial and compressed values.
  for (const header of ["Content-Range", "Content-Encoding"]) {
    const headers = { authorization: `Bearer ${token}`, [header]: header === "Content-Range" ? "bytes 3-4/5" : "gzip" };
    expect((await ask(`/cache/${name}`, { method: "PUT", headers, body: "is" })).status).toBe(400);
  }

  expect((await send(ask, "POST", `/lock/${name}?ttl=none`))[0]).toBe(400);
  expect((await send(ask, "POST", "/cluster/transfer"))[0]).toBe(403);
}

describe("the edge gateway", () => {
  test("forwards requests to the cluster", async () => {
    const gateway = createGateway({ nodes: cluster.ids.map((id) => cluster.url(id)), token, hosts: [] });
    await works((path, init) => gateway.request(path, init), "by-request");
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
    await works((path, init) => gateway.request(path, init), "by-next");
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

  test.each([
    ["Bun", (port: number) => [process.execPath, "--port", String(port), main]],
    [
      "Deno",
      (port: number) => [
        join(projectRoot, "node_modules/.bin/deno"),
        "serve",
        "--port",
        String(port),
        "-NER",
        "--cached-only",
        main,
      ],
    ],
  ])(
    "serves under %s",
    async (_, command) => {
      const [port = 0] = freePorts(1);
      const nodes = cluster.ids.map((id) => cluster.url(id)).join(",");
      const server = Bun.spawn(command(port), {
        cwd: projectRoot,
        env: { ...cleanEnvironment(), GATEWAY_NODES: nodes, GATEWAY_TOKEN: token },
        stdio: ["ignore", "pipe", "pipe"],
        detached: true,
      });
      // Signal the whole group: the launcher in Deno's package starts a child that would outlive it.
      const stop = () => process.kill(-server.pid, "SIGTERM");
      const output = Promise.all([new Response(server.stdout).text(), new Response(server.stderr).text()]);
      try {
        const ask: Ask = (path, init) => fetch(`http://127.0.0.1:${port}${path}`, { ...init, keepalive: false });
        const up = async () => (await ask("/")).status === 401;
        await eventually(up, { deadlineMs: 30_000, what: "a gateway that answers" }).catch(async (error: unknown) => {
          stop();
          throw new Error((await output).join("\n"), { cause: error });
        });
        await works(ask, `by-${port}`);
      } finally {
        stop();
        await server.exited;
      }
    },
    120_000,
  );
});
