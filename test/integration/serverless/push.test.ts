/** Push and rate limits on real nodes. Every endpoint is a server of this file. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { Webhook } from "standardwebhooks";
import { shardOf } from "../../../src/core/ring/shard-of.ts";
import { type Cluster, connect, type PushOptions } from "../../../src/library/client/index.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { defaultProgram, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { MockCollector } from "../../support/telemetry/mock-collector.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const secret = `whsec_${btoa("the only secret of this test")}`;
const stack = new AsyncDisposableStack();
const folder = stack.use(temporaryDirectory()).path;
let nodes: ProcessCluster;
let cluster: Cluster;

beforeAll(async () => {
  const subject = ["-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost"];
  await Bun.$`openssl req -x509 -newkey rsa:2048 -nodes -days 2 ${subject} -keyout ${folder}/key -out ${folder}/cert`.quiet();
  const flags = [
    "--push-to=http://127.0.0.1:*,https://localhost:*,https://127.0.0.1:*",
    `--otlp-endpoint=${stack.use(new MockCollector()).url}`,
  ];
  const environment = () => ({ NODE_EXTRA_CA_CERTS: join(folder, "cert") });
  nodes = stack.use(await ProcessCluster.start({ size: 3, tokens: "require", flags, environment }));
  await nodes.featureLevelRaised();
  cluster = stack.use(
    connect(
      nodes.ids.map((id) => nodes.url(id)),
      { token: nodes.adminToken },
    ),
  );
}, 120_000);
afterAll(() => stack.disposeAsync());

function serve(
  fetch: (request: Request, server: Bun.Server<undefined>) => Response | Promise<Response>,
  more: object = {},
) {
  const server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch, ...more });
  stack.defer(() => void server.stop(true));
  return server.port!;
}

async function pushOne(url: string, options: Partial<PushOptions> = {}) {
  const queue = cluster.queue(crypto.randomUUID());
  await queue.push({ url, secret, ...options });
  await queue.publish({ tea: "téh" });
  const acked = (count = 1) =>
    eventually(async () => (await queue.stats()).acked === count, { what: "an ack", deadlineMs: 60_000 });
  const failure = () => eventually(async () => (await queue.pushStatus())?.lastFailure?.reason, { what: "a failure" });
  return { queue, acked, failure };
}

test("a request verifies, has the user's headers and a trace, and reuses its connection", async () => {
  const seen: unknown[] = [];
  const ports = new Set<number | undefined>();
  const port = serve(async (request, server) => {
    const headers = request.headers.toJSON();
    ports.add(server.requestIP(request)?.port);
    seen.push([new Webhook(secret).verify(await request.text(), headers), request.url, headers]);
    return new Response("thanks");
  });
  const { queue, acked } = await pushOne(`http://ani:p%40ss@127.0.0.1:${port}/hook?k=v`, { headers: { "X-Key": "k" } });
  await acked();
  await queue.publish(2);
  await acked(2);
  const headers = {
    authorization: `Basic ${btoa("ani:p@ss")}`,
    "x-key": "k",
    traceparent: expect.stringMatching(/^00-\w{32}-\w{16}-01$/),
  };
  expect(seen[0]).toMatchObject([{ tea: "téh" }, `http://127.0.0.1:${port}/hook?k=v`, headers]);
  expect(ports.size).toBe(1);
});

test("an https endpoint needs a certificate with its name", async () => {
  const port = serve(() => new Response(), {
    tls: { key: Bun.file(join(folder, "key")), cert: Bun.file(join(folder, "cert")) },
  });
  await (await pushOne(`https://localhost:${port}/`)).acked();
  expect(await (await pushOne(`https://127.0.0.1:${port}/`)).failure()).toContain(
    "cannot be reached (ERR_TLS_CERT_ALTNAME_INVALID)",
  );
});

test.each([
  ["hangs", "", "did not answer within 300 ms"],
  ["breaks off", undefined, "broke off"],
  ["speaks no HTTP", "hello\r\n\r\n", "not valid HTTP"],
  ["sends huge headers", `HTTP/1.1 200 OK\r\nA: ${"a".repeat(20_000)}\r\n\r\n`, "headers are too large"],
  ["never ends its body", "HTTP/1.1 400 Bad\r\nContent-Length: 99\r\n\r\nno", "answered 400: no"],
])("an endpoint that %s is reported", async (_, answer, reason) => {
  const server = createServer((socket) => {
    socket.on("error", () => {}).once("data", () => (answer === undefined ? socket.destroy() : socket.write(answer)));
  });
  const [port] = freePorts(1);
  await new Promise<void>((listening) => server.listen(port, "127.0.0.1", listening));
  stack.defer(() => void server.close());
  const { queue, failure } = await pushOne(`http://127.0.0.1:${port}/`, { timeoutMs: 300 });
  expect(await failure()).toContain(reason);
  await queue.stopPush();
});

test("a streamed 200 acks its message, and is cut", async () => {
  let isTruncated = false;
  const stream = {
    start: (body: ReadableStreamDefaultController) => body.enqueue("working"),
    cancel: () => void (isTruncated = true),
  };
  await (
    await pushOne(`http://127.0.0.1:${serve(() => new Response(new ReadableStream(stream)), { idleTimeout: 0 })}/`)
  ).acked();
  await eventually(() => isTruncated, { what: "the end of the connection" });
});

test("the cluster's own ports and other origins are refused, and so is a writer", async () => {
  const codeOf = (client: Cluster, url: string) =>
    client
      .queue("refused")
      .push({ url, secret })
      .catch((error: { code: string }) => error.code);
  for (const { clientPort, peerPort } of nodes.nodes) {
    for (const port of [clientPort, peerPort])
      expect(await codeOf(cluster, `http://127.0.0.1:${port}/`)).toBe("push_not_allowed");
  }
  expect(await codeOf(cluster, "http://localhost:3000/")).toBe("push_not_allowed");
  const { token } = await cluster.call("tokens.create", { role: "writer" });
  await using writer = connect(nodes.url("node1"), { token });
  expect(await codeOf(writer, "http://127.0.0.1:3000/")).toBe("forbidden");
});

test("the commands, metrics, logs and audit log show an outage, and no secret", async () => {
  const [port] = freePorts(1);
  writeFileSync(join(folder, "secret"), `\uFEFF${secret}\r\n`);
  writeFileSync(join(folder, "headers"), "X-Key: hunter22\r\n");
  const mufakat = async (...words: string[]) => {
    const variables = [`MUFAKAT_URL=${nodes.url("node2")}`, `MUFAKAT_TOKEN=${nodes.adminToken}`];
    const { stdout, stderr } = await runCommand(["env", ...variables, ...defaultProgram(), "queue", "push", ...words]);
    return stdout + stderr;
  };
  const files = [`--secret-file=${folder}/secret`, `--headers-file=${folder}/headers`];
  const set = await mufakat("set", "out", `http://u:hunter22@127.0.0.1:${port}/a?t=hunter22`, ...files);
  expect(set).toStartWith(`out now pushes to http://127.0.0.1:${port}/a\n`);
  expect(set).toContain('warning: found no queue "out"');
  expect(set).not.toContain("hunter22");
  await cluster.queue("out").publish(1);
  const scrape = (id: string) =>
    fetch(`${nodes.url(id)}/metrics`, { headers: { authorization: `Bearer ${nodes.adminToken}` } }).then((page) =>
      page.text(),
    );
  await eventually(
    async () => (await Promise.all(nodes.ids.map(scrape))).join().includes('mufakat_push_stall_seconds{queue="out"}'),
    { what: "the stall" },
  );
  const shown = await mufakat("show", "out");
  expect(shown).toMatch(/state +down since .*cannot be reached \(ECONNREFUSED\)/s);
  const audits = nodes.nodes
    .flatMap(({ dataDirectory }) =>
      readdirSync(join(dataDirectory, "audit")).map((name) => readFileSync(join(dataDirectory, "audit", name), "utf8")),
    )
    .join();
  expect(audits).toContain(`http://127.0.0.1:${port}/a`);
  expect(nodes.outputs()).toContain("the endpoint of a push is down");
  expect(shown + audits + nodes.outputs()).not.toMatch(/hunter22|whsec_/);
  expect(await mufakat("stop", "out")).toBe("out no longer pushes\n");
});

test("every node shows a failing push where it lists queues", async () => {
  const port = serve(() => new Response("who?", { status: 401 }));
  const queue = cluster.queue("rejected");
  await queue.push({ url: `http://127.0.0.1:${port}/`, secret });
  await queue.publishBatch([1, 2, 3].map((data) => ({ data })));
  await eventually(async () => (await queue.pushStatus())?.state === "failing", { what: "the state" });
  for (const id of nodes.ids) {
    const headers = { authorization: `Bearer ${nodes.adminToken}` };
    const response = await fetch(`${nodes.url(id)}/queue/rejected/stats`, { headers });
    expect(await response.json()).toMatchObject({ push: "failing" });
  }
  const variables = [`MUFAKAT_URL=${nodes.url("node2")}`, `MUFAKAT_TOKEN=${nodes.adminToken}`];
  const shown = async (...words: string[]) =>
    (await runCommand(["env", ...variables, ...defaultProgram(), "queue", ...words])).stdout;
  expect(await shown("ls")).toMatch(/^rejected .* push failing$/m);
  expect(await shown("stats", "rejected")).toMatch(/^push +failing$/m);
  await queue.stopPush();
  expect(await queue.stats()).not.toHaveProperty("push");
});

test("a rate limit is exact through all nodes and transports, and needs its grant", async () => {
  const { token } = await cluster.call("tokens.create", { role: "writer", allow: ["rate-limits:api*"] });
  const clients = nodes.ids.flatMap((id) =>
    (["http", "connection"] as const).map((transport) =>
      stack.use(connect(nodes.url(id), { token, transport, discover: false, followLeaders: false })),
    ),
  );
  const rate = { limit: 25, windowMs: 86_400_000 };
  for (const key of ["a", "b", "c", ".."]) {
    const takes = await Promise.all(
      clients.flatMap((client) => Array.from({ length: 10 }, () => client.rateLimit("api", rate).take(key))),
    );
    expect(
      takes
        .filter(({ allowed }) => allowed)
        .map(({ remaining }) => remaining)
        .sort((a, b) => a - b),
    ).toEqual([...Array(25).keys()]);
  }
  expect(await clients[0]!.rateLimit("other", rate).take("a").catch(String)).toContain("rate-limits:other");
});

test("a message's count of misses survives the kill of its shard's leader", async () => {
  const queue = cluster.queue("missed");
  const counted = (counts: object, what: string) =>
    eventually(async () => Bun.deepMatch(counts, await queue.stats()), { what, deadlineMs: 60_000 });
  let runs = 0;
  const port = serve(
    async (request) => {
      if ((await request.json()) === "good") return new Response();
      // The answer to another message makes this miss count, and keeps it from pausing the push.
      await queue.publish("good");
      await counted({ acked: ++runs }, "the answer between two misses");
      if (runs === 2) await queue.pause();
      return new Response(null, { status: 504 });
    },
    { idleTimeout: 0 },
  );
  await queue.configure({ maxDeliveries: 1 });
  await queue.push({ url: `http://127.0.0.1:${port}/`, secret, freeMisses: 2 });
  await queue.publish("bad");
  await counted({ paused: true, inFlight: 0, dead: 0 }, "two free misses");

  const leader = await eventually(
    async () => {
      const { groups } = await cluster.status();
      return groups[1 + shardOf("missed", groups.length - 1)]?.leader ?? undefined;
    },
    { what: "the shard's leader" },
  );
  await nodes.kill(leader);
  await queue.resume();
  await counted({ dead: 1 }, "the dead letter");
  expect(runs).toBe(3);
  nodes.startNode(leader);
  await nodes.ready(leader);
}, 120_000);

test("a rolling restart repeats no request that ends soon, and every node has the push after it", async () => {
  const ids: string[] = [];
  const port = serve(
    async ({ headers }) => (ids.push(headers.get("webhook-id")!), await Bun.sleep(50), new Response()),
  );
  const { queue, acked } = await pushOne(`http://127.0.0.1:${port}/`, { concurrency: 4 });
  for (const id of nodes.ids) {
    await queue.publishBatch(Array.from({ length: 100 }, (_, data) => ({ data })));
    await nodes.stop(id);
    nodes.startNode(id);
    await nodes.ready(id);
  }
  await acked(301);
  expect([ids.length, new Set(ids).size]).toEqual([301, 301]);
  await eventually(async () => (await cluster.rateLimit("after", { limit: 9, windowMs: 1 }).take("a")).allowed, {
    what: "a decision",
  });
}, 120_000);
