/** `cached()` watches the request's own `Headers`, which each runtime implements in its own way. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { anonymousVisits } from "../../support/cache/visitor-headers.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { buildPackage, DENO, Server } from "../../support/runtimes/runtimes.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const APP = `
  import { Hono } from "hono";
  import { cors } from "hono/cors";
  import { etag } from "hono/etag";
  import { requestId } from "hono/request-id";
  import { secureHeaders } from "hono/secure-headers";
  import { connect } from "mufakat";
  import { cached, withLock } from "mufakat/hono";
  const cluster = connect("NODE_URL");
  const cache = cached(cluster, { ttlMs: 600_000, waitMs: 60_000 });
  const usual = [cors(), etag(), secureHeaders(), requestId(), withLock(cluster, "page")];
  const setUser = (c, next) => (c.set("user", c.req.header("X-Pelanggan")), next());
  const page = (c) => c.text(crypto.randomUUID());
  export default new Hono()
    .get("/outer", ...usual, cache, page)
    .get("/inner", cache, ...usual, page)
    .get("/header", cache, (c) => c.text(c.req.header("X-Pelanggan")))
    .get("/headers", cache, (c) => c.text(Object.fromEntries(c.req.raw.headers)["x-pelanggan"]))
    .get("/variable", setUser, cache, (c) => c.text(c.var.user));`;

const stack = new AsyncDisposableStack();
const folder = stack.use(temporaryDirectory()).path;
const app = join(folder, "app.mjs");

beforeAll(async () => {
  const nodes = stack.use(await ProcessCluster.start({ size: 1 }));
  await buildPackage(folder);
  writeFileSync(app, APP.replace("NODE_URL", nodes.url("node1")));
  await nodes.featureLevelRaised();
}, 240_000);
afterAll(() => stack.disposeAsync());

function start(runtime: string): Promise<Server> {
  if (runtime === "workerd") return Server.onWorkerd(app);
  const deno = [DENO, "serve", "--no-lock", "--host=127.0.0.1", "--allow-net=127.0.0.1"];
  if (runtime === "Deno") return Server.start((port) => [...deno, `--port=${port}`, app]);
  const serve = runtime === "Node" ? '(await import("@hono/node-server")).serve' : "Bun.serve";
  const program = join(folder, `${runtime}.mjs`);
  const options = '{ hostname: "127.0.0.1", port: Number(process.argv[2]), fetch: app.fetch }';
  writeFileSync(program, `import app from "./app.mjs"; ${serve}(${options});`);
  const command = runtime === "Node" ? ["node"] : [process.execPath, "--no-install"];
  return Server.start((port) => [...command, program, String(port)]);
}

describe.each(["Node", "Bun", "Deno", "workerd"])("under %s", (runtime) => {
  let server: Server;
  beforeAll(async () => void (server = stack.use(await start(runtime))), 120_000);

  async function visit(path: string, visits: readonly Record<string, string>[]): Promise<string[]> {
    const texts = [];
    for (const headers of visits) texts.push(await (await server.fetch(path, { headers })).text());
    return texts;
  }

  test.each(["/outer", "/inner"])("anonymous visitors of %s share one response", async (path) => {
    expect(new Set(await visit(path, anonymousVisits)).size, server.output).toBe(1);
  });

  test.each(["/header", "/headers", "/variable"])("each user of %s gets their own response", async (path) => {
    const users = ["ani", "budi", "ani"];
    const visits = users.map((user) => ({ "X-Pelanggan": user }));
    expect(await visit(path, visits), server.output).toEqual(users);
  });
});
