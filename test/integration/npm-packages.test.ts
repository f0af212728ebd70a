/** Installs the npm packages in an empty folder, without a registry, and runs them. */
import { expect, test } from "bun:test";
import { existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { packExecutable, packLauncher } from "../../deploy/build/npm/packages.ts";
import { ownTarget, type Target } from "../../deploy/build/targets.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-ports.ts";
import { NodeClient } from "../support/cluster/node-client.ts";
import { cleanEnvironment, executableProgram } from "../support/cluster/process-cluster.ts";
import { runCommand } from "../support/cli/run-command.ts";
import { projectRoot } from "../support/source-files.ts";
import { temporaryDirectory } from "../support/temporary-directory.ts";

const [executable = ""] = executableProgram;

test.skipIf(ownTarget() === undefined)(
  "npm installs the tarballs in an empty folder, the imports work, and `npx mufakat up` runs a cluster until Ctrl-C",
  async () => {
    using packages = temporaryDirectory();
    using folder = temporaryDirectory();
    const tarballs = [await packLauncher(packages.path), await packExecutable(packages.path, ownTarget()!, executable)];
    const at = { cwd: folder.path, env: cleanEnvironment() };
    const install = ["npm", "install", "--offline", "--no-audit", "--no-fund", ...tarballs];
    const installed = Bun.spawnSync(install, at);
    expect([installed.exitCode, installed.stderr.toString()]).toEqual([0, expect.any(String)]);
    expect(readdirSync(join(folder.path, "node_modules/.bin"))).toEqual(["mufakat"]);
    await expectLibrary(folder.path);

    const [port = 0] = freePorts(1);
    const cluster = Bun.spawn(["npx", "mufakat", "up", "--nodes", "1", "--port", String(port)], {
      ...at,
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
  },
  180_000,
);

const CONSUMER = `
import { connect, MufakatError, RawJson } from "mufakat";
import { withLock } from "mufakat/hono";
import { memoryCluster } from "mufakat/testing";
const cluster = memoryCluster();
// @ts-expect-error The declarations know that a name is a string.
const error = await cluster.call("queues.stats", { queue: 7 }).catch((error) => error);
const { result } = await cluster.call("ledger.submit", { operation: { amount: 1 } });
await cluster.close();
console.log([typeof connect, typeof withLock, MufakatError.name, error instanceof MufakatError, result instanceof RawJson].join());
`;

/** The entries load without any other package and share their classes. Their declarations need only Hono's. */
async function expectLibrary(folder: string): Promise<void> {
  const consumer = join(folder, "consumer.mjs");
  writeFileSync(consumer, CONSUMER);
  for (const runtime of [["node"], [process.execPath, "--no-install"]]) {
    expect(await runCommand([...runtime, consumer])).toEqual({
      code: 0,
      stdout: "function,function,MufakatError,true,true\n",
      stderr: "",
    });
  }
  symlinkSync(join(projectRoot, "node_modules/hono"), join(folder, "node_modules/hono"));
  for (const [module, moduleResolution] of [
    ["nodenext", "nodenext"],
    ["esnext", "bundler"],
  ]) {
    const checks = { strict: true, checkJs: true, noEmit: true, skipDefaultLibCheck: true };
    const compilerOptions = { ...checks, module, moduleResolution, target: "es2022", types: [] };
    writeFileSync(join(folder, "tsconfig.json"), JSON.stringify({ compilerOptions, files: [consumer] }));
    expect(await runCommand([join(projectRoot, "node_modules/.bin/tsc"), "-p", folder])).toEqual({
      code: 0,
      stdout: "",
      stderr: "",
    });
  }
}

/** Provides the Bun binary that npm would install from the registry with the runtime package. */
function provideRuntime(folder: string, { runtime }: Target): void {
  const bin = join(folder, "node_modules", runtime, "bin");
  mkdirSync(bin, { recursive: true });
  if (!existsSync(join(bin, "bun"))) symlinkSync(process.execPath, join(bin, "bun"));
}

test.skipIf(ownTarget() === undefined)(
  "the launcher package alone runs with Bun, survives SIGHUP under nohup and stops when npx gets SIGTERM",
  async () => {
    using packages = temporaryDirectory();
    using folder = temporaryDirectory();
    const tarball = await packLauncher(packages.path);
    const at = { cwd: folder.path, env: cleanEnvironment() };
    const installed = Bun.spawnSync(["npm", "install", "--offline", "--no-audit", "--no-fund", tarball], at);
    expect([installed.exitCode, installed.stderr.toString()]).toEqual([0, expect.any(String)]);
    provideRuntime(folder.path, ownTarget()!);
    // The program must ignore these files of the surrounding project.
    writeFileSync(join(folder.path, ".env"), "MUFAKAT_NODES=x\nPORT=x\n");
    writeFileSync(join(folder.path, "bunfig.toml"), 'preload = ["./none.ts"]\n');
    expect(readFileSync(join(folder.path, "node_modules/mufakat/README.md"), "utf8")).toMatch(
      /^[^`]*```sh\nnpx mufakat up\n```/,
    );

    for (const [command, signals] of [
      [
        ["nohup", "node_modules/.bin/mufakat"],
        ["SIGHUP", "SIGTERM"],
      ],
      [["npx", "mufakat"], ["SIGTERM"]],
    ] as const) {
      const [port = 0] = freePorts(1);
      const cluster = Bun.spawn([...command, "up", "--nodes", "1", "--port", String(port)], {
        ...at,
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
  },
  180_000,
);
