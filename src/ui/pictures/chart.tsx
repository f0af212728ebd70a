import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { useEvent } from "../data/hooks.ts";
import { MAX_POINTS, TICK_MS } from "../data/live.ts";
import { clockTime, type Format } from "../format.ts";
import { Card } from "../parts/layout.tsx";

export type Series<Point> = readonly [label: string, read: (point: Point) => number | null | undefined];

export interface ChartProps<Point> {
  readonly title: string;
  readonly note: string;
  readonly points: readonly Point[];
  readonly series: readonly Series<Point>[];
  readonly format: Format;
  /** Keeps the usual values readable beside an outlier. They must be positive. */
  readonly isLogarithmic?: boolean;
}

const HEIGHT = 176;
const MIN_SPAN_MS = 30_000;
const DECADES = [0.0001, 0.001, 0.01, 0.1, 1, 10, 100, 1_000, 10_000, 100_000];
const darkScheme = matchMedia("(prefers-color-scheme: dark)");

/** Values over time. The legend gives the latest ones as text, or those under the pointer. */
export function Chart<Point extends { readonly atMs: number }>({
  title,
  note,
  points,
  series,
  format,
  isLogarithmic = false,
}: ChartProps<Point>): VNode {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  const [cursor, setCursor] = useState<number | null>();
  const [isDark, setDark] = useState(darkScheme.matches);
  useEvent(darkScheme, "change", () => setDark(darkScheme.matches));
  const labels = series.map(([label]) => label).join(", ");
  // A gap in the samples must be a gap in the line.
  const slots = points.flatMap((point, at) =>
    point.atMs - (points[at - 1] ?? point).atMs > 4 * TICK_MS ? [undefined, point] : [point],
  );
  useEffect(() => {
    const element = box.current;
    if (element === null) return undefined;
    const hooks = { setCursor: [(self: uPlot) => setCursor(self.cursor.idx)] };
    const made = (plot.current = new uPlot(
      { ...optionsOf(element, series.length, format, isLogarithmic), hooks },
      [],
      element,
    ));
    const observer = new ResizeObserver(() => made.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      made.destroy();
    };
  }, [labels, isDark]);
  useEffect(() => {
    const times = slots.map((point, at) => point?.atMs ?? (slots[at - 1]?.atMs ?? 0) + 1);
    plot.current?.setData([times, ...series.map(([, read]) => slots.map((point) => (point && read(point)) ?? null))]);
  }, [points, labels, isDark]);
  const shown = slots.at(cursor ?? -1);
  const hasData = points.some((point) => series.some(([, read]) => typeof read(point) === "number"));
  return (
    <Card title={title} note={note} isHalf>
      <div class="chart">
        <div ref={box} role="img" aria-label={`Chart of ${labels} over time. The latest values follow.`} />
        {!hasData && <p class="empty">{points.length < 3 ? "Collecting samples…" : "Nothing to measure yet."}</p>}
      </div>
      <ul class="legend">
        {series.map(([label, read], at) => (
          <li key={label} class={`key hue-${at}`}>
            {label} <b>{format(shown && read(shown))}</b>
          </li>
        ))}
      </ul>
    </Card>
  );
}

/** uPlot passes null while it has no values. */
function decadeOf(value: number | null): number {
  return DECADES.findLast((tick) => tick <= (value ?? 1)) ?? 1;
}

function optionsOf(element: HTMLElement, lines: number, format: Format, isLogarithmic: boolean): uPlot.Options {
  const style = getComputedStyle(element);
  const colour = (name: string): string => style.getPropertyValue(`--${name}`).trim();
  const axis = { stroke: colour("muted"), font: `12px ${style.fontFamily}`, ticks: { show: false } };
  const line = (at: number): uPlot.Series => ({
    stroke: colour(`hue-${at}`),
    ...(at === 0 && { fill: `${colour("hue-0")}1a` }),
    width: 1.75,
    points: { show: false },
  });
  return {
    width: element.clientWidth,
    height: HEIGHT,
    ms: 1,
    padding: [8, 26, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    scales: {
      x: {
        range: ({ data: [times] }) => {
          const endMs = times?.[times.length - 1] ?? Date.now();
          return [Math.max(endMs - MAX_POINTS * TICK_MS, Math.min(times?.[0] ?? endMs, endMs - MIN_SPAN_MS)), endMs];
        },
      },
      y: isLogarithmic
        ? { distr: 3, range: (_, low, high) => [decadeOf(low), 10 * decadeOf(high)] }
        : { range: (_, _low, high) => [0, high > 0 ? high * 1.1 : 1] },
    },
    axes: [
      { ...axis, size: 26, space: 72, grid: { show: false }, values: (_, ticks) => ticks.map(clockTime) },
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
    series: [{}, ...Array.from({ length: lines }, (_, at) => line(at))],
  };
}
