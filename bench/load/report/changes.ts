import type { Turn } from "../rounds/rounds.ts";
import { ratioByRound, type Summary, summarize } from "../rounds/summary.ts";
import type { Unit } from "../rounds/workload.ts";
import { type Circumstances, circumstancesText } from "./circumstances.ts";
import { DETAILS } from "./details.ts";
import { notMeasured, range, table } from "./markdown.ts";

/** Compares one measured figure between two versions. */
export interface Change {
  readonly workload: string;
  readonly figure: string;
  readonly before: Summary;
  readonly after: Summary;
  /** The new version's figure divided by the old one's, for each round. */
  readonly ratio: Summary;
}

export interface Changes extends Circumstances {
  readonly changes: readonly Change[];
  readonly skipped: readonly string[];
}

export function compareTurns(workload: string, unit: Unit, before: readonly Turn[], after: readonly Turn[]): Change[] {
  const figures: Record<string, (turn: Turn) => number | undefined> = {
    [unit === "/s" ? "per second" : unit]: ({ value }) => value,
    ...Object.fromEntries(Object.values(DETAILS).map((detail) => [`${detail.label}, ${detail.unit}`, detail.read])),
  };
  return Object.entries(figures).flatMap(([figure, read]) => {
    const older = before.flatMap((turn) => read(turn) ?? []);
    const newer = after.flatMap((turn) => read(turn) ?? []);
    if (older.length === 0) return [];
    return { workload, figure, before: summarize(older), after: summarize(newer), ratio: ratioByRound(newer, older) };
  });
}

export function changesText(results: Changes): string {
  const { changes, skipped } = results;
  const lines = changes.map(({ workload, figure, before, after, ratio }, at) => [
    workload === changes[at - 1]?.workload ? "" : workload,
    figure,
    range(before),
    range(after),
    before.min > 0 ? range(ratio, { digits: 2 }) : "",
  ]);
  const head = ["workload", "figure", "before", "after", "after / before"];
  return [circumstancesText(results), table(head, lines), ...notMeasured(skipped)].join("\n\n");
}
