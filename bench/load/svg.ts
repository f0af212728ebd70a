import { type EChartsCoreOption, init } from "echarts";

/** Renders a chart for the docs. */
export function renderSvg(heightPx: number, chart: EChartsCoreOption): string {
  const drawing = init(null, null, { renderer: "svg", ssr: true, width: 760, height: heightPx });
  drawing.setOption({ animation: false, backgroundColor: "#ffffff", ...chart });
  const svg = drawing.renderToSVGString();
  drawing.dispose();
  return `${svg}\n`;
}
