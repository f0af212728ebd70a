import { writeFileSync } from "node:fs";
import { Hash } from "../../../core/kernel/hash.ts";
import { StartError } from "../../../core/kernel/start-error.ts";
import type { Steps } from "../../../core/kernel/steps.ts";
import { messageOf } from "../../../core/kernel/thrown.ts";
import type { LedgerRunFailure, LedgerRunOptions, LedgerRunResult } from "../../../sim/ledger/run-ledger-seed.ts";
import type { SimFailure, SimOptions, SimResult } from "../../../sim/run-seed.ts";
import { Totals } from "../../../sim/report/totals.ts";
import { kebabCase } from "../../../node/settings/setting.ts";
import { CliError } from "../../support/cli-error.ts";
import { requireOdd, type SimFlags } from "./flags.ts";
import { historyLines } from "./history-lines.ts";

/** Yields after each seed, so that the caller can check for a closed pipe. Returns whether a check failed. */
type SeedSteps = Steps<boolean>;

/** Flushes the output after each seed, and stops if the reader has closed the pipe. */
export async function runWhileRead(steps: SeedSteps, outputTaken: () => Promise<boolean>): Promise<boolean> {
  let step = steps.next();
  while (step.done !== true) {
    if (!(await outputTaken())) return false;
    step = steps.next();
  }
  return step.value;
}

export interface SeedRunDependencies<Options = SimOptions, Result = SimResult> {
  readonly run: (options: Options) => Result;
  /** The prefix of the printed replay command. */
  readonly command: string;
  readonly write: (line: string) => void;
  /** If set, receives the history, which is then not written to the file that `--history` names. */
  readonly writeHistory?: ((text: string) => void) | undefined;
}

/** The parts of a series of runs that differ between Raft and the ledger. */
interface Series<Result extends SimResult | LedgerRunResult> {
  readonly run: (seed: number) => Result;
  readonly summary: (result: Result) => string;
  readonly report: (failure: NonNullable<Result["failure"]>) => string[];
  readonly totals?: { add(result: Result): void; text(): string };
}

/** Runs consecutive seeds and stops at the first failure. */
export function seedSteps(flags: SimFlags, deps: SeedRunDependencies): SeedSteps {
  const { history, seeds = 1, nodes, events, queues, workers, jobs, stores, cache, losses, upgradeFrom } = flags;
  requireOdd(nodes);
  if (history !== undefined && seeds !== 1) throw new StartError("--history records one seed: omit --seeds.");
  const run = (seed: number): SimResult => {
    const result = deps.run({ seed, nodes, events, queues, workers, jobs, stores, cache, losses, upgradeFrom });
    if (history === undefined) return result;
    const text = `${historyLines(result.history, seed).join("\n")}\n`;
    if (deps.writeHistory === undefined) save(history, text);
    else deps.writeHistory(text);
    return result;
  };
  if (flags.json) return runAsJson(flags, deps, run);
  return runAsText(flags, deps, { run, summary, report: reportOf, totals: new Totals() });
}

/** Like {@link seedSteps}, for the ledger. */
export function ledgerSeedSteps(
  flags: SimFlags,
  deps: SeedRunDependencies<LedgerRunOptions, LedgerRunResult>,
): SeedSteps {
  const { nodes, events, adversary, changes, upgradeFrom } = flags;
  if (upgradeFrom !== undefined) throw new CliError("usage", "--pbft simulates no upgrade: omit --upgrade-from.");
  const run = (seed: number): LedgerRunResult => deps.run({ seed, nodes, events, adversary, changes });
  if (flags.json) return runAsJson(flags, deps, run);
  return runAsText(flags, deps, { run, summary: ledgerSummary, report: ledgerReportOf });
}

function save(path: string, text: string): void {
  try {
    writeFileSync(path, text);
  } catch (error) {
    throw new StartError(`The history cannot be written: ${messageOf(error)}`);
  }
}

function* runAsText<Result extends SimResult | LedgerRunResult>(
  { seed: first, seeds = 1 }: SimFlags,
  { command, write }: Pick<SeedRunDependencies, "command" | "write">,
  series: Series<Result>,
): SeedSteps {
  const startMs = performance.now();
  const hash = new Hash();
  let total = 0;
  for (let seed = first; seed < first + seeds; seed++) {
    const result = series.run(seed);
    total += result.figures.events;
    series.totals?.add(result);
    hash.text(result.fingerprint);
    write(series.summary(result));
    if (result.failure === undefined) {
      yield;
      continue;
    }
    for (const line of series.report(result.failure)) write(line);
    write(`\nreplay: ${command} ${result.failure.replay}`);
    write(`hash ${result.fingerprint}`);
    return true;
  }
  const perSecond = Math.round((total / (performance.now() - startMs)) * 1000);
  if (seeds > 1 && series.totals !== undefined) write(series.totals.text());
  write(`${seeds} ${seeds === 1 ? "run" : "runs"}, ${total} events, ${perSecond} events/s: no check failed`);
  write(`hash ${hash.finish().toString(16).padStart(14, "0")}`);
  return false;
}

/** Prints each run as it ends, so that memory does not grow with the number of seeds. */
function* runAsJson(
  { seed: first, seeds = 1 }: SimFlags,
  { write }: Pick<SeedRunDependencies, "write">,
  run: (seed: number) => SimResult | LedgerRunResult,
): SeedSteps {
  for (let seed = first; seed < first + seeds; seed++) {
    const { figures, fingerprint, failure } = run(seed);
    const shown = Object.entries(figures).map(([name, figure]: [string, unknown]) => [
      kebabCase(name).replaceAll("-", "_"),
      figure instanceof Map ? Object.fromEntries(figure) : figure,
    ]);
    write(JSON.stringify({ seed, hash: fingerprint, ...Object.fromEntries(shown), failure: failure ?? null }));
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

function ledgerReportOf({ events, stack }: LedgerRunFailure): string[] {
  return ["last events:", ...events, "", stack];
}

function ledgerSummary({ options, figures, fingerprint, failure }: LedgerRunResult): string {
  const { replicas, adversaries, virtualMs, batches, entries, view } = figures;
  const liars = adversaries.length === 0 ? "all honest" : adversaries.join(", ");
  const outcome = failure === undefined ? "ok" : `FAILED ${failure.message}`;
  const seconds = (virtualMs / 1000).toFixed(1);
  return `seed ${options.seed}: ${replicas} replicas (${liars}), ${seconds} s, ${batches} batches, ${entries} entries, view ${view}, hash ${fingerprint}: ${outcome}`;
}
