import { cpuSecondsOf, loopSecondsOf, untilQuiet, watchBusiest } from "../servers/usage.ts";
import type { Stage } from "./stage.ts";
import { isSteady } from "./steady.ts";
import type { Contender, Sample, Workload } from "./workload.ts";

export interface Effort {
  /** The time limit of a warm-up. For `sizing`, it is its length. */
  readonly warmSeconds: number;
  readonly rounds: number;
  /** The rounds of a workload that starts cold, whose turns are long. The default is `rounds`. */
  readonly coldRounds?: number | undefined;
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
  /** The CPU time of the busiest server. For one queue, that is its leader, which receives the client's requests. */
  readonly busiestCpuSeconds?: number;
  /** The CPU time of the busiest main thread among mufakat's nodes. */
  readonly busiestLoopSeconds?: number;
}

export interface Result {
  readonly contender: Contender;
  /** The contender has one turn in each round. */
  readonly turns: readonly Turn[];
  /** Why a peer has failed. It took no further turns. */
  readonly failure?: string;
  /** Its warm-up reached the time limit first. */
  readonly isUnwarmed?: boolean;
}

interface Progress extends Entry {
  readonly turns: Turn[];
  failure?: string;
  isUnwarmed?: boolean;
}

/** A turn that overruns by this much has lost a message or a reply. */
const STALLED_MS = 600_000;
/** A turn that starts cold may first have to add a million jobs. */
const COLD_STALLED_MS = 1_800_000;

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
    for (const result of results) await unlessFailed(result, () => warmUp(workload, result, effort));
  }
  for (let round = 0; round < roundsOf(workload, effort); round++) {
    for (const result of round % 2 === 0 ? results : results.toReversed()) {
      await unlessFailed(result, async () => result.turns.push(await takeTurn(workload, result, effort.seconds)));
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
    await allEnded(results.map((result) => warmUp(workload, result, effort)));
  }
  for (let round = 0; round < roundsOf(workload, effort); round++) {
    const ordered = round % 2 === 0 ? results : results.toReversed();
    await allEnded(ordered.map(async (result) => result.turns.push(await takeTurn(workload, result, effort.seconds))));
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

function roundsOf({ startsCold }: Workload, { rounds, coldRounds = rounds }: Effort): number {
  return startsCold === true ? coldRounds : rounds;
}

/**
 * Warms up to a count, because a JIT compiles a function after a number of calls: in equal times, the slower contender would
 * stay colder. It then goes on until the cost is steady. A load that is warm on this stage need not warm up again.
 */
async function warmUp(workload: Workload, progress: Progress, effort: Effort): Promise<void> {
  const { contender, stage } = progress;
  const { warmOperations = 0 } = workload;
  const { name, load, warmLoad = load } = contender;
  const seconds = Math.min(effort.seconds, effort.warmSeconds);
  await stage.once(warmLoad, async () => {
    let operations = 0;
    const costs: number[] = [];
    const isWarm = (): boolean => operations >= warmOperations && (warmOperations === 0 || isSteady(costs));
    for (let spent = 0; !isWarm() && spent < effort.warmSeconds; spent += seconds) {
      const cpuBefore = cpuSecondsOf(stage.serverPids);
      const sample = await runLoad(workload, { contender: { ...contender, load: warmLoad }, stage }, seconds);
      const cpuSeconds = cpuSecondsOf(stage.serverPids) - cpuBefore + (sample.clientCpuSeconds ?? 0);
      operations += sample.operations ?? 0;
      costs.push(cpuSeconds / Math.max(1, sample.operations ?? 0));
    }
    if (isWarm()) return;
    progress.isUnwarmed = true;
    const state =
      operations < warmOperations
        ? `has done only ${operations} of ${warmOperations} operations`
        : "is still getting cheaper";
    console.log(`  ${name} ${state} at the end of its warm-up. --warm allows more time.`);
  });
  await takeTurn(workload, { contender, stage }, seconds / 2);
}

function runLoad({ startsCold }: Workload, { contender, stage }: Entry, seconds: number): Promise<Sample> {
  const limitMs = seconds * 1000 + (startsCold === true ? COLD_STALLED_MS : STALLED_MS);
  const stalled = Promise.withResolvers<never>();
  const timer = setTimeout(() => stalled.reject(new Error(`${contender.name} stalled`)), limitMs);
  return Promise.race([contender.load(stage, seconds), stalled.promise]).finally(() => {
    clearTimeout(timer);
    stage.checkNodes();
  });
}

async function takeTurn(workload: Workload, { contender, stage }: Entry, seconds: number): Promise<Turn> {
  const cpuBefore = cpuSecondsOf(stage.nodePids);
  const busiest = watchBusiest(stage.serverPids, (pid) => cpuSecondsOf([pid]));
  const busiestLoop = watchBusiest(stage.nodePids, loopSecondsOf);
  const sample = await runLoad(workload, { contender, stage }, seconds);
  // A snapshot that outlasts the turn counts towards it. Otherwise it would slow down the next contender.
  if (contender.isOurs) await untilQuiet(stage.nodePids, seconds);
  const usage = stage.nodeUsage(cpuBefore);
  // Servers that started during the turn were not watched.
  const watched = busiest() > 0 ? { busiestCpuSeconds: busiest(), busiestLoopSeconds: busiestLoop() } : {};
  const turn = { ...usage, ...watched, ...sample };
  // Processor time comes in steps of 10 ms, and a short turn on a busy machine may get less. Without /proc, memory is 0 too.
  const isTooShort =
    contender.isOurs && turn.operations !== undefined && turn.cpuSeconds === 0 && usage.residentMiB > 0;
  return isTooShort && sample.cpuSeconds === undefined ? takeTurn(workload, { contender, stage }, 2 * seconds) : turn;
}
