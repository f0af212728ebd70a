import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { limits } from "../../core/kernel/limits.ts";
import { useEvent } from "../data/hooks.ts";
import { clockTime, dayTimes, type Format } from "../format.ts";
import { Card } from "../parts/layout.tsx";

/** @param colour the name of a colour in the style sheet. The default depends on the series' position. */
export type Series<Point> = readonly [
  label: string,
  read: (point: Point) => number | null | undefined,
  colour?: string,
];

export interface PlotProps<Point> {
  readonly points: readonly Point[];
  readonly series: readonly Series<Point>[];
  readonly format: Format;
  /** Uses a logarithmic scale, which keeps the usual values readable beside an outlier. All values must be positive. */
  readonly isLogarithmic?: boolean;
  /** The nodes whose figures are missing from a point. Such points are hatched. */
  readonly lacks?: (point: Point) => readonly string[];
  /** The default suits the figures that the page polls. To change the axis, give the component a new `key`. */
  readonly timeAxis?: TimeAxis;
  /** What the legend shows of a series while no point is under the pointer. The default is the latest value. */
  readonly summarize?: (read: Series<Point>[1]) => number | undefined;
  readonly describeTime?: (point: Point) => string;
}

export interface ChartProps<Point> extends PlotProps<Point> {
  readonly title: string;
  readonly note: string;
}

/** Points that are further apart than `maxStepMs` are not joined. */
type TimeAxis = Readonly<Record<"minSpanMs" | "maxSpanMs" | "maxStepMs", number>>;

const LIVE_AXIS: TimeAxis = { minSpanMs: 60_000, maxSpanMs: limits.historyMs, maxStepMs: limits.maxHistorySpanMs };
const DECADES = [0.0001, 0.001, 0.01, 0.1, 1, 10, 100, 1_000, 10_000, 100_000];
const darkScheme = matchMedia("(prefers-color-scheme: dark)");

export function Chart<Point extends { readonly atMs: number }>(props: ChartProps<Point>): VNode {
  return (
    <Card title={props.title} note={props.note} isHalf>
      <Plot {...props} />
    </Card>
  );
}

/** Values over time. The legend gives them as text too. */
export function Plot<Point extends { readonly atMs: number }>(props: PlotProps<Point>): VNode {
  const { points, series, format, lacks, timeAxis = LIVE_AXIS, summarize, describeTime } = props;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  const shaded = useRef<readonly boolean[]>([]);
  const [cursor, setCursor] = useState<number | null>();
  const [isDark, setDark] = useState(darkScheme.matches);
  useEvent(darkScheme, "change", () => setDark(darkScheme.matches));
  const labels = series.map(([label]) => label).join(", ");
  // A gap in the samples must be a gap in the line.
  const slots = points.flatMap((point, at) =>
    point.atMs - (points[at - 1] ?? point).atMs > timeAxis.maxStepMs ? [undefined, point] : [point],
  );
  useEffect(() => {
    const element = box.current;
    if (element === null) return undefined;
    const hooks = {
      setCursor: [(self: uPlot) => setCursor(self.cursor.idx)],
      drawAxes: [(self: uPlot) => shade(self, shaded.current)],
    };
    const made = (plot.current = new uPlot({ ...optionsOf(element, props), hooks }, [], element));
    const observer = new ResizeObserver(() =>
      made.setSize({ width: element.clientWidth, height: element.clientHeight }),
    );
    observer.observe(element);
    return () => {
      observer.disconnect();
      made.destroy();
    };
  }, [labels, isDark]);
  useEffect(() => {
    const times = slots.map((point, at) => point?.atMs ?? (slots[at - 1]?.atMs ?? 0) + 1);
    shaded.current = slots.map((point) => point !== undefined && (lacks?.(point).length ?? 0) > 0);
    plot.current?.setData([times, ...series.map(([, read]) => slots.map((point) => (point && read(point)) ?? null))]);
  }, [points, labels, isDark]);
  const pointed = typeof cursor === "number" ? slots[cursor] : undefined;
  const shown = slots.at(cursor ?? -1);
  // Skip the first point. It is never hatched, and may lack a node only because that node started a moment later.
  const lacking = [...new Set((pointed ? [pointed] : points.slice(1)).flatMap((point) => lacks?.(point) ?? []))];
  const hasData = points.some((point) => series.some(([, read]) => typeof read(point) === "number"));
  const since = points[0] ? `since ${clockTime(points[0].atMs)}` : "over time";
  return (
    <>
      <div class="chart">
        <div ref={box} role="img" aria-label={`Chart of ${labels} ${since}. Its values follow.`} />
        {!hasData && <p class="empty">{points.length < 2 ? "Collecting samples…" : "Nothing to measure yet."}</p>}
      </div>
      <ul class="legend">
        {series.map(([label, read, colour], at) => (
          <li key={label} class={`key ${colour ?? `hue-${at}`}`}>
            {label} <b>{format(summarize && !pointed ? summarize(read) : shown && read(shown))}</b>
          </li>
        ))}
        {lacking.length > 0 && <li class="key shade">Without {lacking.sort().join(", ")}</li>}
        {pointed && <li>{describeTime?.(pointed) ?? `at ${clockTime(pointed.atMs)}`}</li>}
      </ul>
    </>
  );
}

/** Hatches the marked points, each of which stands for the time since the previous one. */
function shade(plot: uPlot, shaded: readonly boolean[]): void {
  const { ctx, bbox, data } = plot;
  const edge = (at: number): number => Math.max(bbox.left, Math.round(plot.valToPos(data[0][at] ?? 0, "x", true)));
  ctx.save();
  ctx.beginPath();
  for (const [at, isShaded] of shaded.entries()) {
    if (isShaded && at > 0) ctx.rect(edge(at - 1), bbox.top, edge(at) - edge(at - 1), bbox.height);
  }
  ctx.clip();
  ctx.beginPath();
  for (let x = bbox.left - bbox.height; x < bbox.left + bbox.width; x += 8 * devicePixelRatio) {
    ctx.moveTo(x, bbox.top + bbox.height);
    ctx.lineTo(x + bbox.height, bbox.top);
  }
  ctx.strokeStyle = getComputedStyle(plot.root).getPropertyValue("--shade");
  ctx.lineWidth = devicePixelRatio;
  ctx.stroke();
  ctx.restore();
}

function loneIndexes(values: ArrayLike<number | null | undefined>): number[] {
  const has = (at: number): boolean => typeof values[at] === "number";
  return Array.from(values, (_, at) => at).filter((at) => has(at) && !has(at - 1) && !has(at + 1));
}

/** uPlot passes null while it has no values. */
function decadeOf(value: number | null): number {
  return DECADES.findLast((tick) => tick <= (value ?? 1)) ?? 1;
}

function optionsOf<Point>(element: HTMLElement, props: PlotProps<Point>): uPlot.Options {
  const { series: lines, format, isLogarithmic = false, timeAxis: { minSpanMs, maxSpanMs } = LIVE_AXIS } = props;
  const style = getComputedStyle(element);
  const colour = (name: string): string => style.getPropertyValue(`--${name}`).trim();
  const axis = { stroke: colour("muted"), font: `12px ${style.fontFamily}`, ticks: { show: false } };
  const line = ([, , name]: Series<Point>, at: number): uPlot.Series => ({
    stroke: colour(name ?? `hue-${at}`),
    ...(at === 0 && { fill: `${colour(name ?? "hue-0")}1a` }),
    width: 1.75,
    // A value between two gaps has no line, so it is drawn as a dot.
    points: { show: false, size: 3, filter: (self, series) => loneIndexes(self.data[series] ?? []) },
  });
  return {
    width: element.clientWidth,
    height: element.clientHeight,
    ms: 1,
    padding: [8, 26, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    scales: {
      x: {
        range: ({ data: [times] }) => {
          const endMs = times?.[times.length - 1] ?? Date.now();
          return [Math.max(endMs - maxSpanMs, Math.min(times?.[0] ?? endMs, endMs - minSpanMs)), endMs];
        },
      },
      y: isLogarithmic
        ? { distr: 3, range: (_, low, high) => [decadeOf(low), 10 * decadeOf(high)] }
        : { range: (_, _low, high) => [0, high > 0 ? high * 1.1 : 1] },
    },
    axes: [
      { ...axis, size: 26, space: 64, grid: { show: false }, values: (_, ticks) => dayTimes(ticks) },
      {
        ...axis,
        size: 60,
        ...(isLogarithmic && {
          splits: (_, _axis, low, high) => DECADES.filter((tick) => tick >= low && tick <= high),
          filter: (_, ticks) => ticks,
        }),
        space: 32,
        grid: { stroke: colour("line"), width: 1 },
        values: (_, ticks) => ticks.map(format),
      },
    ],
    series: [{}, ...lines.map(line)],
  };
}
