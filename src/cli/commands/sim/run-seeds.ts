import { writeFileSync } from "node:fs";
import { Hash } from "../../../core/kernel/hash.ts";
import { StartError } from "../../../core/kernel/start-error.ts";
import { messageOf } from "../../../core/kernel/thrown.ts";
import type { LedgerRunOptions, LedgerRunResult } from "../../../sim/ledger/run-ledger-seed.ts";
import type { SimFailure, SimOptions, SimResult } from "../../../sim/run-seed.ts";
import { Totals } from "../../../sim/report/totals.ts";
import { kebabCase } from "../../../node/settings/setting.ts";
import { CliError } from "../../support/cli-error.ts";
import { requireOdd, type SimFlags } from "./flags.ts";
import { historyLines } from "./history-lines.ts";

/** Yields after each seed, so that the caller can check for a closed pipe. Returns whether a check failed. */
type SeedSteps = Generator<undefined, boolean>;

function runToEnd(steps: SeedSteps): boolean {
  let step = steps.next();
  while (step.done !== true) step = steps.next();
  return step.value;
}

/** Flushes the output after each seed, and stops if the reader has closed the pipe. */
export async function runWhileRead(steps: SeedSteps, outputTaken: () => Promise<boolean>): Promise<boolean> {
  let step = steps.next();
  while (step.done !== true) {
    if (!(await outputTaken())) return false;
    step = steps.next();
  }
  return step.value;
}

export interface SimHost {
  readonly run: (options: SimOptions) => SimResult;
  /** The prefix of the printed replay command. */
  readonly command: string;
  readonly write: (line: string) => void;
  /** Receives the history instead of the file that `--history` names. */
  readonly writeHistory?: ((text: string) => void) | undefined;
}

/** Runs consecutive seeds and stops at the first failure. @returns whether a check failed */
export function runSeeds(flags: SimFlags, host: SimHost): boolean {
  return runToEnd(seedSteps(flags, host));
}

/** Like {@link runSeeds}, but yields after each seed. */
export function seedSteps(flags: SimFlags, host: SimHost): SeedSteps {
  const { history, seeds = 1, nodes } = flags;
  requireOdd(nodes);
  if (history === undefined) return flags.json ? runAsJson(flags, host) : runAsText(flags, host);
  if (seeds !== 1) throw new StartError("--history records one seed: omit --seeds.");
  const run = (options: SimOptions): SimResult => {
    const result = host.run(options);
    const text = `${historyLines(result.history, options.seed).join("\n")}\n`;
    if (host.writeHistory === undefined) save(history, text);
    else host.writeHistory(text);
    return result;
  };
  return seedSteps({ ...flags, history: undefined }, { ...host, run });
}

function save(path: string, text: string): void {
  try {
    writeFileSync(path, text);
  } catch (error) {
    throw new StartError(`The history cannot be written: ${messageOf(error)}`);
  }
}

function* runAsText(
  { seed: first, seeds = 1, nodes, events, queues, workers, jobs, cache, losses, upgradeFrom }: SimFlags,
  { run, command, write }: SimHost,
): SeedSteps {
  const startMs = performance.now();
  const hash = new Hash();
  const totals = new Totals();
  let total = 0;
  for (let seed = first; seed < first + seeds; seed++) {
    const result = run({ seed, nodes, events, queues, workers, jobs, cache, losses, upgradeFrom });
    total += result.figures.events;
    totals.add(result);
    hash.text(result.fingerprint);
    write(summary(result));
    if (result.failure === undefined) {
      yield;
      continue;
    }
    for (const line of reportOf(result.failure)) write(line);
    write(`\nreplay: ${command} ${result.failure.replay}`);
    write(`hash ${result.fingerprint}`);
    return true;
  }
  const perSecond = Math.round((total / (performance.now() - startMs)) * 1000);
  if (seeds > 1) write(totals.text());
  write(`${seeds} ${seeds === 1 ? "run" : "runs"}, ${total} events, ${perSecond} events/s: no check failed`);
  write(`hash ${hash.finish().toString(16).padStart(14, "0")}`);
  return false;
}

/** Prints each run as it ends, so that memory does not grow with the number of seeds. */
function* runAsJson(
  { seed: first, seeds = 1, nodes, events, queues, workers, jobs, cache, losses, upgradeFrom }: SimFlags,
  { run, write }: SimHost,
): SeedSteps {
  for (let seed = first; seed < first + seeds; seed++) {
    const { figures, fingerprint, failure } = run({
      seed,
      nodes,
      events,
      queues,
      workers,
      jobs,
      cache,
      losses,
      upgradeFrom,
    });
    const { faults, ends, ...counts } = figures;
    const shown = Object.entries(counts).map(([name, count]) => [kebabCase(name).replaceAll("-", "_"), count]);
    const line = { seed, hash: fingerprint, ...Object.fromEntries(shown), faults, ends: Object.fromEntries(ends) };
    write(JSON.stringify({ ...line, failure: failure ?? null }));
    if (failure !== undefined) return true;
    yield;
  }
  return false;
}

/** Reports only the events related to the failure. A replay or `--json` shows more. */
function reportOf({ rule, events, message, stack }: SimFailure): string[] {
  const isViolation = message.startsWith(rule);
  return ["related events:", ...events, "", isViolation ? message : stack];
}

function summary({ options, figures, fingerprint, failure }: SimResult): string {
  const { nodes, virtualMs, events, elections, entries, grants } = figures;
  const passed = figures.undecided === 0 ? "ok" : `ok, but ${figures.undecided} undecided`;
  const outcome = failure === undefined ? passed : `FAILED ${failure.message}`;
  const seconds = (virtualMs / 1000).toFixed(1);
  return `seed ${options.seed}: ${nodes} nodes, ${seconds} s, ${events} events, ${elections} elections, ${entries} entries, ${grants} grants, hash ${fingerprint}: ${outcome}`;
}

interface LedgerSimHost {
  readonly run: (options: LedgerRunOptions) => LedgerRunResult;
  /** The prefix of the printed replay command. */
  readonly command: string;
  readonly write: (line: string) => void;
}

/** Like `runSeeds`, for the ledger. @returns whether a check failed */
export function runLedgerSeeds(flags: SimFlags, host: LedgerSimHost): boolean {
  return runToEnd(ledgerSeedSteps(flags, host));
}

/** Like {@link runLedgerSeeds}, but yields after each seed. */
export function* ledgerSeedSteps(
  { seed: first, seeds = 1, nodes, events, adversary, changes, json, upgradeFrom }: SimFlags,
  { run, command, write }: LedgerSimHost,
): SeedSteps {
  if (upgradeFrom !== undefined) throw new CliError("usage", "--pbft simulates no upgrade: omit --upgrade-from.");
  const startMs = performance.now();
  const hash = new Hash();
  let total = 0;
  for (let seed = first; seed < first + seeds; seed++) {
    const result = run({ seed, nodes, events, adversary, changes });
    const { failure, fingerprint, figures } = result;
    total += figures.events;
    hash.text(fingerprint);
    write(json ? ledgerJson(result) : ledgerSummary(result));
    if (failure === undefined) {
      yield;
      continue;
    }
    if (json) return true;
    for (const line of ["last events:", ...failure.events, "", failure.stack]) write(line);
    write(`\nreplay: ${command} ${failure.replay}`);
    write(`hash ${fingerprint}`);
    return true;
  }
  if (json) return false;
  const perSecond = Math.round((total / (performance.now() - startMs)) * 1000);
  write(`${seeds} ${seeds === 1 ? "run" : "runs"}, ${total} events, ${perSecond} events/s: no check failed`);
  write(`hash ${hash.finish().toString(16).padStart(14, "0")}`);
  return false;
}

function ledgerSummary({ options, figures, fingerprint, failure }: LedgerRunResult): string {
  const { replicas, adversaries, virtualMs, batches, entries, view } = figures;
  const liars = adversaries.length === 0 ? "all honest" : adversaries.join(", ");
  const outcome = failure === undefined ? "ok" : `FAILED ${failure.message}`;
  const seconds = (virtualMs / 1000).toFixed(1);
  return `seed ${options.seed}: ${replicas} replicas (${liars}), ${seconds} s, ${batches} batches, ${entries} entries, view ${view}, hash ${fingerprint}: ${outcome}`;
}

function ledgerJson({ options, figures, fingerprint, failure }: LedgerRunResult): string {
  const { faults, ...counts } = figures;
  const shown = Object.entries(counts).map(([name, count]) => [kebabCase(name).replaceAll("-", "_"), count]);
  const line = { seed: options.seed, hash: fingerprint, ...Object.fromEntries(shown), faults };
  return JSON.stringify({ ...line, failure: failure ?? null });
}
