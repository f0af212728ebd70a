/** Decides whether a workload's processor time per operation has risen. */
import type { Turn } from "./rounds.ts";
import { median } from "./summary.ts";

/** Processor time per operation may not rise by more than this from one release to the next. */
export const MAX_RISE_PERCENT = 5;
const MAX_RATIO = 1 + MAX_RISE_PERCENT / 100;
/** Below the limit, because noise can make a dearer workload look harmless once. */
const SUSPICIOUS_RATIO = 1.02;
const MAX_FURTHER_PAIRS = 5;
const DECIDING_LEAD = 2;
const MAX_RESTED_PAIRS = 3;

/** One workload cannot be compared. The others still can. */
export class DisturbedError extends Error {}

/** What one cluster has used in all its rounds. */
export interface Usage {
  readonly microsEach: number;
  readonly residentMiB: number;
  readonly hasRested: boolean;
}

/** A cluster of each version. Two clusters of one version can differ by a tenth for as long as they run, so a pair is one sample. */
export type Pair = readonly [before: Usage, after: Usage];

export interface Cost {
  readonly first: Pair;
  /** If there are any, they alone count. The first pair was picked for its result, so it would bias them. */
  readonly further: readonly Pair[];
}

/** Divides the totals. A median of the rounds would leave out the work that comes in bursts, such as snapshots. */
export function usageOf(turns: readonly Turn[]): Usage {
  const operations = turns.reduce((sum, turn) => sum + (turn.operations ?? 0), 0);
  const cpuSeconds = turns.reduce((sum, turn) => sum + turn.cpuSeconds, 0);
  if (operations === 0) throw new Error("A cluster has completed no operation.");
  return {
    microsEach: (1e6 * cpuSeconds) / operations,
    residentMiB: median(turns.map((turn) => turn.residentMiB)),
    hasRested: turns.some((turn) => turn.hasRested === true),
  };
}

/** If the first pair is suspicious, measures further ones until one side of the limit leads by two. */
export async function costOf(measured: Pair, measure: () => Promise<Pair>): Promise<Cost> {
  const first = await replaceIfRested(measured, measure);
  const further: Pair[] = [];
  if (ratioOf(first) <= SUSPICIOUS_RATIO) return { first, further };
  for (let lead = 0; Math.abs(lead) < DECIDING_LEAD && further.length < MAX_FURTHER_PAIRS;) {
    const pair = await replaceIfRested(await measure(), measure);
    further.push(pair);
    lead += isDearer(pair) ? 1 : -1;
  }
  return { first, further };
}

/** While a near cache rests, a node answers its reads. That multiplies the processor time of either version. */
async function replaceIfRested(measured: Pair, measure: () => Promise<Pair>): Promise<Pair> {
  let pair = measured;
  for (let count = 1; pair.some((usage) => usage.hasRested); count++) {
    if (count === MAX_RESTED_PAIRS) {
      throw new DisturbedError(
        `a near cache rested in ${count} pairs in a row, so the machine is busy or a version stalls`,
      );
    }
    pair = await measure();
  }
  return pair;
}

export function countedPairs({ first, further }: Cost): readonly Pair[] {
  return further.length > 0 ? further : [first];
}

export function ratioOf([before, after]: Pair): number {
  return after.microsEach / before.microsEach;
}

export function isDearer(pair: Pair): boolean {
  return ratioOf(pair) > MAX_RATIO;
}

export function medianRatio(cost: Cost): number {
  return median(countedPairs(cost).map(ratioOf));
}

export function hasRisen(cost: Cost): boolean {
  return medianRatio(cost) > MAX_RATIO;
}
