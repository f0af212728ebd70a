import type { BenchCluster } from "../clusters/bench-cluster.ts";
import { drivePairs } from "../clusters/pairs.ts";
import { summarize } from "../samples.ts";

/** The pairs completed in each second of uninterrupted HTTP load at 64 outstanding. */
export async function rateBySecond(cluster: BenchCluster, seconds: number): Promise<number[]> {
  const rates = new Array<number>(Math.ceil(seconds)).fill(0);
  const start = performance.now();
  await drivePairs(cluster, "all nodes", 64, rates.length, () => {
    const second = Math.floor((performance.now() - start) / 1000);
    if (second < rates.length) rates[second] = (rates[second] ?? 0) + 1;
  });
  return rates;
}

/** The median of the last third. */
export function finalRate(rates: readonly number[]): number {
  return summarize(rates.slice(-Math.ceil(rates.length / 3))).median;
}

/** The end of the first second at 90 % of the final rate. A lone spike does not count. */
export function secondsToFullSpeed(rates: readonly number[]): number {
  const wanted = 0.9 * finalRate(rates);
  const first = rates.findIndex((rate, at) => rate >= wanted && summarize(rates.slice(at, at + 3)).median >= wanted);
  return first < 0 ? rates.length : first + 1;
}
