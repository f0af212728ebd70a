/** A summary of several runs. Reports quote the median; the range shows the noise. */
export interface Summary {
  readonly median: number;
  readonly min: number;
  readonly max: number;
  readonly runs: number;
}

export function summarize(values: readonly number[]): Summary {
  const sorted = values.toSorted((a, b) => a - b);
  return { median: quantile(sorted, 0.5), min: sorted[0] ?? 0, max: sorted.at(-1) ?? 0, runs: values.length };
}

export function median(values: readonly number[]): number {
  return summarize(values).median;
}

/** Divides round by round, so that drift in the machine's speed cancels out. */
export function ratioByRound(dividends: readonly number[], divisors: readonly number[]): Summary {
  return summarize(divisors.map((divisor, round) => (dividends[round] ?? 0) / divisor));
}

/** @param sorted ascending */
export function quantile(sorted: ArrayLike<number>, q: number): number {
  if (sorted.length === 0) return 0;
  const at = (sorted.length - 1) * q;
  const low = sorted[Math.floor(at)] ?? 0;
  const high = sorted[Math.ceil(at)] ?? low;
  return low + (high - low) * (at - Math.floor(at));
}
