import type { Run } from "../drive.ts";
import { ratioByRound, type Summary, summarize } from "../samples.ts";

/** One line of the comparison. */
export interface Row {
  readonly workload: string;
  readonly system: string;
  readonly result: Summary;
  readonly unit: "/s" | "ms";
  readonly p50Ms?: number;
  readonly p99Ms?: number;
  /** How many times as fast mufakat is. Absent in mufakat's own rows. */
  readonly lead?: number;
}

export const CONNECTION = "mufakat, connection";
export const HTTP = "mufakat, HTTP";
export const GATEWAY = "etcd, HTTP gateway";

/**
 * Summarizes the rounds of one workload. Runs named `system (routing)` compete for that system's row, and the fastest
 * routing gets it. etcd's gateway is compared with mufakat over HTTP, and every other peer with the connection.
 */
export function rateRows(workload: string, measured: ReadonlyMap<string, readonly Run[]>): Row[] {
  const best = new Map<string, { row: Row; rates: number[] }>();
  for (const [system, runs] of measured) {
    const rates = runs.map((run) => run.perSecond);
    const result = summarize(rates);
    const name = system.replace(/ \(.*\)$/, "");
    if (result.median <= (best.get(name)?.row.result.median ?? -1)) continue;
    const p50Ms = summarize(runs.map((run) => run.p50Ms)).median;
    const p99Ms = summarize(runs.map((run) => run.p99Ms)).median;
    best.set(name, { row: { workload, system, result, unit: "/s", p50Ms, p99Ms }, rates });
  }
  return [...best].map(([name, { row, rates }]) => {
    const ours = best.get(name === GATEWAY ? HTTP : CONNECTION);
    if (ours === undefined || name === CONNECTION || name === HTTP) return row;
    return { ...row, lead: ratioByRound(ours.rates, rates).median };
  });
}
