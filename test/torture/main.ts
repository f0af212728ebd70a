/**
 * `npm run torture`: runs real or simulated processes under load and faults, then checks their history. Exits with 0
 * only if there is no violation. See test/torture/README.md.
 */
import { existsSync, rmSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import type { Patch } from "../planted/patch.ts";
import { defaultProgram, type Program, sourceProgram } from "../support/cluster/process-cluster.ts";
import { namespacesMissing } from "../support/cluster/namespace-network.ts";
import { SmallDisk } from "../support/cluster/small-disk.ts";
import { pythonTools } from "../support/python/environments.ts";
import { clientFaults, everyFault, faultKinds, simulatedFaults } from "./faults.ts";
import { readHistory } from "./history.ts";
import { keptFolder, sweepLeftovers } from "./run-folders.ts";
import { IN_WORLD, loadsOf, runSeeds } from "./seeds.ts";
import { tablesOf } from "./soak/growth.ts";
import { FULL_MINUTES, soak } from "./soak/soak.ts";
import { summaryOf } from "./summary.ts";
import { conflictIn, torture, type TortureOptions, type TortureReport } from "./torture.ts";
import { verdictOn } from "./verdict.ts";
import { loads } from "./workload/kinds.ts";

const USAGE = `npm run torture -- [--minutes 2] [--nodes 3] [--clients 16] [--seed N] [--load ${loads.join(",")}]
                   [--faults ${everyFault.join(",")}]
                   [--network proxy|namespaces] [--program source|PATH] [--keep DIR]
                   [--small-snapshots] [--plant FILE]
npm run torture -- --simulated [--seed N] [--seeds COUNT] ...      in one process, in virtual time
npm run torture -- --soak [--minutes ${FULL_MINUTES}] [--program source|PATH] [--plant FILE] [--keep DIR]      look for leaks
npm run torture -- --judge DIR/history.jsonl      check a saved history`;

const SOAK_FLAGS = new Set(["soak", "minutes", "program", "plant", "keep"]);
const MIN_SOAK_MINUTES = 3;
const MAX_SEEDS = 1_000_000;
const smallSnapshots = join(import.meta.dir, "../support/preloads/small-snapshots.ts");

interface Chosen extends Omit<TortureOptions, "signal" | "log"> {
  /** The number of simulated seeds, or undefined for a run on real processes. */
  readonly seeds: number | undefined;
}

type Flags = ReturnType<typeof readFlags>;

const interrupted = new AbortController();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, () => interrupted.abort());

const flags = readFlags();
if (flags.help) {
  console.log(USAGE);
  process.exit(0);
}
if (flags.judge !== undefined) rejudge(flags.judge);
if (flags.soak) await runSoak(flags);
const options = readOptions(flags);
if (options.seeds === undefined) await report(() => runReal(options));
else if (process.env[IN_WORLD] !== undefined) await report(() => runSimulated(options));
else {
  sweepLeftovers();
  const failed = await runSeeds(options.seed, options.seeds, process.argv.slice(2), interrupted.signal);
  process.exit(interrupted.signal.aborted ? 130 : Math.min(failed.length, 1));
}

function readFlags() {
  try {
    return parseArgs({
      options: {
        minutes: { type: "string" },
        nodes: { type: "string" },
        clients: { type: "string" },
        load: { type: "string" },
        seed: { type: "string" },
        simulated: { type: "boolean" },
        seeds: { type: "string" },
        faults: { type: "string" },
        network: { type: "string" },
        program: { type: "string" },
        keep: { type: "string" },
        judge: { type: "string" },
        help: { type: "boolean", short: "h" },
        "small-snapshots": { type: "boolean" },
        soak: { type: "boolean" },
        plant: { type: "string" },
      },
    }).values;
  } catch (error) {
    return refuseUsage(error instanceof Error ? error.message : String(error));
  }
}

function readOptions(values: Flags): Chosen {
  const { simulated, network = "proxy" } = values;
  const wanted = values.faults?.split(",").filter((kind) => kind !== "") ?? (simulated ? simulatedFaults : faultKinds);
  const possible = simulated ? simulatedFaults : everyFault.filter((kind) => !clientFaults.some((own) => own === kind));
  const known = possible.filter((kind) => wanted.includes(kind));
  if (known.length !== wanted.length) {
    return refuseUsage(
      `--faults: a ${simulated ? "simulated run" : "run on real processes"} has ${possible.join(", ")}`,
    );
  }
  const drawn = String(Math.floor(Math.random() * 1_000_000));
  const seed = positive("seed", values.seed ?? drawn, Number.MAX_SAFE_INTEGER - MAX_SEEDS, 0);
  const usual = loads.filter((kind) => kind !== "python");
  const asked = values.load?.split(",") ?? (simulated ? loadsOf(seed, usual) : usual);
  const load = loads.filter((kind) => asked.includes(kind));
  if (load.length !== asked.length) return refuseUsage(`--load: choose from ${loads.join(", ")}`);
  const withoutPython = load.includes("python") && (simulated ? "it needs real processes" : pythonTools.missing());
  if (withoutPython !== false) return refuseUsage(`--load python: ${withoutPython}`);
  const conflict = conflictIn({ load, faults: known });
  if (conflict !== undefined) return refuseUsage(conflict);
  const faults = known.filter((kind) => kind !== "disk-full" || SmallDisk.available);
  if (faults.length < known.length) console.warn("SKIPPED disk-full: needs root and permission to mount a tmpfs.");
  if (network !== "proxy" && network !== "namespaces") return refuseUsage("--network: must be proxy or namespaces");
  const { nodePlants, clientPlant } = readPlant(values);
  if (clientPlant !== undefined) (require(clientPlant) as { plant: Patch }).plant.apply();
  const preloads = [
    ...(values["small-snapshots"] || (simulated && seed % 2 === 1) ? [smallSnapshots] : []),
    ...nodePlants,
  ];
  return {
    minutes: positive("minutes", values.minutes ?? (simulated ? "0.5" : "2")),
    nodes: positive("nodes", values.nodes ?? "3", 7),
    clients: positive("clients", values.clients ?? (simulated ? "8" : "16"), 1_000),
    seed,
    seeds: readSeeds(values),
    load,
    faults,
    network,
    preloads,
    keep: values.keep,
    program: readProgram(values, preloads.length > 0 && "--small-snapshots and --plant"),
  };
}

function readPlant({ plant }: Flags): { nodePlants: string[]; clientPlant?: string } {
  if (plant === undefined) return { nodePlants: [] };
  if (!existsSync(plant)) return refuseUsage(`--plant: ${plant} does not exist`);
  const path = resolve(plant);
  return basename(dirname(path)) === "clients" ? { nodePlants: [], clientPlant: path } : { nodePlants: [path] };
}

/** @param patchers names the options that patch the program's modules, which a compiled executable does not expose */
function readProgram({ program }: Flags, patchers: string | false): Program {
  if (program === "source") return sourceProgram;
  if (program === undefined) return patchers === false ? defaultProgram() : sourceProgram;
  return patchers === false ? [program] : refuseUsage(`${patchers} need the sources: --program source`);
}

function readSeeds({ simulated, seeds, keep, network, program }: Flags): number | undefined {
  if (!simulated) return seeds === undefined ? undefined : refuseUsage("--seeds needs --simulated");
  if ((network ?? program) !== undefined) return refuseUsage("--network and --program need real processes");
  const count = positive("seeds", seeds ?? "1", MAX_SEEDS);
  return count > 1 && keep !== undefined ? refuseUsage("--keep holds one history: use it with one seed") : count;
}

/** Parses a number. With `max`, it must be an integer. */
function positive(name: string, text: string, max?: number, min = max === undefined ? 0.01 : 1): number {
  const value = Number(text);
  const fits = value >= min && value <= (max ?? 100_000) && (max === undefined || Number.isInteger(value));
  return fits ? value : refuseUsage(`--${name}: invalid value "${text}"`);
}

function refuseUsage(why: string): never {
  console.error(`${why}\n\n${USAGE}`);
  process.exit(64);
}

function rejudge(path: string): never {
  if (!existsSync(path)) refuseUsage(`--judge: ${path} does not exist`);
  const records = readHistory(path);
  const violations = verdictOn(records);
  console.log(summaryOf({ records, violations, keptAt: undefined }));
  process.exit(violations.length === 0 ? 0 : 1);
}

async function runSoak(values: Flags): Promise<never> {
  const other = Object.keys(values).find((name) => !SOAK_FLAGS.has(name));
  if (other !== undefined) refuseUsage(`--soak has a fixed load and no faults, so it does not take --${other}`);
  if (process.platform !== "linux") refuseUsage("--soak needs Linux, because it measures through /proc");
  const minutes = positive("minutes", values.minutes ?? String(FULL_MINUTES));
  if (minutes < MIN_SOAK_MINUTES) refuseUsage(`--minutes: a soak takes at least ${MIN_SOAK_MINUTES}`);
  const { nodePlants: preloads, clientPlant } = readPlant(values);
  const isShort = minutes < FULL_MINUTES;
  const program = readProgram(
    values,
    (isShort || preloads.length > 0) && `--plant and --minutes below ${FULL_MINUTES}`,
  );
  const keep = values.keep ?? keptFolder("soak");
  console.log(`${program.join(" ")}: a soak of ${minutes} minutes${isShort ? ", with lowered bounds" : ""}`);
  const { signal } = interrupted;
  const { trends, violations } = await soak({
    minutes,
    program,
    preloads,
    clientPlant,
    keep,
    signal,
    log: console.log,
  }).catch((error: unknown) => ({ trends: [], violations: [String(error)] }));
  if (values.keep === undefined && (signal.aborted || violations.length === 0)) rmSync(keep, { recursive: true });
  if (signal.aborted) process.exit(130);
  if (trends.length > 0) console.log(`\nMedians of the middle third → of the last third:\n\n${tablesOf(trends)}\n`);
  for (const violation of violations) console.log(`VIOLATION ${violation}`);
  console.log(
    violations.length === 0
      ? "No gauge grew beyond its noise, and no round failed."
      : `The samples and logs are in ${keep}.`,
  );
  process.exit(Math.min(violations.length, 1));
}

function runReal(chosen: Chosen): Promise<TortureReport> {
  const missing = chosen.network === "namespaces" ? namespacesMissing() : undefined;
  if (missing !== undefined) refuseUsage(`--network namespaces: ${missing}`);
  for (const left of sweepLeftovers()) console.log(`removed a leftover of an earlier run: ${left}`);
  announce(`${chosen.program.join(" ")}, ${chosen.network}`, chosen);
  return torture({ ...chosen, log: console.log, signal: interrupted.signal });
}

async function runSimulated(chosen: Chosen): Promise<TortureReport> {
  announce("simulated", chosen);
  const { simulate, simulatedLauncher } = await import("../support/simulated/simulate.ts");
  const { SimulatedClients } = await import("./simulation.ts");
  // The nodes run in this process.
  for (const preload of chosen.preloads ?? []) await import(preload);
  return simulate(chosen.seed, (world) => {
    const simulation = { launcher: simulatedLauncher(), clients: new SimulatedClients(world) };
    return torture({ ...chosen, simulation, preloads: [], log: console.log, signal: interrupted.signal });
  });
}

function announce(where: string, { nodes, clients, load, minutes, seed }: Chosen): void {
  console.log(
    `${where}: ${nodes} nodes, ${clients} clients of ${load.join(" and ")}, ${minutes} minutes, --seed ${seed}`,
  );
}

async function report(run: () => Promise<TortureReport>): Promise<never> {
  try {
    const result = await run();
    console.log(summaryOf(result));
    process.exit(result.violations.length === 0 ? 0 : 1);
  } catch (error) {
    console.error(error instanceof Error ? error.message : error);
    process.exit(interrupted.signal.aborted ? 130 : 1);
  }
}
