import { type LedgerRunOptions, type LedgerRunResult, runLedgerSeed } from "../../src/sim/ledger/run-ledger-seed.ts";
import { runSeed, type SimOptions, type SimResult } from "../../src/sim/run-seed.ts";
import { variedSeed, variedSeeds } from "../support/seed.ts";

export const seeds = Number(process.env["MUFAKAT_SIM_SEEDS"] ?? 200);
/** The timeout allows for a busy machine. Each run has its own bounds on events and virtual time. */
export const TIMEOUT_MS = 1_800_000;

/** Each test runs this many seeds, so the name of a failing test narrows down the seed. */
const BATCH = 100;

/** @returns the first and the last seed of each test */
export function batches(count: number): (readonly [first: number, last: number])[] {
  const ranges: (readonly [number, number])[] = [];
  for (let first = 1; first <= count; first += BATCH) ranges.push([first, Math.min(first + BATCH - 1, count)]);
  return ranges.map(([first, last]) => [variedSeed(first), variedSeed(last)]);
}

/** Yields `count` varied seeds, and then fixed seeds up to `max` until the runs have reached the rare cases too. */
export function* seedsUntil(isCovered: () => boolean, count: number, max: number): Generator<number> {
  const varied = variedSeeds(1, count);
  yield* varied;
  for (let seed = 1; seed <= max && !isCovered(); seed++) if (!varied.includes(seed)) yield seed;
}

/** Runs a seed. A failure throws with the events, the stack and the replay command. */
export function run(options: SimOptions): SimResult {
  return passed(runSeed(options));
}

export function passed(result: SimResult): SimResult {
  const { failure } = result;
  if (failure === undefined) return result;
  throw new Error(
    `${failure.events.join("\n")}\n${failure.stack}\n\nreplay: npm run sim -- ${failure.replay}\nhash ${result.fingerprint}`,
  );
}

/** Like {@link run}, for the ledger. */
export function runLedger(options: LedgerRunOptions): LedgerRunResult {
  const result = runLedgerSeed(options);
  const { failure } = result;
  if (failure === undefined) return result;
  throw new Error(`${failure.events.join("\n")}\n${failure.stack}\n\nreplay: npm run sim -- ${failure.replay}`);
}
