import { type EChartsCoreOption, init } from "echarts";
import type { Row } from "./comparison.ts";

const TITLE_PX = 44;
const BAR_PX = 24;

/** Draws a panel of bars, with its own scale, for each workload that several systems ran. */
export function drawBars(rows: readonly Row[]): string {
  const groups = [...Map.groupBy(rows, (row) => row.workload)].filter(([, bars]) => bars.length > 1);
  let heightPx = 0;
  const panels = groups.map(([workload, bars]) => {
    const top = heightPx + TITLE_PX;
    heightPx = top + bars.length * BAR_PX;
    return { text: `${workload}: ${bars[0]?.unit === "ms" ? "ms, lower is better" : "per second"}`, bars, top };
  });
  return renderSvg(heightPx + BAR_PX, {
    title: panels.map(({ text, top }) => ({ text, top: top - 28, left: 10, textStyle: { fontSize: 14 } })),
    grid: panels.map(({ bars, top }) => ({ top, height: bars.length * BAR_PX, left: 240, right: 70 })),
    xAxis: panels.map((_, gridIndex) => ({ gridIndex, type: "value", show: false, max: "dataMax" })),
    yAxis: panels.map(({ bars }, gridIndex) => ({
      gridIndex,
      type: "category",
      inverse: true,
      data: bars.map(({ system }) => system),
    })),
    series: panels.map(({ bars }, index) => ({
      type: "bar",
      xAxisIndex: index,
      yAxisIndex: index,
      data: bars.map(({ system, result }) => ({
        value: result.median,
        label: { show: true, position: "right", formatter: Math.round(result.median).toLocaleString("en-US") },
        itemStyle: { color: system.startsWith("mufakat") ? "#2563eb" : "#9ca3af" },
      })),
    })),
  });
}

/** Draws a line or bar chart, with one value of each named series for each label. */
export function drawChart(
  title: string,
  type: "line" | "bar",
  labels: readonly string[],
  series: Readonly<Record<string, readonly number[]>>,
): string {
  return renderSvg(320, {
    title: { text: title, left: "center", textStyle: { fontSize: 14 } },
    legend: { bottom: 0 },
    grid: { left: 70, right: 20, top: 40, bottom: 55 },
    xAxis: { type: "category", data: [...labels] },
    yAxis: { type: "value" },
    series: Object.entries(series).map(([name, values]) => ({ name, type, data: [...values], showSymbol: false })),
  });
}

function renderSvg(heightPx: number, chart: EChartsCoreOption): string {
  const drawing = init(null, null, { renderer: "svg", ssr: true, width: 760, height: heightPx });
  drawing.setOption({ animation: false, backgroundColor: "#ffffff", ...chart });
  const svg = drawing.renderToSVGString();
  drawing.dispose();
  return `${svg}\n`;
}
