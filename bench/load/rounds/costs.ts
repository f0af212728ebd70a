/** Decides whether a workload's CPU time per operation has risen, and which workload to measure next. */
import type { Turn } from "./rounds.ts";
import { median } from "./summary.ts";
import type { Unit } from "./workload.ts";

/** CPU time per operation may not rise by more than this from one release to the next. */
export const MAX_RISE_PERCENT = 10;
const MAX_RATIO = 1 + MAX_RISE_PERCENT / 100;
/** Below the limit, because noise can hide a rise once. */
const SUSPICIOUS_RATIO = 1.05;
const MAX_ATTEMPTS = 3;

/** What one cluster has used in all its rounds. */
export interface Usage {
  readonly microsEach: number;
  readonly residentMiB: number;
  readonly hasRested: boolean;
  /** The duration of work that is timed as a whole, such as a fill. Paused writers show only here, because they use no CPU. */
  readonly elapsedMs?: number | undefined;
}

/** A cluster of each version. Two clusters of one version can differ by a tenth for as long as they run, so a pair is one sample. */
export type Pair = readonly [before: Usage, after: Usage];

export interface Cost {
  readonly attempts: readonly Pair[];
}

/** Divides the totals. A median of the rounds would leave out the work that comes in bursts, such as snapshots. */
export function usageOf(turns: readonly Turn[], unit: Unit = "/s"): Usage {
  const operations = turns.reduce((sum, turn) => sum + (turn.operations ?? 0), 0);
  const cpuSeconds = turns.reduce((sum, turn) => sum + turn.cpuSeconds, 0);
  if (operations === 0) throw new Error("A cluster has completed no operation.");
  return {
    microsEach: (1e6 * cpuSeconds) / operations,
    residentMiB: median(turns.map((turn) => turn.residentMiB)),
    hasRested: turns.some((turn) => turn.hasRested === true),
    elapsedMs: unit === "ms" ? median(turns.map((turn) => turn.value)) : undefined,
  };
}

/** Of the undecided workloads, returns the one with the fewest attempts, so that each gets its share of the time. */
export function nextToMeasure<Each extends Cost>(costs: readonly Each[]): Each | undefined {
  return costs
    .filter(isUndecided)
    .toSorted((a, b) => a.attempts.length - b.attempts.length || medianRatio(b) - medianRatio(a))[0];
}

/** One harmless pair decides, and otherwise two on the same side of the limit do. */
function isUndecided(cost: Cost): boolean {
  if (cost.attempts.length >= MAX_ATTEMPTS) return false;
  const [first, second] = countedPairs(cost);
  if (first === undefined) return true;
  return second === undefined ? ratioOf(first) > SUSPICIOUS_RATIO : isAboveLimit(first) !== isAboveLimit(second);
}

/** While a near cache rests, a node answers its reads. That multiplies the CPU time of either version, so the pair does not count. */
export function countedPairs({ attempts }: Cost): readonly Pair[] {
  return attempts.filter((pair) => !pair.some((usage) => usage.hasRested));
}

/** The ratio of the CPU times, or that of the durations if it is larger. */
export function ratioOf([before, after]: Pair): number {
  return Math.max(after.microsEach / before.microsEach, (after.elapsedMs ?? 0) / (before.elapsedMs ?? 1));
}

export function isAboveLimit(pair: Pair): boolean {
  return ratioOf(pair) > MAX_RATIO;
}

export function medianRatio(cost: Cost): number {
  return median(countedPairs(cost).map(ratioOf));
}

export function hasRisen(cost: Cost): boolean {
  return medianRatio(cost) > MAX_RATIO;
}
