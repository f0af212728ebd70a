/** Installs the files of a release as their users do, and runs a cluster and a client from them. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { cleanEnvironment } from "../../../test/support/cluster/process-cluster.ts";
import { runIn, writeJson } from "../../../test/support/consumer-projects.ts";
import { eventually } from "../../../test/support/eventually.ts";
import { freePorts } from "../../../test/support/free-ports.ts";
import { PINNED_PIP } from "../../../test/support/python/environments.ts";
import { temporaryDirectory } from "../../../test/support/temporary-directory.ts";
import type { Target } from "../targets.ts";

const START_DEADLINE_MS = 120_000;
const LAUNCHER = "node_modules/.bin/mufakat";

const APPLICATION = `
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { connect } from "mufakat";

assert.equal(typeof createRequire(import.meta.url)("mufakat").connect, "function");
const cluster = connect(process.argv[2]);
assert.ok(await cluster.withLock("report", (lock) => lock.fencingToken));
assert.equal(await cluster.cache("price").getOrLoad(() => 995), 995);
assert.ok((await cluster.ledger.submit({ amount: 100 })).sequence);
await cluster.queue("orders").publish({ id: 42 });
assert.deepEqual(await new Promise((resolve) => cluster.queue("orders").work(resolve)), { id: 42 });
await cluster.close();
`;

export interface Installation {
  /** The arguments of `npm install`. */
  readonly packages: readonly string[];
  /** The path of the `mufakat` command, absolute or relative to the project. */
  readonly program: string;
}

/** Tries each file in `folder` that runs on `target`. @throws if one of them does not work */
export async function tryRelease(folder: string, version: string, target: Target): Promise<void> {
  const tarball = (name: string): string => join(folder, `${name}-${version}.tgz`);
  const installations: Record<string, Installation> = {
    "mufakat, on the Bun that npm installs": { packages: [tarball("mufakat")], program: LAUNCHER },
    [`mufakat with @mufakat/${target.name}`]: {
      packages: ["--omit=optional", tarball("mufakat"), tarball(`mufakat-${target.name}`)],
      program: LAUNCHER,
    },
    "@mufakat/client with the executable": {
      packages: [`mufakat@file:${tarball("mufakat-client")}`],
      program: join(folder, `mufakat-${version}-${target.name}`),
    },
  };
  for (const [name, installation] of Object.entries(installations)) {
    console.log(`Trying ${name}`);
    await tryInstallation(installation, version);
  }
  console.log("Trying the Python wheel");
  await tryWheel(folder, version);
}

/** Installs the wheel in `folder` into an empty virtual environment, and imports it. */
export async function tryWheel(folder: string, version: string): Promise<void> {
  using project = temporaryDirectory();
  const wheel = join(folder, `mufakat-${version}-py3-none-any.whl`);
  await runIn(project.path, "python3", "-m", "venv", "venv");
  await runIn(project.path, ...PINNED_PIP, "venv/bin/pip", "install", wheel);
  await runIn(project.path, "venv/bin/python", "-I", "-c", "import mufakat");
}

/** Starts three nodes in an empty project, and uses a lock, the cache, the ledger and a queue from Node. */
export async function tryInstallation({ packages, program }: Installation, version: string): Promise<void> {
  using project = temporaryDirectory();
  writeJson(project.path, "package.json", {});
  writeFileSync(join(project.path, "application.mjs"), APPLICATION);
  await runIn(project.path, "npm", "install", "--prefer-offline", ...packages);
  const reported = (JSON.parse(await runIn(project.path, program, "version", "--json")) as { version: string }).version;
  if (reported !== version) throw new Error(`${program} reports version ${reported} instead of ${version}`);

  const ports = freePorts(3);
  const cluster = Bun.spawn([program, "up", "--json", "--port", String(ports[0])], {
    cwd: project.path,
    env: cleanEnvironment(),
    stdio: ["ignore", "ignore", "pipe"],
  });
  const log = new Response(cluster.stderr).text();
  try {
    for (const port of ports) {
      const isReady = async (): Promise<boolean> => (await fetch(`http://127.0.0.1:${port}/readyz`)).ok;
      await eventually(isReady, { what: `the node on port ${port} is ready`, deadlineMs: START_DEADLINE_MS });
    }
    await runIn(project.path, "node", "application.mjs", `127.0.0.1:${ports[0]}`);
  } catch (error) {
    cluster.kill("SIGTERM");
    throw new Error(`The installation does not work. The cluster logged:\n${await log}`, { cause: error });
  }
  cluster.kill("SIGTERM");
  if ((await cluster.exited) !== 0) throw new Error(`The cluster did not stop cleanly:\n${await log}`);
}
