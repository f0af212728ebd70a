import type { VNode } from "preact";
import { useMemo, useRef } from "preact/hooks";
import type { Output } from "../../client/operations.ts";
import { MAX_POINTS } from "../data/live.ts";
import { sum } from "../data/rates.ts";
import { amount, count, duration, rate } from "../format.ts";
import { Stats } from "../parts/layout.tsx";
import { Chart, type Series } from "./chart.tsx";

export type Queue = Output<"queues.list">["queues"][number];

export interface QueueSample<Row = Queue> {
  readonly atMs: number;
  /** Undefined if the read failed. */
  readonly queues: readonly Row[] | undefined;
}

/** A queue's first sample has no rates. */
export type RatedQueue = Queue & { readonly rates?: Readonly<Record<"published" | "acked" | "failed", number>> };
type Point = QueueSample<RatedQueue>;

/** Collects the samples and derives their rates. @param subject a change starts a new history */
export function useQueueHistory(sample: QueueSample | undefined, subject: string): readonly Point[] {
  const kept = useRef({ subject, points: [] as Point[] });
  return useMemo(() => {
    const points = kept.current.subject === subject ? kept.current.points : [];
    const last = points.at(-1);
    const atMs = Math.max(sample?.atMs ?? Date.now(), (last?.atMs ?? 0) + 1);
    const queues = sample?.queues?.map((queue): RatedQueue => {
      const old = last?.queues?.find((each) => each.queue === queue.queue);
      if (last === undefined || old === undefined) return queue;
      const of = (field: "published" | "acked" | "nacked" | "timed_out"): number =>
        (Math.max(0, queue[field] - old[field]) * 1000) / (atMs - last.atMs);
      return {
        ...queue,
        rates: { published: of("published"), acked: of("acked"), failed: of("nacked") + of("timed_out") },
      };
    });
    kept.current = { subject, points: last || sample ? [...points.slice(1 - MAX_POINTS), { atMs, queues }] : [] };
    return kept.current.points;
  }, [sample, subject]);
}

function flow(label: string, field: "published" | "acked" | "failed"): Series<Point> {
  return [
    label,
    ({ queues }) => (queues?.some(({ rates }) => rates) ? sum(queues, ({ rates }) => rates?.[field] ?? 0) : null),
  ];
}

function level(point: Point | undefined, field: "ready" | "in_flight" | "delayed" | "dead"): number | undefined {
  return point?.queues && sum(point.queues, (queue) => queue[field]);
}

export const STATES = [
  ["ready", "Ready"],
  ["in_flight", "In flight"],
  ["delayed", "Delayed"],
  ["dead", "Dead letters"],
] as const;
const FLOWS = [flow("Published", "published"), flow("Acknowledged", "acked"), flow("Failed", "failed")];
const LEVELS = STATES.map(([field, label]): Series<Point> => [label, (point) => level(point, field)]);

export function QueueFigures({ points, scope }: { points: readonly Point[]; scope: string }): VNode {
  const now = points.at(-1);
  return (
    <>
      <Stats
        items={[
          ["Ready", count(level(now, "ready")), scope],
          ["In flight", count(level(now, "in_flight")), "not yet acknowledged"],
          [
            "Oldest ready",
            duration(Math.max(...(now?.queues ?? []).flatMap((queue) => queue.oldest_ready_ms ?? []))),
            "waiting for a worker",
          ],
          ["Dead letters", count(level(now, "dead")), "failed too often, or expired"],
        ]}
      />
      <Chart title="Rates" note={`Messages per second ${scope}`} points={points} series={FLOWS} format={rate} />
      <Chart title="Backlog" note={`Messages ${scope}`} points={points} series={LEVELS} format={amount} />
    </>
  );
}
