import {
  type Cost,
  countedPairs,
  hasRisen,
  isAboveLimit,
  MAX_RISE_PERCENT,
  medianRatio,
  ratioOf,
} from "../rounds/costs.ts";
import { median } from "../rounds/summary.ts";
import { type Circumstances, circumstancesText } from "./circumstances.ts";
import { figure, notMeasured, table } from "./markdown.ts";

/** The exit code of `costs` if a time has risen. A run that fails, or lacks a program, exits with 1. */
export const RISEN_EXIT_CODE = 2;

export interface CostRow extends Cost {
  /** The name for `--only`. */
  readonly name: string;
  readonly title: string;
}

export interface Costs extends Circumstances {
  readonly rows: readonly CostRow[];
  readonly skipped: readonly string[];
}

/** The table of CPU times, and then the workloads whose time has risen. */
export function costsText(results: Costs, release: string): string {
  const { rows, skipped, loadBefore, machine } = results;
  const head = ["workload", "`--only`", "CPU µs each", "MiB per node", "after / before", "each pair"];
  const lines = rows.map((row) => [
    row.title,
    row.name,
    beforeAndAfter(row, "microsEach"),
    beforeAndAfter(row, "residentMiB"),
    figure(medianRatio(row), 2),
    countedPairs(row)
      .map((pair) => figure(ratioOf(pair), 2))
      .join(", "),
  ]);
  const warning = `The machine had other work, with a load of ${figure(loadBefore, 1)}, so these figures may be wrong.`;
  const warnings = loadBefore > machine.processors ? [warning] : [];
  const parts = [circumstancesText(results), table(head, lines), ...notMeasured(skipped), ...warnings];
  return [...parts, verdictText(rows, release)].join("\n\n");
}

function beforeAndAfter(cost: Cost, name: "microsEach" | "residentMiB"): string {
  const medians = ([0, 1] as const).map((side) => median(countedPairs(cost).map((pair) => pair[side][name])));
  return medians.map((value) => figure(value, value < 100 ? 1 : 0)).join(" → ");
}

function verdictText(rows: readonly CostRow[], release: string): string {
  if (rows.length === 0) return "No workload was measured.";
  const rise = `more than ${MAX_RISE_PERCENT} % more CPU time per operation than in ${release}`;
  const lines = rows.filter(hasRisen).map((row) => {
    const pairs = `${countedPairs(row).filter(isAboveLimit).length} of ${countedPairs(row).length} pairs were above the limit`;
    const isTimed = row.attempts[0]?.[0].elapsedMs !== undefined;
    return `- ${row.title}: ${figure(100 * (medianRatio(row) - 1))} % more${isTimed ? ", or as much longer" : ""}; ${pairs}`;
  });
  return lines.length === 0 ? `No measured workload takes ${rise}.` : `These take ${rise}:\n\n${lines.join("\n")}`;
}
