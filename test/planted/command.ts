import { readFileSync, writeFileSync } from "node:fs";
import { buildCommand, buildRouteMap } from "@stricli/core";
import type { CliContext } from "../../src/cli/context.ts";
import { exitCode } from "../../src/cli/support/exit-code.ts";
import { jsonText } from "../../src/cli/support/streams/output.ts";
import { type SimFlags, simFlags } from "../../src/cli/commands/sim/flags.ts";
import { ledgerSeedSteps, seedSteps } from "../../src/cli/commands/sim/run-seeds.ts";
import { StartError } from "../../src/core/kernel/start-error.ts";
import { runAtOnce } from "../../src/core/kernel/steps.ts";
import { runLedgerSeed } from "../../src/sim/ledger/run-ledger-seed.ts";
import { runSeed } from "../../src/sim/run-seed.ts";
import { findPlanted, PLANT_SEEDS } from "./find-planted.ts";
import { type Plant, type Plants, runPlanted, runPlantedLedger } from "./plant.ts";
import { plants } from "./plants.ts";
import { lineOf, readTable, TABLE_PAGE, writeTable } from "./table.ts";

interface PlantFlags extends SimFlags {
  readonly plant?: NamedPlant;
  readonly list: boolean;
  readonly table: boolean;
}

interface NamedPlant {
  readonly name: string;
  readonly plant: Plant;
}

/** `mufakat sim` plus planted faults, which exist only in a source checkout. */
const simulateCommand = buildCommand<PlantFlags, [], CliContext>({
  docs: {
    brief: "Run clusters in a deterministic simulation, optionally with a planted fault",
    fullDescription:
      "Like `mufakat sim`. --plant injects a bug into the running code to verify that the checks find it.\n\n" +
      "Exit codes: 0 if all runs pass, 1 if one fails. With --plant: 0 if the fault was found, 1 if not.",
  },
  parameters: {
    flags: {
      ...simFlags,
      seeds: { ...simFlags.seeds, brief: `Number of consecutive seeds (default 1, with --plant ${PLANT_SEEDS})` },
      plant: {
        kind: "parsed",
        parse: parsePlant,
        optional: true,
        brief: "Plant a fault and verify that a check finds it",
      },
      table: {
        kind: "boolean",
        default: false,
        brief: "Replace the outdated seeds in test/planted/README.md, or only that of --plant",
        withNegated: false,
      },
      list: { kind: "boolean", default: false, brief: "Print the planted faults", withNegated: false },
    },
  },
  func({ plant: planted, list, table, ...flags }) {
    const write = (line: string): void => this.process.stdout.write(`${line}\n`);
    if (list) {
      this.process.stdout.write(flags.json ? plantsJson() : plantsText());
      return;
    }
    if (table) {
      if (!tabulate(planted === undefined ? plants : { [planted.name]: planted.plant }, write)) {
        this.process.exitCode = exitCode.failure;
      }
      return;
    }
    const command = "npm run sim --";
    if (planted === undefined) {
      const steps = flags.pbft
        ? ledgerSeedSteps(flags, { run: runLedgerSeed, command, write })
        : seedSteps(flags, { run: runSeed, command, write });
      if (runAtOnce(steps)) this.process.exitCode = exitCode.failure;
      return;
    }
    const { name, plant } = planted;
    const many = { ...flags, seeds: flags.seeds ?? PLANT_SEEDS };
    const steps =
      plant.ledger === undefined
        ? seedSteps(many, { run: (options) => runPlanted(options, name, plant), command, write })
        : ledgerSeedSteps(many, { run: (options) => runPlantedLedger(options, name, plant), command, write });
    const found = runAtOnce(steps);
    if (found === (plant.harmless === true)) this.process.exitCode = exitCode.failure;
  },
});

/** Replaces the program's command tree. */
export const simRoutes = buildRouteMap({
  routes: { sim: simulateCommand },
  docs: { brief: "The simulator with planted faults" },
});

/**
 * Updates the rows of the `measured` faults and keeps the others. A seed that still finds its fault stays, so an
 * interrupted run loses no work.
 *
 * @returns whether all were found
 */
export function tabulate(measured: Plants, write: (line: string) => void, page: string = TABLE_PAGE): boolean {
  const lines = readTable(readFileSync(page, "utf8"));
  let foundAll = true;
  for (const [name, plant] of Object.entries(measured)) {
    const seeds = plant.harmless === true ? undefined : findPlanted(name, plant, lines.get(name)?.seeds);
    const line = lineOf(name, plant, seeds);
    foundAll &&= seeds !== undefined || plant.harmless === true;
    lines.set(name, line);
    write(`${name}: ${line.check}, ${seeds ?? "not found"}`);
    writeFileSync(page, writeTable(readFileSync(page, "utf8"), lines, plants));
  }
  return foundAll;
}

function plantsText(): string {
  const lines = Object.entries(plants).map(([name, { rules, breaks }]) => {
    return `${name.padEnd(28)} ${rules.join(", ")}: ${breaks}\n`;
  });
  return lines.join("");
}

function plantsJson(): string {
  const shown = Object.entries(plants).map(([name, { rules, breaks, harmless }]) => ({
    name,
    rules,
    breaks,
    harmless: harmless === true,
  }));
  return jsonText({ plants: shown });
}

function parsePlant(name: string): NamedPlant {
  const plant = Object.hasOwn(plants, name) ? plants[name] : undefined;
  if (plant === undefined) throw new StartError(`Unknown planted fault "${name}". Use --list to print the names.`);
  return { name, plant };
}
