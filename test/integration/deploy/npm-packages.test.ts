/** Installs the npm packages as their users do: from tarballs without a registry, and from a git URL. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runInNewContext } from "node:vm";
import { packClient, packExecutable, packLauncher } from "../../../deploy/build/npm/packages.ts";
import { tryInstallation } from "../../../deploy/build/release/try-release.ts";
import { ownTarget } from "../../../deploy/build/targets.ts";
import packageJson from "../../../package.json" with { type: "json" };
import { connect } from "../../../src/library/client/index.ts";
import { shardOf } from "../../../src/core/ring/shard-of.ts";
import { installShop, Shop } from "../../support/bullmq/nest-shop.ts";
import { NodeClient } from "../../support/cluster/node-client.ts";
import {
  cleanEnvironment,
  executableProgram,
  ProcessCluster,
  SLOW_HEARTBEATS,
} from "../../support/cluster/process-cluster.ts";
import { type ConsumerProjects, installConsumerProjects, runIn, writeJson } from "../../support/consumer-projects.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { has } from "../../support/needs.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { projectRoot } from "../../support/source-files.ts";
import { launchBrowser } from "../../support/telemetry/browser.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

/** These ceilings are a little above the real sizes. They catch an accident, such as the server's code in the client. */
const MAX_INSTALLED_BYTES = 2_400_000;
const MAX_GZIPPED_BYTES = 82_000;
const MAX_GZIPPED_PUBLISHER_BYTES = 37_000;
const MAX_GZIPPED_VERIFIER_BYTES = 16_000;

const folder = temporaryDirectory();
const tsc = join(projectRoot, "node_modules/.bin/tsc");
let client: string;
let launcher: string;
beforeAll(async () => {
  client = await packClient(folder.path);
  launcher = await packLauncher(folder.path);
});
afterAll(() => folder[Symbol.dispose]());

/** @returns the new project's folder */
async function projectWith(name: string, ...tarballs: readonly string[]): Promise<string> {
  const project = join(folder.path, name);
  writeJson(project, "package.json", {});
  await runIn(project, "npm", "install", "--offline", ...tarballs);
  return project;
}

/** Checks the program as an ES module and as CommonJS, and with it the packages' declarations. */
async function expectTypes(project: string, compiler: string, program: string, options: object): Promise<void> {
  const files = ["types.mts", "types.cts"];
  for (const name of files) writeFileSync(join(project, name), program);
  const checks = { strict: true, noEmit: true, skipLibCheck: false, skipDefaultLibCheck: true };
  const compilerOptions = { ...checks, target: "es2022", types: [], ...options };
  writeJson(project, "types.json", { compilerOptions, files });
  expect(await runIn(project, compiler, "-p", "types.json")).toBe("");
}

function expectSize(what: string, bytes: number, ceiling: number): void {
  console.log(`${what}: ${bytes.toLocaleString("en-US")} bytes`);
  expect(bytes).toBeWithin(ceiling / 10, ceiling);
}

describe("the client package", () => {
  let project: string;
  beforeAll(async () => {
    project = await projectWith("client", client);
  });

  test("installs without dependencies", async () => {
    expect(await runIn(project, "npm", "ls", "--all", "--parseable")).toMatch(/^.*\n.*@mufakat\/client\n$/);
    const files = [...new Bun.Glob("node_modules/**").scanSync({ cwd: project, absolute: true })];
    const bytes = files.reduce((sum, path) => sum + Bun.file(path).size, 0);
    expectSize("@mufakat/client, installed", bytes, MAX_INSTALLED_BYTES);
  });

  test("passes a release's trial under the name `mufakat`, unless the executable has another version", async () => {
    const installation = { packages: ["--offline", `mufakat@file:${client}`], program: executableProgram[0]! };
    await tryInstallation(installation, packageJson.version);
    await expect(tryInstallation(installation, "0.0.1")).rejects.toThrow("instead of 0.0.1");
  });

  test("carries the licence of ws", () => {
    const notice = readFileSync(join(project, "node_modules/@mufakat/client/dist/npm/library/NOTICE"), "utf8");
    expect(notice.match(/^\S+(?= [\d.]+ \()/gm)).toEqual(["ws"]);
    expect(notice).toContain(readFileSync(join(projectRoot, "node_modules/ws/LICENSE"), "utf8").trim());
  });

  test("contains no path of the build machine, and neither the server of ws nor its native modules", () => {
    const files = [...new Bun.Glob("node_modules/@mufakat/client/dist/**").scanSync({ cwd: project, absolute: true })];
    for (const text of [join(projectRoot, "src"), join(projectRoot, "node_modules"), "handleUpgrade", "bufferutil"]) {
      expect([text, files.filter((path) => readFileSync(path, "utf8").includes(text))]).toEqual([text, []]);
    }
  });

  async function bundled(program: string, options: Partial<Bun.BuildConfig>): Promise<string> {
    const entry = join(project, `${crypto.randomUUID()}.js`);
    writeFileSync(entry, program);
    const { outputs } = await Bun.build({ ...options, entrypoints: [entry], minify: true, external: ["node:*"] });
    return outputs[0]!.text();
  }

  test.each(["browser", "workerd", "edge-light"])("gives %s a client without a module of Node", async (platform) => {
    const code = await bundled('export * from "@mufakat/client";', { target: "node", conditions: [platform] });
    expect(code).not.toMatch(/\b(from|import|require)\s*\(?"node:/);
    expectSize(`the client for ${platform}, minified and gzipped`, Bun.gzipSync(code).length, MAX_GZIPPED_BYTES);
  });

  test("warns of `nearCache` and has no host name where only the web's globals exist", async () => {
    const program = `
      import { connect } from "@mufakat/client";
      const cluster = connect("127.0.0.1:1", { nearCache: { maxBytes: 1e6 } });
      report({ name: cluster.name, stats: cluster.nearCacheStats() });
      cluster.close();`;
    const encoding = { TextEncoder, TextDecoder, URL, URLSearchParams, atob, btoa, crypto };
    const web = { ...encoding, AbortController, AbortSignal, performance, setTimeout, clearTimeout, queueMicrotask };
    const reports: unknown[] = [];
    const code = await bundled(program, { target: "browser", format: "iife" });
    const console = { warn: (text: string) => reports.push(text) };
    runInNewContext(code, { ...web, console, report: (value: object) => reports.push({ ...value }) });
    expect(reports).toEqual([expect.stringContaining("the near cache is off"), { name: "client", stats: undefined }]);
  });

  test("lets a bundler drop the other features from a program that only publishes", async () => {
    const code = await bundled('export { connectPublisher } from "@mufakat/client";', { target: "browser" });
    expectSize("connectPublisher, minified and gzipped", Bun.gzipSync(code).length, MAX_GZIPPED_PUBLISHER_BYTES);
  });

  test("lets a bundler drop the client from a program that only verifies receipts", async () => {
    const code = await bundled('export { verifyReceipt } from "@mufakat/client";', { target: "browser" });
    expectSize("verifyReceipt, minified and gzipped", Bun.gzipSync(code).length, MAX_GZIPPED_VERIFIER_BYTES);
  });

  test.each(["esm", "cjs"] as const)("runs on Node after a bundler has made one %s file of it", async (format) => {
    const program =
      'import { connect } from "@mufakat/client"; connect("127.0.0.1:1").close().then(() => console.log("closed"));';
    const code = await bundled(program, { target: "node", format });
    expect(code).toContain("Sec-WebSocket-Key");
    const name = format === "esm" ? "bundle.mjs" : "bundle.cjs";
    writeFileSync(join(project, name), code);
    expect(await runIn(project, "node", name)).toBe("closed\n");
  });
});

/** Prints each export that is not the same in all four copies of the client, as far as `instanceof` can tell. */
const COPIES = `
import { createRequire } from "node:module";
const require = createRequire(import.meta.url);
const load = async (name) => [await import(name), require(name)];
const clients = [...(await load("mufakat")), ...(await load("@mufakat/client"))];
const faults = [];
for (const [name, type] of Object.entries(clients[0]).filter(([name]) => /^[A-Z]/.test(name))) {
  class Subclass extends type {}
  const instance = Object.create(type.prototype);
  if (!clients.every((other) => other[name].name === name && instance instanceof other[name])) faults.push(name);
  if (instance instanceof Subclass || !(Object.create(Subclass.prototype) instanceof Subclass)) faults.push(name);
  if (null instanceof type || new Error() instanceof type) faults.push(name);
}
for (const { memoryCluster } of await load("mufakat/testing")) {
  const cluster = memoryCluster();
  const error = await cluster.call("queues.stats", { queue: "" }).catch((error) => error);
  for (const { MufakatError, RawJson } of clients) {
    await cluster.call("cache.write", { key: "id", data: RawJson.from("12345678901234567890") });
    const { data: value } = await cluster.call("cache.read", { key: "id" });
    if (!(error instanceof MufakatError && value instanceof RawJson)) faults.push("testing");
    if (value.text !== "12345678901234567890") faults.push(value.text);
  }
  await cluster.close();
}
for (const { withLock } of [...(await load("mufakat/hono")), ...(await load("@mufakat/client/hono"))]) withLock({}, "a");
console.log(faults);
`;

const BOTH_PACKAGES = `
import * as client from "@mufakat/client";
import * as full from "mufakat";
import { memoryCluster } from "mufakat/testing";
export const cluster: client.Cluster = memoryCluster();
export const same: [typeof client, typeof full] = [full, client];
// @ts-expect-error The declarations know that a name is a string.
cluster.queue(7);
`;

describe.skipIf(ownTarget() === undefined)("the tarballs", () => {
  let project: string;
  beforeAll(async () => {
    const executable = await packExecutable(folder.path, ownTarget()!, executableProgram[0]!);
    project = await projectWith("tarballs", launcher, executable, client);
  });

  test("`instanceof` holds across both formats and both packages", async () => {
    writeFileSync(join(project, "copies.mjs"), COPIES);
    expect(await runIn(project, "node", "copies.mjs")).toBe("[]\n");
    expect(await runIn(project, process.execPath, "--no-install", "copies.mjs")).toBe("[]\n");
  });

  test.each(["nodenext", "preserve"])("the types of both packages mix under `module: %s`", (module) =>
    expectTypes(project, tsc, BOTH_PACKAGES, { module }),
  );

  test("`npx mufakat up` runs the platform's executable until Ctrl-C", async () => {
    expect(readdirSync(join(project, "node_modules/.bin")).toSorted()).toEqual(["mufakat", "mufakat-windows"]);
    expect(readFileSync(join(project, "node_modules/mufakat/README.md"), "utf8")).toMatch(
      /^[^`]*```sh\nnpx mufakat up\n```/,
    );
    const [port = 0] = freePorts(1);
    const cluster = Bun.spawn(["npx", "mufakat", "up", "--nodes", "1", "--port", String(port)], {
      cwd: project,
      env: cleanEnvironment(),
      stdio: ["ignore", "pipe", "pipe"],
      detached: true,
    });
    const output = Promise.all([new Response(cluster.stdout).text(), new Response(cluster.stderr).text()]);
    try {
      const client = new NodeClient(`http://127.0.0.1:${port}`);
      await eventually(async () => (await client.call("GET", "/readyz", { timeoutMs: 1_000 })).status === 200, {
        deadlineMs: 30_000,
        what: "the cluster is ready",
      });
      expect((await client.acquire("orders", { owner: "a" })).status).toBe(200);
    } finally {
      // Signal the whole process group, as Ctrl-C does.
      process.kill(-cluster.pid, "SIGINT");
    }
    await cluster.exited;
    // The pipes close only after every process that npx started has exited.
    expect((await output).join("")).toContain("all nodes have stopped");
  });

  test("without the executable, the launcher runs with Bun, survives SIGHUP under nohup and stops when npx gets SIGTERM", async () => {
    rmSync(join(project, "node_modules/@mufakat", ownTarget()!.name), { recursive: true });
    // npm would install this from the registry.
    const bin = join(project, "node_modules", ownTarget()!.runtime, "bin");
    mkdirSync(bin, { recursive: true });
    if (!existsSync(join(bin, "bun"))) symlinkSync(process.execPath, join(bin, "bun"));
    // The program must ignore these files of the surrounding project.
    writeFileSync(join(project, ".env"), "MUFAKAT_NODES=x\nPORT=x\n");
    writeFileSync(join(project, "bunfig.toml"), 'preload = ["./none.ts"]\n');

    for (const [command, signals] of [
      [
        ["nohup", "node_modules/.bin/mufakat"],
        ["SIGHUP", "SIGTERM"],
      ],
      [["npx", "mufakat"], ["SIGTERM"]],
    ] as const) {
      const [port = 0] = freePorts(1);
      const cluster = Bun.spawn([...command, "up", "--nodes", "1", "--port", String(port)], {
        cwd: project,
        env: cleanEnvironment(),
        stdio: ["ignore", "pipe", "pipe"],
      });
      const output = Promise.all([new Response(cluster.stdout).text(), new Response(cluster.stderr).text()]);
      const client = new NodeClient(`http://127.0.0.1:${port}`);
      for (const signal of signals) {
        await eventually(async () => (await client.call("GET", "/readyz", { timeoutMs: 1_000 })).status === 200, {
          deadlineMs: 30_000,
          what: `the cluster is ready before ${signal}`,
        });
        cluster.kill(signal);
      }
      await cluster.exited;
      expect((await output).join("")).toContain("SIGTERM: stopping all nodes");
    }
  });
});

const WITH_HONO = `
import { Hono } from "hono";
import { cached, withLock } from "mufakat/hono";
import { memoryCluster } from "mufakat/testing";
const cluster = memoryCluster();
new Hono()
  .use(cached(cluster, { ttlMs: 1_000, key: (c) => c.req.path }))
  // @ts-expect-error The next handler knows that the token is a number.
  .get(withLock(cluster, "till"), (c) => c.json(c.var.lock.fencingToken.length));
`;

const WITHOUT_DOM = 'export * from "mufakat"; export * from "mufakat/testing";';

describe.if(ownTarget() !== undefined && has("registry"))("installed from a git URL", () => {
  let projects: ConsumerProjects;
  beforeAll(async () => {
    projects = await installConsumerProjects(folder.path);
  }, 900_000);

  test("a CommonJS project compiles, and passes its tests under Jest as it comes", async () => {
    await runIn(projects.jest, "tsc");
    expect(await runIn(projects.jest, "jest", "--runInBand")).toMatch(/^Tests: +(\d+) passed, \1 total$/m);
    await runIn(projects.jest, "jest", "fake-timers", '--fakeTimers={"enableGlobally":true}');
  });

  test("an ESM project with the newest Hono compiles, and passes its tests under Vitest", async () => {
    await runIn(projects.vitest, tsc);
    expect(await runIn(projects.vitest, "vitest", "run")).toMatch(/Tests +(\d+) passed \(\1\)/);
  });

  test("the declarations pass the compiler's check without the DOM's types, and with Hono 4 and 5", async () => {
    await expectTypes(projects.jest, tsc, WITHOUT_DOM, { module: "node16", lib: ["es2022"], types: ["node"] });
    await expectTypes(projects.jest, tsc, WITH_HONO, { module: "node16" });
    await expectTypes(projects.vitest, tsc, WITH_HONO, { module: "nodenext" });
  });

  test("the package shares the application's Hono 4, brings none of the bundled libraries, and runs", async () => {
    const installed = await runIn(projects.jest, "npm", "ls", "--all", "--parseable");
    expect(installed.match(/(?<=node_modules\/)(hono|pino|swagger-ui-dist|@scarf\/scarf)$/gm)).toEqual(["hono"]);
    expect(await runIn(projects.jest, "npx", "mufakat", "version")).toStartWith("mufakat ");
  });

  test("publint and Are the Types Wrong find nothing in either package", async () => {
    const full = join(folder.path, "from-git.tgz");
    await runIn(projects.jest, "tar", "-czf", full, "-C", "node_modules", "mufakat");
    for (const tarball of [full, client]) {
      expect(await runIn(projects.jest, "publint", "--strict", tarball)).toContain("All good!");
      // It fails the test by its exit code. Its summary also lists the problems of the resolver that the profile ignores.
      await runIn(projects.jest, "attw", "--no-definitely-typed", "--profile=node16", tarball);
    }
  });
});

describe.if(has("registry", "redis-server", "chromium"))(
  "a NestJS service with flows, a cron job and a sandbox",
  () => {
    const project = join(folder.path, "nest");
    beforeAll(() => installShop(project, launcher), 900_000);

    test("runs on Redis", async () => {
      await using redis = await RedisServer.start();
      await using shop = Shop.onRedis(project, redis.port);
      await shop.serve(async () => {});
      expect(await shop.stop()).toBe("");
    });

    test("with the README's variables, runs each job once across a killed leader, and bull-board manages them", async () => {
      await using nodes = await ProcessCluster.start({ size: 3, flags: SLOW_HEARTBEATS });
      await nodes.featureLevelRaised();
      await using cluster = connect(nodes.url("node1"));
      await using shop = Shop.onMufakat(
        project,
        nodes.nodes.map((node) => node.clientPort),
      );
      await shop.serve(async () => {
        const leader = async (): Promise<string | undefined> => {
          const { groups } = await cluster.status();
          return groups[1 + shardOf("bull", groups.length - 1)]?.leader ?? undefined;
        };
        await nodes.kill(await eventually(leader, { what: "the leader of the jobs' shard" }));
      });
      await using browser = await launchBrowser();
      await shop.useBoard(browser);
      expect(await shop.stop()).toBe("");
    }, 300_000);
  },
);
