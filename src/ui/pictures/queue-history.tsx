import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { useInterval, useReading, useView } from "../data/hooks.ts";
import type { ItemSource } from "../data/items/source.ts";
import { usePageState } from "../data/navigation.ts";
import { type Range, readTimeSeries, type Slot, type TimeSeries } from "../data/time-series.ts";
import { amount, clockTime, count, dayTimes, duration, exact } from "../format.ts";
import { Card, Empty, Loaded } from "../parts/layout.tsx";
import { Plot, type Series } from "./chart.tsx";

type Point = Slot & { readonly atMs: number };

const POLL_MS = 10_000;
const MIN_BUCKETS = 10;
const OPERATIONS = { jobs: "jobs.timeSeries", queues: "queues.timeSeries" } as const;
const WORDS = {
  jobs: { added: "Added", completed: "Completed", failed: "Failed attempts", depth: "Waiting" },
  queues: { added: "Published", completed: "Acknowledged", failed: "Failed", depth: "Ready" },
} as const;

interface Props {
  readonly page: ItemSource["page"];
  readonly queue: string;
  /** Charts of the last minutes, which the card offers as a further range. */
  readonly live?: VNode;
}

export function QueueHistory({ page, queue, live }: Props): VNode {
  const { members } = useView();
  const [chosen, setChosen] = usePageState<Range | "live" | undefined>(`range of ${queue}`, undefined);
  const range = chosen === "live" ? undefined : chosen;
  const callers = members.flatMap(({ feed }) => feed?.caller ?? []);
  const reading = useReading(
    () => readTimeSeries(callers, OPERATIONS[page], queue, range),
    [queue, range, callers.length],
    useInterval(POLL_MS),
  );
  const tab = (value: Range | "live", label: string): VNode => (
    <button aria-pressed={value === (chosen ?? reading.value?.range)} onClick={() => setChosen(value)}>
      {label}
    </button>
  );
  const tabs = (
    <div class="tabs">
      {live && tab("live", "Live")}
      {tab("hour", "1 hour")}
      {tab("day", "24 hours")}
    </div>
  );
  return (
    <Card title="History" tools={tabs}>
      <div class="plots">
        {chosen === "live" ? (
          live
        ) : (
          <Loaded from={reading}>{(series) => <Plots key={series.range} page={page} series={series} />}</Loaded>
        )}
      </div>
    </Card>
  );
}

function Plots({ page, series }: { page: Props["page"]; series: TimeSeries }): VNode {
  const { slots, stepMs, range } = series;
  // Each bucket gets a point at its start and at its end, so that it is drawn as a plateau and gaps keep their width.
  const points = useMemo(
    () => slots.flatMap((slot) => [slot.at_ms, slot.at_ms + stepMs - 1].map((atMs): Point => ({ ...slot, atMs }))),
    [slots],
  );
  if (series.isBeyondLimit)
    return <Empty>The cluster has more queues than the nodes keep a history for, and this one has none.</Empty>;
  const words = WORDS[page];
  const values = (read: Series<Point>[1]): number[] =>
    points.filter((point) => point.atMs === point.at_ms).flatMap((point) => read(point) ?? []);
  const shared = {
    points,
    timeAxis: { minSpanMs: MIN_BUCKETS * stepMs, maxSpanMs: Infinity, maxStepMs: stepMs },
    lacks: ({ partial, depth }: Point) => (partial || depth === undefined ? ["full data"] : []),
    describeTime: ({ at_ms: atMs }: Point) =>
      `${clockTime(atMs).slice(0, -3)} to ${dayTimes([atMs + stepMs]).join("")}`,
    summarize: (read: Series<Point>[1]) => Math.max(...values(read)),
  };
  const flows: Series<Point>[] = [
    [words.added, ({ added }) => added],
    [words.completed, ({ completed }) => completed, "hue-1"],
    [words.failed, ({ failed }) => failed, "bad"],
  ];
  return (
    <>
      <figure>
        <figcaption>Throughput per {range === "hour" ? "minute" : exact(stepMs)}</figcaption>
        <Plot
          {...shared}
          series={flows}
          format={wholeAmount}
          summarize={(read) => values(read).reduce((a, b) => a + b, 0)}
        />
      </figure>
      <figure>
        <figcaption>Depth</figcaption>
        <Plot {...shared} series={[[`${words.depth}, at most`, ({ depth }) => depth]]} format={wholeAmount} />
      </figure>
      <figure>
        <figcaption>Oldest wait</figcaption>
        <Plot {...shared} series={[["Longest", (point) => point.oldest_wait_ms, "hue-2"]]} format={duration} />
      </figure>
    </>
  );
}

/** Formats an axis label. An idle queue's axis has fractional ticks, which `count` would round to identical labels. */
function wholeAmount(value: number | null | undefined): string {
  return Number.isInteger(value) && (value ?? 0) < 100_000 ? count(value) : amount(value);
}
