/**
 * The soak's verdict. The first third of a run is its warm-up. A gauge still grows if its median in the last third exceeds
 * that of the middle third by more than its noise.
 */
import { median } from "../../../bench/load/rounds/summary.ts";

/** A gauge's noise is `share` of its level, plus `slack` in its unit. */
const GAUGES = {
  "live memory": { unit: " MiB", share: 0.05, slack: 1 },
  objects: { unit: "", share: 0.02, slack: 0 },
  memory: { unit: " MiB", share: 0.1, slack: 8 },
  descriptors: { unit: "", share: 0.1, slack: 4 },
  threads: { unit: "", share: 0.1, slack: 2 },
  disk: { unit: " MiB", share: 0.1, slack: 32 },
  names: { unit: "", share: 0.1, slack: 20 },
  processor: { unit: " %", share: 0.15, slack: 1 },
  latency: { unit: " ms", share: 0.25, slack: 2 },
  "ledger entries": { unit: "", share: 0, slack: Infinity },
};

/** A load that has slowed down more than this could hide a leak. */
const MIN_ROUNDS_SHARE = 0.8;
const ROUNDS_SLACK = 3;

/** A node keeps these to recognise a repeated entry (rule P8). That table is bounded, but two hours do not fill it. */
const OBJECTS_PER_LEDGER_ENTRY = 4;

export type Gauge = keyof typeof GAUGES | "rounds";

export interface Reading {
  readonly process: string;
  readonly gauge: Gauge;
  readonly scenario?: string;
  readonly value: number;
}

/** One gauge of one process. Rounds are summed, and the others are medians. */
export interface Trend extends Omit<Reading, "value"> {
  readonly middle: number;
  readonly last: number;
  readonly isLevel: boolean;
}

/** @param samples all readings at each of the evenly spaced times of a run */
export function trendsOf(samples: readonly (readonly Reading[])[]): Trend[] {
  const third = Math.floor(samples.length / 3);
  const series = (part: typeof samples) => Map.groupBy(part.flatMap(withoutLedgerObjects), nameOf);
  const lastThird = series(samples.slice(-third));
  return [...series(samples.slice(-2 * third, -third))].map(([name, readings]) => {
    const { value: _, ...which } = readings[0]!;
    const { gauge } = which;
    const [middle = 0, last = 0] = [readings, lastThird.get(name) ?? []].map((part) => {
      const values = part.map(({ value }) => value);
      return gauge === "rounds" ? values.reduce((sum, value) => sum + value, 0) : median(values);
    });
    const isLevel =
      gauge === "rounds"
        ? Math.min(middle, last) > 0 && last + ROUNDS_SLACK >= MIN_ROUNDS_SHARE * middle
        : last <= (1 + GAUGES[gauge].share) * middle + GAUGES[gauge].slack;
    return { ...which, middle, last, isLevel };
  });
}

function withoutLedgerObjects(sample: readonly Reading[]): Reading[] {
  return sample.map((reading) => {
    if (reading.gauge !== "objects") return reading;
    const entries = sample.find(({ process, gauge }) => process === reading.process && gauge === "ledger entries");
    return { ...reading, value: reading.value - OBJECTS_PER_LEDGER_ENTRY * (entries?.value ?? 0) };
  });
}

export function nameOf({ process, gauge, scenario }: Omit<Reading, "value">): string {
  return `${process}: ${gauge}${scenario === undefined ? "" : ` of ${scenario}`}`;
}

export function changeOf({ gauge, middle, last }: Trend): string {
  const [from, to] = [middle, last].map((value) => Number(value.toFixed(value < 100 ? 1 : 0)).toLocaleString("en"));
  return `${from} → ${to}${gauge === "rounds" ? "" : GAUGES[gauge].unit}`;
}

/** Two Markdown tables: the gauges of each process, and the latency of each scenario. */
export function tablesOf(trends: readonly Trend[]): string {
  const ofProcesses = trends.filter(({ scenario }) => scenario === undefined);
  const latencies = trends.filter(({ gauge }) => gauge === "latency");
  return `${table(ofProcesses, "process", "gauge")}\n\n${table(latencies, "scenario", "process")}`;
}

function table(trends: readonly Trend[], row: "process" | "scenario", column: "gauge" | "process"): string {
  const columns = [...new Set(trends.map((trend) => trend[column]))];
  const rows = [...Map.groupBy(trends, (trend) => trend[row])].map(([name, own]) => [
    name,
    ...columns.map((wanted) => own.flatMap((trend) => (trend[column] === wanted ? [changeOf(trend)] : [])).join("")),
  ]);
  const head = [row, ...columns];
  return [head, head.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n");
}
