/** Runs the built package, the gateway and the guide to edge use under each runtime, against one cluster. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { type Cluster, connect } from "../../../src/library/client/index.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { codeBlocks, readPage } from "../../support/docs/manual.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { completeNextJob } from "../../support/jobs/settle-jobs.ts";
import { send, token, expectGatewayWorks } from "../../support/runtimes/gateway-tour.ts";
import { LossyRelay } from "../../support/runtimes/lossy-relay.ts";
import { buildPackage, bundle, DENO, installedNodes, Server } from "../../support/runtimes/runtimes.ts";
import type { scenarios } from "../../support/runtimes/scenarios.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const TRANSPORTS = ["connection", "http"] as const;
const CACHE_CHANGES = ["post", "put", "emptyPut", "delete"] as const;
const commands = new Map<string, readonly string[]>([
  ...[...installedNodes()].map(([name, path]) => [name, [path]] as const),
  ["Bun", [process.execPath, "--no-install"]],
  ["Deno", [DENO, "run", "--no-lock", "--allow-net=127.0.0.1"]],
]);
const [functionExample, workerExample, jobExample] = codeBlocks(readPage("docs/guides/edge.md"), "js");

const stack = new AsyncDisposableStack();
const folder = stack.use(temporaryDirectory()).path;
const servers = new Map<string, Server>();
let nodes: ProcessCluster;
let other: Cluster;
let relay: LossyRelay;
let tlsOffset: number;
let frozen: { readonly server: Server; readonly sinceMs: number };

beforeAll(async () => {
  nodes = stack.use(await ProcessCluster.start({ size: 3, peerTls: "require", flags: SLOW_HEARTBEATS, startOnly: [] }));
  tlsOffset = freePorts(6)[0]! - nodes.node("node1").clientPort;
  for (const { id, clientPort } of nodes.nodes) {
    nodes.startNode(id, { "--client-tls": "accept", "--tls-port": String(clientPort + tlsOffset) });
  }
  await buildPackage(folder);
  await nodes.featureLevelRaised();
  other = stack.use(connect(nodes.url("node1"), { timeoutMs: 60_000 }));
  relay = stack.use(new LossyRelay(nodes.node("node1").clientPort));
  frozen = await freezeFunction();
  const program = await bundle(folder, "test/support/runtimes/serve-scenarios.ts");
  for (const [name, command] of commands) {
    servers.set(name, stack.use(await Server.start((port) => [...command, program, String(port)])));
  }
  const worker = await bundle(folder, "test/support/runtimes/worker-scenarios.ts");
  servers.set("workerd", stack.use(await Server.onWorkerd(worker)));
}, 240_000);
afterAll(() => stack.disposeAsync());

function tlsUrl(id: string): string {
  return `https://127.0.0.1:${nodes.node(id).clientPort + tlsOffset}`;
}

function write(name: string, code: string): string {
  writeFileSync(join(folder, name), code);
  return join(folder, name);
}

async function run<Name extends keyof typeof scenarios>(
  runtime: string,
  name: Name,
  ...args: Parameters<(typeof scenarios)[Name]>
): Promise<unknown> {
  const reply = await servers.get(runtime)!.fetch("/", { method: "POST", body: JSON.stringify([name, ...args]) });
  const { result, error } = (await reply.json()) as { result: unknown; error?: string };
  if (error !== undefined) throw new Error(error);
  return result;
}

/** Invokes the guide's function once, and freezes it while the other tests run. */
async function freezeFunction(): Promise<typeof frozen> {
  const host = `
    import { createServer } from "node:http";
    createServer(async ({ url }, response) => {
      const invocation = handler({ user: "frozen", plan: url });
      response.end(JSON.stringify(await invocation.catch(String)));
    }).listen(process.argv[2], "127.0.0.1");`;
  const program = write("function.mjs", functionExample!.code + host);
  const server = await Server.start((port) => ["node", program, String(port)], { MUFAKAT_URL: nodes.url("node1") });
  stack.use(server).child.kill("SIGSTOP");
  return { server, sinceMs: performance.now() };
}

/** Loses the reply to a change of a cached value. Before the connection breaks, another client writes the key. */
async function loseCacheReply(thenRefuses: boolean): Promise<string> {
  const key = crypto.randomUUID();
  await other.cache(key).set("first");
  (await relay.start()).loseReply(key, async () => {
    await other.cache(key).set("later");
    if (thenRefuses) relay.stop();
  });
  return key;
}

const TOUR = { isExclusive: true, handled: [1, 2, 3], cached: ["loaded", "set", true, null], tagged: ["page", null] };

describe.each([...commands.keys(), "workerd"])("under %s", (runtime) => {
  test("locks, queues and the cache work, over the connection unless told otherwise", async () => {
    const { url, upgrades } = await relay.start();
    expect(await run(runtime, "tour", { url, key: crypto.randomUUID(), transport: "http" })).toEqual(TOUR);
    expect(relay.upgrades).toBe(upgrades);
    expect(await run(runtime, "tour", { url, key: crypto.randomUUID() })).toEqual(TOUR);
    expect(relay.upgrades).toBe(upgrades + 1);
  });

  test.each([...TRANSPORTS])("stores work over %s", async (transport) => {
    const result = await run(runtime, "store", { url: nodes.url("node1"), key: crypto.randomUUID(), transport });
    expect(result).toEqual({ written: [2, 20, 20], copy: [["total", 7]], listed: [["total", "7"]] });
  });

  test("the client's name needs no permission", async () => {
    const name = { Deno: /^deno:\d+$/, workerd: /^client$/ }[runtime];
    const { pid } = servers.get(runtime)!.child;
    expect(await run(runtime, "name", { url: relay.url, key: "" })).toMatch(name ?? `${hostname()}:${pid}`);
  });

  test("a cache write over HTTP fails over from a node that has gone", async () => {
    const key = crypto.randomUUID();
    const lastWord = crypto.randomUUID();
    (await relay.start()).stopAfter(lastWord);
    const target = { url: `${relay.url},${nodes.url("node2")}`, key, transport: "http" } as const;
    expect(await run(runtime, "writeAfterFailure", target, lastWord)).toBe("done");
    expect(await other.cache(key).get()).toBe("mine");
  });

  describe.each([...TRANSPORTS])("over %s", (transport) => {
    test.each([false, true])("a lost reply leaves a cache change unknown (port refuses: %p)", async (thenRefuses) => {
      for (const change of CACHE_CHANGES) {
        const key = await loseCacheReply(thenRefuses);
        const outcome = await run(runtime, "change", { url: relay.url, key, transport, timeoutMs: 5_000 }, change);
        expect([change, outcome, await other.cache(key).get().catch(String)]).toEqual([change, "unknown", "later"]);
      }
    });

    test("a lost reply does not repeat a publish", async () => {
      const key = crypto.randomUUID();
      (await relay.start()).loseReply(key, () => {});
      expect(await run(runtime, "change", { url: relay.url, key, transport }, "publish")).toBe("done");
      expect((await other.queue(key).stats()).ready).toBe(1);
    });

    test("a job is added, awaited and found", async () => {
      const key = crypto.randomUUID();
      const scenario = run(runtime, "job", { url: nodes.url("node1"), key, transport });
      await completeNextJob(other, key, "sent");
      expect(await scenario).toEqual({ result: "sent", found: ["welcome"], state: "completed" });
    });

    test("a lost reply does not add a job twice", async () => {
      const key = crypto.randomUUID();
      (await relay.start()).loseReply(key, () => {});
      expect(await run(runtime, "change", { url: relay.url, key, transport }, "addJob")).toBe("done");
      expect(await Array.fromAsync(other.jobQueue(key).search())).toHaveLength(1);
    });

    // Over HTTP, workerd may repeat a receive. The guide documents this exception.
    if (runtime === "workerd" && transport === "http") return;
    test("a lost reply does not repeat a receive", async () => {
      const key = crypto.randomUUID();
      await other.queue(key).publishBatch([{ data: key }, { data: key }]);
      (await relay.start()).loseReply(key, () => {});
      expect(await run(runtime, "change", { url: relay.url, key, transport }, "get")).toBe("unknown");
      expect((await other.queue(key).stats()).ready).toBe(1);
    });
  });
});

describe.each([...commands.keys()])("with TLS under %s", (runtime) => {
  test.each([...TRANSPORTS])("the option ca makes the node trusted over %s", async (transport) => {
    const target = { url: tlsUrl("node1"), key: crypto.randomUUID(), transport };
    expect(await run(runtime, "tour", { ...target, ca: readFileSync(nodes.caFile, "utf8") })).toEqual(TOUR);
  });
});

describe.each(["Bun", "Deno", "workerd"])("the gateway under %s", (runtime) => {
  const main = "deploy/edge/main.ts";
  let gateway: Server;
  beforeAll(async () => {
    const variables = { GATEWAY_NODES: `${relay.url},${nodes.url("node2")}`, GATEWAY_TOKEN: token };
    const program =
      runtime === "Bun" ? [process.execPath] : [DENO, "serve", "--host=127.0.0.1", "-NER", "--cached-only"];
    gateway =
      runtime === "workerd"
        ? await Server.onWorkerd(await bundle(folder, main), variables)
        : await Server.start((port) => [...program, "--port", String(port), join(projectRoot, main)], variables);
    stack.use(gateway);
  }, 120_000);

  test("forwards requests, also while its first node is down", async () => {
    await relay.start();
    await expectGatewayWorks(gateway.fetch, crypto.randomUUID());
    relay.stop();
    await expectGatewayWorks(gateway.fetch, crypto.randomUUID());
  });

  test.each([false, true])("answers 504 to a write whose reply is lost (port refuses: %p)", async (thenRefuses) => {
    for (const [method, body] of [["POST", '{"data":1}'], ["PUT", "mine"], ["PUT", ""], ["DELETE"]] as const) {
      const key = await loseCacheReply(thenRefuses);
      await send(gateway.fetch, "GET", "/locks");
      const [status] = await send(gateway.fetch, method, `/cache/${key}`, body);
      expect([method, status, await other.cache(key).get().catch(String)]).toEqual([method, 504, "later"]);
    }
  });
});

test("the guide's Worker serves requests, in turn and at once, with a client in its module's scope", async () => {
  const { url, upgrades } = await relay.start();
  const variables = { MUFAKAT_URL: url };
  await using worker = await Server.onWorkerd(write("worker.mjs", workerExample!.code), variables);
  const order = async (item: number): Promise<unknown> => {
    const reply = await worker.fetch("/", { method: "POST", body: JSON.stringify({ item: item % 2 }) });
    expect(reply.status, worker.output).toBe(200);
    return reply.json();
  };
  const orders = [await order(0), await order(0), ...(await Promise.all([0, 1, 2, 3, 4, 5].map(order)))];
  expect(orders).toEqual(orders.map(() => ({ price: 995, fencingToken: expect.any(Number) })));
  expect((await other.queue("edge-orders").stats()).ready).toBe(orders.length);
  // The example never closes its client, so each WebSocket would stay open.
  expect(relay.upgrades).toBe(upgrades);
  expect(worker.output).not.toMatch(/error|warning|exception/i);
});

test("the guide's Hono application serves several requests with a job queue in its module's scope", async () => {
  const variables = { MUFAKAT_URL: nodes.url("node1") };
  await using worker = await Server.onWorkerd(write("jobs.mjs", jobExample!.code), variables);
  const added = await worker.fetch("/reports", { method: "POST", body: JSON.stringify({ month: 1 }) });
  const { id } = (await added.json()) as { id: string };
  await completeNextJob(other, "edge-reports", "ready");
  expect(await (await worker.fetch(`/reports/${id}`)).json()).toEqual({ state: "completed", result: "ready" });
});

test("on workerd, a publisher in the module's scope serves requests in turn and at once", async () => {
  const code = `
    import { connectPublisher } from "mufakat";
    const publisher = connectPublisher("${nodes.url("node1")}");
    const queue = publisher.queue("edge-clicks"), topic = publisher.topic("edge-clicks");
    export default {
      async fetch(request) {
        if (request.method !== "POST") return new Response("");
        await Promise.all([queue.publish(1), queue.publishBatch([{ data: 2 }, { data: 3 }])]);
        return Response.json((await topic.publish("clicked")).position);
      },
    };`;
  await using worker = await Server.onWorkerd(write("publisher.mjs", code));
  const click = async () => Number(await (await worker.fetch("/", { method: "POST" })).text());
  const positions = [await click(), await click(), ...(await Promise.all([click(), click()]))];
  expect(new Set(positions.filter(Number.isInteger)).size, worker.output).toBe(4);
  expect((await other.queue("edge-clicks").stats()).ready).toBe(12);
});

test("on workerd, a store in the module's scope serves requests in turn and at once", async () => {
  const code = `
    import { connect } from "mufakat";
    const cluster = connect("${nodes.url("node1")}");
    const store = cluster.store("edge-visits"), queue = cluster.queue("edge-visits");
    export default {
      async fetch(request) {
        if (request.method !== "POST") return new Response("");
        await store.transaction().increment("committed").publish(queue, 1).commit();
        return Response.json(await store.update("updated", (count = 0) => count + 1));
      },
    };`;
  await using worker = await Server.onWorkerd(write("store.mjs", code));
  const visit = async () => Number(await (await worker.fetch("/", { method: "POST" })).text());
  const counts = [await visit(), await visit(), ...(await Promise.all([visit(), visit(), visit()]))];
  expect(new Set(counts), worker.output).toEqual(new Set([1, 2, 3, 4, 5]));
  expect(await other.store("edge-visits").get("committed")).toBe(5);
});

test("on workerd, shared Hono middleware nests locks in a request that many others have overtaken", async () => {
  const code = `
    import { Hono } from "hono";
    import { connect } from "mufakat";
    import { cached, withLock } from "mufakat/hono";
    const cluster = connect("${nodes.url("node1")}");
    const slow = [withLock(cluster, "outer"), withLock(cluster, "gate"), withLock(cluster, "inner")];
    export default new Hono()
      .get("/slow", ...slow, (c) => c.text("nested"))
      .get("/page", cached(cluster, { ttlMs: 60_000, waitMs: 30_000 }), (c) => c.text(crypto.randomUUID()));`;
  await using worker = await Server.onWorkerd(write("hono.mjs", code));
  const text = async (path: string) => (await worker.fetch(path)).text();
  const gate = await other.lock("gate");
  const slow = text("/slow");
  const isWaiting = async () => (await other.call("locks.inspect", { lock_name: "gate" })).queue.length === 1;
  await eventually(isWaiting, { what: "a request that waits at the gate" });
  expect(new Set(await Promise.all(Array.from({ length: 20 }, () => text("/page")))).size).toBe(1);
  await gate.release();
  expect(await slow, worker.output).toBe("nested");
});

test("the edge build works where setImmediate throws, as in the Edge runtime of Next.js", async () => {
  const path = await bundle(folder, "test/support/runtimes/scenarios.ts");
  const code = `
    const { setImmediate } = globalThis;
    globalThis.setImmediate = () => { throw new Error("A Node.js API is used"); };
    const { scenarios } = await import("${path}");
    // Node's own WebSocket needs setImmediate.
    globalThis.setImmediate = setImmediate;
    console.log(JSON.stringify(await scenarios.tour({ url: "${nodes.url("node1")}", key: "edge", transport: "connection" })));`;
  const command = ["node", "--conditions=edge-light", "--experimental-websocket", write("edge.mjs", code)];
  const { stdout, stderr } = await runCommand(command);
  expect(stdout, stderr).toBe(`${JSON.stringify(TOUR)}\n`);
});

test("a process exits after close() while a node is paused", async () => {
  const [paused = ""] = nodes.others(await nodes.leader()).filter((id) => id !== "node1");
  const ca = readFileSync(nodes.caFile, "utf8");
  const targets = TRANSPORTS.flatMap((transport) => [
    { url: nodes.url(paused), key: "", transport },
    { url: `${nodes.url(paused)},${nodes.url("node1")}`, key: "", transport },
    { url: tlsUrl(paused), key: "", transport, ca },
  ]);
  const everywhere = (act: (runtime: string) => Promise<unknown>) => Promise.all([...commands.keys()].map(act));
  const keep = (isAwaited: boolean) =>
    everywhere((runtime) => Promise.all(targets.map((target) => run(runtime, "keep", target, isAwaited))));
  await keep(true);
  nodes.signal(paused, "SIGSTOP");
  using _ = { [Symbol.dispose]: () => nodes.signal(paused, "SIGCONT") };
  // These clients are still connecting when they are closed.
  await keep(false);
  await everywhere((runtime) => run(runtime, "closeAll"));
  const running = () => [...commands.keys()].filter((runtime) => servers.get(runtime)!.child.exitCode !== 0);
  // The processes exit in about a second. The deadline is below 10 s, when the runtimes' own timeouts would begin to
  // end them.
  await eventually(() => running().length === 0, { deadlineMs: 7_000, what: () => `the end of ${running().join()}` });
});

test("the guide's function works after a freeze that outlasts its connection", async () => {
  const { server, sinceMs } = frozen;
  // The node checks for idle connections every 4 s.
  const isOver = () => performance.now() - sinceMs > limits.connectionIdleMs + 6_000;
  await eventually(isOver, { deadlineMs: 60_000, intervalMs: 250, what: "the end of the freeze" });
  await other.cache("plan:frozen").set("old");
  const invocation = server.fetch("/thawed");
  server.child.kill("SIGCONT");
  expect(await (await invocation).json()).toEqual({ id: expect.any(String) });
  expect(await other.cache("plan:frozen").get()).toBeUndefined();
});
