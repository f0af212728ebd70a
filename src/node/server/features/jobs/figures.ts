/** The counts of job queues, as the API and the metrics show them. */
import type { listJobQueues } from "../../../../api/jobs.ts";
import type { OperationOutput } from "../../../../api/operation.ts";
import type { JobQueueOverview, JobQueueSummary, QueryOf } from "../../../../core/jobs/queries.ts";
import { isWorkerName } from "../../../../core/jobs/claim-batch.ts";
import type { JobShards } from "./job-shards.ts";

export type JobQueueFigures = OperationOutput<typeof listJobQueues>["queues"][number];

export async function listFigures(
  shards: JobShards,
  page: Omit<QueryOf<"queues">, "type">,
): Promise<JobQueueFigures[]> {
  const answers = await shards.queryAll({ type: "overview", ...page });
  const figures = answers.flatMap(({ queues }) => queues.map(figuresOfOverview));
  return figures.toSorted((a, b) => (a.queue < b.queue ? -1 : 1)).slice(0, page.limit);
}

export function figuresOf({ name, paused, counts, oldestWaitingMs, totals }: JobQueueSummary): JobQueueFigures {
  return {
    queue: name,
    paused,
    waiting: counts.waiting + counts.prioritized,
    delayed: counts.delayed,
    waiting_children: counts["waiting-children"],
    active: counts.active,
    completed: counts.completed,
    failed: counts.failed,
    oldest_waiting_ms: oldestWaitingMs,
    totals,
  };
}

export function figuresOfOverview({ summary, added, retried, isFull, workers }: JobQueueOverview): JobQueueFigures {
  const figures = figuresOf(summary);
  return {
    ...figures,
    ...(workers === 0 && needsWorker(figures) && { no_worker: true }),
    ...(isFull && { full: true }),
    totals: { ...figures.totals, added, retried },
  };
}

/**
 * Whether the queue has work for a worker. An active job counts too: if its worker has died, only another worker can
 * take it over.
 */
export function needsWorker({ paused, waiting, active, oldest_waiting_ms: oldestMs }: JobQueueFigures): boolean {
  return !paused && (waiting > 0 || active > 0 || oldestMs > 0);
}

export function hasWorker(prefix: string, clientNames: readonly string[]): boolean {
  return clientNames.some((name) => isWorkerName(prefix, name));
}
