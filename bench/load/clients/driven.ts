/** Runs the drivers of `../drivers/` in processes of their own, and merges what they have measured. */
import { existsSync, mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { PYTHON_VARIABLES, pythonTools } from "../../../test/support/python/environments.ts";
import { UsageError } from "../commands/options.ts";
import type { Stage } from "../rounds/stage.ts";
import type { Load, Sample } from "../rounds/workload.ts";
import { cpuSecondsOf } from "../servers/usage.ts";
import { rateOf, type Tally } from "./closed-loop.ts";
import { type LineClient, startLineClient } from "./line-client.ts";

const DRIVERS = join(import.meta.dir, "../drivers");

/** With the option `external`, Bun would still follow the `paths` of tsconfig.json, and bundle this checkout's client. */
const PACKAGES_STAY_IMPORTS: Bun.BunPlugin = {
  name: "packages stay imports",
  setup: (build) => void build.onResolve({ filter: /^[^./]/ }, ({ path }) => ({ path, external: true })),
};

/** A file of `../drivers/` and the function that it exports, "go" and a function of the Go program, or "python" and a system. */
export type DriverName = `${string}.${string}`;

export interface Drive<Setup> {
  readonly driver: DriverName;
  /** Starts the servers if necessary, and returns the driver's argument. */
  setup(stage: Stage): Promise<Setup>;
  /** Each process gets the same setup. The default is one. */
  readonly processes?: number;
  /** Loads share the processes of a driver's file, unless this differs. Two systems in one process would confuse its JIT. */
  readonly variant?: string;
  /** The default is the joint rate. */
  sample?(tallies: readonly Tally[]): Sample;
}

export function driven<Setup>(drive: Drive<Setup>): Load {
  return async (stage, seconds) => {
    const [file = "", name] = drive.driver.split(".");
    const command = await stage.once(`the driver ${file}`, () => commandOf(stage, file));
    const setup = await drive.setup(stage);
    const start = (index: number): Promise<LineClient<Tally>> =>
      stage.once(`process ${index} of ${file}, ${drive.variant}`, async () =>
        startLineClient(
          stage,
          command,
          file === "python" ? pythonVariables(stage) : profiling(stage, `client-${file}-${drive.variant ?? "main"}`),
        ),
      );
    const clients = await Promise.all(Array.from({ length: drive.processes ?? 1 }, (_, index) => start(index)));
    // All connect first, so that they begin the turn together.
    await Promise.all(clients.map((client, index) => client.ask({ name, setup, index })));
    const pids = clients.map(({ pid }) => pid);
    const cpuBefore = cpuSecondsOf(pids);
    const tallies = await Promise.all(clients.map((client, index) => client.ask({ name, setup, index, seconds })));
    const clientCpuSeconds = cpuSecondsOf(pids) - cpuBefore;
    const hasRested = tallies.some((tally) => tally.hasRested === true);
    return { ...(drive.sample?.(tallies) ?? rateOf(tallies)), clientCpuSeconds, hasRested };
  };
}

async function commandOf(stage: Stage, file: string): Promise<string[]> {
  if (file === "python") return [pythonTools.program("python"), join(DRIVERS, "calls.py")];
  return file === "go" ? buildGo(stage) : bundle(stage, file);
}

/** Python imports the client of the stage's checkout. */
function pythonVariables({ checkout }: Stage): Record<string, string> {
  return { ...PYTHON_VARIABLES, PYTHONPATH: join(checkout, "src/python") };
}

function profiling({ profiles }: Stage, name: string): Record<string, string> {
  if (profiles === undefined) return {};
  return { NODE_OPTIONS: `--cpu-prof ${JSON.stringify(`--cpu-prof-dir=${join(profiles, name)}`)}` };
}

/** Returns the command of a driver for the `node` on the PATH. It imports the package that the stage's checkout has built. */
async function bundle(stage: Stage, file: string): Promise<string[]> {
  const { checkout } = stage;
  if (!existsSync(join(checkout, "dist/npm/library/client"))) {
    throw new UsageError(`The client library is missing: run \`npm run prepare\` in ${checkout}`);
  }
  // Node finds `mufakat` in the inner folder, and every other package in the outer one.
  const outer = stage.newDirectory();
  const outdir = join(outer, "application");
  mkdirSync(join(outdir, "node_modules"), { recursive: true });
  symlinkSync(checkout, join(outdir, "node_modules/mufakat"));
  symlinkSync(join(checkout, "node_modules"), join(outer, "node_modules"));
  await Bun.build({
    entrypoints: [join(DRIVERS, "serve.ts"), join(DRIVERS, `${file}.ts`)],
    outdir,
    naming: "[name].mjs",
    target: "node",
    plugins: [PACKAGES_STAY_IMPORTS],
  });
  return ["node", join(outdir, "serve.mjs"), `./${file}.mjs`];
}

async function buildGo(stage: Stage): Promise<string[]> {
  const program = join(stage.newDirectory(), "go-drivers");
  const build = Bun.spawn(["go", "build", "-buildvcs=false", "-o", program], {
    cwd: join(DRIVERS, "go"),
    stderr: "pipe",
  });
  const [code, errors] = await Promise.all([build.exited, new Response(build.stderr).text()]);
  if (code !== 0) throw new Error(`The Go clients cannot be built: ${errors}`);
  return [program];
}
