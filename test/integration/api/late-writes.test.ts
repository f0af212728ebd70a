/** Rule Q5 on real nodes: a write that waited undoes nothing that was confirmed meanwhile. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { connect as connectSocket } from "node:net";
import { connect } from "../../../src/library/client/index.ts";
import { NamespaceNetwork, namespacesMissing } from "../../support/cluster/namespace-network.ts";
import { call } from "../../support/cluster/node-client.ts";
import { type ClusterOptions, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";

setDefaultTimeout(120_000);

const KEYS = ["a", "b", "c", "d", "e", "f"];
const GIVE_UP_MS = 150;

type Body = Readonly<Record<string, unknown>>;

/** Repeats a request until it has one of the statuses. */
async function insist(method: string, url: string, body?: unknown, statuses = [200]): Promise<Body> {
  const ask = async (): Promise<Body | false> => {
    const reply = await call<Body>(method, url, { body });
    const isAnswer = statuses.includes(reply.status) && reply.body.error?.code !== "unreachable";
    return isAnswer && reply.body;
  };
  return eventually(ask, { what: `${method} ${url}` });
}

async function start(options: Partial<ClusterOptions> = {}) {
  const cluster = await ProcessCluster.start({ size: 3, ...options });
  for (const id of cluster.ids) await insist("POST", `${cluster.url(id)}/cache/ready`, { data: 1 });
  const [slow = "", other = slow] = cluster.ids;
  const epoch = async () => Number((await insist("GET", `${cluster.url(other)}/cache`))["epoch"]);
  const before = await epoch();
  return {
    cluster,
    /** Resolves when the cluster has gone on without the slow node. */
    excluded: () => eventually(async () => (await epoch()) > before, { what: `the exclusion of ${slow}` }),
    slow,
    slowUrl: cluster.url(slow),
    otherUrl: cluster.url(other),
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

/** A client that uses only this node. */
async function clientOf(url: string, transport: "http" | "connection") {
  const client = connect(url, { transport, discover: false });
  await client.cache("warm").set(1);
  return client;
}

/** Opens a socket and keeps it open, as a proxy does. `send` resolves with the status of the reply. */
async function openSocket(url: string) {
  const { hostname, port, host } = new URL(url);
  const socket = connectSocket(Number(port), hostname);
  await new Promise((resolve) => socket.once("connect", resolve));
  return {
    send(method: string, path: string, body?: unknown, headers = ""): Promise<number> {
      const text = body === undefined ? "" : JSON.stringify(body);
      socket.write(`${method} ${path} HTTP/1.1\r\nHost: ${host}\r\n${headers}`);
      socket.write(`Content-Length: ${text.length}\r\n\r\n${text}`);
      return new Promise((resolve) => socket.once("data", (data) => resolve(Number(String(data).split(" ")[1]))));
    },
    [Symbol.dispose]: () => void socket.destroy(),
  };
}

/** A write through the node queues behind those that waited there, so a read afterwards shows their effect. */
async function valuesAfterReturn(url: string, keys: readonly string[]): Promise<unknown[]> {
  for (const key of keys) await insist("POST", `${url}/cache/${key}`, { data: 0, if_version: "0" }, [412]);
  return Promise.all(
    keys.map(async (key) => (await insist("GET", `${url}/cache/${key}`, undefined, [200, 404]))["data"]),
  );
}

async function checkPausedCache(options: Partial<ClusterOptions>): Promise<void> {
  await using started = await start(options);
  const { cluster, slow, slowUrl, otherUrl } = started;
  await using client = await clientOf(slowUrl, "connection");
  using established = await openSocket(slowUrl);
  expect(await established.send("GET", "/healthz")).toBe(200);

  cluster.signal(slow, "SIGSTOP");
  using backlog = await openSocket(slowUrl);
  using router = await openSocket(slowUrl);
  using batch = await openSocket(slowUrl);
  using deleting = await openSocket(slowUrl);
  const waiting = [
    established.send("POST", "/cache/a", { data: "old" }),
    backlog.send("POST", "/cache/b", { data: "old" }),
    router.send("POST", "/cache/c", { data: "old", if_version: "none" }),
    batch.send("POST", "/cache", { operations: [{ op: "set", key: "d", data: "old" }] }),
    deleting.send("DELETE", "/cache/e"),
  ];
  const given = client.cache("f").set("old", { timeoutMs: GIVE_UP_MS });
  expect(await given.catch((error: unknown) => error)).toMatchObject({ outcome: "unknown" });
  await started.excluded();
  await insist("DELETE", `${otherUrl}/cache/c`);
  for (const key of ["a", "b", "d", "e", "f"]) await insist("POST", `${otherUrl}/cache/${key}`, { data: "new" });
  cluster.signal(slow, "SIGCONT");

  const statuses = await Promise.all(waiting);
  expect(await valuesAfterReturn(slowUrl, KEYS)).toEqual(["new", "new", undefined, "new", "new", "new"]);
  expect(statuses).toEqual([503, 503, 503, 503, 503]);
  // The same sockets serve writes again.
  await eventually(async () => (await established.send("POST", "/cache/a", { data: 1 })) === 200, { what: "a write" });
  await client.cache("f").set(1);
}

describe("a node that was paused while the cluster went on", () => {
  test("applies no cache write that waited in its sockets", () => checkPausedCache({}));

  test.if(has("redis-server"))("applies none with a store in Redis either", async () => {
    await using redis = await RedisServer.start();
    await checkPausedCache({ environment: () => ({ MUFAKAT_CACHE_STORE: "redis", MUFAKAT_REDIS: redis.url }) });
  });

  test("applies no pause, purge, release by owner or call of a rate limit, but takes a publish", async () => {
    await using started = await start();
    const { cluster, slow, slowUrl, otherUrl } = started;
    await insist("POST", `${otherUrl}/queue/mails`, "first");
    cluster.signal(slow, "SIGSTOP");
    using stack = new DisposableStack();
    const send = async (...request: Parameters<Awaited<ReturnType<typeof openSocket>>["send"]>) => ({
      status: stack.use(await openSocket(slowUrl)).send(...request),
    });
    const sqs = "X-Amz-Target: AmazonSQS.PurgeQueue\r\nContent-Type: application/x-amz-json-1.0\r\n";
    const waiting = [
      await send("POST", "/queue/mails/pause"),
      await send("POST", "/queue/mails/purge"),
      await send("POST", "/", { QueueUrl: `${slowUrl}/000000000000/mails` }, sqs),
      await send("DELETE", "/lock/report?owner=me"),
      await send("POST", "/rate-limit/logins/take", { key: "ani", limit: 1, window: 600 }),
      await send("POST", "/rate-limit/logins/reset", { key: "budi", limit: 1, window: 600 }),
      await send("POST", "/queue/mails", "late"),
    ];
    await started.excluded();
    await insist("POST", `${otherUrl}/queue/mails/resume`);
    await insist("POST", `${otherUrl}/lock/report?owner=me&ttl=600`);
    cluster.signal(slow, "SIGCONT");

    expect(await Promise.all(waiting.map(({ status }) => status))).toEqual([503, 503, 503, 503, 503, 503, 200]);
    expect(await insist("GET", `${otherUrl}/queue/mails/stats`)).toMatchObject({ ready: 2, paused: false });
    expect(await insist("GET", `${otherUrl}/lock/report`)).toMatchObject({ owners: ["me"] });
  });
});

test.each(["http", "connection"] as const)(
  "a single node that pauses briefly drops the write of a client that has given up, over %s",
  async (transport) => {
    await using started = await start({ size: 1 });
    const { cluster, slow, slowUrl } = started;
    await using client = await clientOf(slowUrl, transport);
    cluster.signal(slow, "SIGSTOP");
    const kept = client.cache("b").set("waited");
    const given = client.cache("a").set("old", { timeoutMs: GIVE_UP_MS });
    expect(await given.catch((error: unknown) => error)).toMatchObject({ outcome: "unknown" });
    // This request leaves after the client has withdrawn the write.
    await client
      .cache("a")
      .get({ timeoutMs: 20 })
      .catch(() => {});
    cluster.signal(slow, "SIGCONT");
    await kept;
    expect(await valuesAfterReturn(slowUrl, ["a", "b"])).toEqual([undefined, "waited"]);
  },
);

test("a single node refuses a write that waited through a long pause, since a proxy may hide that its client has left", async () => {
  await using started = await start({ size: 1 });
  const { cluster, slow, slowUrl } = started;
  using proxy = await openSocket(slowUrl);
  cluster.signal(slow, "SIGSTOP");
  const waiting = proxy.send("POST", "/cache/a", { data: "old" });
  await Promise.allSettled([call("GET", `${slowUrl}/healthz`, { timeoutMs: 1_500 })]);
  cluster.signal(slow, "SIGCONT");
  expect(await waiting).toBe(503);
  expect(await valuesAfterReturn(slowUrl, ["a"])).toEqual([undefined]);
});

test("a node that was cut off from its peers applies nothing that waited in its queues", async () => {
  await using started = await start({ proxied: true });
  const { cluster, slow, slowUrl, otherUrl } = started;
  await using client = await clientOf(slowUrl, "connection");
  using proxy = await openSocket(slowUrl);
  await insist("POST", `${slowUrl}/queue/mails`, "first");
  cluster.partition([slow], cluster.others(slow));
  await started.excluded();
  await insist("POST", `${otherUrl}/queue/mails/resume`);

  const steps = ["older", "old"].map((data) => ({ op: "set", key: "a", data }));
  const waiting = proxy.send("POST", "/cache", { operations: steps });
  await Promise.allSettled([
    client.cache("b").set("old", { timeoutMs: GIVE_UP_MS }),
    call("POST", `${slowUrl}/cache/c`, { body: { data: "old" }, timeoutMs: GIVE_UP_MS }),
    call("POST", `${slowUrl}/queue/mails/pause`, { timeoutMs: GIVE_UP_MS }),
    call("DELETE", `${slowUrl}/lock/report?owner=me`, { timeoutMs: GIVE_UP_MS }),
  ]);
  for (const key of ["a", "b", "c"]) await insist("POST", `${otherUrl}/cache/${key}`, { data: "new" });
  await insist("POST", `${otherUrl}/queue/mails/resume`);
  await insist("POST", `${otherUrl}/lock/report?owner=me&ttl=600`);
  cluster.heal();

  await waiting;
  expect(await valuesAfterReturn(slowUrl, ["a", "b", "c"])).toEqual(["new", "new", "new"]);
  await insist("POST", `${slowUrl}/queue/mails`, "second");
  expect(await insist("GET", `${slowUrl}/queue/mails/stats`)).toMatchObject({ paused: false });
  expect(await insist("GET", `${slowUrl}/lock/report`)).toMatchObject({ owners: ["me"] });
});

test.if(namespacesMissing() === undefined)(
  "a node that was unplugged applies no write that TCP delivers afterwards",
  async () => {
    let network: NamespaceNetwork | undefined;
    await using started = await start({ network: (nodes) => (network = new NamespaceNetwork(nodes)) });
    const { cluster, slow, slowUrl, otherUrl } = started;
    await using client = await clientOf(slowUrl, "connection");
    const socket = await openSocket(slowUrl);
    await socket.send("GET", "/healthz");
    const answered = async (): Promise<number> => {
      const lines = (await cluster.client(slow).metrics()).split("\n");
      const counts = lines.filter((line) => line.startsWith('mufakat_requests_total{operation="cache.write"'));
      return counts.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
    };
    const before = await answered();

    network!.unplug(slow);
    void socket.send("POST", "/cache/a", { data: "old" });
    await client
      .cache("b")
      .set("old", { timeoutMs: GIVE_UP_MS })
      .catch(() => {});
    socket[Symbol.dispose]();
    await started.excluded();
    for (const key of ["a", "b"]) await insist("POST", `${otherUrl}/cache/${key}`, { data: "new" });
    cluster.heal();

    await eventually(async () => (await answered()) >= before + 2, { what: "both writes to arrive" });
    expect(await valuesAfterReturn(slowUrl, ["a", "b"])).toEqual(["new", "new"]);
  },
);

test.if(namespacesMissing() === undefined)(
  "a node that was cut off briefly takes back the purges that it had sent to the leaders",
  async () => {
    await using started = await start({ network: (nodes) => new NamespaceNetwork(nodes) });
    const { cluster, slow, slowUrl, otherUrl } = started;
    await using client = await clientOf(slowUrl, "connection");
    // These queues belong to several shards, some of which the other nodes lead.
    const queues = Array.from({ length: 12 }, (_, at) => `mails-${at}`);
    await Promise.all(queues.map((queue) => client.queue(queue).publish("first")));

    cluster.partition([slow], cluster.others(slow));
    await Promise.allSettled(queues.map((queue) => client.queue(queue).purge({ timeoutMs: 1_000 })));
    await Promise.all(queues.map((queue) => insist("POST", `${otherUrl}/queue/${queue}`, "second")));
    cluster.heal();

    // Each publish reaches its shard's leader after the purge, so a late purge would have taken effect by then.
    await Promise.all(queues.map((queue) => client.queue(queue).publish("third")));
    const counts = await Promise.all(queues.map(async (queue) => (await client.queue(queue).stats()).ready));
    expect(counts.filter((count) => count < 3)).toEqual([]);
  },
);
