import type { Summary } from "../rounds/summary.ts";

/** Formats a number with separators between thousands. A missing number gives an empty cell. */
export function figure(value: number | undefined, digits = 0): string {
  return value?.toLocaleString("en-US", { minimumFractionDigits: digits, maximumFractionDigits: digits }) ?? "";
}

/** The median and the range. By default, only small figures have a decimal. */
export function range({ median, min, max }: Summary, { unit = "", digits = median < 100 ? 1 : 0 } = {}): string {
  return `${figure(median, digits)}${unit} (${figure(min, digits)}–${figure(max, digits)})`;
}

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.join(" | ")} |`;
  return [line(head), `|${" --- |".repeat(head.length)}`, ...rows.map(line)].join("\n");
}

export function notMeasured(skipped: readonly string[]): string[] {
  return skipped.map((line) => `Not measured: ${line}.`);
}
