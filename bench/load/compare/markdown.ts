import type { Summary } from "../samples.ts";
import type { Circumstances, Comparison } from "./comparison.ts";
import type { Row } from "./rows.ts";

/** A performance target and its measured value. */
export interface Figure {
  readonly what: string;
  readonly target: string;
  readonly measured: number;
  readonly met: boolean;
}

/** The report, for the console and docs/performance.md alike. */
export function markdownOf(comparison: Comparison): string {
  const missing = comparison.skipped.map((line) => `Not measured: ${line}.`);
  const sections = [setup(comparison), rowTable(comparison.rows), scaleTable(comparison), ...missing];
  return sections.filter((section) => section !== "").join("\n\n");
}

/** A table of targets and measured values. */
export function figureTable(figures: readonly Figure[]): string {
  const rows = figures.map(({ what, target, measured, met }) => [
    what,
    target,
    measured.toFixed(2),
    met ? "yes" : "**no**",
  ]);
  return rows.length === 0 ? "" : table(["figure", "wanted", "measured", "met"], rows);
}

function rowTable(rows: readonly Row[]): string {
  const lines = rows.map(({ workload, system, result, unit, p50Ms, p99Ms, lead }, at) => [
    workload === rows[at - 1]?.workload ? "" : workload,
    system,
    `${range(result, 0)} ${unit}`,
    p50Ms?.toFixed(1) ?? "",
    p99Ms?.toFixed(1) ?? "",
    lead === undefined ? "" : `${lead.toFixed(2)} ×`,
  ]);
  const head = ["workload", "system", "median (range)", "p50 ms", "p99 ms", "mufakat's speed"];
  return rows.length === 0 ? "" : table(head, lines);
}

function scaleTable({ scale }: Comparison): string {
  if (scale === undefined) return "";
  const pair = (here: Summary, empty: Summary): string => `${here.median.toFixed(2)}, ${empty.median.toFixed(2)}`;
  const rows = scale.stages.map((row) => [
    row.stage,
    thousands(row.holds),
    thousands(row.waiters),
    pair(row.p50Ms, row.emptyP50Ms),
    pair(row.p99Ms, row.emptyP99Ms),
    pair(row.p50Ratio, row.p99Ratio),
    range(row.rssMiB, 0),
  ]);
  const head = [
    `${scale.nodes} nodes`,
    "held locks",
    "waiters",
    "p50 ms: loaded, empty",
    "p99 ms: loaded, empty",
    "ratio: p50, p99",
    "MiB per node",
  ];
  return table(head, rows);
}

/** The machine, the modelled disk and the versions. */
export function setup({ versions, machine, diskMs }: Circumstances & { readonly diskMs: number }): string {
  const disk = diskMs === 0 ? "" : `, ${diskMs} ms added to each sync`;
  const named = Object.entries(versions).map(([name, version]) => `${name} ${version}`);
  const { processors, model, memory_gib } = machine;
  return `${processors} × ${model}, ${memory_gib} GiB${disk}; ${named.join(", ")}.`;
}

export function circumstances({ at, versions, machine, loadBefore }: Circumstances): string {
  const named = Object.entries(versions).map(([name, version]) => `${name} ${version}`);
  const { processors, model, memory_gib, kernel, setting } = machine;
  return (
    `${at.slice(0, 16).replace("T", " ")} UTC; ${named.join(", ")}; ${processors} processors (${model}), ${memory_gib} GiB, ` +
    `Linux ${kernel}; ${setting}; load average before: ${loadBefore.toFixed(1)}.`
  );
}

export function range({ median, min, max }: Summary, digits: number): string {
  return `${thousands(median, digits)} (${thousands(min, digits)}–${thousands(max, digits)})`;
}

function thousands(value: number, digits = 0): string {
  return value.toLocaleString("en-US", { minimumFractionDigits: digits, maximumFractionDigits: digits });
}

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.join(" | ")} |`;
  return [line(head), `|${" --- |".repeat(head.length)}`, ...rows.map(line)].join("\n");
}
