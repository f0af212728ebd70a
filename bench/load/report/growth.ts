import type { Summary } from "../rounds/summary.ts";
import { type Circumstances, circumstancesText } from "./circumstances.ts";
import { figure, notMeasured, range, table } from "./markdown.ts";

/** One load on one size of cluster. */
export interface GrowthRow {
  readonly workload: string;
  readonly nodes: number;
  /** The CPU time of an operation on the main thread of the busiest node, and of the median one. */
  readonly busiestLoopUs: number;
  readonly medianLoopUs: number;
  /** Each node's share of a core in the capped turns. */
  readonly cappedCores: number | undefined;
  /** The capped turn's rate, divided by the rate that the CPU time of the turn before predicts for it. */
  readonly measuredToPredicted: Summary | undefined;
}

export interface Growth extends Circumstances {
  readonly rows: readonly GrowthRow[];
  readonly skipped: readonly string[];
}

export function growthText(growth: Growth): string {
  const { rows, skipped } = growth;
  const head = ["workload", "nodes", "CPU µs", "**projected** per second", "measured/predicted"];
  const lines = rows.map(({ workload, nodes, busiestLoopUs, measuredToPredicted }, at) => [
    workload === rows[at - 1]?.workload ? "" : workload,
    String(nodes),
    figure(busiestLoopUs, 1),
    // A projection is no more exact than two digits.
    figure(Number((1e6 / busiestLoopUs).toPrecision(2))),
    measuredToPredicted === undefined ? "" : range(measuredToPredicted, { digits: 2 }),
  ]);
  return [circumstancesText(growth), table(head, lines), ...notMeasured(skipped)].join("\n\n");
}
