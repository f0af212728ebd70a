/**
 * `npm run torture -- --minutes M`: runs real processes under load and faults, then checks their history. Exits with 0
 * only if there is no violation. See test/torture/README.md.
 */
import { basename, dirname, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import type { Patch } from "../planted/patch.ts";
import { defaultProgram, sourceProgram } from "../support/cluster/process-cluster.ts";
import { namespacesMissing } from "../support/cluster/namespace-network.ts";
import { SmallDisk } from "../support/cluster/small-disk.ts";
import { pythonTools } from "../support/python/environments.ts";
import { everyFault, faultKinds } from "./faults.ts";
import { readHistory } from "./history.ts";
import { sweepLeftovers } from "./run-folders.ts";
import { summaryOf } from "./summary.ts";
import { conflictIn, torture, type TortureOptions } from "./torture.ts";
import { verdictOn } from "./verdict.ts";
import { loads } from "./workload/kinds.ts";

const USAGE = `npm run torture -- [--minutes 2] [--nodes 3] [--clients 16] [--seed N] [--load ${loads.join(",")}]
                   [--faults ${everyFault.join(",")}]
                   [--network proxy|namespaces] [--program source|PATH] [--keep DIR]
                   [--small-snapshots] [--plant FILE]
npm run torture -- --judge DIR/history.jsonl      check a saved history`;

const smallSnapshots = join(import.meta.dir, "../support/preloads/small-snapshots.ts");

const options = readOptions();
if (typeof options === "string") rejudge(options);
else await run(options);

function readOptions(): Omit<TortureOptions, "signal" | "log"> | string {
  try {
    const { values } = parseArgs({
      options: {
        minutes: { type: "string", default: "2" },
        nodes: { type: "string", default: "3" },
        clients: { type: "string", default: "16" },
        load: { type: "string", default: loads.filter((kind) => kind !== "python").join(",") },
        seed: { type: "string", default: String(Math.floor(Math.random() * 1_000_000)) },
        faults: { type: "string", default: faultKinds.join(",") },
        network: { type: "string", default: "proxy" },
        program: { type: "string" },
        keep: { type: "string" },
        judge: { type: "string" },
        "small-snapshots": { type: "boolean", default: false },
        plant: { type: "string" },
      },
    });
    if (values.judge !== undefined) return values.judge;
    const { network, program } = values;
    const wanted = values.faults.split(",").filter((kind) => kind !== "");
    const known = everyFault.filter((kind) => wanted.includes(kind));
    if (known.length !== wanted.length) return refuseUsage(`--faults: choose from ${everyFault.join(", ")}`);
    const asked = values.load.split(",");
    const load = loads.filter((kind) => asked.includes(kind));
    if (load.length !== asked.length) return refuseUsage(`--load: choose from ${loads.join(", ")}`);
    const withoutPython = load.includes("python") && pythonTools.missing();
    if (withoutPython !== false) return refuseUsage(`--load python: ${withoutPython}`);
    const conflict = conflictIn({ load, faults: known });
    if (conflict !== undefined) return refuseUsage(conflict);
    const faults = known.filter((kind) => kind !== "disk-full" || SmallDisk.available);
    if (faults.length < known.length) console.warn("SKIPPED disk-full: needs root and permission to mount a tmpfs.");
    if (network !== "proxy" && network !== "namespaces") return refuseUsage("--network: must be proxy or namespaces");
    const isInClients = values.plant !== undefined && basename(dirname(resolve(values.plant))) === "clients";
    if (isInClients) (require(resolve(values.plant ?? "")) as { plant: Patch }).plant.apply();
    const preloads = [
      ...(values["small-snapshots"] ? [smallSnapshots] : []),
      ...(values.plant === undefined || isInClients ? [] : [resolve(values.plant)]),
    ];
    // Preloads patch the program's modules, which a compiled executable does not expose.
    if (preloads.length > 0 && program !== undefined && program !== "source") {
      return refuseUsage("--small-snapshots and --plant need the sources: --program source");
    }
    const programs = { source: sourceProgram, default: preloads.length > 0 ? sourceProgram : defaultProgram() };
    return {
      minutes: positive("minutes", values.minutes),
      nodes: positive("nodes", values.nodes, 7),
      clients: positive("clients", values.clients, 1_000),
      seed: positive("seed", values.seed, Number.MAX_SAFE_INTEGER, 0),
      load,
      faults,
      network,
      preloads,
      keep: values.keep,
      program: program === undefined ? programs.default : program === "source" ? programs.source : [program],
    };
  } catch (error) {
    return refuseUsage(error instanceof Error ? error.message : String(error));
  }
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
  const records = readHistory(path);
  const violations = verdictOn(records);
  console.log(summaryOf({ records, violations, keptAt: undefined }));
  process.exit(violations.length === 0 ? 0 : 1);
}

async function run(chosen: Omit<TortureOptions, "signal" | "log">): Promise<never> {
  const missing = chosen.network === "namespaces" ? namespacesMissing() : undefined;
  if (missing !== undefined) refuseUsage(`--network namespaces: ${missing}`);
  for (const left of sweepLeftovers()) console.log(`removed a leftover of an earlier run: ${left}`);
  const { minutes, nodes, clients, load, network, program, seed } = chosen;
  console.log(
    `${program.join(" ")}: ${nodes} nodes, ${clients} clients of ${load.join(" and ")}, ${network}, ${minutes} minutes, --seed ${seed}`,
  );

  const interrupted = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, () => interrupted.abort());
  try {
    const report = await torture({ ...chosen, log: console.log, signal: interrupted.signal });
    console.log(summaryOf(report));
    process.exit(report.violations.length === 0 ? 0 : 1);
  } catch (error) {
    console.error(error instanceof Error ? error.message : error);
    process.exit(interrupted.signal.aborted ? 130 : 1);
  }
}
