import { fillOf } from "../../../../../core/queue/bounds.ts";
import type { QueueStatistics } from "../../../../../core/queue/types.ts";
import { type Exposition, seriesBy, type SubsystemMetrics } from "../../../plumbing/telemetry/exposition.ts";
import type { QueueReport, QueueSurvey } from "./queue-survey.ts";

type QueueFigure = readonly [
  name: string,
  type: "counter" | "gauge",
  help: string,
  read: (queue: QueueStatistics) => number,
];

const queueFigures: readonly QueueFigure[] = [
  ["mufakat_queue_ready_messages", "gauge", "Messages that wait for a receiver: the backlog.", (q) => q.ready],
  ["mufakat_queue_delayed_messages", "gauge", "Messages that are not due yet.", (q) => q.delayed],
  ["mufakat_queue_in_flight_messages", "gauge", "Messages delivered and not settled yet.", (q) => q.inFlight],
  ["mufakat_queue_dead_messages", "gauge", "Dead letters.", (q) => q.dead],
  [
    "mufakat_queue_oldest_ready_age_seconds",
    "gauge",
    "Time since the oldest ready message was published, or 0 without one.",
    (q) => (q.oldestReadyMs ?? 0) / 1000,
  ],
  ["mufakat_queue_paused", "gauge", "1 if the queue is paused, else 0.", (q) => Number(q.paused)],
  ["mufakat_queue_published_total", "counter", "Messages published through all nodes.", (q) => q.published],
  ["mufakat_queue_acked_total", "counter", "Messages acknowledged through all nodes.", (q) => q.acked],
];

/** Totals over the shards that this node replicates. */
export interface QueueCounts {
  readonly queues: number;
  readonly messages: number;
  readonly bytes: number;
  readonly inFlight: number;
  readonly receivers: number;
}

/** @param survey chooses the queues that get their own metric series; undefined if none do */
export function queueMetrics(counts: () => QueueCounts, survey: QueueSurvey | undefined): SubsystemMetrics {
  return {
    figures() {
      const { queues, messages, bytes, inFlight, receivers } = counts();
      return [
        [
          "mufakat_queues",
          "gauge",
          "Known queues. A deleted queue counts until its shard has forgotten its workers and dedupe ids.",
          queues,
        ],
        [
          "mufakat_queue_messages",
          "gauge",
          "Messages in all queues, including messages in flight and dead letters.",
          messages,
        ],
        ["mufakat_queue_bytes", "gauge", "Total size of all message bodies in bytes.", bytes],
        ["mufakat_queue_in_flight", "gauge", "Messages that were delivered and not settled yet.", inFlight],
        ["mufakat_queue_receivers", "gauge", "Requests that wait for a message.", receivers],
      ];
    },
    async text(page, mayShow) {
      if (survey !== undefined) addQueues(page, await survey.report(), mayShow);
    },
  };
}

export function addQueues(
  page: Exposition,
  report: QueueReport | undefined,
  mayShow: (queue: string) => boolean,
): void {
  page.add(
    "mufakat_queue_survey_success",
    "gauge",
    "1 if the node could read its queues, else 0.",
    Number(report !== undefined),
  );
  if (report === undefined) return;
  page.add("mufakat_queue_survey_age_seconds", "gauge", "Time since the node read all queues.", report.ageMs / 1000);
  page.add("mufakat_queues_omitted", "gauge", "Queues without series because of --metrics-queues.", report.omitted);
  const shown = report.queues.filter(({ queue }) => mayShow(queue));
  const series = seriesBy(
    "queue",
    shown.map((each) => [each.queue, each] as const),
  );
  for (const [name, type, help, read] of queueFigures) {
    page.add(
      name,
      type,
      help,
      series.map(([labels, queue]) => [labels, read(queue)]),
    );
  }
  page.add(
    "mufakat_queue_fill_ratio",
    "gauge",
    "The used fraction of the nearer of `maxMessages` and `maxBytes`. Only bounded queues have it.",
    series.flatMap(([labels, queue]) => (queue.bounds === undefined ? [] : [[labels, fillOf(queue) ?? 0] as const])),
  );
}
