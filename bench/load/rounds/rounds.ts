import { cpuSecondsOf, residentMiBOf, untilQuiet } from "../servers/usage.ts";
import type { Stage } from "./stage.ts";
import type { Contender, Sample, Workload } from "./workload.ts";

export interface Effort {
  /** The unmeasured load on each of our contenders, for JIT compilation. */
  readonly warmSeconds: number;
  readonly rounds: number;
  /** The length of a turn. */
  readonly seconds: number;
}

export interface Entry {
  readonly contender: Contender;
  readonly stage: Stage;
}

/** A sample, with the processor time and memory that mufakat's nodes used to produce it. */
export interface Turn extends Sample {
  readonly cpuSeconds: number;
  readonly residentMiB: number;
}

export interface Result {
  readonly contender: Contender;
  /** The contender has one turn in each round. */
  readonly turns: readonly Turn[];
  /** Why a peer has failed. It took no further turns. */
  readonly failure?: string;
}

interface Progress extends Entry {
  readonly turns: Turn[];
  failure?: string;
}

/** A turn that overruns by this much has lost a message or a reply. */
const STALLED_MS = 600_000;
/** Most peers' servers are compiled ahead of time, so only their clients need a warm-up. */
const PEER_WARM_SHARE = 1 / 3;

/**
 * Warms up each entry, then lets the entries take turns. Every second round runs in reverse order, so that no entry
 * always follows the same one. A peer that fails drops out, and the others go on.
 *
 * @throws if one of our contenders fails
 */
export async function takeTurns(workload: Workload, entries: readonly Entry[], effort: Effort): Promise<Result[]> {
  announce(workload, entries);
  const results = entries.map((entry): Progress => ({ ...entry, turns: [] }));
  if (effort.warmSeconds > 0 && workload.startsCold !== true) {
    for (const result of results) await unlessFailed(result, () => warmUp(result, effort));
  }
  for (let round = 0; round < effort.rounds; round++) {
    for (const result of round % 2 === 0 ? results : results.toReversed()) {
      await unlessFailed(result, async () => result.turns.push(await takeTurn(result, effort.seconds)));
    }
  }
  return results;
}

/**
 * Like {@link takeTurns}, but the entries run at the same time, so that a change in the machine's speed hits them alike.
 * They share the processors, so only their processor times can be compared, and not their rates or latencies.
 *
 * @throws if an entry fails
 */
export async function runTogether(workload: Workload, entries: readonly Entry[], effort: Effort): Promise<Result[]> {
  announce(workload, entries);
  const results = entries.map((entry): Progress => ({ ...entry, turns: [] }));
  if (effort.warmSeconds > 0 && workload.startsCold !== true) {
    await allEnded(results.map((result) => warmUp(result, effort)));
  }
  for (let round = 0; round < effort.rounds; round++) {
    const ordered = round % 2 === 0 ? results : results.toReversed();
    await allEnded(ordered.map(async (result) => result.turns.push(await takeTurn(result, effort.seconds))));
  }
  return results;
}

/** Throws only after all have ended, because the caller then stops their servers. */
async function allEnded(running: readonly Promise<unknown>[]): Promise<void> {
  await Promise.allSettled(running);
  await Promise.all(running);
}

function announce({ title }: Workload, entries: readonly Entry[]): void {
  console.log(`${title}: ${[...new Set(entries.map(({ contender }) => contender.name))].join("; ")}`);
}

async function unlessFailed(progress: Progress, work: () => Promise<unknown>): Promise<void> {
  if (progress.failure !== undefined) return;
  try {
    await work();
  } catch (error) {
    if (progress.contender.isOurs) throw error;
    console.error(`${progress.contender.name} has failed:`, error);
    progress.failure = reasonOf(error);
    progress.stage.hasFailedPeer = true;
  }
}

/** The first line of the first error. Closing a client after a timeout often raises a second one. */
function reasonOf(error: unknown): string {
  if (error instanceof SuppressedError) return reasonOf(error.suppressed);
  return (error instanceof Error ? error.message || error.name : String(error)).split("\n")[0] ?? "";
}

/** A contender that has run an earlier workload on its stage needs only a short warm-up. */
async function warmUp(entry: Entry, { warmSeconds, seconds }: Effort): Promise<void> {
  const { contender, stage } = entry;
  let lengthSeconds = Math.min(seconds, warmSeconds);
  await stage.once(`warm-up of ${contender.name}`, async () => {
    lengthSeconds = contender.warmSeconds ?? (contender.isOurs ? warmSeconds : warmSeconds * PEER_WARM_SHARE);
  });
  await takeTurn(entry, lengthSeconds);
}

async function takeTurn({ contender, stage }: Entry, seconds: number): Promise<Turn> {
  const cpuBefore = cpuSecondsOf(stage.nodePids);
  const stalled = Promise.withResolvers<never>();
  const timer = setTimeout(() => stalled.reject(new Error(`${contender.name} stalled`)), seconds * 1000 + STALLED_MS);
  const sample = await Promise.race([contender.load(stage, seconds), stalled.promise]).finally(() => {
    clearTimeout(timer);
    stage.checkNodes();
  });
  // A snapshot that outlasts the turn counts towards it. Otherwise it would slow down the next contender.
  if (contender.isOurs) await untilQuiet(stage.nodePids, seconds);
  stage.checkNodes();
  const pids = stage.nodePids;
  const usage = { cpuSeconds: cpuSecondsOf(pids) - cpuBefore, residentMiB: residentMiBOf(pids) };
  const turn = { ...usage, ...sample };
  // Processor time comes in steps of 10 ms, and a short turn on a busy machine may get less. Without /proc, memory is 0 too.
  const isTooShort =
    contender.isOurs && turn.operations !== undefined && turn.cpuSeconds === 0 && usage.residentMiB > 0;
  return isTooShort && sample.cpuSeconds === undefined ? takeTurn({ contender, stage }, 2 * seconds) : turn;
}
