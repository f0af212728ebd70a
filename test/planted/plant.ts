import type { SimHooks } from "../../src/sim/faults/hooks.ts";
import type { LedgerOverrides } from "../../src/sim/ledger/ledger-profile.ts";
import type { LedgerHooks } from "../../src/sim/ledger/ledger-world.ts";
import { type LedgerRunOptions, type LedgerRunResult, runLedgerSeed } from "../../src/sim/ledger/run-ledger-seed.ts";
import { runSeed, type SimOptions, type SimResult } from "../../src/sim/run-seed.ts";
import type { SimParts } from "../../src/sim/simulation.ts";
import type { Classic } from "./coverage.ts";
import { type Patch, withPatches } from "./patch.ts";

/** A planted fault: a deliberate bug that the simulator's checks must find. */
export interface Plant extends SimHooks, SimParts {
  /** The ids of the broken rules in docs/internals/rules.md, main rule first. */
  readonly rules: readonly [string, ...string[]];
  /** How it breaks the rule. */
  readonly breaks: string;
  /** The name of the check that must find it (`Violation.rule`). Undefined exactly for harmless faults. */
  readonly check?: string;
  /** The known bug of other systems that it reproduces. */
  readonly classic?: Classic;
  /** Methods of production classes that it replaces. */
  readonly patches?: readonly Patch[];
  /** Runs the ledger simulation instead, with these options. */
  readonly ledger?: LedgerOverrides & LedgerHooks;
  /** Looks like a bug but breaks no guarantee. No check may fail. */
  readonly harmless?: boolean;
}

/** By name. */
export type Plants = Readonly<Record<string, Plant>>;

/** Runs one seed with the fault planted. */
export function runPlanted(options: SimOptions, name: string, plant: Plant): SimResult {
  const { queues, workers, jobs, stores, cache, losses } = plant;
  const upgradeFrom = options.upgradeFrom ?? plant.upgradeFrom;
  const run = (): SimResult =>
    runSeed({ ...options, queues, workers, jobs, stores, cache, losses, upgradeFrom }, plant);
  const result = withPatches(plant.patches ?? [], run);
  const { failure } = result;
  if (failure === undefined) return result;
  return {
    ...result,
    failure: {
      ...failure,
      replay: `${failure.replay.replaceAll(/ --(queues|workers|jobs|stores|cache|losses)/g, "")} --plant ${name}`,
    },
  };
}

/** Like {@link runPlanted}, for the ledger. */
export function runPlantedLedger(options: LedgerRunOptions, name: string, plant: Plant): LedgerRunResult {
  const { seed, events } = options;
  const run = (): LedgerRunResult => runLedgerSeed({ ...plant.ledger, seed, events }, plant.ledger);
  const result = withPatches(plant.patches ?? [], run);
  const { failure } = result;
  if (failure === undefined) return result;
  const length = events === undefined ? "" : ` --events ${events}`;
  return { ...result, failure: { ...failure, replay: `--seed ${seed}${length} --plant ${name}` } };
}

/** The name of the check that fails on this seed, if any. */
export function ruleBroken(seed: number, name: string, plant: Plant): string | undefined {
  const run = plant.ledger === undefined ? runPlanted : runPlantedLedger;
  return run({ seed }, name, plant).failure?.rule;
}
