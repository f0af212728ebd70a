import { plain, shortDuration } from "../../support/streams/output.ts";
import type { ClosedLoop } from "./closed-loop.ts";

/** The figures of a run, as `--json` prints them. */
export interface Figures {
  readonly elapsed_ms: number;
  readonly completed: number;
  readonly per_second: number;
  readonly failed: number;
  readonly failures: Readonly<Record<string, number>>;
  /** Null if no operation succeeded. */
  readonly latency_ms: Readonly<Record<"mean" | "p50" | "p90" | "p99" | "p999" | "max", number>> | null;
  readonly histogram: readonly { readonly le_ms: number; readonly count: number }[];
}

const BAR_WIDTH = 40;

export function figuresOf({ latencies, failures, elapsedMs }: ClosedLoop): Figures {
  const { count, sumMs, maxMs } = latencies;
  const rounded = (ms: number): number => Number(ms.toPrecision(3));
  const at = (percent: number): number => rounded(latencies.percentileMs(percent));
  const percentiles = { p50: at(50), p90: at(90), p99: at(99), p999: at(99.9) };
  return {
    elapsed_ms: Math.round(elapsedMs),
    completed: count,
    per_second: count === 0 ? 0 : Number(((count * 1000) / elapsedMs).toFixed(1)),
    failed: [...failures.values()].reduce((sum, each) => sum + each, 0),
    failures: Object.fromEntries(failures),
    latency_ms: count === 0 ? null : { mean: rounded(sumMs / count), ...percentiles, max: rounded(maxMs) },
    histogram: latencies.histogram().map((bucket) => ({ le_ms: bucket.upToMs, count: bucket.count })),
  };
}

/** @param unit what the benchmark counts, as a plural noun */
export function figuresText(figures: Figures, unit: string): string {
  const { completed, failed, failures, latency_ms: latency, histogram } = figures;
  const totals =
    `rate     ${figures.per_second} ${unit}/s (${completed} in ${shortDuration(figures.elapsed_ms)})\n` +
    plain`failed   ${failed}${failed === 0 ? "" : ` (${listed(failures)})`}\n`;
  if (latency === null) return totals;
  const most = Math.max(...histogram.map(({ count }) => count));
  const rows = histogram.map(({ le_ms: ms, count }) => {
    const bar = "█".repeat(Math.ceil((BAR_WIDTH * count) / most));
    return `${`≤ ${ms} ms`.padStart(14)}  ${String(count).padStart(String(most).length)}  ${bar}`.trimEnd();
  });
  return `${totals}latency  ${listed(latency)} ms\n\n${rows.join("\n")}\n`;
}

function listed(numbers: Readonly<Record<string, number>>): string {
  return Object.entries(numbers)
    .map(([name, number]) => `${name} ${number}`)
    .join(", ");
}
