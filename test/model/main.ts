/** `npm run model`: the model checker for the cache protocol and for stores. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildCommand, buildRouteMap } from "@stricli/core";
import { runCli } from "../../src/cli/application.ts";
import type { CliContext } from "../../src/cli/context.ts";
import { exitCode } from "../../src/cli/support/exit-code.ts";
import { StartError } from "../../src/core/kernel/start-error.ts";
import { cliContext } from "../support/cli/cli-context.ts";
import { withPatches } from "../planted/patch.ts";
import { configurations, modelOf } from "./configurations.ts";
import { type Exploration, explore } from "./explore.ts";
import { currentDigest, recordDigest } from "./explored.ts";
import { modelPlants } from "./plants.ts";
import { withProtocol } from "./protocol-page.ts";
import { exploreStores, storeConfigurations, storeModelPlants } from "./store-checks.ts";

const PAGE = join(import.meta.dir, "..", "..", "docs", "internals", "cache-protocol.md");

interface ModelFlags {
  readonly states: number;
  readonly only?: string;
  readonly plant?: string;
  readonly document: boolean;
}

const modelCommand = buildCommand<ModelFlags, [], CliContext>({
  docs: {
    brief: "Model-check the production code of the cache and of stores on small clusters",
    fullDescription:
      "Explores every interleaving of messages, client requests, polls, lease expiries, crashes and joins. For " +
      "stores, it explores transactions, the ends of deliveries, the commands of the outbox and restores.\n\n" +
      "Exit codes: 0 no violation, 1 violation. With --plant: 0 the fault was detected, 1 it was not.",
  },
  parameters: {
    flags: {
      states: { kind: "parsed", parse: parseCount, default: "5000000", brief: "Maximum states per configuration" },
      only: {
        kind: "parsed",
        parse: String,
        optional: true,
        brief: "Run only configurations whose description contains this text",
      },
      plant: {
        kind: "parsed",
        parse: String,
        optional: true,
        brief: "Check that this planted fault is detected, or `all` of them",
      },
      document: {
        kind: "boolean",
        default: false,
        brief: "Only regenerate the tables in docs/internals/cache-protocol.md",
        withNegated: false,
      },
    },
  },
  async func({ states, only = "", plant, document }) {
    if (document) {
      writeFileSync(PAGE, withProtocol(readFileSync(PAGE, "utf8")));
      return;
    }
    const write = (line: string): void => this.process.stdout.write(`${line}\n`);
    if (plant !== undefined) {
      const names = plant === "all" ? Object.keys({ ...modelPlants, ...storeModelPlants }) : [plant];
      if (!names.map((name) => isFound(name, states, write)).every(Boolean)) this.process.exitCode = exitCode.failure;
      return;
    }
    // The sources may change during the minutes that follow.
    const digest = await currentDigest();
    let isWhole = only === "";
    const runs = [
      ...configurations.map(({ about, ...options }) => ({ about, run: () => explore(modelOf(options), states) })),
      ...Object.entries(storeConfigurations).map(([about, options]) => ({
        about,
        run: () => exploreStores(options, states),
      })),
    ];
    for (const { about, run } of runs.filter((each) => each.about.includes(only))) {
      const startMs = performance.now();
      const result = run();
      write(`${about}: ${formatExploration(result)}, ${((performance.now() - startMs) / 1_000).toFixed(1)} s`);
      isWhole &&= result.isComplete;
      if (result.violation === undefined) continue;
      write([result.violation.message, ...result.violation.trace].join("\n  "));
      this.process.exitCode = exitCode.failure;
    }
    if (isWhole) recordDigest(digest);
  },
});

function isFound(name: string, states: number, write: (line: string) => void): boolean {
  const ofStores = storeModelPlants[name];
  const plant = ofStores ?? modelPlants[name];
  if (plant === undefined) throw new StartError(`Unknown planted fault "${name}".`);
  const options = { nodes: 3, keys: ["a"], isSeenFromOutside: true, ...modelPlants[name]?.options };
  const { violation, states: seen } =
    ofStores === undefined
      ? withPatches(plant.patches ?? [], () => explore(modelOf(options), states))
      : exploreStores(ofStores.options, states, ofStores.patches);
  write(`${name} (${plant.rules.join(", ")}): ${violation?.message ?? "not found"}, after ${seen} states`);
  return violation?.message.startsWith(plant.promise) === true;
}

function formatExploration({ states, steps, depth, isComplete }: Exploration): string {
  return `${states} states, ${steps} steps, ${depth} deep, ${isComplete ? "complete" : "incomplete"}`;
}

function parseCount(text: string): number {
  const count = Number(text);
  if (!Number.isSafeInteger(count) || count < 1) throw new StartError(`"${text}" is not a positive integer.`);
  return count;
}

const { stdout, stderr } = process;
const routes = buildRouteMap({ routes: { model: modelCommand }, docs: { brief: "The model checker" } });
process.exitCode = await runCli(["model", ...process.argv.slice(2)], cliContext({ stdout, stderr }), routes);
