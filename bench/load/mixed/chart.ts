import { renderSvg } from "../svg.ts";

export interface Series {
  readonly name: string;
  readonly values: readonly (number | null)[];
}

/** Renders a line or bar chart as SVG. */
export function chart(
  title: string,
  type: "line" | "bar",
  labels: readonly (string | number)[],
  series: readonly Series[],
): string {
  return renderSvg(320, {
    title: { text: title, left: "center", textStyle: { fontSize: 14 } },
    legend: { bottom: 0 },
    grid: { left: 70, right: 20, top: 40, bottom: 55 },
    xAxis: { type: "category", data: [...labels] },
    yAxis: { type: "value" },
    series: series.map(({ name, values }) => ({ name, type, data: [...values], showSymbol: false })),
  });
}
