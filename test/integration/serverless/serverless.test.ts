/** Runs docs/examples/shop under each runtime, and the clean-up after a disconnect on workerd. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Cluster, connect } from "../../../src/library/client/index.ts";
import { shardOf } from "../../../src/core/ring/shard-of.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { readPage } from "../../support/docs/manual.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { buildPackage, DENO, Server } from "../../support/runtimes/runtimes.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const PUSH_SECRET = `whsec_${btoa("the secret of the example shop")}`;
/** Set it to 120000 for a stop of two minutes. */
const STOP_MS = Number(process.env["MUFAKAT_TEST_STOP_MS"] ?? 0);
const stack = new AsyncDisposableStack();
const folder = stack.use(temporaryDirectory()).path;
const app = join(folder, "app.mjs");
let nodes: ProcessCluster;
let cluster: Cluster;
let MUFAKAT_URL: string;

beforeAll(async () => {
  nodes = stack.use(await ProcessCluster.start({ size: 3 }));
  await buildPackage(folder);
  cpSync(join(projectRoot, "docs/examples/shop"), folder, { recursive: true });
  // Bun would otherwise listen on all interfaces.
  writeFileSync(
    join(folder, "on-bun.mjs"),
    'import app from "./app.mjs"; Bun.serve({ hostname: "127.0.0.1", port: process.argv[2], fetch: app.fetch });',
  );
  await nodes.featureLevelRaised();
  MUFAKAT_URL = nodes.ids.map((id) => nodes.url(id)).join();
  cluster = stack.use(connect(MUFAKAT_URL));
}, 240_000);
afterAll(() => stack.disposeAsync());

function start(runtime: string, port: number): Promise<Server> {
  const variables = { MUFAKAT_URL, PUSH_SECRET };
  if (runtime === "workerd") return Server.onWorkerd(app, variables, port);
  const deno = [DENO, "serve", "--no-lock", "--host=127.0.0.1", "--allow-net=127.0.0.1", "-ER", `--port=${port}`, app];
  return Server.start(
    () => (runtime === "Deno" ? deno : [process.execPath, "--no-install", join(folder, "on-bun.mjs"), String(port)]),
    variables,
    port,
  );
}

async function requestsOf(pattern: RegExp): Promise<number> {
  const pages = await Promise.all(nodes.ids.map(async (id) => (await fetch(`${nodes.url(id)}/metrics`)).text()));
  const lines = pages.join("").match(/^mufakat_requests_total\{.*/gm) ?? [];
  return lines.filter((line) => pattern.test(line)).reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
}

test.each(["workerd", "Deno", "Bun"])(
  "under %s, the shop handles every order although it and a node stop",
  async (runtime) => {
    const [port = 0] = freePorts(1);
    const orders = cluster.queue("shop.orders");
    for (const queue of ["shop.orders", "shop.reports"]) await cluster.call("queues.delete", { queue });
    const store = cluster.store("shop.orders");
    await cluster.call("stores.drop", { store: "shop.orders" });
    const variables = [
      `MUFAKAT_URL=${MUFAKAT_URL}`,
      `PUSH_SECRET=${PUSH_SECRET}`,
      `SHOP_URL=http://127.0.0.1:${port}`,
      "REPORT_CRON=*/2 * * * * *",
    ];
    expect(await runCommand(["env", ...variables, "node", join(folder, "deploy.mjs")])).toMatchObject({
      code: 0,
      stderr: "",
    });
    await orders.configure({ maxDeliveries: 1 });
    await using first = await start(runtime, port);
    expect(await (await first.fetch("/prices/tea")).json()).toMatchObject({ item: "tea" });
    const order = async (user: string, item = "tea") => {
      const reply = await first.fetch("/orders", {
        method: "POST",
        headers: { "X-User": runtime + user },
        body: JSON.stringify({ item }),
      });
      return reply.status === 202 ? ((await reply.json()) as { id: string }).id : reply.status;
    };
    expect(await order("budi", "coffee")).toBe(409);
    const answers = [await order("ani")];
    await eventually(() => first.output.includes(`shipped ${answers[0]}`), {
      what: () => `the first order: ${first.output}`,
    });
    // The pause leaves the next orders waiting when the shop stops.
    await orders.pause();
    for (let count = 0; count < 30; count++) answers.push(await order("ani"), await order(`user ${count}`));
    expect(answers).toContain(429);
    const ids = answers.filter((answer) => answer !== 429);
    expect(ids.length).toBeGreaterThanOrEqual(50);

    await first[Symbol.asyncDispose]();
    await orders.resume();
    const { sinceMs } = await eventually(
      async () => ((status) => status?.state === "down" && status)(await orders.pushStatus()),
      { what: "the outage" },
    );
    const { groups } = await cluster.status();
    const leader = groups[1 + shardOf("shop.orders", groups.length - 1)]!.leader!;
    await nodes.kill(leader);
    await eventually(() => Date.now() > sinceMs + STOP_MS, {
      what: "the end of the stop",
      deadlineMs: STOP_MS + 10_000,
    });
    await using second = await start(runtime, port);
    const isDone = () =>
      ids.every((id) => (first.output + second.output).includes(`shipped ${id}\n`)) &&
      second.output.includes("report: ");
    await eventually(isDone, { deadlineMs: 90_000, what: () => `all orders and a report: ${second.output}` });
    for (const queue of ["shop.orders", "shop.reports"])
      expect(await cluster.queue(queue).stats()).toMatchObject({ dead: 0, nacked: 0 });
    expect(await store.get("stock:tea")).toBe(100 - ids.length);
    expect(await store.get("shipped")).toBe(ids.length);
    nodes.startNode(leader);
    await nodes.ready(leader);
  },
  400_000,
);

async function worker(name: string, routes: string): Promise<Server> {
  const head = `import { Hono } from "hono"; import { connect } from "mufakat"; import { idempotent, rateLimit, withLock } from "mufakat/hono";`;
  writeFileSync(
    join(folder, name),
    `${head} const cluster = connect("${MUFAKAT_URL}"); export default new Hono()${routes};`,
  );
  return Server.onWorkerd(join(folder, name));
}

test("on workerd, a visitor who disconnects leaves no lock", async () => {
  const slow = "async (c) => { await cluster.withLock('gate', () => {}, { waitMs: 60_000 }); return c.text(''); }";
  await using server = await worker("lock.mjs", `.get("/", withLock(cluster, "left", { ttlMs: 600_000 }), ${slow})`);
  const gate = await cluster.lock("gate");
  const visitor = new AbortController();
  const visit = server.fetch("/", { signal: visitor.signal }).catch(() => {});
  await eventually(async () => (await cluster.call("locks.inspect", { lock_name: "gate" })).queue.length === 1, {
    what: "the route to run",
  });
  visitor.abort();
  await visit;
  // A later request is served only after the runtime has seen the disconnect.
  await server.fetch("/none");
  await gate.release();
  await eventually(async () => (await cluster.call("locks.inspect", { lock_name: "left" })).holders.length === 0, {
    what: "the release",
  });
}, 60_000);

test("on workerd, a visitor who disconnects gets the response by a retry", async () => {
  const slow = `async (c) => {
    await cluster.withLock("order-gate", () => {}, { waitMs: 60_000 });
    return c.json([await c.req.raw.text(), await cluster.store("runs").increment("orders")]);
  }`;
  await using server = await worker("once.mjs", `.post("/", idempotent(cluster, { caller: () => "ani" }), ${slow})`);
  const init = { method: "POST", headers: { "Idempotency-Key": "7" }, body: "tea" };
  const gate = await cluster.lock("order-gate");
  const visitor = new AbortController();
  const visit = server.fetch("/", { ...init, signal: visitor.signal }).catch(() => {});
  await eventually(async () => (await cluster.call("locks.inspect", { lock_name: "order-gate" })).queue.length === 1, {
    what: "the route to run",
  });
  visitor.abort();
  await visit;
  expect((await server.fetch("/", init)).status).toBe(409);
  await gate.release();
  await eventually(async () => (await server.fetch("/", init)).ok, { what: "the replay" });
  expect(await (await server.fetch("/", init)).json()).toEqual(["tea", 1]);
}, 60_000);

test("on workerd, a decision takes one request, and drain works", async () => {
  const limit =
    'rateLimit(cluster, { limit: 30, windowMs: 86_400_000, key: () => "k", failOpen: false, timeoutMs: 15_000 })';
  const drain = 'async (c) => c.json(await cluster.queue("drained").drain(() => {}, { concurrency: 3 }))';
  await using server = await worker("limit.mjs", `.get("/", ${limit}, (c) => c.text("")).get("/drain", ${drain})`);
  const others = /^(?!.*(metrics|rate-limit|rateLimits|"connection"))/;
  const before = await requestsOf(others);
  const statuses: number[] = [];
  for (let count = 0; count < 40; count++) statuses.push((await server.fetch("/")).status);
  expect(statuses.filter((status) => status === 200)).toHaveLength(30);
  // The first decision, and one every ten seconds, also asks for the cluster's members.
  expect((await requestsOf(others)) - before).toBeLessThan(10);
  await cluster.queue("drained").publishBatch(Array.from({ length: 20 }, (_, data) => ({ data })));
  expect(await (await server.fetch("/drain")).json()).toEqual({ completed: 20, isEmpty: true });
}, 60_000);

/** Calls the Worker in recipe.mjs under the free plan's limit, which workerd itself lacks. It stands in for the mail service too. */
const WITH_FREE_PLAN = `
  import recipe from "./recipe.mjs";
  let used = 0;
  function count() {
    if (++used > 50) throw new Error("Too many subrequests.");
  }
  const { fetch, WebSocket } = globalThis;
  globalThis.fetch = async (url, init) => (count(), url.includes("mail.example") ? new Response() : fetch(url, init));
  globalThis.WebSocket = new Proxy(WebSocket, { construct: (Class, inputs) => (count(), new Class(...inputs)) });
  export default {
    async fetch({ method }) {
      used = 0;
      if (method === "POST") await recipe.scheduled();
      return Response.json(used);
    },
  };`;

test.each([
  ["as it stands", "connection", 40],
  ["over HTTP, as through the gateway", "http", 15],
])(
  "on workerd, the guide's drain stays within 50 subrequests %s",
  async (_, transport, most) => {
    const [, recipe = ""] = /```javascript\n(.*?)```/s.exec(readPage("docs/guides/push.md")) ?? [];
    const variant = recipe.replace("left = 40", `left = ${most}`).replace('"connection"', `"${transport}"`);
    writeFileSync(join(folder, "recipe.mjs"), variant);
    writeFileSync(join(folder, "free-plan.mjs"), WITH_FREE_PLAN);
    await using server = await Server.onWorkerd(join(folder, "free-plan.mjs"), { MUFAKAT_URL });
    const receipts = cluster.queue("receipts");
    await cluster.call("queues.delete", { queue: "receipts" });
    const all = 2 * most + 5;
    await receipts.publishBatch(Array.from({ length: all }, (_each, data) => ({ data })));
    for (const acked of [most, 2 * most, all]) {
      const used = await (await server.fetch("/", { method: "POST" })).text();
      expect(Number(used), used + server.output).toBeWithin(6, 51);
      expect(await receipts.stats()).toMatchObject({ acked, ready: all - acked, nacked: 0 });
    }
  },
  120_000,
);
