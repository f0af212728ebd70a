import type { Result, Turn } from "../rounds/rounds.ts";
import { median, ratioByRound, type Summary, summarize } from "../rounds/summary.ts";
import type { Unit, Workload } from "../rounds/workload.ts";
import { type Circumstances, circumstancesText } from "./circumstances.ts";
import { type Detail, DETAILS } from "./details.ts";
import { figure, notMeasured, range, table } from "./markdown.ts";
import { type Outcome, outcomesText } from "./targets.ts";

/** One contender's results in one workload. */
export interface Row {
  readonly workload: string;
  readonly system: string;
  readonly result: Summary;
  readonly unit: Unit;
  readonly p50Ms?: number | undefined;
  readonly p99Ms?: number | undefined;
  /** This count and `staleReads` are sums over all rounds. */
  readonly operations?: number | undefined;
  readonly staleReads?: number | undefined;
  /** The medians of the further figures that the workload names. */
  readonly details?: Partial<Record<Detail, number>> | undefined;
  /** How many times as fast mufakat is. A row of mufakat has this only if its contender sets `against`. */
  readonly lead?: number | undefined;
  /** Its warm-up reached the time limit first. */
  readonly isUnwarmed?: boolean | undefined;
}

/** A peer that has no figures in a workload, because it failed. */
export interface Failure {
  readonly workload: string;
  readonly system: string;
  readonly reason: string;
}

export interface Comparison extends Circumstances {
  readonly rows: readonly Row[];
  readonly failures?: readonly Failure[];
  readonly outcomes?: readonly Outcome[];
  readonly skipped: readonly string[];
}

function unwarmedText(rows: readonly Row[]): string[] {
  const names = rows.filter(({ isUnwarmed }) => isUnwarmed).map(({ workload, system }) => `${system} in "${workload}"`);
  return names.length === 0 ? [] : [`These warm-ups ended at their time limit: ${names.join("; ")}.`];
}

export function failuresIn({ title }: Workload, results: readonly Result[]): Failure[] {
  return results.flatMap(({ contender, failure }) =>
    failure === undefined ? [] : { workload: title, system: contender.name, reason: failure },
  );
}

export function comparisonRows({ title, unit, details }: Workload, results: readonly Result[]): Row[] {
  const valuesOf = (result: Result | undefined): number[] => result?.turns.map(({ value }) => value) ?? [];
  return results
    .filter(({ failure }) => failure === undefined)
    .map((result) => {
      const { contender, turns } = result;
      const own = valuesOf(result);
      const base = results.find((other) => other.contender.name === contender.against) ?? results[0];
      const ours = valuesOf(base);
      const hasLead = base?.failure === undefined && (!contender.isOurs || contender.against !== undefined);
      const lead = unit === "/s" ? ratioByRound(ours, own) : ratioByRound(own, ours);
      return {
        workload: title,
        system: contender.name,
        result: summarize(own),
        unit,
        p50Ms: combine(turns, "p50Ms", median),
        p99Ms: combine(turns, "p99Ms", median),
        operations: combine(turns, "operations", sum),
        staleReads: combine(turns, "staleReads", sum),
        details: details && mediansOf(details, turns),
        lead: hasLead ? lead.median : undefined,
        isUnwarmed: result.isUnwarmed,
      };
    });
}

function mediansOf(details: readonly Detail[], turns: readonly Turn[]): Row["details"] {
  const measured = details.map((name) => [name, turns.flatMap((turn) => DETAILS[name].read(turn) ?? [])] as const);
  return Object.fromEntries(measured.filter(([, all]) => all.length > 0).map(([name, all]) => [name, median(all)]));
}

/** Returns nothing if the workload does not measure the field. */
function combine(
  turns: readonly Turn[],
  field: Exclude<keyof Turn, "hasRested">,
  reduce: (values: number[]) => number,
): number | undefined {
  const values = turns.flatMap((turn) => turn[field] ?? []);
  return values.length === 0 ? undefined : reduce(values);
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

interface Column {
  readonly head: string;
  readonly cell: (row: Row) => string;
}

const MEDIAN: Column = {
  head: "median (range)",
  cell: ({ result, unit }) => range(result, { unit: unit === "/s" ? unit : ` ${unit}` }),
};
const P50: Column = { head: "p50 ms", cell: ({ p50Ms }) => latency(p50Ms) };
const P99: Column = { head: "p99 ms", cell: ({ p99Ms }) => latency(p99Ms) };
const SPEED: Column = {
  head: "mufakat's speed",
  cell: ({ lead }) => (lead === undefined ? "" : `${figure(lead, 2)}×`),
};

/** Formats every figure, for the terminal. */
export function comparisonText(comparison: Comparison): string {
  const hasDetails = comparison.rows.some((row) => detailsText(row) !== "");
  const details = hasDetails ? [{ head: "details", cell: detailsText }] : [];
  return report(comparison, [MEDIAN, P50, P99, SPEED, ...details]);
}

/** Formats every row for the manual, which leaves p50, the targets and the details to bench/results/, except for stale reads that occurred. */
export function publishedText(comparison: Comparison): string {
  const cell = (row: Row): string => MEDIAN.cell(row) + (row.staleReads ? `, ${staleReadsText(row)}` : "");
  return report({ ...comparison, outcomes: [] }, [{ ...MEDIAN, cell }, P99, SPEED]);
}

/** The page under docs/ that has a command's table. */
export function pageOf(command: string): string {
  if (command === "topics") return "reference/topic-benchmarks.md";
  if (command === "stores") return "reference/store-benchmarks.md";
  return command === "compare" ? "reference/benchmarks.md" : "reference/feature-benchmarks.md";
}

/** A peer that failed has its reason in the first of the `columns`. */
function report(comparison: Comparison, columns: readonly Column[]): string {
  const { rows, failures = [], outcomes = [], skipped } = comparison;
  const head = ["workload", "system", ...columns.map((column) => column.head)];
  const measured = rows.map((row) => [row.workload, row.system, ...columns.map(({ cell }) => cell(row))]);
  const failed = failures.map(({ workload, system, reason }) => {
    return [workload, system, `failed: ${reason.replaceAll("|", "\\|")}`, ...columns.slice(1).map(() => "")];
  });
  const lines = [...Map.groupBy([...measured, ...failed], ([workload]) => workload).values()].flatMap((group) =>
    group.map((cells, at) => (at === 0 ? cells : cells.with(0, ""))),
  );
  return [
    circumstancesText(comparison),
    table(head, lines),
    ...outcomesText(outcomes),
    ...unwarmedText(rows),
    ...notMeasured(skipped),
  ].join("\n\n");
}

function detailsText(row: Row): string {
  const parts = Object.entries(row.details ?? {}).map(([name, value]) => {
    const { label, unit } = DETAILS[name as Detail];
    return `${label} ${figure(value, unit === "%" ? 1 : 0)} ${unit}`;
  });
  if (row.staleReads !== undefined) parts.push(staleReadsText(row));
  return parts.join(", ");
}

function staleReadsText({ staleReads, operations }: Row): string {
  return `${figure(staleReads)} stale reads in ${figure(operations)}`;
}

function latency(ms: number | undefined): string {
  return figure(ms, ms !== undefined && ms < 0.1 ? 3 : 1);
}
