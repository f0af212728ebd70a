/** The counts of job queues, as the API and the metrics show them. */
import type { listJobQueues } from "../../../../api/jobs.ts";
import type { OperationOutput } from "../../../../api/operation.ts";
import { splitQueueKey } from "../../../../core/jobs/fields.ts";
import type { JobQueueOverview, JobQueueSummary, QueryOf } from "../../../../core/jobs/queries.ts";
import { isWorkerName } from "../../../../core/jobs/claim-batch.ts";
import { capability } from "../../../../core/kernel/feature-level.ts";
import type { JobShards } from "./job-shards.ts";

export type JobQueueFigures = OperationOutput<typeof listJobQueues>["queues"][number];

/** A listing queries the workers of at most this many queues at once, so that it leaves room for other requests. */
const QUEUES_AT_ONCE = 50;

export async function listFigures(
  shards: JobShards,
  page: Omit<QueryOf<"queues">, "type">,
): Promise<JobQueueFigures[]> {
  const firstOf = (queues: readonly JobQueueFigures[]): JobQueueFigures[] =>
    queues.toSorted((a, b) => (a.queue < b.queue ? -1 : 1)).slice(0, page.limit);
  if (await shards.allHaveLevel(capability.history)) {
    const answers = await shards.queryAll({ type: "overview", ...page });
    return firstOf(answers.flatMap(({ queues }) => queues.map(figuresOfOverview)));
  }
  const answers = await shards.queryAll({ type: "queues", ...page });
  return flagMissingWorkers(shards, firstOf(answers.flatMap(({ queues }) => queues.map(figuresOf))));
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

/** Sets `no_worker` on the queues that need a worker and have none. */
async function flagMissingWorkers(shards: JobShards, queues: readonly JobQueueFigures[]): Promise<JobQueueFigures[]> {
  const flag = async (listed: JobQueueFigures): Promise<JobQueueFigures> => {
    if (!needsWorker(listed)) return listed;
    const { prefix, queue } = splitQueueKey(listed.queue);
    const { names } = await shards.query(prefix, { type: "clients", queue });
    return hasWorker(prefix, names) ? listed : { ...listed, no_worker: true };
  };
  const flagged: JobQueueFigures[] = [];
  for (let at = 0; at < queues.length; at += QUEUES_AT_ONCE) {
    flagged.push(...(await Promise.all(queues.slice(at, at + QUEUES_AT_ONCE).map(flag))));
  }
  return flagged;
}
