import type { VNode } from "preact";
import { limits } from "../../core/kernel/limits.ts";
import type { QueueHistory, QueuePoint } from "../data/queue-history.ts";
import { amount, count, duration, rate } from "../format.ts";
import { Stats } from "../parts/layout.tsx";
import { Chart, type Series } from "./chart.tsx";

const STATES = [
  ["ready", "Ready"],
  ["in_flight", "In flight"],
  ["delayed", "Delayed"],
  ["dead", "Dead letters"],
] as const;
export const LEVELS = STATES.map(([field, label]): Series<QueuePoint> => [label, (point) => point[field]]);
export const FLOWS: readonly Series<QueuePoint>[] = [
  ["Published", ({ published }) => published],
  ["Acknowledged", ({ acked }) => acked],
  ["Failed", ({ failed }) => failed, "bad"],
];

export function QueueFigures({ history, scope }: { history: QueueHistory; scope: string }): VNode {
  const { queues = [], points, isBeyondLimit } = history;
  const now = points.at(-1);
  const hasMoves = queues.some((queue) => queue.dead_letter_queue !== undefined);
  return (
    <>
      <Stats
        items={[
          ["Ready", count(now?.ready), scope],
          ["In flight", count(now?.in_flight), "not yet acknowledged"],
          [
            "Oldest ready",
            duration(Math.max(...queues.flatMap((queue) => queue.oldest_ready_ms ?? []))),
            "waiting to be delivered",
          ],
          ["Dead letters", count(now?.dead), hasMoves ? "not counting dead-letter queues" : "failed or expired"],
        ]}
      />
      <Chart title="Rates" note={`Messages per second ${scope}`} points={points} series={FLOWS} format={rate} />
      <Chart title="Backlog" note={`Messages ${scope}`} points={points} series={LEVELS} format={amount} />
      {isBeyondLimit && (
        <p class="muted">
          These charts begin when you open them: the nodes keep the history of the first {limits.maxHistoryQueues}{" "}
          queues by name.
        </p>
      )}
    </>
  );
}
